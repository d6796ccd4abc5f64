//! Backups: one file with the data of all services. [`holdfast_cluster::backup`] describes the format.

use crate::services::CATALOG;
use holdfast_cluster::backup::{BackupError, Head, Target};
use holdfast_host::Disk;
use std::path::Path;

/// Verifies a backup and restores it into a data directory. No node can start from that directory until all of it is
/// durable.
///
/// # Errors
/// [`BackupError`]. An unusable backup changes nothing. After a disk failure, the restore must be repeated.
pub fn restore(disk: &mut dyn Disk, backup: &Path, target: &Target) -> Result<Head, BackupError> {
    let backup = disk.freeze(backup).map_err(BackupError::Read)?;
    holdfast_cluster::backup::restore(disk, (&backup, &Default::default()), target, &CATALOG)
}
