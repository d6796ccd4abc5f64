//! Saved routing tables: one file per node, replaced atomically.

use holdfast_host::{Disk, OpenMode, read_file, write_all_at};
use holdfast_kademlia::{SAVED_LIMIT_BYTES, Saved};
use holdfast_planted::planted;
use std::{
    io,
    path::{Path, PathBuf},
};

/// Returns the path of the file for local node `number`.
pub(crate) fn file(directory: &Path, number: usize) -> PathBuf {
    directory.join(format!("node-{number}.dht"))
}

/// Loads the saved state of `count` nodes. A missing or corrupt file yields `None`, and a corrupt one is logged.
pub(crate) fn load(disk: &mut dyn Disk, directory: &Path, count: usize) -> Vec<Option<Saved>> {
    let read = |disk: &mut dyn Disk, number| {
        let path = file(directory, number);
        let failure = |error: &dyn std::fmt::Display| {
            let path = path.display();
            tracing::warn!(%path, %error, "cannot use the saved DHT routing table; starting with an empty one");
        };
        let bytes = match read_file(disk, &path, SAVED_LIMIT_BYTES as u64) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                failure(&error);
                return None;
            }
        };
        Saved::decode(&bytes)
            .inspect_err(|error| failure(error))
            .ok()
    };
    (0..count).map(|number| read(disk, number)).collect()
}

/// Atomically replaces each node's file: a power failure leaves either the old or the new version.
pub(crate) fn save(
    disk: &mut dyn Disk,
    directory: &Path,
    tables: &[(usize, Vec<u8>)],
) -> io::Result<()> {
    disk.create_dir(directory)?;
    for (number, bytes) in tables {
        let path = file(directory, *number);
        let new = if planted!("table-in-place") {
            path.clone()
        } else {
            path.with_extension("new")
        };
        // A file left by an earlier attempt may be longer.
        match disk.remove(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let handle = disk.open(&new, OpenMode::CreateNew)?;
        let written = write_all_at(disk, handle, 0, bytes).and_then(|()| disk.sync(handle));
        disk.close(handle);
        written?;
        if new != path {
            disk.rename(&new, &path)?;
        }
    }
    disk.sync_dir(directory)
}
