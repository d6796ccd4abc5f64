//! Disk jobs of a process. They run inline on the node's simulated disk and consume simulated time.

use super::{core::Core, fault_state::DiskSignal, gate::Gate, world::World};
use crate::disk::{DiskFault, SimDisk};
use holdfast_host::{Disk, FileId, OpenMode};
use std::{
    io::{self, Error},
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::Path,
    sync::PoisonError,
};

/// One job's view of the disk. Every operation is traced and counted, and all operations fail after a power failure
/// during the job.
pub struct NodeDisk<'a> {
    world: &'a World,
    gate: &'a Gate,
    disk: &'a mut SimDisk,
    power_failed: bool,
    /// Whether the job has found the disk short of space.
    is_space_low: bool,
    /// The operations of the job that have met a lasting error.
    failed: Vec<DiskFault>,
}

impl NodeDisk<'_> {
    /// Runs `job`. Returns the time at which the device completes it, or `None` if the node lost power during the job.
    pub(super) fn run(
        world: &World,
        gate: &Gate,
        job: impl FnOnce(&mut NodeDisk<'_>),
    ) -> Option<u64> {
        let disk = world.with(|core| core.nodes[gate.node as usize].disk.clone());
        let mut disk = disk.lock().unwrap_or_else(PoisonError::into_inner);
        let mut errors = disk.pending_errors().to_vec();
        let mut view = NodeDisk {
            world,
            gate,
            disk: &mut disk,
            power_failed: false,
            is_space_low: false,
            failed: Vec::new(),
        };
        // The panic is deferred, because it counts only if the power was still on.
        let done = catch_unwind(AssertUnwindSafe(|| job(&mut view)));
        let power_failed = view.power_failed;
        let is_space_low = view.is_space_low;
        let failed = view.failed;
        let used = disk.take_elapsed();
        // The errors that are no longer pending are those that this job has triggered.
        for pending in disk.pending_errors() {
            let index = errors.iter().position(|error| error == pending);
            errors.swap_remove(index.expect("a job injects no errors"));
        }
        drop(disk);
        world.quietly(|core| {
            let signals = errors.into_iter().map(DiskSignal::Error);
            let signals = signals.chain(failed.into_iter().map(DiskSignal::LastingError));
            let signals = signals.chain(is_space_low.then_some(DiskSignal::LowSpace));
            for signal in signals.chain((used > 0).then_some(DiskSignal::Job)) {
                core.observe_disk(gate.node, signal);
            }
        });
        if let (false, Err(payload)) = (power_failed, done) {
            resume_unwind(payload);
        }
        // A machine without power cannot panic, so ignore how the job reacted to its errors.
        if power_failed {
            world.mark_if_declared("power-failed-in-a-disk-job");
            world.with(|core| core.power_fails_in_job(gate.node, used));
            return None;
        }
        Some(world.with(|core| core.occupy_device(gate.node, used)))
    }

    /// Performs one change of the name `path` that [`Disk`] has no method for.
    pub fn change_name(
        &mut self,
        path: &Path,
        change: impl FnOnce(&mut SimDisk) -> io::Result<()>,
    ) -> io::Result<()> {
        self.admit()?;
        let result = change(self.disk);
        self.note_space(&result);
        self.trace(
            DiskOperation::ChangeName,
            failed(&result),
            0,
            path_bytes(path),
        );
        result
    }

    /// Admits one operation, unless power fails at this point.
    fn admit(&mut self) -> io::Result<()> {
        if self.power_failed {
            return Err(Error::other("power failed during this job"));
        }
        let node = self.gate.node;
        if self.world.with(|core| core.disk_operation(node)) {
            return Ok(());
        }
        self.power_failed = true;
        Err(Error::other("power failed during this job"))
    }

    fn note_space<T>(&mut self, result: &io::Result<T>) {
        self.is_space_low |=
            matches!(result, Err(error) if error.kind() == io::ErrorKind::StorageFull);
    }

    fn trace(&mut self, kind: DiskOperation, file: u64, offset: u64, bytes: &[u8]) {
        let fault = match kind {
            DiskOperation::Read => Some(DiskFault::Read),
            DiskOperation::Write | DiskOperation::SetLen => Some(DiskFault::Write),
            DiskOperation::Sync | DiskOperation::SyncDir => Some(DiskFault::Sync),
            _ => None,
        };
        let failing = self.disk.failing_mut();
        self.failed
            .extend(fault.filter(|fault| failing.contains(fault)));

        let node = self.gate.node;
        self.world
            .with(|core: &mut Core| core.trace_disk(node, kind, file, offset, bytes));
    }
}

