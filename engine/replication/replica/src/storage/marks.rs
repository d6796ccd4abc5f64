//! Marker files that tell the next start to replace a replica's data with a copy from the other members.

use holdfast_host::{Disk, read_file, write_durably};
use std::{io, path::Path};

const MAX_BYTES: u64 = 64 << 10;

/// A finding about a replica's data. Its file, in the replica's directory, contains the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The node's whole data directory is an older copy. Only the first group has this mark, and it does not start.
    RolledBack,
    /// The data may give wrong results, or is incomplete. The replica does not start.
    Unusable,
    /// A file is corrupt. Reads of it fail, so the replica may run until the other members can replace its data.
    Corrupt,
}

impl Mark {
    /// All marks, the most severe first.
    pub const ALL: [Mark; 3] = [Mark::RolledBack, Mark::Unusable, Mark::Corrupt];

    /// Returns the name of the marker file.
    pub fn file_name(self) -> &'static str {
        match self {
            Mark::RolledBack => "rolled-back",
            Mark::Unusable => "unusable",
            Mark::Corrupt => "corrupt",
        }
    }

    /// Returns the most severe mark of a replica, with its reason.
    pub fn find(disk: &mut dyn Disk, directory: &Path) -> io::Result<Option<(Mark, String)>> {
        let names = match disk.list(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            names => names?,
        };
        let is_set = |mark: &Mark| names.iter().any(|name| name == mark.file_name());
        let Some(mark) = Mark::ALL.into_iter().find(is_set) else {
            return Ok(None);
        };
        let reason = read_file(disk, &directory.join(mark.file_name()), MAX_BYTES)?;
        Ok(Some((mark, String::from_utf8_lossy(&reason).into_owned())))
    }

    /// Sets this mark durably.
    pub fn set(self, disk: &mut dyn Disk, directory: &Path, reason: &str) -> io::Result<()> {
        disk.create_dir(directory)?;
        write_durably(disk, directory, self.file_name(), reason.as_bytes())
    }

    /// Removes all marks durably.
    pub fn clear(disk: &mut dyn Disk, directory: &Path) -> io::Result<()> {
        for mark in Mark::ALL.into_iter().rev() {
            match disk.remove(&directory.join(mark.file_name())) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        disk.sync_dir(directory)
    }
}
