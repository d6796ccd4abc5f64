use super::reclaim::Reclaimer;
use crate::{Disk, Entry, Execution, FileId, FrozenFile, OpenMode, UnixTime};
use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, File, OpenOptions, TryLockError},
    io,
    os::unix::fs::FileExt,
    path::{Component, Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard},
    time::UNIX_EPOCH,
};
use tokio::task::block_in_place;

/// The effect of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Durability {
    /// A sync makes data and directory entries survive a machine crash.
    Synced,
    /// A sync does nothing.
    None,
}

/// The files that one host has open, shared by all its disk handles.
pub(super) struct Files {
    root: PathBuf,
    durability: Durability,
    open: Mutex<OpenFiles>,
    /// Directories whose sync has ever failed. Linux reports a write-back error only once, so a second sync would
    /// report lost entries as durable.
    failed_directories: Mutex<BTreeSet<PathBuf>>,
    reclaimer: Reclaimer,
}

#[derive(Default)]
struct OpenFiles {
    next: u64,
    by_id: BTreeMap<FileId, Arc<OpenFile>>,
}

struct OpenFile {
    file: File,
    /// The error of an earlier failed sync. The lock is held while syncing, so that concurrent syncs cannot miss an
    /// error that the kernel reports only once.
    failed_sync: Mutex<Option<io::ErrorKind>>,
}

impl Files {
    /// Creates an empty file table for `root`.
    pub(super) fn new(root: PathBuf, durability: Durability) -> Self {
        Files {
            root,
            durability,
            open: Mutex::default(),
            failed_directories: Mutex::default(),
            reclaimer: Reclaimer::default(),
        }
    }

    /// Resolves `path` against the root. Rejects `..`, which could escape it.
    fn locate(&self, path: &Path) -> io::Result<PathBuf> {
        if path.components().any(|part| part == Component::ParentDir) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("the path {} contains `..`", path.display()),
            ));
        }
        Ok(self.root.join(path))
    }

    fn table(&self) -> MutexGuard<'_, OpenFiles> {
        self.open.lock().expect("open file table lock poisoned")
    }

    fn insert(&self, file: File) -> FileId {
        let mut table = self.table();
        let id = FileId(table.next);
        table.next += 1;
        let file = OpenFile {
            file,
            failed_sync: Mutex::default(),
        };
        let previous = table.by_id.insert(id, Arc::new(file));
        assert!(previous.is_none(), "file ids are never reused");
        id
    }

    /// Returns a shared reference to the file, so that the table is not locked during I/O.
    fn get(&self, id: FileId) -> io::Result<Arc<OpenFile>> {
        self.table().by_id.get(&id).cloned().ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("file {} is not open", id.0),
            )
        })
    }

    /// Makes the entries of `directory` durable. `directory` must already be resolved against the root.
    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut failed = self
            .failed_directories
            .lock()
            .expect("directory sync lock poisoned");
        if failed.contains(directory) {
            return Err(io::Error::other(format!(
                "an earlier sync of {} failed; its entries may not be durable",
                directory.display()
            )));
        }
        let opened = File::open(directory)?;
        if !opened.metadata()?.is_dir() {
            return Err(io::ErrorKind::NotADirectory.into());
        }
        if self.durability == Durability::None {
            return Ok(());
        }
        opened.sync_all().inspect_err(|_| {
            failed.insert(directory.to_owned());
        })
    }
}

/// A handle to the operating system's files.
pub(super) struct OsDisk {
    files: Arc<Files>,
    execution: Execution,
}

impl OsDisk {
    /// Creates another handle to the same files, for a job that runs in this way.
    pub(super) fn new(files: Arc<Files>, execution: Execution) -> Self {
        OsDisk { files, execution }
    }
}

/// An open file and its length. Reads go through the page cache, which the system reclaims under memory pressure.
struct OsFrozenFile(File, u64);

impl FrozenFile for OsFrozenFile {
    fn bytes(&self) -> u64 {
        self.1
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }
}

impl Disk for OsDisk {
    fn freeze(&mut self, path: &Path) -> io::Result<Arc<dyn FrozenFile>> {
        let file = File::open(self.files.locate(path)?)?;
        let bytes = file.metadata()?.len();
        Ok(Arc::new(OsFrozenFile(file, bytes)))
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<FileId> {
        let mut options = OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read => &mut options,
            OpenMode::Write => options.write(true),
            OpenMode::Create => options.write(true).create(true),
            OpenMode::CreateNew => options.write(true).create_new(true),
        };
        let file = options.open(self.files.locate(path)?)?;
        // Linux allows opening a directory for reading.
        if file.metadata()?.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        Ok(self.files.insert(file))
    }

    fn close(&mut self, file: FileId) {
        let closed = self.files.table().by_id.remove(&file);
        if let Some(closed) = closed {
            // Unlock now: the descriptor is closed only by its last user, which may be a read on another thread. If
            // unlocking fails, closing still releases the lock.
            let _ = closed.file.unlock();
        }
    }

    fn read_at(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let open = self.files.get(file)?;
        if self.execution == Execution::Blocking {
            return uninterrupted(|| open.file.read_at(buffer, offset));
        }
        match read_cached(&open.file, offset, buffer) {
            Some(read) => Ok(read),
            // The runtime continues on another thread while this one waits for the device.
            None => block_in_place(|| uninterrupted(|| open.file.read_at(buffer, offset))),
        }
    }

    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<usize> {
        let open = self.files.get(file)?;
        let written = uninterrupted(|| open.file.write_at(bytes, offset))?;
        if written == 0 && !bytes.is_empty() {
            return Err(io::ErrorKind::WriteZero.into());
        }
        Ok(written)
    }

