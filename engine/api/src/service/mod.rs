//! A service as a whole: how a node [launches](launch), [monitors and stops](lifecycle) it, the handles to its own Raft
//! group, and the [operations](records) that all table-backed services share.

pub(crate) mod config_error;
pub(crate) mod disk_group;
pub(crate) mod late_group;
pub mod launch;
pub mod lifecycle;
pub mod records;
