//! The on-disk tables of one replica.

use crate::{
    Catalog, Command, DiskFiles, Done, File, KeyWindow, Merge, Merged, Transaction,
    file::segment_of,
    table::{Data, Part},
    unique,
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Manifest, Options, Segment, Segments, SegmentsError};
use holdfast_sql as sql;
use holdfast_sql::{ErrorKind, FileName, Rows, time::HOUR};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    ops::Range,
    path::PathBuf,
    sync::{Arc, Weak},
};
use xxhash_rust::xxh3::xxh3_64;

/// The manifest note that identifies the format of the last segment.
const FORMAT: &[u8] = b"HFCOLUM1";
/// An upload expires after this long without a new chunk.
const UPLOAD_TIMEOUT: i64 = 6 * HOUR;

type Result<T> = std::result::Result<T, SegmentsError>;

/// Size limits for files and buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    /// The in-memory size of the rows of a full file. Rows are sorted and merged in memory.
    pub part_bytes: usize,
    /// The size of the write buffer that holds new rows of all tables until they are flushed to files.
    pub buffer_bytes: usize,
    /// The maximum number of rows in a row group, the unit that zone maps can skip.
    pub group_rows: usize,
    /// The number of small files that are merged at once.
    pub fan: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes {
            part_bytes: 48 << 20,
            buffer_bytes: 16 << 20,
            group_rows: 1 << 16,
            fan: 6,
        }
    }
}

/// The settings of a store.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// The data directory.
    pub directory: PathBuf,
    /// An id that is shared by all replicas of these tables and unique to them.
    pub identity: u64,
    /// The size limits.
    pub sizes: Sizes,
    /// Whether a corrupt file is an error at startup. Otherwise, only its table is unavailable.
    pub repairs: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Upload {
    /// The time at which the last chunk arrived.
    time: i64,
    received: u64,
    unfinished: Vec<u8>,
    /// The finished files with their row counts, which cannot be read from a corrupt file.
    names: Vec<(FileName, u64)>,
    #[serde(skip)]
    files: Vec<Arc<File>>,
}

/// The content of a manifest's last segment.
#[derive(Default, Serialize, Deserialize)]
struct Saved {
    applied: u64,
    catalog: Catalog,
    /// The row id range and file of each part, per table.
    parts: Vec<Vec<(Range<u64>, FileName)>>,
    uploads: BTreeMap<u128, Upload>,
}

/// The tables of one replica. Commands after the last [`save`](Store::save) are durable only in the log.
#[derive(Debug)]
pub struct Store {
    options: StoreOptions,
    segments: Segments,
    applied: u64,
    catalog: Catalog,
    uploads: BTreeMap<u128, Upload>,
    /// The files that may be in use. A file stays on disk as long as it is referenced.
    files: BTreeMap<FileName, Weak<File>>,
    /// The total size of the commands that have added rows to the write buffer.
    buffered: usize,
    is_saved: bool,
    /// The idempotency keys that it retains.
    pub key_window: KeyWindow,
}

impl Store {
    /// Returns the size of the rows that are not in files yet.
    pub fn buffered_bytes(&self) -> usize {
        self.buffered
    }

    /// Opens the store in its last saved state.
    pub fn open(disk: &mut dyn Disk, options: StoreOptions) -> Result<Store> {
        let segments = Segments::open(
            disk,
            Options {
                directory: options.directory.clone(),
                identity: options.identity,
            },
        )?;
        let mut store = Store {
            options,
            segments,
            applied: 0,
            catalog: Catalog::default(),
            uploads: BTreeMap::new(),
            files: BTreeMap::new(),
            buffered: 0,
            is_saved: true,
            key_window: KeyWindow::default(),
        };
        store.load(disk, &store.segments.current())?;
        Ok(store)
    }

