//! The journal's files: a [`Log`] with one record per entry.

use crate::{Pending, encode};
use holdfast_api::launch::RESTORED_WRITES;
use holdfast_host::{Disk, read_file};
use holdfast_log::{Log, LogError, Options, Verifier};
use holdfast_tables::merge::Entry;
use std::{
    collections::VecDeque,
    io,
    path::{Path, PathBuf},
};

const LOG: &str = "log";
/// The directory to which the files of a corrupt log are moved.
const QUARANTINE: &str = "quarantine";
const OPTIONS: Options = Options {
    segment_bytes: 1 << 20,
    max_record_bytes: 48 << 20,
    identity: u64::from_be_bytes(*b"HFJOURNL"),
};
/// The bytes after which a batch is flushed, which keeps the log's buffer small.
const FLUSH_BYTES: usize = 1 << 20;

pub(crate) struct Store {
    directory: PathBuf,
    /// `None` before the first write, and after an error.
    log: Option<Log>,
    /// For each batch in the log, the queue position of its last entry and the log position after it.
    batches: VecDeque<(u64, u64)>,
    /// The corruption that has been found in the log when it was opened.
    pub corruption: Option<String>,
}

impl Store {
    pub fn new(directory: PathBuf) -> Store {
        Store {
            directory,
            log: None,
            batches: VecDeque::new(),
            corruption: None,
        }
    }

    pub fn is_open(&self) -> bool {
        self.log.is_some()
    }

    pub fn exists(&self, disk: &mut dyn Disk) -> io::Result<bool> {
        Ok(!names(disk, &self.directory)?.is_empty())
    }

