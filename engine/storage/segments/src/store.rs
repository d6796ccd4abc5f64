use crate::{
    Manifest, Segment, SegmentReader, SegmentsError, Writer,
    cache::Cache,
    format::{PREFIX, State, corrupt},
    reader::gather,
};
use holdfast_host::{Disk, FileId, OpenMode, read_file, write_all_at};
use holdfast_planted::planted;
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    io,
    ops::Deref,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Maximum size of a state file in bytes, enough for over a million segments.
pub(crate) const MAX_STATE_BYTES: u64 = 64 << 20;
/// The chunk size for copying, in bytes.
const COPY_CHUNK_BYTES: usize = 1 << 20;
const UNFINISHED: &str = ".tmp";
const STATE: &str = "state-";

pub(crate) fn is_state_file(name: &str) -> bool {
    name.starts_with(STATE) && !name.ends_with(UNFINISHED)
}

/// Settings of a store.
#[derive(Clone, Debug)]
pub struct Options {
    /// The store's exclusive directory. It is created if it does not exist.
    pub directory: PathBuf,
    /// A unique ID for the store, so that files from another store are rejected.
    pub identity: u64,
}

/// A committed set of segments. They stay on disk as long as any clone of the version exists.
#[derive(Clone, Debug)]
pub struct Version(Arc<Manifest>);

impl Deref for Version {
    type Target = Manifest;

    fn deref(&self) -> &Manifest {
        &self.0
    }
}

/// The segment store of one owner, with its current version.
#[derive(Clone, Debug)]
pub struct Segments {
    options: Options,
    /// The sequence number of the state file, which lists the versions.
    state: u64,
    current: Version,
    /// Earlier versions that may still have readers.
    earlier: Vec<Version>,
    /// Versions that are retained until they are released, by number.
    retained: BTreeMap<u64, Version>,
    /// Finished segments that no commit references yet.
    uncommitted: BTreeSet<Segment>,
    /// All segments that have a file.
    on_disk: BTreeSet<Segment>,
    written: u64,
    has_failed: bool,
    cache: RefCell<Cache>,
}

impl Segments {
    /// Opens a store at its last commit, and removes the files of any interrupted commit.
    pub fn open(disk: &mut dyn Disk, options: Options) -> Result<Segments, SegmentsError> {
        disk.create_dir(&options.directory)?;
        let names = disk.list(&options.directory)?;
        let mut segments = Segments {
            options,
            state: 0,
            current: Version(Arc::default()),
            earlier: Vec::new(),
            retained: BTreeMap::new(),
            uncommitted: BTreeSet::new(),
            on_disk: BTreeSet::new(),
            written: 0,
            has_failed: false,
            cache: RefCell::default(),
        };
        // The names sort by number. A state file is complete before it is renamed, so a corrupt one had been committed,
        // and falling back to the previous one would undo an acknowledged commit.
        for name in names.iter().rev().filter(|name| is_state_file(name)) {
            match segments.load_state(disk, name) {
                Err(_) if planted!("older-instead") => {}
                loaded => {
                    loaded?;
                    // The state may exist only in the page cache, and after a failed sync no later sync would write it.
                    // Rewrite it before removing anything.
                    if !planted!("found-unsynced") {
                        segments.publish(disk)?;
                    }
                    break;
                }
            }
        }
        let names = disk.list(&segments.options.directory)?;
        segments.remove_unreferenced(disk, &names)?;
        Ok(segments)
    }

    /// Loads the versions from a state file.
    fn load_state(&mut self, disk: &mut dyn Disk, name: &str) -> Result<(), SegmentsError> {
        let path = self.options.directory.join(name);
        let bytes = read_file(disk, &path, MAX_STATE_BYTES)?;
        let state = State::decode(self.options.identity, &bytes);
        let (number, versions) = state.map_err(|reason| corrupt(name.to_owned(), reason))?;
        let mut versions = versions
            .into_iter()
            .map(|version| Version(Arc::new(version)));
        self.state = number;
        self.current = versions
            .next()
            .expect("a state file lists at least one version");
        self.retained = versions.map(|version| (version.number, version)).collect();
        Ok(())
    }

    /// Removes files that no version references.
    fn remove_unreferenced(&mut self, disk: &mut dyn Disk, names: &[String]) -> io::Result<()> {
        let needed = self.needed();
        let segments = needed.iter().map(|segment| (segment.file_name(), *segment));
        let segments: BTreeMap<_, _> = segments.collect();
        let state = State::file_name(self.state);
        for name in names {
            if let Some(segment) = segments.get(name) {
                self.on_disk.insert(*segment);
                continue;
            }
            let is_leftover = name.ends_with(UNFINISHED)
                || name.starts_with(PREFIX)
                || name.starts_with(STATE) && *name != state;
            if is_leftover && !planted!("leftovers-stay") {
                disk.remove(&self.options.directory.join(name))?;
            }
        }
        Ok(())
    }

