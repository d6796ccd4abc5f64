//! A replicated state machine: Raft, log, snapshots and client sessions around a pure core.
//!
//! [`Replica`] is that core: it is deterministic and `Clone`, and performs no I/O. It emits [`Output`]s, and [`Store`]
//! executes those that involve the disk. The simulator's fast lane drives both directly. [`ReplicaHandle`] runs the
//! core on a [`Host`](holdfast_host::Host), adding tasks, peer connections and group commit. Use the handle to build a
//! service, and the core to simulate one.
//!
//! These invariants are asserted, in release builds too:
//! - The stored term never decreases, the stored vote never changes within its term, and the stored log has no gaps.
//! - Entries are applied exactly once and in log order, both in memory and on disk.
//! - An installed snapshot holds the state at its index, and only advances the applied index.

mod backup;
mod clock;
mod compat;
mod control;
mod core;
mod disk_machine;
mod disk_task;
mod driver;
mod envelope;
mod epochs;
mod exclusion;
mod groups;
mod hints;
mod marks;
mod members;
mod message;
mod mutant;
mod node_state;
mod observer;
mod recovery;
mod segment_files;
mod segment_machine;
mod sessions;
mod settings;
mod snapshot;
mod stall;
mod start;
mod state;
mod state_files;
mod state_machine;
mod status;
mod storage;
mod store;
pub mod tasks;
mod timings;
mod transfer;
mod transport;
mod verify;
#[doc(hidden)]
pub mod wire;

pub use crate::core::{Event, Output, Replica};
pub use backup::{Captured, PendingCapture, Restored};
#[doc(hidden)]
pub use clock::{ClusterClock, MAX_CLOCK_OFFSET};
pub use compat::*;
pub use disk_machine::{
    DiskApplied, DiskCommand, DiskMachine, DiskMachineError, KnownParts, PinnedFile, PinnedPart,
    SharedFiles,
};
pub use disk_task::{DiskAccess, DiskHandle, Standing};
pub use driver::{Cluster, ReplicaHandle};
pub use envelope::{ENVELOPE_BYTES, Envelope, RequestId, Session, Target};
pub use epochs::EPOCHS_FILE;
pub use exclusion::mark_unusable;
pub use groups::{GroupConfig, GroupReaches, reach_of_groups};
pub use marks::Mark;
pub use members::{GroupCommand, GroupRecord, Members, MembershipError};
pub use message::Message;
pub use mutant::Mutant;
pub use observer::Observer;
pub use recovery::{
    Reach, RecoveryId, force_new_cluster, left_behind, reach, recover_with_commands,
};
pub use segment_files::SegmentFiles;
pub use segment_machine::SegmentMachine;
pub use sessions::{MAX_CACHED_OUTCOME, MAX_SESSION_BYTES, MAX_SESSIONS, Sessions, Verdict};
pub use settings::{Consistency, Rejection, Settings};
pub use snapshot::{MAX_SNAPSHOT_BYTES, SnapshotFile};
pub use start::{Extras, ReplicaConfig, SameClusterCheck, StartError};
pub use state::{Applied, Outcome, State};
pub use state_files::{ReadError, SnapshotSource, StateFiles, state_directory};
pub use state_machine::{Command, CorruptSnapshot, FIRST_MACHINE, StateMachine};
pub use status::{MemberRole, MemberStatus, RequestError, Status, StorageStatus};
pub use store::{
    Recovered, SNAPSHOT_CHUNK_BYTES, Store, StoreCommand, StoreDone, StoreError, StoreOptions,
    check_files,
};
pub use timings::{Latencies, Timings};
pub use transport::{
    DATA_VERSION, Fetched, Gossip, MAX_GOSSIP_BYTES, Met, await_members, lowest_version, meet,
    meet_group, query_report,
};
pub use verify::verify_replica;
