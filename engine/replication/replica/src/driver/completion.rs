//! Completion messages from the storage task, the disk task and background work to the driver.

use crate::{
    DiskApplied, PinnedFile, SnapshotFile, State, StoreDone, StoreError, snapshot::WholeSnapshot,
};
use holdfast_raft::{Entry, Index, LogRead, NodeId, SnapshotMeta};
use std::{sync::Arc, time::Duration};

/// A completion reported to the driver.
pub(crate) enum Done<S> {
    Batch {
        done: Vec<StoreDone<S>>,
        commands: u64,
        elapsed: Duration,
    },
    /// Evicted entries, or none if they cannot be read.
    Read(LogRead, Vec<Entry>),
    /// Snapshot work that ran outside the log's queue.
    Beside(StoreDone<S>),
    OnDisk(Vec<DiskApplied>),
    /// The disk state machine has applied all commands that a snapshot covers.
    Covered(Due<S>, OnDisk),
    /// A full snapshot is ready to send.
    Whole(Arc<WholeSnapshot>),
    /// A local snapshot of a file-backed state is durable.
    Sealed(SnapshotFile, S),
    /// A snapshot of a file-backed state could not be prepared for transfer.
    NotWhole,
    /// The state machine's files have changed.
    FilesChanged,
    /// The state at the index of a comparison has this hash.
    Hashed(Index, u64),
    /// A joining member's version was checked. If it is new enough, this has the member's incarnation.
    VersionChecked(NodeId, Option<u64>),
    Failed(StoreError),
}

/// A snapshot waiting to be written.
pub(crate) struct Due<S> {
    pub meta: SnapshotMeta,
    pub state: Box<State<S>>,
}

/// The disk state machine's part of a snapshot.
#[derive(Default)]
pub(crate) struct OnDisk {
    /// The state machine's last durably applied index, or 0 if there is no disk state machine.
    pub applied: Index,
    /// The file with all data up to that index, if the snapshot will be sent.
    pub pinned: Option<PinnedFile>,
}

impl OnDisk {
    /// Returns the empty part used to send a snapshot from a replica without a disk state machine.
    pub fn pinned_without_machine() -> Self {
        OnDisk {
            applied: 0,
            pinned: Some(PinnedFile::joined(Vec::new())),
        }
    }
}
