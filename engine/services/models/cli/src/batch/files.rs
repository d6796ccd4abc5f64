//! File system and clock access. The CLI calls this crate outside any simulation, so it needs no `Host`.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::batch::{At, Error, Result};
use std::{
    fs::{self, TryLockError},
    io::{self, Read},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use xxhash_rust::xxh3::Xxh3;

pub(crate) type File = fs::File;

/// Opens a file that can be read more than once.
pub(crate) fn open(path: &Path) -> Result<File> {
    if fs::metadata(path).at(path)?.is_file() {
        File::open(path).at(path)
    } else {
        Err(Error::at(
            path,
            "expected a regular file, not a directory or a pipe",
        ))
    }
}

/// Creates a file, replacing any existing one.
pub(crate) fn create(path: &Path) -> Result<File> {
    remove(path)?;
    File::create_new(path).at(path)
}

pub(crate) fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

pub(crate) fn is_directory(path: &Path) -> bool {
    path.is_dir()
}

/// Returns whether both paths refer to the same file.
pub(crate) fn is_same(left: &Path, other: &Path) -> bool {
    let both = (fs::canonicalize(left), fs::canonicalize(other));
    matches!(both, (Ok(left), Ok(other)) if left == other)
}

/// Returns the path of a temporary file next to `path`.
pub(crate) fn sibling_path(path: &Path, ending: &str) -> PathBuf {
    path.with_added_extension(ending)
}

pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.at(path),
    }
}

/// Renames a file durably, so that the rename survives a power loss.
pub(crate) fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).at(to)?;
    sync_directory(to)
}

/// Fsyncs a file's parent directory, to make its directory entry durable.
pub(crate) fn sync_directory(file: &Path) -> Result<()> {
    let directory = file.parent().filter(|path| !path.as_os_str().is_empty());
    // Some systems cannot open or fsync a directory.
    match File::open(directory.unwrap_or(Path::new("."))).map(|directory| directory.sync_all()) {
        Ok(Err(error)) if error.kind() != io::ErrorKind::InvalidInput => {
            Err(Error::at(file, error))
        }
        _ => Ok(()),
    }
}

/// Opens or creates a file, and locks it until it is closed. Returns `None` if another run holds the lock.
pub(crate) fn lock(path: &Path) -> io::Result<Option<File>> {
    loop {
        let mut options = File::options();
        let file = options.read(true).append(true).create(true).open(path)?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
            // The previous lock holder may have removed the file in the meantime.
            Ok(()) if has_name(&file)? => return Ok(Some(file)),
            Ok(()) => {}
        }
    }
}

#[cfg(unix)]
fn has_name(file: &File) -> io::Result<bool> {
    Ok(std::os::unix::fs::MetadataExt::nlink(&file.metadata()?) > 0)
}

#[cfg(not(unix))]
fn has_name(_: &File) -> io::Result<bool> {
    Ok(true)
}

/// Hashes the content of a file.
pub(crate) fn hash(path: &Path) -> Result<u128> {
    let mut file = open(path)?;
    let mut hasher = Xxh3::new();
    let mut buffer = vec![0; 256 << 10];
    loop {
        match file.read(&mut buffer).at(path)? {
            0 => return Ok(hasher.digest128()),
            read => hasher.update(&buffer[..read]),
        }
    }
}

/// Measures the time since it was started.
pub(crate) struct Stopwatch(Instant);

impl Stopwatch {
    pub fn start() -> Stopwatch {
        Stopwatch(Instant::now())
    }

    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}
