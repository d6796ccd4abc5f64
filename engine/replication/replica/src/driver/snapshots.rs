//! Snapshot I/O, which runs outside the log's queue so that a large snapshot does not delay commits.

use super::{
    Driver,
    completion::{Done, Due, OnDisk},
};
use crate::{
    StateMachine, StoreDone, StoreError,
    snapshot::{self, WholeSnapshot},
};
use holdfast_host::Disk;
use holdfast_raft::NodeId;
use std::{io, sync::Arc};

impl<S: StateMachine> Driver<S> {
    /// Writes a snapshot. If the disk state machine holds a file for it, also builds a full snapshot for other
    /// replicas.
    pub(super) fn take_snapshot(&mut self, due: Due<S>, on_disk: OnDisk) {
        if due.state.files().is_some() {
            return self.take_snapshot_of_files(due, on_disk);
        }
        let directory = self.directory.clone();
        let group = self.group;
        let Due { meta, state } = due;
        self.spawn_disk_work("replica-snapshot", move |disk| {
            let applied = on_disk.applied;
            let own = snapshot::write(disk, &directory, group, &meta, &state, applied)?;
            let full_snapshot = match on_disk.pinned {
                Some(pinned) => WholeSnapshot::new(disk, &directory, &own, pinned)?,
                None => None,
            };
            Ok((StoreDone::SnapshotTaken(own), full_snapshot))
        });
    }

    /// Writes a snapshot of a file-backed state. Building the full snapshot reads all files, and must not delay later
    /// local snapshots.
    fn take_snapshot_of_files(&mut self, due: Due<S>, on_disk: OnDisk) {
        let host = self.host.clone();
        let done = self.done_sender.clone();
        let directory = self.directory.clone();
        let group = self.group;
        let stop = self.files.stop.clone();
        let chunk_bytes = self.snapshot_chunk_bytes / 4;
        let (Due { meta, mut state }, OnDisk { applied, pinned }) = (due, on_disk);
        let work = async move {
            let written = host.blocking(move |disk| {
                let own = snapshot::write(disk, &directory, group, &meta, &state, applied)?;
                state.refresh_files();
                Ok::<_, StoreError>((own, state))
            });
            let (own, state) = written.await?;
            let name = (group, own.meta.clone());
            let _ = done.send(Done::Sealed(own, state.machine().clone()));
            if let Some(pinned) = pinned {
                tracing::info!(
                    "a member is too far behind to catch up from the log; sending it a full snapshot"
                );
                let full_snapshot = host.blocking(move |disk| {
                    WholeSnapshot::of_files(
                        disk,
                        name,
                        &state,
                        (applied, pinned),
                        chunk_bytes,
                        &stop,
                    )
                });
                let full_snapshot = full_snapshot.await?.map(Arc::new);
                let _ = done.send(full_snapshot.map_or(Done::NotWhole, Done::Whole));
            }
            Ok(())
        };
        let done = self.done_sender.clone();
        let task = self.host.spawn("replica-snapshot", async move {
            if let Err(error) = work.await {
                let _ = done.send(Done::Failed(error));
            }
        });
        self.files.writer = Some(task);
    }

    /// Reads a chunk of the full snapshot kept for followers.
    pub(super) fn read_chunk(&self, to: NodeId, offset: u64) {
        let Some(full_snapshot) = self.full_snapshot.clone() else {
            return;
        };
        let len = self.snapshot_chunk_bytes;
        self.spawn_disk_work("replica-piece", move |disk| {
            let read = match full_snapshot.read(disk, offset, len) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
                read => read.ok().flatten(),
            };
            let done = match read {
                Some(bytes) => StoreDone::Chunk {
                    to,
                    file: full_snapshot.file().clone(),
                    offset,
                    bytes: bytes.into(),
                },
                None => StoreDone::ChunkGone { to },
            };
            Ok((done, None))
        });
    }

    /// Runs disk work in a separate task, and reports the result in the same way as the storage task.
    fn spawn_disk_work(
        &self,
        name: &'static str,
        work: impl FnOnce(&mut dyn Disk) -> Result<(StoreDone<S>, Option<WholeSnapshot>), StoreError>
        + Send
        + 'static,
    ) {
        let host = self.host.clone();
        let done = self.done_sender.clone();
        self.host.spawn(name, async move {
            match host.blocking(work).await {
                Ok((stored, full_snapshot)) => {
                    if let Some(full_snapshot) = full_snapshot {
                        let _ = done.send(Done::Whole(Arc::new(full_snapshot)));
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
