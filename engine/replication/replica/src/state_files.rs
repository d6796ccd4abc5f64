//! The files of a state machine that outgrows memory.
//!
//! Such a machine keeps its latest changes in memory, and moves them into immutable files at each of the replica's own snapshots.
//! Those then name the files instead of holding the state. Other members and backups still get the whole state, so no member needs to
//! know how another one keeps it.

use crate::CorruptSnapshot;
use holdfast_host::Disk;
use holdfast_raft::Index;
use std::{
    io,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

/// The name of the folder with the files, in that of the replica.
pub(crate) const FOLDER: &str = "state";

/// The folder in which a state machine has its files. The machine makes it when it needs it.
pub fn state_folder(replica: &Path) -> PathBuf {
    replica.join(FOLDER)
}

/// The side of a [`StateMachine`](crate::StateMachine) that keeps files. Nothing here changes what commands and readers see.
pub trait StateFiles {
    /// Returns true if a part of the state is in files, or is sealed for them.
    fn has_files(&self) -> bool;

    /// Returns true if a snapshot would free much memory or disk.
    fn wants_snapshot(&self) -> bool;

    /// Sets the changes in memory aside for [`write_files`](Self::write_files), if the state is large enough. The replica calls it
    /// before it clones the state for its snapshot of entry `index`.
    fn seal(&mut self, index: Index);

    /// Writes what is sealed into durable files. Returns the bytes that stand for the state in the replica's own snapshot.
    fn write_files(&self, disk: &mut dyn Disk, folder: &Path) -> io::Result<Vec<u8>>;

    /// Takes up the files that its clones have written, in place of sealed changes and of older files.
    fn refresh(&mut self);

    /// About `bytes` of what [`write_snapshot`](crate::StateMachine::write_snapshot) writes, and the cursor of the next piece. The
    /// first has the cursor 0.
    fn piece(&self, cursor: u64, bytes: usize) -> (Vec<u8>, Option<u64>);

    /// Reads all its files, and fails if one is damaged.
    fn verify(&self) -> io::Result<()>;

    /// Removes all files but its own. It is the state that a replica has found at its start.
    fn clear_up(&self, disk: &mut dyn Disk, folder: &Path) -> io::Result<()>;

    /// Takes one step in merging and removing files. It is the state of the durable snapshot of entry `index`, and what that needs
    /// stays. Returns false if there is nothing to do, or if `stop` was set meanwhile.
    fn tidy(
        &mut self,
        disk: &mut dyn Disk,
        folder: &Path,
        index: Index,
        stop: &AtomicBool,
    ) -> io::Result<bool>;
}

/// The bytes of a snapshot, and the disk that they come from.
pub trait SnapshotSource: io::Read {
    /// The disk.
    fn disk(&mut self) -> &mut dyn Disk;
}

/// The reason why a snapshot did not become a state.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The disk refused.
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// The snapshot cannot be used.
    #[error(transparent)]
    Corrupt(#[from] CorruptSnapshot),
}
