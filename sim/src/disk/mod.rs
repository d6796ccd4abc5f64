//! The simulated disk of one machine, which models the page cache and durable storage separately.
//!
//! A write goes to the page cache, and a sync makes it durable. Killing a process loses nothing. A power cut decides
//! whether each unsynced 512-byte sector is written, lost, torn or garbled, and whether each unsynced file length and
//! directory change is persisted. Operations take time, and may be short or fail. The disk never changes a byte, length
//! or name that a completed sync covers (except for injected corruption, such as [`SimDisk::rot`]), never resurrects a lost
//! write, and never tears a rename within one directory.
//!
//! The whole disk is a plain value. Pages are copy-on-write and shared between the cache, durable storage and clones,
//! so a clone costs one reference count per page and a sync copies only changed sectors.

mod cut;
mod file;
mod names;
mod posix;
mod tamper;
#[cfg(test)]
mod tests;

pub use cut::CutCounts;
pub use file::{MAX_FILE, SECTOR};
pub use posix::Metadata;

use crate::{
    draw::{Domain, SeededRng, bytes_hash, draw},
    plan::DiskProfile,
};
use cut::Cut;
use file::{File, WriteBack};
use holdfast_host::{Disk, FileId, OpenMode};
use names::{Entry, Location, Names};
use std::{
    collections::BTreeMap,
    io::{self, Error, ErrorKind},
    path::Path,
};

/// Maximum number of open files.
pub const MAX_OPEN_FILES: usize = 4_096;

/// Number of low bits of a [`FileId`] that hold the slot. The remaining bits count opens.
const HANDLE_BITS: u32 = MAX_OPEN_FILES.trailing_zeros();

/// The kind of operation that an injected error fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// A read fails.
    Read,
    /// A write or a length change fails and has no effect.
    Write,
    /// A sync of a file or directory fails. The data it should have covered may or may not be durable, reads may return
    /// the old or the new contents, and no later sync will write it.
    Sync,
}

/// Whether the disk has room for more data and files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// Space is available.
    Free,
    /// Writes past the end of a file and file creation fail with `StorageFull`.
    Full,
}

/// Counts of disk operations so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskCounts {
    /// Reads.
    pub reads: u64,
    /// Writes.
    pub writes: u64,
    /// Bytes written.
    pub bytes_written: u64,
    /// Syncs of files and directories.
    pub syncs: u64,
    /// Operations that failed because of an injected fault or the profile's error rates.
    pub errors: u64,
    /// Short reads and writes.
    pub short: u64,
}

#[derive(Clone, Debug)]
struct Handle {
    id: FileId,
    inode: u32,
    mode: OpenMode,
    holds_lock: bool,
}

#[derive(Clone, Debug)]
struct Inode {
    /// The key of the file's random draws. It depends only on the path under which the file was created and on the
    /// number of earlier files of that path, so I/O on other files does not affect this one.
    key: u32,
    rng: IoRngs,
    file: File,
    locked: bool,
}

/// A simulated disk; see the [module](self).
#[derive(Clone, Debug)]
pub struct SimDisk {
    seed: u64,
    node: u32,
    profile: DiskProfile,
    names: Names,
    /// Indexed by inode number. Numbers are never reused.
    inodes: Vec<Option<Inode>>,
    handles: Vec<Option<Handle>>,
    opened: u64,
    /// Whether a file may have lost its last link since the last garbage collection.
    has_garbage: bool,
    /// Whether any fault rate in the profile is above zero. Usually none is, and no random draws are needed.
    unreliable: bool,
    injected: Vec<DiskFault>,
    /// The kinds of operation that fail until further notice, once for each fault that is active.
    failing: Vec<DiskFault>,
    space: Space,
    is_nearly_full: bool,
    slowness: u64,
    elapsed: u64,
    /// The draws of directory operations.
    rng: IoRngs,
    /// The number of files created so far, by the hash of their path.
    created: BTreeMap<u64, u64>,
    /// The number of power cuts so far.
    cuts: u32,
    counts: DiskCounts,
    cut_counts: CutCounts,
    /// Number of operations left until a scheduled power failure.
    power_left: Option<u64>,
    /// Number of operations left until one fails.
    error_after: Option<u64>,
    failed_removals: u64,
    /// Whether an operation was attempted after the power failed.
    power_failed: bool,
    /// Files that the current process has written to and that may not have been synced since.
    unsettled: Vec<u32>,
}

