//! A disk state machine that concatenates its commands, and fails on request.

use bytes::Bytes;
use holdfast_host::{Disk, UnixTime, read_file, write_durably};
use holdfast_replica::{DiskCommand, DiskMachine, DiskMachineError, KnownParts, SharedFiles};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

pub(crate) const FILE: &str = "/journal";

/// The state of a [`Journal`], and its faults.
#[derive(Default)]
pub(crate) struct Contents {
    pub applied: u64,
    pub commands: Vec<u8>,
    /// The method that fails.
    pub fails: &'static str,
    pub corruption_report: Option<String>,
    pub corruption: Option<String>,
    /// A value that is added to the hash.
    pub divergence: u64,
    pub is_closed: bool,
    /// The number of copies made for followers.
    pub copies: u32,
    /// The time for which the next batch of commands keeps the journal busy.
    pub apply_time: Duration,
    /// The time that the current disk job has spent in the journal.
    pub busy: Duration,
}

#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Contents>>);

/// Lets the other members fetch the files in the root directory.
#[derive(Debug)]
struct Shared;

impl SharedFiles for Shared {
    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(Path::new("/").join(name))
    }

    fn parts_of(&self, _: &[u8]) -> KnownParts {
        KnownParts::Found(Vec::new())
    }
}

type Result<T = ()> = std::result::Result<T, DiskMachineError>;

fn failed(error: io::Error) -> DiskMachineError {
    DiskMachineError(error.to_string())
}

impl Journal {
    pub fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enter(&self, method: &str) -> Result<MutexGuard<'_, Contents>> {
        let contents = self.lock();
        if contents.fails == method {
            return Err(DiskMachineError(format!("{method} failed")));
        }
        Ok(contents)
    }

    pub fn load(&self, bytes: &[u8]) {
        let mut contents = self.lock();
        (contents.applied, contents.commands) = postcard::from_bytes(bytes).unwrap_or_default();
    }

    pub fn save(&self, method: &str, disk: &mut dyn Disk, path: &Path) -> Result {
        let contents = self.enter(method)?;
        let bytes = postcard::to_vec(&(contents.applied, &contents.commands)).expect("it encodes");
        let (parent, name) = path.parent().zip(path.file_name()).expect("it is a file");
        write_durably(disk, parent, &name.to_string_lossy(), &bytes).map_err(failed)
    }
}

impl DiskMachine for Journal {
    fn applied(&self) -> u64 {
        self.lock().applied
    }

    fn apply(
        &mut self,
        _: &mut dyn Disk,
        _: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>> {
        let mut contents = self.enter("apply")?;
        contents.busy = std::mem::take(&mut contents.apply_time);
        for command in commands {
            contents.applied = command.index;
            contents.commands.extend(&command.payload);
        }
        Ok(vec![Bytes::new(); commands.len()])
    }

    fn persist(&mut self, disk: &mut dyn Disk, _: UnixTime) -> Result {
        self.save("persist", disk, FILE.as_ref())
    }

    fn copy_to(&mut self, disk: &mut dyn Disk, _: UnixTime, target: &Path) -> Result {
        self.lock().copies += 1;
        self.save("copy_to", disk, FILE.as_ref())?;
        self.save("copy_to", disk, target)
    }

    fn release(&mut self, _: &mut dyn Disk, _: UnixTime) -> Result {
        self.enter("release").map(drop)
    }

    fn replace(&mut self, disk: &mut dyn Disk, _: UnixTime, source: &Path) -> Result {
        self.enter("replace").map(drop)?;
        self.load(&read_file(disk, source, u64::MAX).map_err(failed)?);
        self.save("replace", disk, FILE.as_ref())?;
        disk.remove(source).map_err(failed)
    }

    fn shared_files(&self) -> Option<Arc<dyn SharedFiles>> {
        Some(Arc::new(Shared))
    }

    fn repairable_corruption(&self) -> Option<String> {
        self.lock().corruption_report.clone()
    }

    fn corruption(&self) -> Option<String> {
        self.lock().corruption.clone()
    }

    fn content_hash(&mut self, _: &mut dyn Disk, _: UnixTime) -> Result<u64> {
        let contents = self.lock();
        Ok(contents.applied + contents.divergence)
    }

    fn close(self: Box<Self>, _: &mut dyn Disk, _: UnixTime) -> Result {
        self.lock().is_closed = true;
        Ok(())
    }
}
