//! While the nodes of a cluster are upgraded one by one, the newest commands wait for the last of them.

use crate::{Command, Tally, outbox::start, run};
use holdfast_replica::{DATA_VERSION, OLDEST_PEER_VERSION};
use holdfast_tables::{CallError, TablesHandle};
use std::assert_matches;
use std::sync::Arc;

#[test]
fn a_later_version_is_enabled_once_all_members_are_upgraded() {
    run(|host| {
        Box::pin(async move {
            let (replica, tables) = start(&host).await;
            let with_peer_version = |version: u32| -> TablesHandle {
                let tables = TablesHandle::new(tables.replica().clone(), tables.changed());
                tables.asking(Arc::new(move || Box::pin(async move { version })))
            };
            let next = DATA_VERSION + 1;

            // No member is queried for a version that every peer has.
            let word = Command::Add("word".to_owned());
            let added = with_peer_version(0).propose::<Tally>(None, &word).await;
            assert_eq!(added.expect("it is proposed").outcome, Ok(1));
            assert_matches!(
                with_peer_version(0).require(OLDEST_PEER_VERSION).await,
                Ok(())
            );

            let rejected = with_peer_version(DATA_VERSION).require(next).await;
            assert_matches!(rejected, Err(CallError::NotUpgraded));
            assert_matches!(with_peer_version(next).require(next).await, Ok(()));

            // No member responds to a node that has restarted. The tables show that all had such a program.
            let command = Command::RequireVersion(next);
            let recorded = tables.propose::<Tally>(None, &command).await;
            assert!(recorded.expect("it is proposed").outcome.is_ok());
            assert_matches!(with_peer_version(0).require(next).await, Ok(()));
            replica.shutdown().await;
        })
    });
}
