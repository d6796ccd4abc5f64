//! The life of the ledger's files: restarts, checkpoints, corruption and repair, and snapshots.

use crate::{
    BOOKS,
    expected::{Checked, violation},
    world::World,
};
use holdfast_host::{Disk, OpenMode, UnixTime, read_file, write_all_at};
use holdfast_ledger_books::Books;
use holdfast_replica::{DiskMachine, DiskMachineError, KnownParts, PinnedPart};
use holdfast_segments::{SegmentsError, restore};
use holdfast_sim::{check::Violation, disk::SimDisk, plan::DiskProfile};
use std::{error::Error, io, path::Path};

/// The file in which a replica receives a snapshot.
const RECEIVED: &str = "received";
/// The text of an injected fsync error.
const SYNC_ERROR: &str = "the device reported";

impl World {
    /// Starts the process, which may lose power during startup, and replays the commands that it is missing.
    pub(crate) fn start(&mut self) -> Checked {
        self.machine.end();
        if self.machine.rng.chance(2.0 * self.rates.power_cut) {
            let operations = self.machine.rng.magnitude(1, 60) - 1;
            self.machine.disk.cut_after(operations);
        }
        let opened = self.open()?;
        if self.machine.disk.power_failed() {
            self.machine.note("power-cut-in-a-start");
            return Ok(());
        }
        self.machine.disk.keep_power();
        let books = match opened {
            Ok(books) => books,
            Err(error) if error.to_string().contains(SYNC_ERROR) => return Ok(()),
            Err(error) => {
                return violation(
                    "recovery",
                    format!("expected the ledger to open, got: {error}"),
                );
            }
        };

        let applied = books.applied();
        let possible = self.persisted..=self.log.len() as u64;
        self.describe(|| format!("restart at entry {applied} of {}", possible.end()));
        if !possible.contains(&applied) {
            let message =
                format!("expected recovery at an entry in {possible:?}, got entry {applied}");
            return violation("recovery", message);
        }
        self.machine
            .trace
            .record(self.machine.now, 0, 1, applied, *possible.end());
        self.take_jobs(&books);
        self.books = Some(books);

        let batch = self.machine.rng.magnitude(1, 30) as usize;
        for first in (applied as usize..self.log.len()).step_by(batch) {
            self.apply(first..self.log.len().min(first + batch))?;
        }
        self.check_state()
    }

    /// Opens the ledger, replacing corrupt files with other members' copies.
    fn open(&mut self) -> Checked<Result<Books, SegmentsError>> {
        loop {
            let opened = Books::open(&mut self.machine.disk, self.options.clone());
            let Err(SegmentsError::Corrupt { file, reason }) = &opened else {
                return Ok(opened);
            };
            if self.machine.disk.power_failed() {
                return Ok(opened);
            }
            let Some(mut copy) = self.copies.get(file).cloned() else {
                return violation(
                    "recovery",
                    format!("expected {file} to be intact, got: {reason}"),
                );
            };

            let is_corrupt = self.machine.rng.chance(0.1);
            if is_corrupt {
                let at = self.machine.rng.range(8, copy.len() as u64);
                copy[at as usize] ^= 1;
            }
            let fetched = Path::new(BOOKS).join("fetched.tmp");
            let disk = &mut self.machine.disk;
            let restored = write_file(disk, &fetched, &copy)
                .map_err(SegmentsError::from)
                .and_then(|()| restore(disk, Path::new(BOOKS), file, &fetched));
            match restored {
                Ok(()) if is_corrupt => {
                    let message = format!(
                        "expected a corrupt copy of {file} to be rejected, got it installed"
                    );
                    return violation("storage", message);
                }
                Ok(()) => self.machine.note("damaged-file-mended"),
                Err(SegmentsError::Corrupt { .. }) if is_corrupt => {}
                Err(error) => return Ok(Err(error)),
            }
        }
    }

