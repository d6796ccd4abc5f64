//! etcd's v3 API on top of the store: gRPC and the JSON gateway.
//!
//! The modules here are pure: log commands, users, watchers and lease deadlines. [`serve`] drives them on a node.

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

/// The etcd version whose API is implemented. Kubernetes enables features based on it.
pub const VERSION: &str = "3.5.13";
