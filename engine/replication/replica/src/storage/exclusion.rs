//! A marker for data that must no longer be used because the cluster has continued without it.

use holdfast_host::{Disk, OpenMode, read_file, write_all_at};
use std::{io, path::Path};

/// The marker file in the replica's directory. It contains the reason.
const FILE: &str = "refused";
const MAX_BYTES: u64 = 64 << 10;

/// Marks a replica's data as unusable. The replica does not start until [`force_new_cluster`](crate::force_new_cluster) clears the
/// marker.
///
/// # Errors
/// Returns an error if a disk operation fails.
pub fn mark_unusable(disk: &mut dyn Disk, directory: &Path, reason: &str) -> io::Result<()> {
    let file = disk.open(&directory.join(FILE), OpenMode::Create)?;
    let written = disk
        .set_len(file, 0)
        .and_then(|()| write_all_at(disk, file, 0, reason.as_bytes()))
        .and_then(|()| disk.sync(file));
    disk.close(file);
    written?;
    disk.sync_dir(directory)
}

/// Returns the reason if the data is marked as unusable.
pub(crate) fn unusable_reason(disk: &mut dyn Disk, directory: &Path) -> io::Result<Option<String>> {
    match read_file(disk, &directory.join(FILE), MAX_BYTES) {
        Ok(reason) => Ok(Some(String::from_utf8_lossy(&reason).into_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Removes the marker, and any [`Mark`](crate::Mark).
pub(crate) fn readmit(disk: &mut dyn Disk, directory: &Path) -> io::Result<()> {
    match disk.remove(&directory.join(FILE)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => crate::Mark::clear(disk, directory),
    }
}