    /// Corrupts a file of which other members have a copy.
    pub(crate) fn corrupt(&mut self) {
        let mut names = self.machine.disk.list(Path::new(BOOKS)).unwrap_or_default();
        names.retain(|name| name.starts_with("segment-"));
        if names.is_empty() || self.books.is_none() || self.machine.rng.chance(0.4) {
            return;
        }
        let name = self.machine.rng.pick(&names);
        let path = Path::new(BOOKS).join(name);
        let Ok(content) = read_file(&mut self.machine.disk, &path, u64::MAX) else {
            return;
        };

        // A file that is already corrupt has a saved copy, which is kept.
        let content = self.copies.entry(name.clone()).or_insert(content);
        let at = self.machine.rng.range(8, content.len() as u64);
        let mask = 1 << self.machine.rng.range(0, 8);
        self.describe(|| format!("corrupt byte {at} of {name}"));
        if self.machine.disk.rot(&path, at, mask).is_err() {
            self.books = None;
        }
    }

    /// Ends the process after an error, which must be due to a fault. A corrupt file must be recorded for repair.
    pub(crate) fn stop(&mut self, error: &DiskMachineError) -> Checked {
        let is_recorded = self
            .books
            .as_ref()
            .is_some_and(|books| books.repairable_corruption().is_some());
        let has_disk_faults = self.profile.sync_error > 0.0
            || self.machine.disk.counts().errors > 0
            || self.machine.disk.power_failed();
        self.exit();
        if has_disk_faults {
            return Ok(());
        }
        if self.copies.is_empty() {
            return violation(
                "recovery",
                format!("expected no error on a healthy disk, got: {error}"),
            );
        }
        if error.0.contains("is corrupt") && !is_recorded {
            let message = format!(
                "expected corruption to be recorded for repair, got only the error: {error}"
            );
            return violation("recovery", message);
        }
        Ok(())
    }

    /// Ends the process after a storage failure.
    fn exit(&mut self) {
        self.books = None;
        if !self.machine.disk.power_failed() {
            self.machine.note("storage-failed");
        }
    }

    pub(crate) fn persist(&mut self) {
        let Some(books) = &mut self.books else {
            return;
        };
        let applied = books.applied();
        let result = books.persist(
            &mut self.machine.disk,
            UnixTime::from_nanos(self.machine.now),
        );
        self.describe(|| format!("checkpoint at entry {applied}: {result:?}"));
        match result {
            Ok(()) => self.persisted = applied,
            Err(_) => self.exit(),
        }
    }

    /// Sends a snapshot to another replica and compares the two. The other replica sometimes replaces this one.
    pub(crate) fn copy(&mut self) -> Checked {
        let Some(mut books) = self.books.take() else {
            return Ok(());
        };
        self.describe(|| format!("send a snapshot at entry {}", books.applied()));
        let Some(snapshot) = self.snapshot(&mut books)? else {
            self.exit();
            return Ok(());
        };

        // The other disk has no fsync errors, which would be mistaken for snapshot errors.
        let profile = DiskProfile {
            sync_error: 0.0,
            ..self.profile.clone()
        };
        let mut disk = SimDisk::new(self.machine.rng.bits(), 1, &profile);
        let mut copy = self.install(&mut disk, &snapshot).or_else(|error| {
            violation(
                "recovery",
                format!("expected another replica to install the snapshot, got: {error}"),
            )
        })?;
        self.machine.note("copied");

        let now = UnixTime::from_nanos(self.machine.now);
        // If the release fails, the held files stay until the next start.
        let _ = books.release(&mut self.machine.disk, now);
        let expected = state(&mut books, &mut self.machine.disk, now);
        let actual = state(&mut copy, &mut disk, now);
        if expected != actual {
            let message = format!(
                "expected a replica with the index and digest {expected:?}, got {actual:?}"
            );
            return violation("convergence", message);
        }
        self.interrupt_install(&profile, &snapshot, expected)?;

        if self.machine.rng.chance(0.5) && !self.machine.disk.power_failed() {
            self.describe(|| "continue on the other replica".to_owned());
            self.machine.disk = disk;
            books = copy;
            self.take_jobs(&books);
        }
        self.books = Some(books);
        self.check_state()
    }