    fn len(&mut self, file: FileId) -> io::Result<u64> {
        Ok(self.files.get(file)?.file.metadata()?.len())
    }

    fn set_len(&mut self, file: FileId, len: u64) -> io::Result<()> {
        self.files.get(file)?.file.set_len(len)
    }

    fn sync(&mut self, file: FileId) -> io::Result<()> {
        let open = self.files.get(file)?;
        let mut failed = open.failed_sync.lock().expect("file sync lock poisoned");
        if let Some(kind) = *failed {
            return Err(io::Error::new(
                kind,
                "an earlier sync of this file failed; its contents may not be durable",
            ));
        }
        if self.files.durability == Durability::None {
            return Ok(());
        }
        // fdatasync covers the data and the metadata needed to read it back, including the length and newly allocated
        // blocks, but avoids journaling timestamps.
        open.file
            .sync_data()
            .inspect_err(|error| *failed = Some(error.kind()))
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(self.files.locate(from)?, self.files.locate(to)?)
    }

    fn rename_new(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(self.files.locate(from)?, self.files.locate(to)?)?;
        self.remove(from)
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.files.reclaimer.remove(&self.files.locate(path)?)
    }

    fn list(&mut self, directory: &Path) -> io::Result<Vec<String>> {
        let not_text = |name: OsString| {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("the name {} is not valid UTF-8", name.display()),
            )
        };
        let names = self.list_any(directory)?.into_iter();
        names
            .map(|name| name.into_string().map_err(not_text))
            .collect()
    }

    fn list_any(&mut self, directory: &Path) -> io::Result<Vec<OsString>> {
        let entries = fs::read_dir(self.files.locate(directory)?)?;
        let mut names = entries
            .map(|entry| Ok(entry?.file_name()))
            .collect::<io::Result<Vec<_>>>()?;
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir(&mut self, path: &Path) -> io::Result<()> {
        let path = self.files.locate(path)?;
        let mut missing = Vec::new();
        let mut existing = path.as_path();
        while !is_directory(existing)? {
            missing.push(existing);
            existing = parent(existing).ok_or(io::ErrorKind::NotFound)?;
        }
        // The existing directory may have been created by a process that was killed before syncing it. Its ancestors
        // are durable, because each is synced before anything is created below it.
        if let Some(parent) = parent(existing) {
            self.files
                .sync_directory(parent)
                .or_else(ignore_external_directory_error)?;
        }
        for directory in missing.into_iter().rev() {
            match fs::create_dir(directory) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    if !is_directory(directory)? {
                        return Err(error);
                    }
                }
                result => result?,
            }
            let parent = parent(directory).ok_or(io::ErrorKind::NotFound)?;
            self.files.sync_directory(parent)?;
        }
        Ok(())
    }

    fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        self.files.sync_directory(&self.files.locate(path)?)
    }

    fn lock(&mut self, path: &Path) -> io::Result<FileId> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.files.locate(path)?)?;
        // flock belongs to the open file, not the process, so it also excludes a second open in this process. The
        // kernel releases it when the process exits.
        match file.try_lock() {
            Ok(()) => Ok(self.files.insert(file)),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn free_bytes(&mut self, path: &Path) -> Option<u64> {
        let device = rustix::fs::statvfs(self.files.locate(path).ok()?).ok()?;
        // Some user-space file systems report no sizes.
        (device.f_blocks > 0).then(|| device.f_bavail.saturating_mul(device.f_frsize))
    }

    fn describe(&mut self, path: &Path) -> io::Result<Entry> {
        let found = fs::symlink_metadata(self.files.locate(path)?)?;
        let since = found
            .modified()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        Ok(match found.file_type() {
            kind if kind.is_dir() => Entry::Directory,
            kind if kind.is_file() => Entry::File {
                bytes: found.len(),
                modified: since.map(|since| UnixTime::from_nanos(since.as_nanos() as u64)),
            },
            _ => Entry::Other,
        })
    }
}

/// Reads from the page cache only. Returns `None` if it lacks the first byte.
#[cfg(target_os = "linux")]
fn read_cached(file: &File, offset: u64, buffer: &mut [u8]) -> Option<usize> {
    use rustix::io::{ReadWriteFlags, preadv2};
    // This offset would mean the descriptor's position.
    let offset = Some(offset).filter(|offset| *offset != u64::MAX)?;
    let buffers = &mut [io::IoSliceMut::new(buffer)];
    let read = preadv2(file, buffers, offset, ReadWriteFlags::NOWAIT);
    read.ok().filter(|read| *read > 0)
}

#[cfg(not(target_os = "linux"))]
fn read_cached(_: &File, _: u64, _: &mut [u8]) -> Option<usize> {
    None
}

/// Whether `path` is a directory. Returns false if it does not exist, and an error if it is something else.
fn is_directory(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => Ok(true),
        Ok(_) => Err(io::ErrorKind::NotADirectory.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns the parent directory, or `None` for `/`. The parent of a bare relative name is the working directory.
fn parent(path: &Path) -> Option<&Path> {
    let parent = path.parent()?;
    Some(if parent.as_os_str().is_empty() {
        Path::new(".")
    } else {
        parent
    })
}

/// Ignores errors from an externally managed ancestor directory that cannot be read or synced.
fn ignore_external_directory_error(error: io::Error) -> io::Result<()> {
    match error.kind() {
        io::ErrorKind::PermissionDenied
        | io::ErrorKind::ReadOnlyFilesystem
        | io::ErrorKind::InvalidInput => Ok(()),
        _ => Err(error),
    }
}

/// Retries a call that a signal interrupts.
fn uninterrupted(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}
