//! Snapshots are written and read beside the log's queue: a large one must not hold up commits.

use super::Driver;
use crate::{
    StateMachine, StoreDone, StoreError,
    disk_task::{Due, OnDisk},
    snapshot::{self, WholeSnapshot},
    storage::Done,
};
use holdfast_host::Disk;
use holdfast_raft::NodeId;
use std::{io, sync::Arc};

impl<S: StateMachine> Driver<S> {
    /// Writes a snapshot. If the disk machine holds a file for it, the snapshot is also put together for other replicas.
    pub(super) fn take_snapshot(&self, due: Due<S>, on_disk: OnDisk) {
        let (directory, group) = (self.directory.clone(), self.group);
        let mutant = self.replica.settings().mutant;
        let Due { meta, state } = due;
        self.beside_the_log("replica-snapshot", move |disk| {
            let applied = on_disk.applied;
            let own = snapshot::write(disk, &directory, group, &meta, &state, applied, mutant)?;
            let whole = match on_disk.held {
                Some(held) => WholeSnapshot::new(disk, &directory, &own, held)?,
                None => None,
            };
            Ok((StoreDone::SnapshotTaken(own), whole))
        });
    }

    /// Reads a piece of the snapshot that is kept for followers.
    pub(super) fn read_piece(&self, to: NodeId, offset: u64) {
        let Some(whole) = self.whole.clone() else {
            return;
        };
        let len = self.snapshot_chunk_bytes;
        self.beside_the_log("replica-piece", move |disk| {
            let read = match whole.read(disk, offset, len) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
                read => read.ok().flatten(),
            };
            let done = match read {
                Some(bytes) => StoreDone::Chunk {
                    to,
                    file: whole.file().clone(),
                    offset,
                    bytes: bytes.into(),
                },
                None => StoreDone::ChunkGone { to },
            };
            Ok((done, None))
        });
    }

    /// Does some work on the disk in a task of its own, and reports it as the storage task does.
    fn beside_the_log(
        &self,
        name: &'static str,
        work: impl FnOnce(&mut dyn Disk) -> Result<(StoreDone<S>, Option<WholeSnapshot>), StoreError>
        + Send
        + 'static,
    ) {
        let (host, done) = (self.host.clone(), self.done_sender.clone());
        self.host.spawn(name, async move {
            match host.blocking(work).await {
                Ok((stored, whole)) => {
                    if let Some(whole) = whole {
                        let _ = done.send(Done::Whole(Arc::new(whole)));
                    }
                    let _ = done.send(Done::Beside(stored));
                }
                Err(error) => {
                    let _ = done.send(Done::Failed(error));
                }
            }
        });
    }
}