    /// Returns the bytes of a snapshot, or `None` after a storage failure.
    fn snapshot(&mut self, books: &mut Books) -> Checked<Option<Vec<u8>>> {
        let disk = &mut self.machine.disk;
        let Ok(image) = books.hold(disk, UnixTime::from_nanos(self.machine.now), Path::new(""))
        else {
            return Ok(None);
        };
        self.persisted = books.applied();
        if !image.is_whole(disk) {
            return Ok(None);
        }

        let mut snapshot = Vec::new();
        let mut files = Vec::new();
        for part in image.parts() {
            match part {
                PinnedPart::Bytes(bytes) => snapshot.extend(bytes),
                PinnedPart::File(path) => {
                    let Ok(bytes) = read_file(disk, path, u64::MAX) else {
                        return Ok(None);
                    };
                    let start = snapshot.len() as u64;
                    files.push((start..start + bytes.len() as u64, path.clone()));
                    snapshot.extend(bytes);
                }
            }
        }

        // Shared files are not sent to a replica that already has them.
        let expected = Some(KnownParts::Found(files));
        let actual = books
            .shared_files()
            .map(|shared| shared.parts_of(&snapshot));
        if actual != expected {
            return violation(
                "storage",
                format!("expected the shared files {expected:?}, got {actual:?}"),
            );
        }
        Ok(Some(snapshot))
    }

    /// Starts a replica that has applied some of the log, and has received a snapshot.
    fn receive(&mut self, disk: &mut SimDisk, snapshot: &[u8]) -> Result<Books, Box<dyn Error>> {
        let now = UnixTime::from_nanos(self.machine.now);
        let mut copy = Books::open(disk, self.options.clone())?;
        let applied = self.log.iter().take(*self.machine.rng.pick(&[0, 3, 20]));
        let commands: Vec<_> = applied.map(|entry| entry.command.clone()).collect();
        copy.apply(disk, now, &commands)?;
        write_file(disk, Path::new(RECEIVED), snapshot)?;
        Ok(copy)
    }

    fn install(&mut self, disk: &mut SimDisk, snapshot: &[u8]) -> Result<Books, Box<dyn Error>> {
        let now = UnixTime::from_nanos(self.machine.now);
        let mut copy = self.receive(disk, snapshot)?;
        copy.replace(disk, now, Path::new(RECEIVED))?;
        if disk.contents(Path::new(RECEIVED)).is_ok() {
            return Err("the received file was not removed".into());
        }
        Ok(copy)
    }

    /// Installs a snapshot on a replica that loses power or gets an error meanwhile. It must restart with its old state
    /// or the `new` one, and with the new one if it has reported success.
    fn interrupt_install(&mut self, profile: &DiskProfile, snapshot: &[u8], new: State) -> Checked {
        let now = UnixTime::from_nanos(self.machine.now);
        let disk = &mut SimDisk::new(self.machine.rng.bits(), 2, profile);
        let failed = |error: &dyn Error| {
            let message = format!("expected a replica on a healthy disk to work, got: {error}");
            Violation::new("recovery", message)
        };
        let mut copy = self
            .receive(disk, snapshot)
            .map_err(|error| failed(&*error))?;
        copy.persist(disk, now).map_err(|error| failed(&error))?;
        let old = state(&mut copy, disk, now);

        let operations = self.machine.rng.magnitude(1, 200) - 1;
        if self.machine.rng.chance(0.5) {
            disk.cut_after(operations);
        } else {
            disk.fail_after(Some(operations));
        }
        let result = copy.replace(disk, now, Path::new(RECEIVED));
        self.describe(|| format!("install it with a fault at operation {operations}: {result:?}"));
        if result.is_ok() && disk.fatal_errors() > 0 && !disk.power_failed() {
            let message = "the device reported an error, but the snapshot was installed";
            return violation("error-swallowed", message);
        }

        disk.power_cut();
        let mut restarted =
            Books::open(disk, self.options.clone()).map_err(|error| failed(&error))?;
        let actual = state(&mut restarted, disk, now);
        if actual == new || result.is_err() && actual == old {
            return Ok(());
        }
        let message = format!(
            "installing {new:?} over {old:?} returned {result:?}, and the replica restarts with {actual:?}"
        );
        violation("recovery", message)
    }
}

/// A replica's applied index, and its digest if that can be read.
type State = (u64, Option<u64>);

fn state(books: &mut Books, disk: &mut SimDisk, now: UnixTime) -> State {
    (books.applied(), books.content_hash(disk, now).ok())
}

fn write_file(disk: &mut dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Create)?;
    let written = disk
        .set_len(file, 0)
        .and_then(|()| write_all_at(disk, file, 0, bytes));
    let written = written.and_then(|()| disk.sync(file));
    disk.close(file);
    written
}