impl SimDisk {
    /// Creates an empty disk for `node`.
    pub fn new(seed: u64, node: u32, profile: &DiskProfile) -> Self {
        let rates = [
            profile.short_io,
            profile.read_error,
            profile.write_error,
            profile.sync_error,
            profile.write_back,
        ];
        SimDisk {
            seed,
            node,
            profile: profile.clone(),
            names: Names::new(),
            inodes: Vec::new(),
            handles: Vec::new(),
            opened: 0,
            has_garbage: false,
            unreliable: rates.iter().any(|rate| *rate > 0.0),
            injected: Vec::new(),
            failing: Vec::new(),
            space: Space::Free,
            is_nearly_full: false,
            slowness: 1,
            elapsed: 0,
            rng: IoRngs::new(seed, node, 0),
            created: BTreeMap::new(),
            cuts: 0,
            counts: DiskCounts::default(),
            cut_counts: CutCounts::default(),
            power_left: None,
            error_after: None,
            failed_removals: 0,
            power_failed: false,
            unsettled: Vec::new(),
        }
    }

    /// Reseeds subsequent random draws with the seed offset `seed_offset`.
    pub fn branch(&mut self, seed_offset: u32) {
        self.seed = draw(self.seed, Domain::Branch, 0, u64::from(seed_offset));
        let files = self.inodes.iter_mut().flatten().map(|inode| &mut inode.rng);
        for rng in files.chain([&mut self.rng]) {
            rng.time.branch(seed_offset);
            rng.chances.branch(seed_offset);
        }
    }

    /// Simulates the end of the process: closes its files and releases its locks. Written data is kept.
    pub fn kill(&mut self) {
        self.handles.iter_mut().for_each(|handle| *handle = None);
        for inode in self.inodes.iter_mut().flatten() {
            inode.locked = false;
        }
        self.elapsed = 0;
        self.error_after = None;
        // The next process is not responsible for syncing this data, unless it writes it again.
        self.unsettled.clear();
        self.has_garbage = true;
        self.free_unreferenced();
    }

    /// Ends the process and replaces the disk with an empty one.
    pub fn replace(&mut self) {
        self.kill();
        self.power_left = None;
        self.power_failed = false;
        self.names = Names::new();
        self.has_garbage = true;
        self.free_unreferenced();
    }

    /// Simulates a power cut: ends the process and loses a random part of the unsynced data. Returns the effects of
    /// this cut.
    pub fn power_cut(&mut self) -> CutCounts {
        self.kill();
        self.power_left = None;
        self.power_failed = false;
        let cut = Cut::new(self.seed, self.node, self.cuts, &self.profile.power_cut);
        self.cuts += 1;
        let mut counts = CutCounts::default();
        self.names.cut(&cut, &mut counts);
        // After the names are cut, since only then is it known which files survive.
        self.has_garbage = true;
        self.free_unreferenced();
        for inode in self.inodes.iter_mut().flatten() {
            if !inode.file.is_settled() {
                inode.file.cut(&cut, inode.key, &mut counts);
            }
        }
        for (sum, count) in [
            (&mut self.cut_counts.retained, counts.retained),
            (&mut self.cut_counts.lost, counts.lost),
            (&mut self.cut_counts.torn, counts.torn),
            (&mut self.cut_counts.garbled, counts.garbled),
            (&mut self.cut_counts.lengths_lost, counts.lengths_lost),
            (&mut self.cut_counts.names_lost, counts.names_lost),
        ] {
            *sum += count;
        }
        counts
    }

    /// Schedules a power failure: after `operations` more operations, every operation fails without effect until
    /// [`power_cut`](SimDisk::power_cut) decides what survives. If a sync fails this way, the cut decides which of its
    /// sectors were written.
    pub fn cut_after(&mut self, operations: u64) {
        self.power_left = Some(operations);
    }

    /// Makes one operation other than a read fail without effect, after `operations` more. `None` cancels this.
    pub fn fail_after(&mut self, operations: Option<u64>) {
        self.error_after = operations;
    }

    /// Returns whether the error that [`fail_after`](SimDisk::fail_after) scheduled is still to come.
    pub fn awaits_error(&self) -> bool {
        self.error_after.is_some()
    }

    /// Returns the number of injected errors that a program must not ignore. A failed removal only leaves garbage.
    pub fn fatal_errors(&self) -> u64 {
        self.counts.errors - self.failed_removals
    }