    fn load(&mut self, disk: &mut dyn Disk, manifest: &Manifest) -> Result<()> {
        let Some(last) = manifest.segments.last() else {
            return Ok(());
        };
        let reader = self.segments.read(disk, *last)?;
        let bytes = reader.read(disk, 0, last.length as usize);
        reader.close(disk);
        let saved = postcard::from_bytes(&bytes?)
            .ok()
            .filter(|_| manifest.note == FORMAT);
        let Saved {
            applied,
            mut catalog,
            parts,
            mut uploads,
        } = saved.ok_or_else(|| {
            std::io::Error::other("the tables were written by a newer version: upgrade this node")
        })?;
        let mut all = Vec::new();
        for of_table in parts {
            all.push(
                of_table
                    .into_iter()
                    .map(|(ids, name)| {
                        Ok(Part {
                            data: Data::File(self.file(disk, name, ids.end - ids.start)?),
                            ids,
                        })
                    })
                    .collect::<Result<_>>()?,
            );
        }
        let mut all = all.into_iter();
        catalog.for_each_table(|table| table.parts = all.next().unwrap_or_default());
        for upload in uploads.values_mut() {
            upload.files = upload
                .names
                .iter()
                .map(|(name, rows)| self.file(disk, *name, *rows))
                .collect::<Result<_>>()?;
        }
        self.applied = applied;
        self.catalog = catalog;
        self.uploads = uploads;
        self.buffered = 0;
        Ok(())
    }

    /// Opens a file, unless it is already open. A corrupt file is assumed to have `rows` rows.
    fn file(&mut self, disk: &mut dyn Disk, name: FileName, rows: u64) -> Result<Arc<File>> {
        if let Some(file) = self.files.get(&name).and_then(Weak::upgrade) {
            return Ok(file);
        }
        let mut files = DiskFiles::new(disk, &self.options.directory);
        let file = Arc::new(match (File::open(&mut files, name), files.failure) {
            (Ok(file), _) => file,
            (Err(error), Some(SegmentsError::Corrupt { .. })) if !self.options.repairs => {
                File::corrupt(name, rows, error.message)
            }
            (Err(error), failure) => {
                return Err(failure.unwrap_or_else(|| std::io::Error::other(error).into()));
            }
        });
        self.files.insert(name, Arc::downgrade(&file));
        Ok(file)
    }

