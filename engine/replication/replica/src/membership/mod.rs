//! Cluster membership: the desired [`Members`] of a group, the [`Cluster`] that additional groups follow, and the
//! [`RecoveryId`] of their data. These are plain values; the core and the driver act on them.

mod cluster;
mod members;
mod recovery_id;

pub use cluster::Cluster;
pub(crate) use members::Step;
pub use members::{GroupCommand, GroupRecord, Members, MembershipError};
pub(crate) use recovery_id::EMPTY_DIRECTORY;
pub(crate) use recovery_id::SOLE_MEMBER;
pub use recovery_id::{RecoveryId, advises_empty_directory, left_behind};
