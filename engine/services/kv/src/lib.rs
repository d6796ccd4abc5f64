//! A multi-version key-value store with the semantics of etcd: one revision number for the whole store, which every
//! change raises; reads of the past down to the last compaction; compare-and-set transactions; watches that begin at
//! any revision still kept.
//!
//! [`Kv`] is the store: a pure state machine without network, clock or disk, whose clones are snapshots. A large one also reads
//! immutable files, which its replica has it write. A replica
//! (`holdfast-replica`) applies committed [`KvCommand`]s to it. [`api`] has the operations for clients, and [`etcd`] has
//! etcd's interface.

pub mod api;
mod budget;
mod command;
pub mod etcd;
pub mod model;
mod mutant;
mod range;
mod retention;
mod snapshot;
mod store;

pub use command::{
    Compare, CompareWith, Comparison, Delete, KvCommand, KvError, KvOutcome, MAX_COMMAND_KEYS,
    MAX_DELETED_BYTES, MAX_KEY_BYTES, MAX_OUTCOME_BYTES, MAX_TXN_STEPS, MAX_VALUE_BYTES, Put,
    RangeRead, Step, StepOutcome, Txn,
};
pub use etcd::{EtcdSection, member_id, peer_address};
pub use mutant::{EtcdMutant, Mutant};
pub use range::KeyRange;
pub use retention::{KvSection, Retention};
pub use snapshot::SnapshotPieces;
pub use store::{
    DEFAULT_MEMORY_BYTES, Event, Events, KeyValue, Kv, MAX_COUNTED, MAX_TXN_ANSWER_BYTES,
    RangeLimits, RangeResult, Size, VERSION_BYTES,
};
