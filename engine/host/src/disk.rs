use crate::UnixTime;
use std::{ffi::OsString, io, path::Path, sync::Arc};

/// The id of an open file. It is a plain integer, so that structures that hold one can be cloned.
///
/// It is valid from [`Disk::open`] to [`Disk::close`] on every [`Disk`] handle of the same host. Ids are not reused
/// within one run of a host, so a stale id is an error and never refers to another file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(pub u64);

/// The mode for opening a file. All modes except [`Read`](OpenMode::Read) allow reading and writing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Read-only; fails with `NotFound` if the file does not exist.
    Read,
    /// Read-write; fails with `NotFound` if the file does not exist.
    Write,
    /// Read-write; creates an empty file if it does not exist.
    Create,
    /// Read-write; creates the file, and fails with `AlreadyExists` if it exists.
    CreateNew,
}

/// The type of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A regular file.
    File {
        /// The length in bytes.
        bytes: u64,
        /// The modification time, or `None` if the host does not know it.
        modified: Option<UnixTime>,
    },
    /// A directory.
    Directory,
    /// A symbolic link, a pipe, a device or a socket.
    Other,
}

/// An immutable file. Like a memory-mapped file, it can be read from any thread without a [`Disk`], even after it is
/// unlinked. A read may block on the device.
pub trait FrozenFile: Send + Sync {
    /// Returns the file's length.
    fn bytes(&self) -> u64;

    /// Fills `buffer` from byte `offset`. Fails with `UnexpectedEof` if the file is too short.
    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl FrozenFile for Vec<u8> {
    fn bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read_exact_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let rest = usize::try_from(offset).ok().and_then(|at| self.get(at..));
        io::Read::read_exact(&mut rest.unwrap_or_default(), buffer)
    }
}

/// Persistent storage: synchronous, positional file I/O.
///
/// The trait is synchronous so that logs, SQLite's VFS and search indexes can use it directly. Async code accesses it
/// only through [`Host::blocking`](crate::Host::blocking). Paths are relative to the host's root, or absolute; `/`
/// separates components. A path with `..` fails with `InvalidInput`.
///
/// # Durability
/// If the process is killed, all written data survives. After a power failure, only the following is guaranteed:
/// - bytes covered by a completed [`sync`](Disk::sync) of their file, and the file's length at that sync;
/// - directory entries (creations, renames, removals) covered by a completed [`sync_dir`](Disk::sync_dir) of their
///   directory.
///
/// Anything else may be present, missing, stale or garbage, independently per 512-byte sector and in any order. A
/// failed `sync` guarantees nothing about the bytes that it should have covered, even if a later `sync` succeeds: the
/// file must be reread or abandoned.
pub trait Disk: Send {
    /// Opens a file. Fails with `NotFound` or `AlreadyExists` according to `mode`, or with another [`io::Error`]. The
    /// parent directory must exist.
    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<FileId>;

    /// Closes a file and releases its lock, if any. Closing does not sync.
    fn close(&mut self, file: FileId);

