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

use crate::RequestId;

/// One committed command for the [`DiskMachine`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskCommand {
    /// Its place in the log.
    pub index: Index,
    /// The leader's wall clock when it was proposed, nanoseconds since the epoch; never less than that of an earlier
    /// command.
    pub time: u64,
    /// What the service's client encoded.
    pub payload: Bytes,
}

/// What became of a [`DiskCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskApplied {
    /// The command's place in the log.
    pub index: Index,
    /// Who asked for it.
    pub request: RequestId,
    /// Bytes of its payload.
    pub bytes: usize,
    /// What its proposer is told; `None` when it had been applied before a restart.
    pub outcome: Option<Bytes>,
}

/// The disk machine cannot go on: its storage failed, or what is there cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DiskMachineError(pub String);

/// A file with everything that a disk machine had at one moment. It stays as it is until the machine takes it back.
///
/// The file need not exist: its parts can lie in several files.
#[derive(Clone)]
pub struct HeldFile {
    parts: Arc<[HeldPart]>,
    is_held: Arc<AtomicBool>,
    check: Option<Check>,
}

/// Reads a file of a machine. Returns false if it is damaged.
type Check = Arc<dyn Fn(&mut dyn Disk) -> bool + Send + Sync>;

impl Debug for HeldFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HeldFile").field(&self.parts).finish()
    }
}

/// A part of a [`HeldFile`].
#[derive(Clone, Debug)]
pub enum HeldPart {
    /// These bytes.
    Bytes(Vec<u8>),
    /// A whole file.
    File(PathBuf),
}

impl HeldFile {
    /// Names a file that does not change from now on.
    pub fn new(path: &Path) -> Self {
        HeldFile::joined(vec![HeldPart::File(path.to_path_buf())])
    }

    /// Names the parts that make up the file, in their order. None of them changes from now on.
    pub fn joined(parts: Vec<HeldPart>) -> Self {
        HeldFile {
            parts: parts.into(),
            is_held: Arc::new(AtomicBool::new(true)),
            check: None,
        }
    }

    /// Returns this file with a check that it is not damaged. It runs once, before the file is sent, and may read all of it.
    pub fn checked(
        mut self,
        check: impl Fn(&mut dyn Disk) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.check = Some(Arc::new(check));
        self
    }

    /// Returns false if the file is damaged. The machine knows that from then on.
    pub fn is_whole(&self, disk: &mut dyn Disk) -> bool {
        self.check.as_ref().is_none_or(|check| check(disk))
    }

    /// Returns the parts of the file, in their order.
    pub fn parts(&self) -> &[HeldPart] {
        &self.parts
    }

    /// Takes the file back. The machine calls this before it changes the file.
    pub fn take_back(&self) {
        self.is_held.store(false, Ordering::SeqCst);
    }

    /// Returns true if everything that was read of the file until now is good.
    pub fn is_held(&self) -> bool {
        self.is_held.load(Ordering::SeqCst)
    }
}

/// The files of a disk machine that never change, such as those of a log-structured store. Members give them to each other.
pub trait SharedFiles: Debug + Send + Sync {
    /// Returns the path of a file that another member asks for by its name. Files with the same name have the same content on all
    /// members.
    fn path(&self, name: &str) -> Option<PathBuf>;

    /// Finds the parts of another member's [`HeldFile`] that are files here, too. `begin` is the beginning of that file.
    fn parts_of(&self, begin: &[u8]) -> KnownParts;
}

/// The answer of [`SharedFiles::parts_of`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownParts {
    /// It takes so many bytes from the beginning to tell.
    Wanted(usize),
    /// These parts may be in these files.
    Found(Vec<(Range<u64>, PathBuf)>),
}

/// A state machine whose state is on the disk, beside the one in memory and fed by the same log.
///
/// It applies behind the core, many commands at once, and is durable by itself: a start replays only what it lacks. A machine whose
/// commands are not durable at once says so in [`persist`](DiskMachine::persist).
/// `apply` is a pure function of (state, command), as it is of a [`StateMachine`](crate::StateMachine). A replica's own
/// snapshots leave it out; those for other replicas hold a file with everything that it has.
pub trait DiskMachine: Any + Send {
    /// The last index that it has applied; 0 before the first. After a start, everything up to there is durable.
    fn applied(&self) -> Index;

    /// Applies commands, all later than the last applied and in order, and returns what their proposers are told. They become
    /// durable together with the index of the last of them: on return, or by the end of the next [`persist`](DiskMachine::persist).
    fn apply(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError>;

    /// Makes everything durable that was applied. The log is kept until then. Does nothing unless a machine says otherwise.
    fn persist(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError> {
        let _ = (disk, now);
        Ok(())
    }

    /// Writes a consistent, durable copy of everything into a new file. A machine that [holds](DiskMachine::hold) files of its own
    /// need not do it.
    fn copy_to(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        target: &Path,
    ) -> Result<(), DiskMachineError> {
        let _ = (disk, now, target);
        Err(DiskMachineError("this machine makes no copies".into()))
    }

    /// Persists, and keeps a file with everything that the machine has now, while it goes on applying commands. The machine may take
    /// the file back when it must. Unless a machine knows better, the file is a copy at `spare`, which does not exist yet.
    fn hold(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        spare: &Path,
    ) -> Result<HeldFile, DiskMachineError> {
        self.copy_to(disk, now, spare)?;
        Ok(HeldFile::new(spare))
    }

    /// Like [`hold`](DiskMachine::hold), for a backup: the file stays until it is dropped, whatever is held for other replicas
    /// meanwhile. Whoever asks removes `spare`.
    fn pin(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        spare: &Path,
    ) -> Result<HeldFile, DiskMachineError> {
        self.copy_to(disk, now, spare)?;
        Ok(HeldFile::new(spare))
    }

    /// Tells the machine that nobody needs the file of [`hold`](DiskMachine::hold) any more.
    fn release(&mut self, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError> {
        let _ = (disk, now);
        Ok(())
    }

    /// Gives up what it has for the copy in the file, which is durable and is gone afterwards. A crash in between
    /// leaves one or the other.
    fn replace(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        source: &Path,
    ) -> Result<(), DiskMachineError>;

    /// Returns the files that other members may have, and that it need not be sent itself. None unless a machine says otherwise.
    fn shared_files(&self) -> Option<Arc<dyn SharedFiles>> {
        None
    }

    /// Returns the reason if the machine has found damage that the next start mends. Then the replica ends, and
    /// [starts again](crate::ReplicaHandle::starts_again).
    fn damage(&self) -> Option<String> {
        None
    }

    /// A hash over the whole content; replicas that applied the same commands have the same. O(content).
    fn content_hash(&mut self, disk: &mut dyn Disk, now: UnixTime)
    -> Result<u64, DiskMachineError>;

    /// Closes its files in order.
    fn close(self: Box<Self>, disk: &mut dyn Disk, now: UnixTime) -> Result<(), DiskMachineError>;
}