/// The kinds of disk operation in the trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskOperation {
    Open = 1,
    Read,
    Write,
    SetLen,
    Sync,
    Rename,
    Remove,
    List,
    CreateDir,
    SyncDir,
    Lock,
    ChangeName,
}

fn path_bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_encoded_bytes()
}

/// Encodes a result for the trace, so that failures affect the hash.
fn failed<T>(result: &io::Result<T>) -> u64 {
    u64::from(result.is_err())
}

impl Disk for NodeDisk<'_> {
    fn free_bytes(&mut self, path: &Path) -> Option<u64> {
        // A healthy disk reports no figure.
        let free = self.disk.free_bytes(path);
        self.is_space_low |= free.is_some();
        free
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<FileId> {
        self.admit()?;
        let result = self.disk.open(path, mode);
        self.note_space(&result);
        self.trace(
            DiskOperation::Open,
            failed(&result),
            mode as u64,
            path_bytes(path),
        );
        result
    }

    fn close(&mut self, file: FileId) {
        if !self.power_failed {
            self.disk.close(file);
        }
    }

    fn read_at(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.admit()?;
        let result = self.disk.read_at(file, offset, buffer);
        let read = *result.as_ref().unwrap_or(&0);
        // The bytes follow from earlier events.
        self.trace(DiskOperation::Read, file.0, offset, &read.to_le_bytes());
        result
    }

    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        self.admit()?;
        let result = self.disk.write_at(file, offset, bytes);
        self.note_space(&result);
        let written = *result.as_ref().unwrap_or(&0);
        self.trace(DiskOperation::Write, file.0, offset, &bytes[..written]);
        result
    }

    fn len(&mut self, file: FileId) -> io::Result<u64> {
        self.admit()?;
        self.disk.len(file)
    }

    fn set_len(&mut self, file: FileId, len: u64) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.set_len(file, len);
        self.trace(DiskOperation::SetLen, file.0, len, &[]);
        result
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.sync(file);
        self.trace(DiskOperation::Sync, file.0, failed(&result), &[]);
        result
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.rename(from, to);
        self.trace(DiskOperation::Rename, failed(&result), 0, path_bytes(to));
        result
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.remove(path);
        self.trace(DiskOperation::Remove, failed(&result), 0, path_bytes(path));
        result
    }

    fn list(&mut self, directory: &Path) -> io::Result<Vec<String>> {
        self.admit()?;
        let result = self.disk.list(directory);
        let names = result.as_ref().map_or(0, Vec::len) as u64;
        self.trace(DiskOperation::List, names, 0, path_bytes(directory));
        result
    }

    fn create_dir(&mut self, path: &Path) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.create_dir(path);
        self.trace(
            DiskOperation::CreateDir,
            failed(&result),
            0,
            path_bytes(path),
        );
        result
    }

    fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        self.admit()?;
        let result = self.disk.sync_dir(path);
        self.trace(DiskOperation::SyncDir, failed(&result), 0, path_bytes(path));
        result
    }

    fn lock(&mut self, path: &Path) -> io::Result<FileId> {
        self.admit()?;
        let result = self.disk.lock(path);
        self.trace(DiskOperation::Lock, failed(&result), 0, path_bytes(path));
        result
    }
}
