//! Files of a state machine whose state is larger than memory.
//!
//! Such a state machine keeps recent changes in memory and flushes them to immutable files at each local snapshot.
//! Local snapshots then reference these files instead of containing the state. Other members and backups still receive
//! the full state, so they do not depend on how a member stores it.

use crate::CorruptSnapshot;
use holdfast_host::Disk;
use holdfast_raft::Index;
use std::{
    io,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

/// The name of the subdirectory of the replica's directory that holds the files.
pub(crate) const STATE_DIRECTORY: &str = "state";

/// Returns the directory for a state machine's files. The state machine creates it on demand.
pub fn state_directory(replica: &Path) -> PathBuf {
    replica.join(STATE_DIRECTORY)
}

/// The file storage interface of a [`StateMachine`](crate::StateMachine). None of its methods changes the state that
/// commands and readers see.
pub trait StateFiles {
    /// Returns true if part of the state is in files, or is sealed to be written to files.
    fn has_files(&self) -> bool;

    /// Returns true if a snapshot would free a significant amount of memory or disk space.
    fn wants_snapshot(&self) -> bool;

    /// Freezes the in-memory changes for [`write_files`](Self::write_files), if the state is large enough. The replica
    /// calls this before it clones the state for the snapshot at `index`.
    fn seal(&mut self, index: Index);

    /// Writes the sealed changes to durable files. Returns the bytes that represent the state in the local snapshot.
    fn write_files(&self, disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<u8>>;

    /// Switches to the files written by clones of this state, which replace sealed changes and older files.
    fn refresh(&mut self);

    /// Returns a chunk of about `bytes` of the output of [`write_snapshot`](crate::StateMachine::write_snapshot), and
    /// the cursor of the next chunk. The first chunk has cursor 0.
    fn chunk(&self, cursor: u64, bytes: usize) -> (Vec<u8>, Option<u64>);

    /// Reads all files, and fails if any is corrupt.
    fn verify(&self) -> io::Result<()>;

    /// Returns the total size of the files, which paces a scrub. The default, 0, exempts them from it.
    fn file_bytes(&self) -> u64 {
        0
    }

    /// Returns the first corruption that a read has found.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Removes all files that this state does not reference. Called on the state that a replica recovered at startup.
    fn clear_up(&self, disk: &mut dyn Disk, directory: &Path) -> io::Result<()>;

    /// Performs one step of merging and removing files. Called on the state of the durable snapshot at `index`, whose
    /// files are kept. Returns false if there is nothing to do, or if `stop` was set in the meantime.
    fn tidy(
        &mut self,
        disk: &mut dyn Disk,
        directory: &Path,
        index: Index,
        stop: &AtomicBool,
    ) -> io::Result<bool>;
}

/// Converts a panic of work that read `files` into an error. A state machine panics if a read fails, because it has no
/// result without it. As an error, corruption is repaired instead of aborting the process at every start.
pub(crate) fn read_error(files: &dyn StateFiles, panic: String) -> io::Error {
    match files.corruption() {
        Some(corruption) => io::Error::new(io::ErrorKind::InvalidData, corruption),
        None => io::Error::other(panic),
    }
}

/// A reader over a snapshot that also provides access to the underlying disk.
pub trait SnapshotSource: io::Read {
    /// Returns the disk.
    fn disk(&mut self) -> &mut dyn Disk;
}

/// An error from reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// The snapshot is corrupt.
    #[error(transparent)]
    Corrupt(#[from] CorruptSnapshot),
}
