//! The tables as the on-disk state machine of a Raft group.

use bytes::Bytes;
use holdfast_columnar::{Command, DiskFiles, Store, StoreOptions};
use holdfast_host::{Disk, UnixTime};
use holdfast_planted::planted;
use holdfast_replica::{DiskCommand, DiskMachineError, SegmentFiles, SegmentMachine};
use holdfast_segments::{Segments, SegmentsError, Version, marked_corrupt};
use std::{path::Path, sync::Arc};
use tokio::sync::watch;

/// Signals every change to the tables, so that maintenance checks them again.
pub type Due = watch::Receiver<()>;

/// All tables of a node. The log retains the commands after the last
/// [`persist`](holdfast_replica::DiskMachine::persist).
pub struct Tables {
    /// The table store.
    pub store: Store,
    files: SegmentFiles,
    /// The version that is being sent to another replica.
    pinned: Option<Version>,
    changed: watch::Sender<()>,
    /// Set only by the planted bug.
    skips_next_command: bool,
}

impl Tables {
    /// Opens the tables in their last persisted state.
    ///
    /// # Errors
    /// Fails on a disk error or, if repair is enabled, on a corrupt file, including one detected earlier.
    pub fn open(disk: &mut dyn Disk, options: StoreOptions) -> Result<Tables, SegmentsError> {
        let files = SegmentFiles {
            owner: "columns",
            directory: options.directory.clone(),
            identity: options.identity,
            repairs: options.repairs,
            repairable_corruption: Arc::default(),
        };
        let noted = marked_corrupt(disk, &files.directory)?.filter(|_| files.repairs);
        let mut store = Store::open(disk, options)?;
        let used = store.segments().current();
        match noted.filter(|file| {
            used.segments
                .iter()
                .any(|segment| segment.file_name() == *file)
        }) {
            Some(file) => Err(SegmentsError::Corrupt {
                file,
                reason: "detected earlier",
            }),
            None => Ok(Tables {
                store,
                files,
                pinned: None,
                changed: watch::Sender::new(()),
                skips_next_command: false,
            }),
        }
    }

    /// Returns a receiver that signals when there may be work for [`Columns::run_maintenance`](crate::Columns::run_maintenance).
    pub fn due(&self) -> Due {
        self.changed.subscribe()
    }

    /// Runs `work` on the store, and records any corruption that it finds.
    pub fn work<T>(
        &mut self,
        disk: &mut dyn Disk,
        work: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<T, SegmentsError>,
    ) -> Result<T, DiskMachineError> {
        work(&mut self.store, disk).map_err(|error| self.files.fail(disk, &error))
    }
}

impl SegmentMachine for Tables {
    fn files(&self) -> &SegmentFiles {
        &self.files
    }

    fn segments(&mut self) -> (&mut Segments, &mut Option<Version>) {
        (self.store.segments(), &mut self.pinned)
    }

    fn cached_bytes(&self) -> usize {
        self.store.buffered_bytes()
    }

    fn last_applied(&self) -> u64 {
        self.store.applied()
    }

    fn apply_batch(
        &mut self,
        disk: &mut dyn Disk,
        _: UnixTime,
        commands: &[DiskCommand],
    ) -> Result<Vec<Bytes>, DiskMachineError> {
        self.changed.send_replace(());
        let apply = |command: &DiskCommand| {
            let tick = std::mem::take(&mut self.skips_next_command)
                .then(|| postcard::to_vec(&Command::Tick).expect("commands encode"));
            let payload = tick.as_deref().unwrap_or(&command.payload);
            let outcome = self.work(disk, |store, disk| {
                store.apply(disk, command.index, (command.time / 1000) as i64, payload)
            })?;
            Ok(postcard::to_vec(&outcome).expect("outcomes encode").into())
        };
        commands.iter().map(apply).collect()
    }

    fn save(&mut self, disk: &mut dyn Disk) -> Result<(), DiskMachineError> {
        self.changed.send_replace(());
        self.work(disk, Store::save)
    }

    fn install(&mut self, disk: &mut dyn Disk, source: &Path) -> Result<(), DiskMachineError> {
        self.changed.send_replace(());
        self.skips_next_command = planted!("entry-skipped-after-snapshot");
        let files = self.files.clone();
        self.work(disk, |store, disk| {
            let manifest = files.receive(disk, store.segments(), source)?;
            store.replace(disk, &manifest)?;
            Ok(disk.remove(source)?)
        })
    }

    fn digest(&mut self, disk: &mut dyn Disk) -> Result<u64, DiskMachineError> {
        let directory = self.files.directory.clone();
        self.work(disk, |store, disk| {
            let mut files = DiskFiles::new(disk, &directory);
            store.digest(&mut files).map_err(|error| {
                files
                    .failure
                    .unwrap_or_else(|| std::io::Error::other(error).into())
            })
        })
    }
}
