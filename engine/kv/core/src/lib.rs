//! The state machine of the key-value store. [`Kv`] is a multi-version store with etcd's semantics, without network or
//! clock, whose clones are snapshots. A replica (`holdfast-replica`) applies committed [`KvCommand`]s and etcd requests
//! to it, and controls when a large store writes its immutable files. `holdfast-kv` serves it over REST and gRPC.

pub mod budget;
mod command;
pub mod etcd;
pub mod model;
mod range;
mod snapshot;
mod store;

pub use command::{
    Compare, CompareWith, Comparison, Delete, KvCommand, KvError, KvOutcome, MAX_COMMAND_KEYS,
    MAX_DELETED_BYTES, MAX_KEY_BYTES, MAX_OUTCOME_BYTES, MAX_TXN_STEPS, MAX_VALUE_BYTES, Put,
    RangeRead, Step, StepOutcome, Txn,
};
pub use range::KeyRange;
pub use snapshot::SnapshotChunks;
pub use store::{Card, Change, Leases, TOO_MUCH};
pub use store::{
    DEFAULT_MEMORY_BYTES, Event, Events, KeyValue, Kv, MAX_COUNTED, MAX_TXN_RESPONSE_BYTES,
    RangeLimits, RangeResult, Size, VERSION_BYTES,
};