    /// Returns the path of each open handle without its leading slash, or an empty string if its file has been removed.
    pub fn open_files(&self) -> Vec<String> {
        let paths = BTreeMap::from_iter(
            self.names
                .files()
                .into_iter()
                .map(|(path, inode)| (inode, path)),
        );
        let path = |handle: &Handle| paths.get(&handle.inode).cloned().unwrap_or_default();
        self.handles.iter().flatten().map(path).collect()
    }

    /// Returns the number of open handles.
    pub fn open_count(&self) -> usize {
        self.handles.iter().flatten().count()
    }

    /// Cancels [`cut_after`](SimDisk::cut_after).
    pub fn keep_power(&mut self) {
        self.power_left = None;
        self.power_failed = false;
    }

    /// Returns whether power is about to fail or has failed.
    pub fn awaits_cut(&self) -> bool {
        self.power_left.is_some()
    }

    /// Returns whether an operation was attempted after the power failed.
    pub fn power_failed(&self) -> bool {
        self.power_failed
    }

    /// Returns the name of a file that a power cut could affect, checking the file `path` or the files in the directory
    /// `path`: a new name, or data or a length written by the current process, that is not yet durable. Removals are
    /// ignored. Very cheap when everything is synced.
    pub fn unsynced(&self, path: &Path) -> Option<String> {
        if self.unsettled.is_empty() && self.names.are_synced() {
            return None;
        }
        let is_loose = |inode: u32| {
            let file = self.inodes[inode as usize].as_ref().map(|i| &i.file);
            self.unsettled.contains(&inode) && file.is_some_and(|file| !file.is_durable())
        };
        if let Ok(directory) = self.names.directory(path) {
            return self.names.unsynced(directory, is_loose);
        }
        let Location { directory, name } = self.names.locate(path).ok()?;
        match self.names.lookup(directory, name) {
            Some(Entry::File(inode)) if is_loose(inode) => Some(name.to_owned()),
            _ => self.names.unsynced_name(directory, name),
        }
    }

    fn unsettle(&mut self, inode: u32) {
        if !self.unsettled.contains(&inode) {
            self.unsettled.push(inode);
        }
    }

    /// Fails if an error is due or the power is off. Called at the start of every operation but reads.
    #[inline]
    fn begin(&mut self) -> io::Result<()> {
        if let Some(left) = self.error_after {
            self.error_after = left.checked_sub(1);
            if left == 0 {
                self.counts.errors += 1;
                return Err(device_error());
            }
        }
        self.powered()
    }

    /// Fails if the power is off.
    #[inline]
    fn powered(&mut self) -> io::Result<()> {
        match &mut self.power_left {
            None => Ok(()),
            Some(0) => {
                self.power_failed = true;
                Err(Error::other("the machine lost power"))
            }
            Some(left) => {
                *left -= 1;
                Ok(())
            }
        }
    }

    /// Returns the simulated device time in nanoseconds that operations used since the last call or the end of the
    /// process.
    pub fn take_elapsed(&mut self) -> u64 {
        std::mem::take(&mut self.elapsed)
    }

    /// Makes all later operations take `factor` times as long; 1 is normal speed.
    ///
    /// # Panics
    /// Panics if `factor` is 0.
    pub fn set_slowness(&mut self, factor: u32) {
        assert!(factor > 0, "the slowdown factor must be positive");
        self.slowness = u64::from(factor);
    }

    /// Sets whether the disk has free space.
    pub fn set_space(&mut self, space: Space) {
        self.space = space;
    }

    /// Sets whether the disk reports very little free space. Writes still succeed.
    pub fn set_nearly_full(&mut self, is_nearly_full: bool) {
        self.is_nearly_full = is_nearly_full;
    }

    /// Cancels injected faults that have not been triggered yet.
    pub fn repair(&mut self) {
        self.injected.clear();
        self.failing.clear();
    }

    /// Injects `fault` into the next matching operation. Each queued fault affects one operation.
    pub fn inject(&mut self, fault: DiskFault) {
        self.injected.push(fault);
    }

