//! The trait of a state machine on disk, and the files with which its state is transferred.

use bytes::Bytes;
use holdfast_host::{Disk, UnixTime};
use holdfast_raft::Index;
use std::{
    any::Any,
    fmt::{self, Debug},
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// One committed command for the [`DiskMachine`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskCommand {
    /// The command's log index.
    pub index: Index,
    /// The leader's wall-clock time at proposal, in nanoseconds since the epoch. It never decreases from one command to
    /// the next.
    pub time: u64,
    /// The command as encoded by the service's client.
    pub payload: Bytes,
}

/// A fatal error in the disk state machine: its storage failed or its data is unusable.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DiskMachineError(pub String);

/// A point-in-time image of a disk state machine's data. It stays unchanged until the state machine revokes it.
///
/// The file may be virtual, with its parts stored in several files.
#[derive(Clone)]
pub struct PinnedFile {
    parts: Arc<[PinnedPart]>,
    is_pinned: Arc<AtomicBool>,
    check: Option<Check>,
}

/// A check that reads a state machine's file and returns false if it is corrupt.
type Check = Arc<dyn Fn(&mut dyn Disk) -> bool + Send + Sync>;

impl Debug for PinnedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PinnedFile").field(&self.parts).finish()
    }
}

/// A part of a [`PinnedFile`].
#[derive(Clone, Debug)]
pub enum PinnedPart {
    /// Bytes in memory.
    Bytes(Vec<u8>),
    /// An entire file.
    File(PathBuf),
}

impl PinnedFile {
    /// Creates a held file from a file that will not be modified.
    pub fn new(path: &Path) -> Self {
        PinnedFile::joined(vec![PinnedPart::File(path.to_path_buf())])
    }

    /// Creates a held file from the concatenation of `parts`. None of them may be modified afterwards.
    pub fn joined(parts: Vec<PinnedPart>) -> Self {
        PinnedFile {
            parts: parts.into(),
            is_pinned: Arc::new(AtomicBool::new(true)),
            check: None,
        }
    }

    /// Attaches an integrity check. It runs once before the file is sent, and may read the whole file.
    pub fn checked(
        mut self,
        check: impl Fn(&mut dyn Disk) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.check = Some(Arc::new(check));
        self
    }

    /// Runs the integrity check. Returns false if the file is corrupt, which the state machine also records.
    pub fn is_whole(&self, disk: &mut dyn Disk) -> bool {
        self.check.as_ref().is_none_or(|check| check(disk))
    }

    /// Returns the parts of the file, in order.
    pub fn parts(&self) -> &[PinnedPart] {
        &self.parts
    }

    /// Revokes the file. The state machine calls this before it modifies the file.
    pub fn take_back(&self) {
        self.is_pinned.store(false, Ordering::SeqCst);
    }

    /// Returns true if the file has not been revoked, so all data read from it so far is valid.
    pub fn is_pinned(&self) -> bool {
        self.is_pinned.load(Ordering::SeqCst)
    }
}

/// The immutable files of a disk state machine, such as those of a log-structured store. Members can fetch them from
/// each other.
pub trait SharedFiles: Debug + Send + Sync {
    /// Returns the path of a file that another member requests by name. Files with the same name have the same content
    /// on all members.
    fn path(&self, name: &str) -> Option<PathBuf>;

    /// Finds the parts of another member's [`PinnedFile`] that also exist as local files. `begin` is a prefix of that
    /// file.
    fn parts_of(&self, begin: &[u8]) -> KnownParts;
}

/// The result of [`SharedFiles::parts_of`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownParts {
    /// A prefix of this many bytes is needed to determine the parts.
    Needs(usize),
    /// Byte ranges, each with the local file that may contain it.
    Found(Vec<(Range<u64>, PathBuf)>),
}

