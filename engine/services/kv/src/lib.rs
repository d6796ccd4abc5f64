//! A multi-version key-value store with etcd's semantics: a store-wide revision that every change increments;
//! historical reads back to the last compaction; compare-and-set transactions; and watches from any retained revision.
//!
//! [`Kv`] is the store: a pure state machine without network, clock or disk, whose clones are snapshots. A large store
//! also reads immutable files, which it writes under its replica's control. A replica (`holdfast-replica`) applies
//! committed [`KvCommand`]s to it. [`api`] defines the client operations, and [`etcd`] the etcd API.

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
