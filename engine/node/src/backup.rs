//! Backups: one file with the data of all services. [`holdfast_cluster::backup`] describes the format.

pub use holdfast_cluster::backup::{
    BackupError, Decoder, Frame, Head, MAGIC, Place, Target, check,
};

use crate::services::CATALOG;
use holdfast_host::Disk;
use std::path::Path;

/// Checks a backup, and fills a data folder with it. Until all of it is durable, no node starts with that folder.
///
/// # Errors
/// [`BackupError`]. A backup that cannot be used changes nothing; after a failure of the disk, the folder needs another restore.
pub fn restore(disk: &mut dyn Disk, backup: &Path, target: &Target) -> Result<Head, BackupError> {
    holdfast_cluster::backup::restore(disk, backup, target, &CATALOG)
}