/// A state machine that keeps its state on disk. It runs alongside the in-memory state machine and is fed by the same
/// log.
///
/// It applies commands in batches, asynchronously to the core, and is responsible for its own durability, so a restart
/// replays only the commands that it lacks. If commands are not durable immediately, it must implement
/// [`persist`](DiskMachine::persist). As in a [`StateMachine`](crate::StateMachine), `apply` is a pure function of
/// (state, command). A replica's local snapshots omit its data; snapshots sent to other replicas include all of it as
/// one file.
pub trait DiskMachine: Any + Send {
    /// Returns the last applied index, or 0 if there is none. After a restart, everything up to this index is durable.
    fn applied(&self) -> Index;

    /// Applies commands and returns the responses for their proposers. The commands are in log order and follow the
    /// last applied index. They must become durable atomically with the last command's index, either on return or by
    /// the end of the next [`persist`](DiskMachine::persist).
    fn apply(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError>;

    /// Makes all applied commands durable. The log is retained until then. The default implementation does nothing.
    fn persist(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError> {
        let _ = (disk, now);
        Ok(())
    }

    /// Writes a consistent, durable copy of all data to a new file. Not required if the state machine
    /// [holds](DiskMachine::hold) its own files.
    fn copy_to(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        target: &Path,
    ) -> Result<(), DiskMachineError> {
        let _ = (disk, now, target);
        Err(DiskMachineError(
            "this state machine does not support copying".into(),
        ))
    }

    /// Persists the state and returns a point-in-time image that stays valid while further commands are applied. The
    /// state machine may revoke it if necessary. The default implementation writes a copy to `spare`, which does not
    /// exist yet.
    fn hold(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        spare: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.copy_to(disk, now, spare)?;
        Ok(PinnedFile::new(spare))
    }

    /// Like [`hold`](DiskMachine::hold), but for a backup: the file stays valid until it is dropped, independently of
    /// files held for other replicas. The caller removes `spare`.
    fn pin(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        spare: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.copy_to(disk, now, spare)?;
        Ok(PinnedFile::new(spare))
    }

    /// Releases the file returned by [`hold`](DiskMachine::hold), which is no longer needed.
    fn release(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError> {
        let _ = (disk, now);
        Ok(())
    }

    /// Replaces all data with the durable copy in `source`, and removes that file. A crash leaves either the old or the
    /// new data.
    fn replace(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        source: &Path,
    ) -> Result<(), DiskMachineError>;

    /// Returns the immutable files that other members may also have, and that a snapshot transfer can skip. The default
    /// is `None`.
    fn shared_files(&self) -> Option<Arc<dyn SharedFiles>> {
        None
    }

    /// Estimates the memory of its caches, buffers and in-memory state. The default is 0.
    fn memory_bytes(&self) -> u64 {
        0
    }

    /// Returns the reason if the state machine has found corruption that a restart can repair. The replica then stops
    /// and [restarts](crate::ReplicaHandle::starts_again).
    fn repairable_corruption(&self) -> Option<String> {
        None
    }

    /// Returns the first corruption that the state machine has found and that only a copy from another member can repair.
    /// It must never return data that it cannot verify, and the replica continues as long as commands succeed.
    fn corruption(&self) -> Option<String> {
        None
    }

    /// Returns the reason if a call has left the state machine unusable, as a failed sync does. The replica then stops,
    /// as if a command had failed.
    fn failure(&self) -> Option<DiskMachineError> {
        None
    }

    /// Verifies about `bytes` of the stored data, starting at `offset`. Returns the next offset, or `None` at the end.
    /// The default implementation verifies nothing.
    fn scrub(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        bytes: u64,
    ) -> Result<Option<u64>, DiskMachineError> {
        let _ = (disk, offset, bytes);
        Ok(None)
    }

    /// Returns a hash of all content, equal on replicas that applied the same commands. O(content).
    fn content_hash(&mut self, disk: &mut dyn Disk, now: UnixTime)
    -> Result<u64, DiskMachineError>;

    /// Closes the state machine's files cleanly.
    fn close(self: Box<Self>, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError>;
}

/// Access to the disk state machine and its environment for the duration of a call.
pub struct DiskAccess<'a> {
    /// The state machine.
    pub machine: &'a mut dyn DiskMachine,
    /// The disk that holds its data.
    pub disk: &'a mut dyn Disk,
    /// The current wall-clock time.
    pub now: UnixTime,
}
