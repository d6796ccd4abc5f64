//! etcd's interface v3 on the store: gRPC and the JSON gateway.
//!
//! The modules here are pure: commands of the log, users, watchers, and the deadlines of leases. [`serve`] drives them on a node.

pub(crate) mod check;
mod config;
pub(crate) mod lessor;
pub(crate) mod order;
mod outbox;
pub(crate) mod serve;
#[cfg(test)]
mod tests;
pub(crate) mod users;
mod watchers;

pub use config::{EtcdSection, member_id, peer_address};
pub use serve::{Backups, Etcd, EtcdParts, Pulse};

/// The version of etcd whose interface is spoken. Kubernetes chooses its features by it.
pub const VERSION: &str = "3.5.13";