    /// Opens or creates the log, and returns its entries. Of a corrupt log, those before the corruption are kept.
    pub fn open(&mut self, disk: &mut dyn Disk) -> io::Result<Vec<Entry>> {
        let path = self.directory.join(LOG);
        let mut entries: Vec<Entry> = Vec::new();
        let opened = Log::open(disk, &path, OPTIONS, 1, 0, &mut |record| {
            entries.extend(postcard::from_bytes(record.payload));
        });
        let mut unwritten = entries.len();
        let log = match opened {
            Err(error) if error.is_corruption() => {
                tracing::error!(%error, path = %path.display(), "the journal is corrupt");
                self.corruption = Some(format!("{}: {error}", path.display()));
                self.quarantine(disk)?;
                // The entries read before the corruption are now only in quarantine and in memory.
                unwritten = 0;
                Log::open(disk, &path, OPTIONS, 1, 0, &mut |_| {})
            }
            opened => opened,
        };
        self.log = Some(log.map_err(io::Error::other)?.0);
        self.batches.clear();

        let restored = self.directory.join(RESTORED_WRITES);
        let is_restored = match read_file(disk, &restored, u64::MAX) {
            Ok(bytes) => {
                let restored = postcard::from_bytes::<Vec<Entry>>(&bytes);
                entries.extend(
                    restored
                        .map_err(io::Error::other)
                        .inspect_err(|_| self.abandon(disk))?,
                );
                true
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => false,
            Err(error) => {
                self.abandon(disk);
                return Err(error);
            }
        };
        // The restored file is removed only after this sync, so its entries are always in at least one of the two.
        self.guarded(disk, |log, disk| write(log, disk, &entries[unwritten..]))?;
        if is_restored {
            // Entries that are loaded twice are ignored.
            let _ = disk.remove(&restored);
        }
        Ok(entries)
    }

    /// Makes entries durable, and removes files that hold only entries up to the position `committed`.
    pub fn append(
        &mut self,
        disk: &mut dyn Disk,
        batch: &[Pending],
        committed: u64,
    ) -> io::Result<()> {
        let entries = batch.iter().map(|pending| &pending.entry);
        let next = self.guarded(disk, |log, disk| {
            write(log, disk, entries).map(|()| log.next())
        })?;
        self.batches
            .extend(batch.last().map(|last| (last.position, next)));

        // Queue positions need not ascend: a batch that is rewritten after an error lacks the committed entries.
        debug_assert!(
            self.batches
                .iter()
                .is_sorted_by_key(|(position, _)| *position > committed),
            "the committed batches come first"
        );
        // The position in the log is known only for the end of each batch, so a partly committed batch stays.
        let obsolete = self
            .batches
            .partition_point(|(position, _)| *position <= committed);
        let last_obsolete = self.batches.drain(..obsolete).next_back();
        match last_obsolete {
            Some((_, before)) => self.guarded(disk, |log, disk| log.truncate_prefix(disk, before)),
            None => Ok(()),
        }
    }

    /// Removes all entries.
    pub fn clear(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        self.batches.clear();
        self.guarded(disk, |log, disk| log.reset(disk, log.next()))
    }

    /// Verifies the log. A corrupt one is moved away, and must be opened and written again.
    pub fn scrub(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        let durable = self.log.as_ref().map_or(0, Log::durable);
        let Err(error) = verify_log(disk, &self.directory, durable) else {
            return Ok(());
        };
        if error.is_corruption() {
            self.abandon(disk);
            self.quarantine(disk)?;
        }
        Err(io::Error::other(error))
    }

    pub fn close(&mut self, disk: &mut dyn Disk) -> io::Result<()> {
        let closed = self.is_open().then(|| self.guarded(disk, Log::close));
        self.log = None;
        closed.unwrap_or(Ok(()))
    }

    /// Runs an operation on the log, and closes the log if it fails.
    fn guarded<T>(
        &mut self,
        disk: &mut dyn Disk,
        operation: impl FnOnce(&mut Log, &mut dyn Disk) -> Result<T, LogError>,
    ) -> io::Result<T> {
        let log = self
            .log
            .as_mut()
            .ok_or_else(|| io::Error::other(LogError::Closed))?;
        operation(log, disk)
            .map_err(io::Error::other)
            .inspect_err(|_| self.abandon(disk))
    }

    fn abandon(&mut self, disk: &mut dyn Disk) {
        if let Some(mut log) = self.log.take() {
            log.abandon(disk);
        }
    }

    fn quarantine(&self, disk: &mut dyn Disk) -> io::Result<()> {
        let source = self.directory.join(LOG);
        let target = self.directory.join(QUARANTINE);
        disk.create_dir(&target)?;
        for name in names(disk, &source)? {
            disk.rename(&source.join(&name), &target.join(&name))?;
        }
        disk.sync_dir(&target)?;
        disk.sync_dir(&source)
    }
}

fn write<'a>(
    log: &mut Log,
    disk: &mut dyn Disk,
    entries: impl IntoIterator<Item = &'a Entry>,
) -> Result<(), LogError> {
    let mut buffered = 0;
    for entry in entries {
        log.append(0, &[&encode(entry)])?;
        buffered += entry.bytes();
        if buffered > FLUSH_BYTES {
            log.flush(disk)?;
            buffered = 0;
        }
    }
    log.sync(disk).map(drop)
}

fn names(disk: &mut dyn Disk, directory: &Path) -> io::Result<Vec<String>> {
    match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        names => names,
    }
}

fn verify_log(disk: &mut dyn Disk, directory: &Path, durable: u64) -> Result<(), LogError> {
    let mut verifier = Verifier::new(disk, &directory.join(LOG), OPTIONS, durable)?;
    while verifier.step(disk)?.is_some() {}
    Ok(())
}

/// Verifies the checksums of the journal in `directory`, without changing it.
pub fn verify(disk: &mut dyn Disk, directory: &Path) -> io::Result<()> {
    if names(disk, &directory.join(LOG))?.is_empty() {
        return Ok(());
    }
    verify_log(disk, directory, 0).map_err(io::Error::other)
}
