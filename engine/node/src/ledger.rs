//! The node's ledger: a Raft group of its own, and a port for TigerBeetle's clients.

use crate::error::NodeError;
use holdfast_cluster::{
    disk_group::DiskStart,
    groups::{Starter, Want},
};
use holdfast_host::{Disk, TaskHandle};
use holdfast_ledger_service::{Books, BooksOptions, Door, LedgerHandle, LedgerSection};
use std::sync::Arc;

/// The name of the group.
const GROUP: &str = "ledger";
/// Advice for a cluster of one that has a damaged file of the ledger.
const REMEDY: &str = "Put a good copy of this file in its place, and start the node again. Files of the history never change, so any \
                      backup has them. A copy of the whole data folder would lose what came since. Until then, old transfers cannot be                       read, and sending one again stops the ledger";

/// A simulator's choices for the ledger.
#[derive(Clone, Copy, Debug, Default)]
pub struct LedgerRig {
    /// A planted bug.
    pub mutant: Option<holdfast_ledger_service::Mutant>,
    /// The number of records in a part of the history, if it is another than in production.
    pub part: Option<usize>,
}

/// A ledger that runs, and the way to reach it.
pub(crate) struct Running {
    pub task: TaskHandle,
    pub handle: LedgerHandle,
}

/// Starts the ledger, and serves TigerBeetle's clients if there is an address for them. `None`: this node has no ledger.
pub(crate) async fn start(
    section: &LedgerSection,
    starter: &Starter,
    identity: u64,
    rig: LedgerRig,
) -> Result<Option<Running>, NodeError> {
    let directory = starter.folder.join(GROUP);
    if !section.is_on() {
        let names = starter.host.blocking(move |disk| disk.list(&directory));
        if names.await.is_ok_and(|names| !names.is_empty()) {
            tracing::warn!("this node has books, and keeps none now: say ledger.enabled = true");
        }
        return Ok(None);
    }
    starter.groups.want(GROUP, Want::Always);
    let mut listener = None;
    if let Some(address) = section.listen {
        let listening = starter.host.network.listen(address).await;
        listener = Some(listening.map_err(|error| NodeError::Ledger { address, error })?);
    }
    let mut options = BooksOptions::new(directory.join("books"), identity);
    options.mutant = rig.mutant;
    options.part = rig.part.unwrap_or(options.part);
    let (books, open) = (
        options.directory.clone(),
        move |disk: &mut dyn Disk, mends| {
            let options = BooksOptions {
                mends,
                ..options.clone()
            };
            Books::open(disk, options)
        },
    );
    let (start, group) = DiskStart::new([GROUP, "the ledger", REMEDY], books, Arc::new(open));
    let (starter, cluster) = (starter.clone(), section.cluster);
    let host = starter.host.clone();
    let task = host.clone().spawn("ledger", async move {
        let members = starter.first.cluster();
        let begun = start.run(starter, Books::next_expiry).await;
        let Some((replica, next_expiry)) = begun else {
            return;
        };
        let door = Door {
            host,
            books: replica.disk(),
            next_expiry,
            members,
            cluster,
            mutant: rig.mutant,
        };
        match listener {
            Some(listener) => {
                tracing::info!(clients = %listener.local_addr(), "the ledger serves TigerBeetle's clients");
                door.serve(listener).await;
            }
            None => door.end_reservations().await,
        }
    });
    Ok(Some(Running {
        task,
        handle: LedgerHandle::new(group, rig.mutant),
    }))
}
