//! etcd's v3 API on top of the store: gRPC and the JSON gateway.
//!
//! Log commands, users and lease deadlines are in `holdfast-kv-core`. Like the watchers here, they are pure; [`serve`]
//! drives them on a node.

mod config;
mod outbox;
pub(crate) mod serve;
pub mod watchers;

pub use config::{EtcdSection, member_id, peer_address};
pub(crate) use holdfast_kv_core::etcd::{check, command, lessor, users};
pub use outbox::Outbox;
pub use serve::{Backups, Etcd, EtcdParts, Pulse};

/// The etcd version whose API is implemented. Kubernetes enables features based on it.
pub const VERSION: &str = "3.5.13";