    /// Reads into `buffer` from byte `offset`, and returns the number of bytes read. Returns zero only at or past the
    /// end of the file or for an empty buffer; a short read is allowed anywhere.
    fn read_at(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Writes from `bytes` at byte `offset`, and returns the number of bytes written: at least one, unless `bytes` is
    /// empty. Writing past the end fills the gap with zeros.
    fn write_at(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<usize>;

    /// Returns the file's length in bytes.
    fn len(&mut self, file: FileId) -> io::Result<u64>;

    /// Truncates the file or extends it with zeros. The change is durable after the next [`sync`](Disk::sync).
    fn set_len(&mut self, file: FileId, len: u64) -> io::Result<()>;

    /// Makes the file's contents and length durable (fsync).
    fn sync(&mut self, file: FileId) -> io::Result<()>;

    /// Atomically renames `from` to `to`, replacing any existing file. The change is durable after
    /// [`sync_dir`](Disk::sync_dir) of both parents.
    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()>;

    /// Unlinks a file. Open handles remain readable. Fails with `NotFound` if it does not exist.
    fn remove(&mut self, path: &Path) -> io::Result<()>;

    /// Returns the names in a directory, sorted bytewise. Fails with `NotFound` if it does not exist.
    fn list(&mut self, directory: &Path) -> io::Result<Vec<String>>;

    /// Creates a directory and its parents, and makes the new entries durable. Does nothing if it exists.
    fn create_dir(&mut self, path: &Path) -> io::Result<()>;

    /// Makes the directory's entries durable (fsync).
    fn sync_dir(&mut self, path: &Path) -> io::Result<()>;

    /// Creates `path` if needed and locks it exclusively until the file is closed or the process exits for any reason.
    /// Fails with `WouldBlock` if the lock is held, even by this process.
    fn lock(&mut self, path: &Path) -> io::Result<FileId>;

    /// Like [`rename`](Disk::rename), but fails with `AlreadyExists` instead of replacing `to`. The default
    /// implementation is atomic only if no other process uses the directory.
    fn rename_new(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        match self.describe(to) {
            Ok(_) => Err(io::ErrorKind::AlreadyExists.into()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.rename(from, to),
            Err(error) => Err(error),
        }
    }

    /// Returns the space available to the process on the device that holds `path`, or `None` if it is unknown.
    fn free_bytes(&mut self, path: &Path) -> Option<u64> {
        let _ = path;
        None
    }

    /// Like [`list`](Disk::list), but for an external directory whose names may not be UTF-8.
    fn list_any(&mut self, directory: &Path) -> io::Result<Vec<OsString>> {
        Ok(self
            .list(directory)?
            .into_iter()
            .map(OsString::from)
            .collect())
    }

    /// Opens a file that will not be written again. The default implementation reads it all into memory.
    fn freeze(&mut self, path: &Path) -> io::Result<Arc<dyn FrozenFile>> {
        let file = self.open(path, OpenMode::Read)?;
        let read = (|| {
            let mut bytes = vec![0; self.len(file)? as usize];
            let mut filled = 0;
            while filled < bytes.len() {
                match self.read_at(file, filled as u64, &mut bytes[filled..])? {
                    0 => return Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
                    read => filled += read,
                }
            }
            Ok(bytes)
        })();
        self.close(file);
        Ok(Arc::new(read?))
    }

    /// Returns the entry at `path`, without following a final symbolic link. Fails with `NotFound` if it does not
    /// exist.
    fn describe(&mut self, path: &Path) -> io::Result<Entry> {
        if self.list(path).is_ok() {
            return Ok(Entry::Directory);
        }
        let file = self.open(path, OpenMode::Read)?;
        let bytes = self.len(file);
        self.close(file);
        Ok(Entry::File {
            bytes: bytes?,
            modified: None,
        })
    }
}

/// Returns whether an error from reading a file means that its content is lost: it is invalid, it is truncated, or the
/// device or file system reports it as unreadable.
pub fn is_corruption(error: &io::Error) -> bool {
    /// `EIO`, and on Linux `EBADMSG` and `EUCLEAN`, with which file systems report failed checksums.
    const UNREADABLE: [i32; 3] = [5, 74, 117];
    use io::ErrorKind::{InvalidData, UnexpectedEof};
    matches!(error.kind(), InvalidData | UnexpectedEof)
        || error
            .raw_os_error()
            .is_some_and(|code| UNREADABLE.contains(&code))
}

/// Fills `buffer` from `offset`, retrying short reads. Fails with `UnexpectedEof` if the file is too short.
pub fn read_exact_at(
    disk: &mut dyn Disk,
    file: FileId,
    mut offset: u64,
    mut buffer: &mut [u8],
) -> io::Result<()> {
    while !buffer.is_empty() {
        let read = disk.read_at(file, offset, buffer)?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        offset += read as u64;
        buffer = &mut buffer[read..];
    }
    Ok(())
}

/// Writes all of `bytes` at `offset`, retrying short writes.
pub fn write_all_at(
    disk: &mut dyn Disk,
    file: FileId,
    mut offset: u64,
    mut bytes: &[u8],
) -> io::Result<()> {
    while !bytes.is_empty() {
        let written = disk.write_at(file, offset, bytes)?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        offset += written as u64;
        bytes = &bytes[written..];
    }
    Ok(())
}

/// Writes a small file into `directory` atomically and durably: a power failure never leaves a partial file.
pub fn write_durably(
    disk: &mut dyn Disk,
    directory: &Path,
    name: &str,
    bytes: &[u8],
) -> io::Result<()> {
    let temporary = directory.join(format!("{name}.new"));
    let file = disk.open(&temporary, OpenMode::Create)?;
    let written = disk
        .set_len(file, 0)
        .and_then(|()| write_all_at(disk, file, 0, bytes))
        .and_then(|()| disk.sync(file));
    disk.close(file);
    written?;
    disk.rename(&temporary, &directory.join(name))?;
    disk.sync_dir(directory)
}

/// Reads a whole file of at most `limit` bytes. Fails with `FileTooLarge` if it is longer.
pub fn read_file(disk: &mut dyn Disk, path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let result = (|| {
        let len = disk.len(file)?;
        if len > limit {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut bytes = vec![0; len as usize];
        read_exact_at(disk, file, 0, &mut bytes)?;
        Ok(bytes)
    })();
    disk.close(file);
    result
}
