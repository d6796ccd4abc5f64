//! A replica's directory. Everything here is synchronous, and takes the disk as an argument.
//!
//! [`Store`] keeps the log, the hard state and the [snapshots](crate::snapshot). [`recovery`] and [`restore`] rewrite the
//! directory of a stopped replica. [`marks`] and [`exclusion`] are files that change what the next start does.

pub(crate) mod exclusion;
mod marks;
mod recovery;
mod restore;
pub(crate) mod store;

pub use exclusion::mark_unusable;
pub use marks::Mark;
pub use recovery::{Reach, force_new_cluster, reach, recover_with_commands};
pub use store::{
    Recovered, SNAPSHOT_CHUNK_BYTES, Store, StoreCommand, StoreDone, StoreOptions, check_files,
};