    /// Returns the most recently committed version.
    pub fn current(&self) -> Version {
        self.current.clone()
    }

    /// Returns the segments of all live versions, and those that the next commit may reference.
    fn needed(&self) -> BTreeSet<Segment> {
        let versions = self.earlier.iter().chain(self.retained.values());
        let versions = versions.chain([&self.current]);
        let named = versions.flat_map(|version| version.segments.iter().copied());
        named.chain(self.uncommitted.iter().copied()).collect()
    }

    /// Starts a new segment.
    pub fn create(&mut self, disk: &mut dyn Disk) -> Result<Writer, SegmentsError> {
        let name = format!("new-{}{UNFINISHED}", self.written);
        self.written += 1;
        let path = self.options.directory.join(name);
        let file = disk.open(&path, OpenMode::Create)?;
        disk.set_len(file, 0)?;
        Ok(Writer::new(path, file))
    }

    /// Finishes a segment and syncs its contents. An existing file with the same hash is replaced, which repairs it if
    /// it was corrupt. A commit may reference the segment until the store is reopened.
    pub fn finish(
        &mut self,
        disk: &mut dyn Disk,
        mut writer: Writer,
    ) -> Result<Segment, SegmentsError> {
        let sealed = writer.seal(disk);
        disk.close(writer.file);
        let segment = sealed?;
        self.adopt(disk, &writer.path, segment)?;
        Ok(segment)
    }

    /// Finishes a segment whose writer has been [sealed](Writer::seal) and closed, given the writer's path.
    pub fn adopt(
        &mut self,
        disk: &mut dyn Disk,
        temporary: &Path,
        segment: Segment,
    ) -> Result<(), SegmentsError> {
        disk.rename(temporary, &self.path(segment))?;
        // Protect an existing segment too, because the versions that reference it may be dropped before the next
        // commit.
        self.uncommitted.insert(segment);
        if !self.on_disk.insert(segment) {
            // Without this sync, the corrupt file that this one replaces could reappear.
            let synced = disk.sync_dir(&self.options.directory);
            self.has_failed |= synced.is_err() && !planted!("synced-again");
            synced?;
        }
        Ok(())
    }

    /// Releases a finished but uncommitted segment that no commit will reference.
    pub fn forget(&mut self, segment: Segment) {
        self.uncommitted.remove(&segment);
    }

    /// Discards an unfinished segment.
    pub fn abandon(&mut self, disk: &mut dyn Disk, writer: Writer) {
        disk.close(writer.file);
        // If removal fails, the next start removes the file.
        let _ = disk.remove(&writer.path);
    }

    /// Commits these segments as the current version, with the owner's metadata. On success, the version survives a
    /// power failure. On failure, the next start finds either this version or the previous one.
    pub fn commit(
        &mut self,
        disk: &mut dyn Disk,
        segments: Vec<Segment>,
        note: Vec<u8>,
    ) -> Result<Version, SegmentsError> {
        if let Some(unknown) = segments
            .iter()
            .find(|segment| !self.on_disk.contains(segment))
        {
            return Err(SegmentsError::Unknown(unknown.file_name()));
        }
        let manifest = Manifest {
            number: self.current.number + 1,
            note,
            segments,
        };
        let new = Version(Arc::new(manifest));
        let before = std::mem::replace(&mut self.current, new.clone());
        if let Err(error) = self.publish(disk) {
            self.current = before;
            return Err(error);
        }
        self.earlier.push(before);
        self.uncommitted
            .retain(|segment| !new.segments.contains(segment));
        self.let_go(disk);
        Ok(new)
    }

    /// Atomically writes a new state file that lists the versions.
    pub(crate) fn publish(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        if self.has_failed {
            return Err(SegmentsError::Failed);
        }
        let directory = &self.options.directory;
        let name = State::file_name(self.state + 1);
        let published = (|| {
            // Sync the directory entries of new segments first, because a version with missing segments would be
            // corrupt.
            if !self.uncommitted.is_empty() && !planted!("names-unsynced") {
                disk.sync_dir(directory)?;
            }
            let unfinished = directory.join(format!("{name}{UNFINISHED}"));
            let file = disk.open(&unfinished, OpenMode::Create)?;
            let written = (|| {
                let versions = [&self.current].into_iter().chain(self.retained.values());
                let versions = versions.map(|version| &**version);
                let state = State::encode(self.options.identity, self.state + 1, versions);
                disk.set_len(file, 0)?;
                write_all_at(disk, file, 0, &state)?;
                if planted!("state-unsynced") {
                    Ok(())
                } else {
                    disk.sync(file)
                }
            })();
            disk.close(file);
            written?;
            disk.rename(&unfinished, &directory.join(&name))?;
            disk.sync_dir(directory)
        })();
        // After a failed sync, the durable state is unknown, and a later sync may falsely report success.
        self.has_failed = published.is_err() && !planted!("synced-again");
        published?;
        // If removal fails, the next start removes the file.
        let _ = disk.remove(&directory.join(State::file_name(self.state)));
        self.state += 1;
        Ok(())
    }

