//! A multi-version key-value store with etcd's semantics: a store-wide revision that every change increments;
//! historical reads back to the last compaction; compare-and-set transactions; and watches from any retained revision.
//!
//! [`Kv`] is the store: a pure state machine without network, clock or disk, whose clones are snapshots. A large store
//! also reads immutable files, which it writes under its replica's control. A replica (`holdfast-replica`) applies
//! committed [`KvCommand`]s to it. [`api`] defines the client operations, and [`etcd`] the etcd API.
//!
//! The state machine is defined in `holdfast-kv-core`, and re-exported here.

pub mod api;
mod compat;
pub mod etcd;
mod mutant;
mod retention;

pub use compat::*;
pub use etcd::{EtcdSection, member_id, peer_address};
pub use holdfast_kv_core::{
    Compare, CompareWith, Comparison, DEFAULT_MEMORY_BYTES, Delete, EtcdMutant, Event, Events,
    KeyRange, KeyValue, Kv, KvCommand, KvError, KvOutcome, MAX_COMMAND_KEYS, MAX_COUNTED,
    MAX_DELETED_BYTES, MAX_KEY_BYTES, MAX_OUTCOME_BYTES, MAX_TXN_RESPONSE_BYTES, MAX_TXN_STEPS,
    MAX_VALUE_BYTES, Mutant, Put, RangeLimits, RangeRead, RangeResult, Size, SnapshotChunks, Step,
    StepOutcome, Txn, VERSION_BYTES, model,
};
#[doc(hidden)]
pub use mutant::ApiMutant;
pub use retention::{KvSection, Retention};

use holdfast_kv_core::{Card, Change, TOO_MUCH, budget};
