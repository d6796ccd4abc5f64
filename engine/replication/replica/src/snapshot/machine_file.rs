//! The disk state machine's file of a snapshot, from its arrival until the state machine adopts it. A second file holds
//! its CRC-32C meanwhile, because a restored directory or a crashed node can keep it for a long time.

use super::{checksum_of, machine_name};
use crate::{CorruptSnapshot, StoreError};
use holdfast_host::{Disk, OpenMode, read_file, write_durably};
use holdfast_raft::SnapshotMeta;
use std::{io, path::Path};

pub(super) const CHECKSUM_SUFFIX: &str = "-checksum";

fn checksum_name(meta: &SnapshotMeta) -> String {
    machine_name(meta) + CHECKSUM_SUFFIX
}

/// Returns the CRC-32C of a whole file.
pub fn file_checksum(disk: &mut dyn Disk, path: &Path) -> io::Result<u32> {
    let file = disk.open(path, OpenMode::Read)?;
    let checksum = disk.len(file).and_then(|len| checksum_of(disk, file, len));
    disk.close(file);
    checksum
}

/// Durably gives a synced file, whose content has `checksum`, its final name.
pub fn publish_machine_file(
    disk: &mut dyn Disk,
    from: &Path,
    checksum: u32,
    directory: &Path,
    meta: &SnapshotMeta,
) -> io::Result<()> {
    // The checksum comes first. A file without one is taken to be from an older version, and is not verified.
    write_durably(
        disk,
        directory,
        &checksum_name(meta),
        &checksum.to_le_bytes(),
    )?;
    disk.rename(from, &directory.join(machine_name(meta)))?;
    disk.sync_dir(directory)
}

/// Verifies the file, if it still exists. Older versions have stored no checksum.
pub fn verify_machine_file(
    disk: &mut dyn Disk,
    directory: &Path,
    meta: &SnapshotMeta,
) -> Result<(), StoreError> {
    let file = machine_name(meta);
    let is_intact =
        read_file(disk, &directory.join(checksum_name(meta)), u64::MAX).and_then(|expected| {
            Ok(expected == file_checksum(disk, &directory.join(&file))?.to_le_bytes())
        });
    match is_intact {
        Ok(false) => {
            let error = CorruptSnapshot("checksum does not match".to_owned());
            Err(StoreError::Snapshot { file, error })
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}
