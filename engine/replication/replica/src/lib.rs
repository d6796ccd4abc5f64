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
//!
//! The modules, from the top down:
//!
//! | Module | Contents |
//! |---|---|
//! | [`tasks`] | Background work of services |
//! | `driver` | The handles, and the tasks that run a replica on a host |
//! | `transport` | Connections between replicas |
//! | `node` | What the replicas of one node share |
//! | `status` | What a replica reports |
//! | `core` | [`Replica`] |
//! | `storage` | [`Store`], and the other files in a replica's directory |
//! | `snapshot` | Writing, sending and receiving snapshot files |
//! | `state` | The replicated [`State`], sessions and the format of entries |
//! | `membership` | Members, groups and recovery ids |
//! | `machine` | The traits that a service implements |

mod core;
mod driver;
mod error;
mod machine;
mod membership;
mod node;
mod snapshot;
mod state;
mod status;
mod storage;
pub mod tasks;
mod transport;

pub use crate::core::{
    Consistency, DiskApplied, Event, Message, Output, Rejection, Replica, Settings,
};
pub use driver::{
    Captured, DiskHandle, Extras, GroupConfig, GroupReaches, Observer, PendingCapture,
    ReplicaConfig, ReplicaHandle, StartError, reach_of_groups, verify_replica,
};
pub use error::StoreError;
pub use machine::{
    Command, CorruptSnapshot, DiskAccess, DiskCommand, DiskMachine, DiskMachineError,
    FIRST_MACHINE, KnownParts, PinnedFile, PinnedPart, ReadError, SegmentFiles, SegmentMachine,
    SharedFiles, SnapshotSource, StateFiles, StateMachine, state_directory,
};
pub use membership::{
    Cluster, GroupCommand, GroupRecord, Members, MembershipError, RecoveryId,
    advises_empty_directory, left_behind,
};
pub use node::EPOCHS_FILE;
pub use node::{ClusterClock, MAX_CLOCK_OFFSET};
pub use snapshot::{MAX_SNAPSHOT_BYTES, SnapshotFile};
pub use state::{
    Applied, ENVELOPE_BYTES, Envelope, MAX_CACHED_OUTCOME, MAX_SESSION_BYTES, MAX_SESSIONS,
    Outcome, RequestId, Restored, Session, Sessions, State, Target, Verdict,
};
pub use status::{
    Latencies, MemberRole, MemberStatus, RequestError, Standing, Status, StorageStatus, Timings,
};
pub use storage::{
    Mark, Reach, Recovered, SNAPSHOT_CHUNK_BYTES, Store, StoreCommand, StoreDone, StoreOptions,
    check_files, force_new_cluster, mark_unusable, reach, recover_with_commands,
};
pub use transport::wire;
pub use transport::{
    DATA_VERSION, Fetched, Gossip, MAX_GOSSIP_BYTES, Met, OLDEST_PEER_VERSION, SameClusterCheck,
    await_members, lowest_version, meet, meet_group, query_report,
};
