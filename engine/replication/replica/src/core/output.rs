//! The outputs of a replica's core.

#[cfg(doc)]
use crate::Replica;
use crate::{
    DiskCommand, Message, Outcome, Rejection, RequestId, SnapshotFile, State, StoreCommand,
};
use bytes::Bytes;
use holdfast_raft::{Index, NodeId, SnapshotMeta};

/// An action for the host to perform. Drain the outputs in order with [`Replica::poll_output`] after every input.
#[derive(Clone, Debug)]
pub enum Output<S> {
    /// Send a message. It may be lost, duplicated or delayed.
    Send {
        /// The recipient.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Run this command on the [`Store`](crate::Store) after all earlier ones, then call [`Replica::handle_stored`].
    Store(StoreCommand<S>),
    /// Apply this command to the disk state machine after all earlier ones, then call [`Replica::handle_disk_applied`].
    ApplyOnDisk {
        /// The command to apply.
        command: DiskCommand,
        /// The request that proposed the command.
        request: RequestId,
    },
    /// Build a full snapshot for transfer, including the disk state machine's data after all earlier commands, then
    /// call [`Replica::handle_whole_snapshot`]. The replica's local snapshots omit that data.
    TakeWholeSnapshot {
        /// The snapshot's log position and the membership at that position.
        meta: SnapshotMeta,
        /// The state after `meta.index`.
        state: Box<State<S>>,
    },
    /// Delete the full snapshot, which is no longer needed.
    DropWholeSnapshot,
    /// Replace the disk state machine's data with the data in this snapshot, if the snapshot is newer.
    InstallOnDisk {
        /// The snapshot file, already received and verified.
        file: SnapshotFile,
    },
    /// The result of a command.
    Reply {
        /// The request id.
        request: RequestId,
        /// The command's log index and outcome, or the rejection.
        result: Result<(Index, Outcome), Rejection>,
    },
    /// A read may be served from [`Replica::state`] now, before the next input.
    ReadReady {
        /// The request id.
        request: RequestId,
    },
    /// A read was rejected.
    ReadRejected {
        /// The request id.
        request: RequestId,
        /// The reason for the rejection.
        rejection: Rejection,
    },
    /// An event for metrics, tracing or waking waiters.
    Event(Event),
}

/// An informational event. It does not change any state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// An event from the Raft core.
    Raft(holdfast_raft::Event),
    /// Entries up to `index` are applied.
    Applied {
        /// The index of the last applied entry.
        index: Index,
    },
    /// A snapshot of this replica's state is durable.
    SnapshotTaken {
        /// The snapshot's index.
        index: Index,
    },
    /// A snapshot from the leader replaced the state.
    SnapshotInstalled {
        /// The snapshot's index.
        index: Index,
    },
    /// An interrupted snapshot transfer resumed.
    SnapshotResumed {
        /// The byte offset at which the transfer resumed.
        offset: u64,
    },
    /// A retried command was detected as a duplicate and not applied again.
    DuplicateSuppressed {
        /// The index of the suppressed entry.
        index: Index,
    },
}

/// The result of applying a [`DiskCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskApplied {
    /// The command's log index.
    pub index: Index,
    /// The request that proposed the command.
    pub request: RequestId,
    /// The payload size in bytes.
    pub bytes: usize,
    /// The response for the proposer, or `None` if the command was already applied before a restart.
    pub outcome: Option<Bytes>,
}
