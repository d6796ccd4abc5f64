//! A multi-version key-value store with etcd's semantics: a store-wide revision that every change increments;
//! historical reads back to the last compaction; compare-and-set transactions; and watches from any retained revision.
//!
//! [`Kv`](holdfast_kv_core::Kv) is the store: a pure state machine without network, clock or disk, whose clones are snapshots. A large store
//! also reads immutable files, which it writes under its replica's control. A replica (`holdfast-replica`) applies
//! committed [commands](holdfast_kv_core::KvCommand) to it. [`api`] defines the client operations, and [`etcd`] the etcd API.
//!
//! The state machine is defined in [`holdfast_kv_core`].

pub mod api;
pub mod etcd;
mod retention;

pub use etcd::{EtcdSection, member_id, peer_address};
pub use retention::{KvSection, Retention};