    /// Removes segments that are no longer referenced after versions were dropped. A commit does this too.
    pub fn let_go(&mut self, disk: &mut dyn Disk) {
        // The next start may find the version whose commit failed, so its segments must be kept.
        if self.has_failed {
            return;
        }
        let is_read = |version: &Version| Arc::strong_count(&version.0) > 1;
        let is_ignored = planted!("pins-ignored");
        self.earlier
            .retain(|version| is_read(version) && !is_ignored);
        let needed = self.needed();
        let directory = &self.options.directory;
        // A failed removal is retried on the next call.
        self.on_disk.retain(|segment| {
            needed.contains(segment) || disk.remove(&directory.join(segment.file_name())).is_err()
        });
    }

    /// Retains a version, across restarts, until it is released. Its segments are not copied.
    pub fn keep(&mut self, disk: &mut dyn Disk, version: &Version) -> Result<(), SegmentsError> {
        let before = self.retained.insert(version.number, version.clone());
        let published = self.publish(disk);
        if published.is_err() && before.is_none() {
            self.retained.remove(&version.number);
        }
        published
    }

    /// Returns the retained versions, oldest first.
    pub fn retained(&self) -> impl Iterator<Item = &Version> {
        self.retained.values()
    }

    /// Releases a retained version.
    pub fn release(&mut self, disk: &mut dyn Disk, number: u64) -> Result<(), SegmentsError> {
        let Some(released) = self.retained.remove(&number) else {
            return Ok(());
        };
        if let Err(error) = self.publish(disk) {
            self.retained.insert(number, released);
            return Err(error);
        }
        drop(released);
        self.let_go(disk);
        Ok(())
    }

    /// Returns the segments of another member's version that are missing locally.
    pub fn lacks(&self, manifest: &Manifest) -> Vec<Segment> {
        let named = manifest.segments.iter().copied();
        named
            .filter(|segment| !self.on_disk.contains(segment))
            .collect()
    }

    /// Returns the store's directory.
    pub fn directory(&self) -> &Path {
        &self.options.directory
    }

    /// Returns the path of a segment's file, whose bytes another store can [copy](Self::copy).
    pub fn path(&self, segment: Segment) -> PathBuf {
        self.options.directory.join(segment.file_name())
    }

    /// Copies a segment that is embedded at offset `start` in a larger file. A commit may reference it until the store
    /// is reopened. A segment that already exists is not read.
    pub fn copy(
        &mut self,
        disk: &mut dyn Disk,
        file: FileId,
        start: u64,
        segment: Segment,
    ) -> Result<(), SegmentsError> {
        if self.on_disk.contains(&segment) {
            self.uncommitted.insert(segment);
            return Ok(());
        }
        let reader = SegmentReader::within(file, start, segment);
        let mut writer = self.create(disk)?;
        let copied = (|| {
            let mut at = 0;
            while at < segment.length {
                let chunk = reader.read(disk, at, COPY_CHUNK_BYTES)?;
                at += chunk.len() as u64;
                writer.write(disk, &chunk)?;
            }
            Ok::<_, SegmentsError>(())
        })();
        if let Err(error) = copied {
            self.abandon(disk, writer);
            return Err(error);
        }
        if self.finish(disk, writer)? == segment {
            Ok(())
        } else {
            Err(corrupt(
                segment.file_name(),
                "its content does not match the hash in its name",
            ))
        }
    }

    /// Reads a range of a segment through the block cache. Intended for random access.
    pub fn read_range(
        &self,
        disk: &mut dyn Disk,
        segment: Segment,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, SegmentsError> {
        let mut reader = None;
        let chunk = gather(segment, offset, length, |number| {
            if let Some(block) = self.cache.borrow_mut().get(segment, number) {
                return Ok(block);
            }
            if reader.is_none() {
                reader = Some(self.read(disk, segment)?);
            }
            let reader = reader.as_ref().expect("the reader was just opened");
            let block: Arc<[u8]> = reader.block(disk, number)?.into();
            self.cache.borrow_mut().put(segment, number, block.clone());
            Ok(block)
        });
        if let Some(reader) = reader {
            reader.close(disk);
        }
        chunk
    }

    /// Opens a segment for reading.
    pub fn read(
        &self,
        disk: &mut dyn Disk,
        segment: Segment,
    ) -> Result<SegmentReader, SegmentsError> {
        SegmentReader::open(disk, &self.options.directory, segment)
    }
}
