//! The common implementation of disk state machines built on immutable segments.

use crate::{DiskCommand, DiskMachine, DiskMachineError, PinnedFile, SegmentFiles, SharedFiles};
use bytes::Bytes;
use holdfast_host::{Disk, UnixTime};
use holdfast_raft::Index;
use holdfast_segments::{Segments, Version};
use std::{any::Any, path::Path, sync::Arc};

/// A [`DiskMachine`] whose state is a set of segments. Snapshots and backups share its files instead of copying them.
pub trait SegmentMachine: Any + Send {
    /// Returns the state machine's segment files.
    fn files(&self) -> &SegmentFiles;

    /// Returns the segments, and the slot that keeps a version alive while it is sent to another member.
    fn segments(&mut self) -> (&mut Segments, &mut Option<Version>);

    /// See [`DiskMachine::applied`].
    fn last_applied(&self) -> Index;

    /// See [`DiskMachine::apply`].
    fn apply_batch(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError>;

    /// Commits a version that includes all applied commands.
    fn save(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError>;

    /// Replaces the state with a held file received from another member, and removes that file.
    fn install(&mut self, disk: &mut dyn Disk, source: &Path) -> Result<(), DiskMachineError>;

    /// See [`DiskMachine::content_hash`].
    fn digest(&mut self, disk: &mut dyn Disk) -> Result<u64, DiskMachineError>;

    /// See [`DiskMachine::memory_bytes`].
    fn cached_bytes(&self) -> usize {
        0
    }

    /// Closes open files, after the last [`save`](Self::save).
    fn close_files(self: Box<Self>, _disk: &mut dyn Disk) {}
}

impl<M: SegmentMachine> DiskMachine for M {
    fn applied(&self) -> Index {
        self.last_applied()
    }

    fn apply(
        &mut self,
        disk: &mut dyn Disk,
        now: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        self.apply_batch(disk, now, commands)
    }

    fn persist(&mut self, disk: &mut dyn Disk, _: UnixTime) -> Result<(), DiskMachineError> {
        self.save(disk)
    }

    fn hold(
        &mut self,
        disk: &mut dyn Disk,
        _: UnixTime,
        _: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.save(disk)?;
        let files = self.files().clone();
        let (segments, pinned) = self.segments();
        Ok(files.hold(pinned.insert(segments.current())))
    }

    fn pin(
        &mut self,
        disk: &mut dyn Disk,
        _: UnixTime,
        _: &Path,
    ) -> Result<PinnedFile, DiskMachineError> {
        self.save(disk)?;
        let version = self.segments().0.current();
        Ok(self.files().pin(version))
    }

    fn release(&mut self, disk: &mut dyn Disk, _: UnixTime) -> Result<(), DiskMachineError> {
        let (segments, pinned) = self.segments();
        *pinned = None;
        segments.let_go(disk);
        Ok(())
    }

    fn replace(
        &mut self,
        disk: &mut dyn Disk,
        _: UnixTime,
        source: &Path,
    ) -> Result<(), DiskMachineError> {
        *self.segments().1 = None;
        self.install(disk, source)
    }

    fn shared_files(&self) -> Option<Arc<dyn SharedFiles>> {
        Some(Arc::new(self.files().clone()))
    }

    fn memory_bytes(&self) -> u64 {
        self.cached_bytes() as u64
    }

    fn repairable_corruption(&self) -> Option<String> {
        self.files().repairable_corruption.get().cloned()
    }

    fn scrub(
        &mut self,
        disk: &mut dyn Disk,
        offset: u64,
        bytes: u64,
    ) -> Result<Option<u64>, DiskMachineError> {
        let scrubbed = self.segments().0.scrub(disk, offset, bytes);
        scrubbed.map_err(|error| self.files().fail(disk, &error))
    }

    fn content_hash(&mut self, disk: &mut dyn Disk, _: UnixTime) -> Result<u64, DiskMachineError> {
        self.digest(disk)
    }

    fn close(
        mut self: Box<Self>,
        disk: &mut dyn Disk,
        _: UnixTime,
    ) -> Result<(), DiskMachineError> {
        // A new version must not refer to a corrupt file.
        let saved = match DiskMachine::repairable_corruption(&*self) {
            Some(_) => Ok(()),
            None => self.save(disk),
        };
        *self.segments().1 = None;
        self.close_files(disk);
        saved
    }
}