    fn write(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> Result<Segment> {
        let mut writer = self.segments.create(disk)?;
        if let Err(error) = writer.write(disk, bytes) {
            self.segments.abandon(disk, writer);
            return Err(error.into());
        }
        self.segments.finish(disk, writer)
    }

    fn write_file(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> Result<Arc<File>> {
        let Segment { hash, length } = self.write(disk, bytes)?;
        self.file(disk, FileName { hash, length }, 0)
    }

    /// Returns the index of the last applied command.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Returns the current catalog.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Returns the segment store.
    pub fn segments(&mut self) -> &mut Segments {
        &mut self.segments
    }

    /// Returns the finished files of an upload.
    pub fn uploaded(&self, upload: u128) -> Vec<Arc<File>> {
        self.uploads
            .get(&upload)
            .map_or(Vec::new(), |upload| upload.files.clone())
    }

    /// Returns the earliest time at which a [`Command::Tick`] would free space.
    pub fn next_expiry(&self) -> Option<i64> {
        self.catalog
            .tables
            .values()
            .filter_map(|table| table.next_expiry())
            .chain(
                self.uploads
                    .values()
                    .map(|upload| upload.time + UPLOAD_TIMEOUT),
            )
            .min()
    }

    /// Returns the total size of the files that the next [`save`](Store::save) would remove.
    pub fn obsolete_bytes(&self) -> u64 {
        self.files
            .iter()
            .filter(|(_, file)| file.strong_count() == 0)
            .map(|(name, _)| name.length)
            .sum()
    }

    /// Returns whether any file that no longer belongs to a table is still being read.
    pub fn has_readers_of_old_files(&self) -> bool {
        let own = self
            .catalog
            .tables
            .values()
            .flat_map(|table| &table.parts)
            .filter_map(Part::file)
            .chain(self.uploads.values().flat_map(|upload| &upload.files));
        let own: std::collections::BTreeSet<FileName> = own.map(|file| file.name).collect();
        self.files
            .iter()
            .any(|(name, file)| file.strong_count() > 0 && !own.contains(name))
    }

    /// Applies the command with this index and time. The outer error is a storage failure; the inner one is a rejected
    /// command.
    pub fn apply(
        &mut self,
        disk: &mut dyn Disk,
        index: u64,
        now: i64,
        payload: &[u8],
    ) -> Result<sql::Result<Done>> {
        // Skipping the command would make this replica diverge from the others.
        let command = postcard::from_bytes(payload).map_err(|_| {
            std::io::Error::other(format!(
                "entry {index} contains a command from a newer version: upgrade this node"
            ))
        })?;
        self.applied = index;
        self.is_saved = false;
        self.uploads
            .retain(|_, upload| upload.time + UPLOAD_TIMEOUT > now);
        let lost = || ErrorKind::Conflict.because("the upload expired; try again");
        let done = match command {
            Command::Commit(transaction) => self.commit(disk, &transaction, payload.len(), now)?,
            Command::CommitUploaded(upload) => {
                let bytes = self.uploads.remove(&upload).unwrap_or_default().unfinished;
                match postcard::from_bytes(&bytes) {
                    Ok(transaction) => self.commit(disk, &transaction, bytes.len(), now)?,
                    Err(_) => Err(lost()),
                }
            }
            Command::Upload {
                upload: id,
                offset,
                bytes,
                ends_file,
            } => {
                let mut upload = self.uploads.remove(&id).unwrap_or_default();
                if offset > upload.received {
                    return Ok(Err(lost()));
                }
                if offset == upload.received || planted!("piece-taken-twice") {
                    upload.time = now;
                    upload.received = offset + bytes.len() as u64;
                    upload.unfinished.extend(bytes);
                    if ends_file {
                        let file =
                            self.write_file(disk, &std::mem::take(&mut upload.unfinished))?;
                        upload.names.push((file.name, file.rows));
                        upload.files.push(file);
                    }
                }
                self.uploads.insert(id, upload);
                Ok(Done::default())
            }
            Command::Abandon(uploads) => {
                self.uploads.retain(|id, _| !uploads.contains(id));
                Ok(Done::default())
            }
            Command::Tick => {
                self.catalog.for_each_table(|table| table.expire(now));
                Ok(Done::default())
            }
        };
        if self.buffered > self.options.sizes.buffer_bytes / 2 {
            self.flush(disk)?;
        }
        Ok(done)
    }

    fn commit(
        &mut self,
        disk: &mut dyn Disk,
        transaction: &Transaction,
        bytes: usize,
        now: i64,
    ) -> Result<sql::Result<Done>> {
        self.buffered += bytes;
        let files: Vec<Arc<File>> = transaction
            .uploads
            .iter()
            .filter_map(|upload| self.uploads.remove(upload))
            .flat_map(|upload| upload.files)
            .collect();
        let before = self.catalog.clone();
        self.key_window.evict(&mut self.catalog, now);
        let done = self.catalog.commit(transaction, now, &|name| {
            files.iter().find(|file| file.name == name).cloned()
        });
        if !done.as_ref().is_ok_and(|done| !done.is_replayed) {
            return Ok(done);
        }

        let mut files = DiskFiles::new(disk, &self.options.directory);
        let Err(error) = unique::check(transaction, &before, &self.catalog, &mut files) else {
            return Ok(done);
        };
        self.catalog = before;
        match files.failure {
            // Other replicas can read their files, so rejecting the transaction would make this one diverge.
            Some(failure)
                if self.options.repairs || !matches!(failure, SegmentsError::Corrupt { .. }) =>
            {
                Err(failure)
            }
            _ => Ok(Err(error)),
        }
    }

    /// Flushes the buffered rows to files.
    pub fn flush(&mut self, disk: &mut dyn Disk) -> Result<()> {
        let mut merges = Vec::new();
        for table in self.catalog.tables.values() {
            let indexes: Vec<usize> = table
                .parts
                .iter()
                .enumerate()
                .filter(|(_, part)| part.file().is_none())
                .map(|(index, _)| index)
                .collect();
            let runs = indexes.chunk_by(|previous, next| previous + 1 == *next);
            merges.extend(
                runs.map(|run| Merge::of(table, run[0]..run[0] + run.len(), self.options.sizes)),
            );
        }
        for merge in merges {
            let merged = merge
                .run(&mut DiskFiles::new(disk, &self.options.directory))
                .map_err(std::io::Error::other)?;
            self.finish_merge(disk, merged)?;
        }
        self.buffered = 0;
        Ok(())
    }

    /// Replaces the input parts of a merge with its result, unless they no longer exist.
    pub fn finish_merge(&mut self, disk: &mut dyn Disk, merged: Merged) -> Result<()> {
        let Some((name, table)) = self
            .catalog
            .tables()
            .find(|(_, table)| table.id == merged.table)
        else {
            return Ok(());
        };
        let is_same = |left: &Part, other: &Part| {
            left.ids == other.ids
                && left.file().map(|file| file.name) == other.file().map(|file| file.name)
        };
        let name = name.clone();
        let mut table = table.clone();
        let count = merged.parts.len();
        let first = table
            .parts
            .iter()
            .position(|part| is_same(part, &merged.parts[0]));
        let Some(first) = first.filter(|first| {
            table
                .parts
                .iter()
                .skip(*first)
                .zip(&merged.parts)
                .filter(|(left, other)| is_same(left, other))
                .count()
                == count
        }) else {
            return Ok(());
        };
        let ids = merged.parts[0].ids.start..merged.parts[count - 1].ids.end;
        let after = table.parts.skip(first + count);
        table.parts.truncate(first);
        if let Some(bytes) = merged.file {
            table.parts.push_back(Part {
                ids: ids.clone(),
                data: Data::File(self.write_file(disk, &bytes)?),
            });
        }
        table.parts.append(after);
        table.bury();
        let gone = if planted!("rows-back-after-merge") {
            Arc::new([ids].into_iter().collect())
        } else {
            merged.dropped
        };
        table.buried = Arc::new(table.buried.without(&gone));
        self.catalog.tables.insert(name, table);
        self.is_saved = false;
        Ok(())
    }

    /// Makes all state durable, and removes unreferenced files.
    pub fn save(&mut self, disk: &mut dyn Disk) -> Result<()> {
        if self.is_saved && self.obsolete_bytes() == 0 {
            return Ok(());
        }
        if !planted!("rows-not-saved") {
            self.flush(disk)?;
        }
        self.catalog.for_each_table(|table| table.bury());
        let parts = self
            .catalog
            .tables
            .values()
            .map(|table| {
                table
                    .parts
                    .iter()
                    .filter_map(|part| Some((part.ids.clone(), part.file()?.name)))
                    .collect()
            })
            .collect();
        let mut saved = Saved {
            applied: self.applied,
            catalog: self.catalog.clone(),
            parts,
            uploads: self.uploads.clone(),
        };
        if planted!("insert-keys-not-saved") {
            saved.catalog.keys.clear();
            saved.catalog.key_times.clear();
        }
        let last = self.write(disk, &postcard::to_vec(&saved).expect("tables encode"))?;
        let is_own = |name: &FileName| {
            saved.parts.iter().flatten().any(|(_, own)| own == name)
                || saved
                    .uploads
                    .values()
                    .flat_map(|upload| &upload.names)
                    .any(|(own, _)| own == name)
        };
        let ignores_readers = planted!("files-gone-under-reader");
        for (name, _) in self.files.extract_if(.., |name, file| {
            file.strong_count() == 0 || ignores_readers && !is_own(name)
        }) {
            self.segments.forget(segment_of(name));
        }
        self.publish(disk, last)
    }

    /// Commits a manifest of the files in use and the segment that describes them.
    fn publish(&mut self, disk: &mut dyn Disk, last: Segment) -> Result<()> {
        let mut manifest = Manifest {
            segments: self.files.keys().copied().map(segment_of).collect(),
            ..Manifest::default()
        };
        let lost = self.segments.lacks(&manifest);
        manifest.segments.retain(|segment| !lost.contains(segment));
        manifest.segments.push(last);
        self.segments
            .commit(disk, manifest.segments, FORMAT.to_vec())?;
        self.is_saved = true;
        Ok(())
    }

    /// Replaces all state with another replica's snapshot, whose segments have already been copied here.
    pub fn replace(&mut self, disk: &mut dyn Disk, manifest: &Manifest) -> Result<()> {
        self.load(disk, manifest)?;
        manifest
            .segments
            .iter()
            .for_each(|segment| self.segments.forget(*segment));
        self.is_saved = false;
        self.save(disk)
    }

    /// Returns a hash of all tables. It is equal on replicas that have applied the same commands, regardless of their
    /// file layout.
    pub fn digest(&self, files: &mut DiskFiles<'_>) -> sql::Result<u64> {
        fn hash(value: &impl Serialize) -> u64 {
            xxh3_64(&postcard::to_vec(value).expect("values encode"))
        }
        let mut digest = hash(&self.catalog.keys);
        for (name, table) in self.catalog.tables() {
            let view = table.view_at(None)?;
            let mut rows = 0u64;
            for row_group in 0..view.row_groups() {
                let batch = view.batch(files, row_group)?;
                rows =
                    (0..batch.rows).fold(rows, |sum, row| sum.wrapping_add(hash(&batch.row(row))));
            }
            digest = hash(&(
                digest,
                name,
                table.id,
                &table.versions,
                &table.schemas,
                rows,
            ));
        }
        Ok(digest)
    }
}
