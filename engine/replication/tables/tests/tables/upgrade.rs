//! While the nodes of a cluster are upgraded one by one, the newest services wait for the last of them.

use crate::{Command, Tally, outbox::start, run};
use holdfast_tables::{CallError, TablesHandle};
use std::assert_matches;
use std::sync::Arc;

#[test]
fn service_is_enabled_once_all_members_are_upgraded() {
    run(|host| {
        Box::pin(async move {
            let (replica, tables) = start(&host).await;
            let with_peer_version = |version: u32| -> TablesHandle {
                let tables = tables.clone();
                tables.asking(Arc::new(move || Box::pin(async move { version })))
            };
            let add = async |tables: TablesHandle| {
                let word = Command::Add("word".to_owned());
                tables.propose::<Tally>(None, &word).await
            };
            let rejected = add(with_peer_version(3)).await;
            assert_matches!(rejected, Err(CallError::NotUpgraded));
            assert_eq!(
                add(with_peer_version(4))
                    .await
                    .expect("it is proposed")
                    .outcome,
                Ok(1)
            );
            // Nobody answers a node that starts again. The tables show that all had such a program.
            assert_eq!(
                add(with_peer_version(0))
                    .await
                    .expect("it is proposed")
                    .outcome,
                Ok(2)
            );
            replica.shutdown().await;
        })
    });
}