    /// Flips the bits of `mask` in one byte of a file, in both the cached and the durable copy. Fails with
    /// `InvalidInput` if `offset` is past the end.
    pub fn rot(&mut self, path: &Path, offset: u64, mask: u8) -> io::Result<()> {
        let Location { directory, name } = self.names.locate(path)?;
        match self.names.lookup(directory, name) {
            Some(Entry::File(inode)) => {
                if self.inode(inode).file.rot(offset, mask) {
                    Ok(())
                } else {
                    Err(ErrorKind::InvalidInput.into())
                }
            }
            Some(Entry::Directory(_)) => Err(ErrorKind::IsADirectory.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
    }

    /// Returns every file's path, without its leading slash, and its length.
    pub fn files(&self) -> Vec<(String, u64)> {
        let len = |inode: u32| {
            let inode = self.inodes[inode as usize].as_ref();
            inode.expect("a name keeps its file").file.len()
        };
        let files = self.names.files().into_iter();
        files.map(|(path, inode)| (path, len(inode))).collect()
    }

    /// Returns the counts of operations so far.
    pub fn counts(&self) -> DiskCounts {
        self.counts
    }

    /// Returns the cumulative effects of all power cuts.
    pub fn cut_counts(&self) -> CutCounts {
        self.cut_counts
    }

    fn inode(&mut self, inode: u32) -> &mut Inode {
        self.inodes[inode as usize]
            .as_mut()
            .expect("a name or a handle keeps its file")
    }

    fn handle(&self, file: FileId) -> io::Result<&Handle> {
        let slot = file.0 as usize & (MAX_OPEN_FILES - 1);
        match self.handles.get(slot) {
            Some(Some(handle)) if handle.id == file => Ok(handle),
            _ => Err(stale()),
        }
    }

    /// Returns the inode of a file that was opened for writing.
    fn writable(&self, file: FileId) -> io::Result<u32> {
        let handle = self.handle(file)?;
        match handle.mode {
            OpenMode::Read => Err(ErrorKind::PermissionDenied.into()),
            OpenMode::Write | OpenMode::Create | OpenMode::CreateNew => Ok(handle.inode),
        }
    }

    fn spend(&mut self, nanos: u64) {
        self.elapsed += nanos * self.slowness;
    }

    /// Decides whether this operation fails, because of an injected fault or at random.
    fn fails(&mut self, inode: Option<u32>, fault: DiskFault) -> bool {
        if let Some(index) = self.injected.iter().position(|waiting| *waiting == fault) {
            self.injected.remove(index);
            self.counts.errors += 1;
            return true;
        }
        if self.failing.contains(&fault) {
            self.counts.errors += 1;
            return true;
        }
        if !self.unreliable {
            return false;
        }
        let rate = match fault {
            DiskFault::Read => self.profile.read_error,
            DiskFault::Write => self.profile.write_error,
            DiskFault::Sync => self.profile.sync_error,
        };
        let failed = self.rng(inode).chances.chance(rate);
        self.counts.errors += u64::from(failed);
        failed
    }

    /// Decides how many of the `requested` bytes are transferred.
    fn moved(&mut self, inode: u32, requested: usize) -> usize {
        let rate = self.profile.short_io;
        if !self.unreliable || requested < 2 || !self.inode(inode).rng.chances.chance(rate) {
            return requested;
        }
        self.counts.short += 1;
        self.inode(inode).rng.chances.range(1, requested as u64) as usize
    }

    fn insert(&mut self, inode: u32, mode: OpenMode) -> io::Result<FileId> {
        let slot = match self.handles.iter().position(Option::is_none) {
            Some(slot) => slot,
            None if self.handles.len() < MAX_OPEN_FILES => {
                self.handles.push(None);
                self.handles.len() - 1
            }
            None => return Err(Error::other("too many open files")),
        };
        self.opened += 1;
        // Slots are reused but ids are not, so a stale id fails instead of reaching another file.
        let id = FileId((self.opened << HANDLE_BITS) | slot as u64);
        self.handles[slot] = Some(Handle {
            id,
            inode,
            mode,
            holds_lock: false,
        });
        Ok(id)
    }

    /// Frees files that have no links and no open handles.
    fn free_unreferenced(&mut self) {
        if !std::mem::take(&mut self.has_garbage) {
            return;
        }
        let mut alive = self.names.reachable();
        alive.extend(self.handles.iter().flatten().map(|handle| handle.inode));
        for (number, inode) in self.inodes.iter_mut().enumerate() {
            if inode.is_some() && !alive.contains(&(number as u32)) {
                *inode = None;
            }
        }
        let inodes = &self.inodes;
        self.unsettled
            .retain(|inode| inodes[*inode as usize].is_some());
    }

    fn sync_time(&mut self, inode: Option<u32>, sectors: u32) -> u64 {
        let tail_ns = self.profile.sync_tail_ns;
        self.rng(inode).time.exponential(tail_ns)
            + self.profile.sync_min_ns
            + u64::from(sectors) * self.profile.sector_ns
    }

    /// Returns the draws of a file, or those of directories.
    fn rng(&mut self, inode: Option<u32>) -> &mut IoRngs {
        match inode {
            Some(inode) => &mut self.inode(inode).rng,
            None => &mut self.rng,
        }
    }

    /// Creates an empty file, and returns its inode number.
    fn create_inode(&mut self, path: &Path) -> u32 {
        let path = bytes_hash(path.as_os_str().as_encoded_bytes());
        let earlier = self.created.entry(path).or_default();
        let key = draw(path, Domain::DiskFault, 0, *earlier) as u32;
        *earlier += 1;
        self.inodes.push(Some(Inode {
            key,
            rng: IoRngs::new(self.seed, self.node, key),
            file: File::default(),
            locked: false,
        }));
        self.inodes.len() as u32 - 1
    }

    fn storage_full(&mut self) -> Error {
        self.counts.errors += 1;
        ErrorKind::StorageFull.into()
    }
}

/// The random streams of one file.
#[derive(Clone, Debug)]
struct IoRngs {
    time: SeededRng,
    chances: SeededRng,
}

impl IoRngs {
    fn new(seed: u64, node: u32, key: u32) -> Self {
        let entity = u64::from(key) << 32 | u64::from(node);
        IoRngs {
            time: SeededRng::new(seed, Domain::DiskTime, entity),
            chances: SeededRng::new(seed, Domain::DiskFault, entity),
        }
    }
}

fn stale() -> Error {
    Error::new(ErrorKind::InvalidInput, "the file is not open")
}

fn device_error() -> Error {
    Error::other("the device reported an error")
}

impl Disk for SimDisk {
    fn free_bytes(&mut self, _: &Path) -> Option<u64> {
        match self.space {
            Space::Full => Some(0),
            Space::Free => self.is_nearly_full.then_some(4096),
        }
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<FileId> {
        self.begin()?;
        self.spend(self.profile.read_ns);
        let location = self.names.locate(path)?;
        let inode = match (self.names.lookup(location.directory, location.name), mode) {
            (Some(Entry::Directory(_)), _) => return Err(ErrorKind::IsADirectory.into()),
            (Some(Entry::File(_)), OpenMode::CreateNew) => {
                return Err(ErrorKind::AlreadyExists.into());
            }
            (Some(Entry::File(inode)), _) => inode,
            (None, OpenMode::Read | OpenMode::Write) => return Err(ErrorKind::NotFound.into()),
            (None, _) if self.space == Space::Full => return Err(self.storage_full()),
            (None, OpenMode::Create | OpenMode::CreateNew) => {
                let inode = self.create_inode(path);
                self.names.set(&location, Some(Entry::File(inode)));
                inode
            }
        };
        self.insert(inode, mode)
    }

    fn close(&mut self, file: FileId) {
        if let Ok(handle) = self.handle(file) {
            let inode = handle.inode;
            let holds_lock = handle.holds_lock;
            self.handles[file.0 as usize & (MAX_OPEN_FILES - 1)] = None;
            if holds_lock {
                self.inode(inode).locked = false;
            }
        }
    }

    fn read_at(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.powered()?;
        let inode = self.handle(file)?.inode;
        self.counts.reads += 1;
        self.spend(self.profile.read_ns);
        if self.fails(Some(inode), DiskFault::Read) {
            return Err(device_error());
        }
        let count = self.moved(inode, buffer.len());
        Ok(self.inode(inode).file.read(offset, &mut buffer[..count]))
    }

    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        self.begin()?;
        let inode = self.writable(file)?;
        self.counts.writes += 1;
        self.spend(self.profile.write_ns);
        if self.fails(Some(inode), DiskFault::Write) {
            return Err(device_error());
        }
        let count = self.moved(inode, bytes.len());
        if count == 0 {
            return Ok(0);
        }
        let grows = offset.saturating_add(count as u64) > self.inode(inode).file.len();
        if grows && self.space == Space::Full {
            return Err(self.storage_full());
        }
        let rate = self.profile.write_back;
        let write_back = if self.unreliable && self.inode(inode).rng.chances.chance(rate) {
            WriteBack::Happened
        } else {
            WriteBack::Not
        };
        self.unsettle(inode);
        let inode = self.inode(inode);
        inode.file.write(offset, &bytes[..count], write_back)?;
        self.counts.bytes_written += count as u64;
        Ok(count)
    }

    fn len(&mut self, file: FileId) -> io::Result<u64> {
        let inode = self.handle(file)?.inode;
        Ok(self.inode(inode).file.len())
    }

    fn set_len(&mut self, file: FileId, len: u64) -> io::Result<()> {
        self.begin()?;
        let inode = self.writable(file)?;
        self.spend(self.profile.write_ns);
        if self.fails(Some(inode), DiskFault::Write) {
            return Err(device_error());
        }
        self.unsettle(inode);
        self.inode(inode).file.set_len(len)
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        self.begin()?;
        let inode = self.handle(file)?.inode;
        self.counts.syncs += 1;
        let sectors = self.inode(inode).file.dirty_sectors();
        let time = self.sync_time(Some(inode), sectors);
        self.spend(time);
        if !self.fails(Some(inode), DiskFault::Sync) {
            let file = &mut self.inode(inode).file;
            file.sync();
            if file.is_settled() {
                self.unsettled.retain(|other| *other != inode);
            }
            return Ok(());
        }
        let Inode { file, rng, .. } = self.inode(inode);
        file.fail_sync(|| rng.chances.bits());
        Err(device_error())
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.begin()?;
        self.spend(self.profile.write_ns);
        let from = self.names.locate(from)?;
        let to = self.names.locate(to)?;
        let Some(moved) = self.names.lookup(from.directory, from.name) else {
            return Err(ErrorKind::NotFound.into());
        };
        match (moved, self.names.lookup(to.directory, to.name)) {
            (Entry::File(_), None | Some(Entry::File(_))) => {}
            (Entry::File(_), Some(Entry::Directory(_))) => {
                return Err(ErrorKind::IsADirectory.into());
            }
            // The trait renames only files.
            (Entry::Directory(_), _) => return Err(ErrorKind::Unsupported.into()),
        }
        if (from.directory, from.name) == (to.directory, to.name) {
            return Ok(());
        }
        self.names.rename(&from, &to, moved);
        self.has_garbage = true;
        Ok(())
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.failed_removals += u64::from(self.error_after == Some(0));
        self.begin()?;
        self.spend(self.profile.write_ns);
        let location = self.names.locate(path)?;
        match self.names.lookup(location.directory, location.name) {
            Some(Entry::File(_)) => {}
            Some(Entry::Directory(_)) => return Err(ErrorKind::IsADirectory.into()),
            None => return Err(ErrorKind::NotFound.into()),
        }
        self.names.set(&location, None);
        self.has_garbage = true;
        Ok(())
    }

    fn list(&mut self, directory: &Path) -> io::Result<Vec<String>> {
        self.begin()?;
        self.spend(self.profile.read_ns);
        let directory = self.names.directory(directory)?;
        Ok(self.names.list(directory))
    }

    fn create_dir(&mut self, path: &Path) -> io::Result<()> {
        self.begin()?;
        let time = self.sync_time(None, 0);
        self.spend(time);
        self.names.create(path)
    }

    fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        self.begin()?;
        let directory = self.names.directory(path)?;
        self.counts.syncs += 1;
        let time = self.sync_time(None, 1);
        self.spend(time);
        if self.fails(None, DiskFault::Sync) {
            self.names.fail_sync(directory);
            return Err(device_error());
        }
        self.names.sync(directory);
        // A removed file is freed only now. Until the removal is durable, a power cut can bring it back.
        self.free_unreferenced();
        Ok(())
    }

    fn lock(&mut self, path: &Path) -> io::Result<FileId> {
        let file = self.open(path, OpenMode::Create)?;
        let slot = file.0 as usize & (MAX_OPEN_FILES - 1);
        let inode = self.handle(file)?.inode;
        if std::mem::replace(&mut self.inode(inode).locked, true) {
            self.handles[slot] = None;
            return Err(ErrorKind::WouldBlock.into());
        }
        let handle = self.handles[slot].as_mut().expect("just opened");
        handle.holds_lock = true;
        Ok(file)
    }
}
