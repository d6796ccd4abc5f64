//! The files that commands import and export. They may be pipes or `s3://` objects, which a `Disk` cannot use.

use super::s3;
use std::{
    fs::{self, File},
    io::{self, Read, Seek, Write},
    path::{Path, PathBuf},
};

/// Lists the files in a directory recursively, skipping hidden files and symlinks to directories. Any other path is
/// returned as is.
pub fn files_within(path: &Path) -> io::Result<Vec<PathBuf>> {
    if s3::is_directory(path) {
        return s3::list(path);
    }
    if path == "-" || holdfast_objects::is_url(path) || !path.metadata()?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".")
            && (entry.file_type()?.is_dir() || entry.path().is_file())
        {
            // A directory that cannot be listed stays in the list, so that the error is reported when it is read.
            files.extend(files_within(&entry.path()).unwrap_or_else(|_| vec![entry.path()]));
        }
    }
    files.sort();
    Ok(files)
}

/// Reads a file, or standard input for `-`. Fails if it exceeds `limit` bytes.
pub fn read_input(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let input = open_input(path)?;
    let size = path.metadata().map_or(0, |file| file.len());
    let mut bytes = Vec::with_capacity(size.min(limit) as usize + 1);
    if size > limit || input.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!(
            "it exceeds the limit of {limit} bytes; split it"
        )));
    }
    Ok(bytes)
}

/// Opens a file, an `s3://` object, or standard input for `-`.
pub fn open_input(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    Ok(if path == "-" {
        Box::new(io::stdin())
    } else if holdfast_objects::is_url(path) {
        Box::new(s3::Object::open(path)?)
    } else {
        Box::new(File::open(path)?)
    })
}

/// Atomically and durably replaces the contents of a file that other processes may be reading, unless they are unchanged.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if fs::read(path).is_ok_and(|known| known == bytes) {
        return Ok(());
    }
    let unfinished = path.with_added_extension("partial");
    let written = fs::write(&unfinished, bytes).and_then(|()| rename_durably(&unfinished, path));
    written.inspect_err(|_| drop(fs::remove_file(&unfinished)))
}

/// Syncs a file and renames it within its directory. Without the sync, a power failure could leave an empty file in place
/// of both the old and the new one.
fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    let failed = |operation: &str, path: &Path, error: io::Error| {
        let message = format!("cannot {operation} {}: {error}", path.display());
        io::Error::new(error.kind(), message)
    };
    let sync = |path: &Path| File::open(path)?.sync_all();

    sync(from).map_err(|error| failed("sync", from, error))?;
    fs::rename(from, to).map_err(|error| failed("replace", to, error))?;
    let directory = directory_of(to);
    sync(directory).or_else(|error| match error.kind() {
        // A directory may be writable but not readable, and some file systems cannot sync one.
        io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput => Ok(()),
        _ => Err(failed("sync", directory, error)),
    })
}

/// Returns whether a path is a directory, or an `s3://` URL that ends with `/`.
pub fn is_directory(path: &Path) -> bool {
    path.is_dir() || s3::is_directory(path)
}

/// Returns whether anything exists at this path, including a broken symlink.
pub fn is_taken(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// Makes a path absolute and resolves its symlinks. Symlinks are not resolved if the path does not exist.
pub fn absolute(path: &Path) -> io::Result<PathBuf> {
    path.canonicalize().or_else(|_| std::path::absolute(path))
}

/// Removes a file if it exists.
pub fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Returns a file's modification time in seconds since the Unix epoch.
pub fn modified(path: &Path) -> Option<u64> {
    let time = path.metadata().and_then(|file| file.modified()).ok()?;
    Some(time.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs())
}

/// Creates or truncates a file.
pub fn create_output(name: &str) -> io::Result<impl Write + Send + use<>> {
    File::create(name).map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))
}

/// Returns the canonical path of a regular file, or `None` for a pipe or a device.
pub fn real_path(path: &Path) -> Option<PathBuf> {
    path.canonicalize().ok().filter(|path| path.is_file())
}

/// Returns the canonical path and length of a regular file, or `None` for a pipe or a device.
pub fn regular_file(path: &Path) -> Option<(PathBuf, u64)> {
    let path = real_path(path)?;
    let length = File::open(&path)
        .and_then(|file| file.metadata())
        .ok()?
        .len();
    Some((path, length))
}

/// Creates a directory and its missing parents.
pub fn create_directory(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

/// Returns whether a path is a regular file or an existing `s3://` object.
pub fn is_file(path: &Path) -> io::Result<bool> {
    if !holdfast_objects::is_url(path) {
        return Ok(path.is_file());
    }
    match s3::Object::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        opened => opened.map(|_| true),
    }
}

/// A file that appears under its name only when complete, and that only its owner can read.
pub struct Draft {
    file: tempfile::NamedTempFile,
    path: PathBuf,
}

impl Draft {
    /// Creates a temporary file next to `path`. It is removed unless the draft is finished.
    pub fn begin(path: &Path) -> io::Result<Draft> {
        Draft::begin_with(path, 0o600)
    }

    /// Like `begin`, for a file that is not secret: the umask determines its permissions.
    pub fn begin_public(path: &Path) -> io::Result<Draft> {
        Draft::begin_with(path, 0o666)
    }

    fn begin_with(path: &Path, mode: u32) -> io::Result<Draft> {
        let mut name = path.file_name().unwrap_or_default().to_owned();
        name.push(".");
        let file = tempfile::Builder::new()
            .prefix(&name)
            .suffix(".partial")
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))
            .tempfile_in(directory_of(path));
        // The original error names the temporary file, which the user did not specify.
        let file = file.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::other("its directory does not exist"),
            kind => kind.into(),
        })?;
        let path = path.to_owned();
        Ok(Draft { file, path })
    }

    /// Appends bytes.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.as_file_mut().write_all(bytes)
    }

    /// Discards everything written so far.
    pub fn clear(&mut self) -> io::Result<()> {
        self.file.rewind()?;
        self.file.as_file().set_len(0)
    }

    /// Durably renames the file into place, replacing any existing file.
    pub fn finish(mut self) -> io::Result<()> {
        rename_durably(self.file.path(), &self.path)?;
        self.file.disable_cleanup(true);
        Ok(())
    }
}

/// Returns true unless the file exists and its first bytes differ from `magic`.
pub fn may_replace(path: &Path, magic: &[u8]) -> bool {
    let mut begin = Vec::new();
    let read =
        open_input(path).and_then(|file| file.take(magic.len() as u64).read_to_end(&mut begin));
    read.is_err() || magic.starts_with(&begin)
}

fn directory_of(path: &Path) -> &Path {
    let directory = path
        .parent()
        .filter(|directory| !directory.as_os_str().is_empty());
    directory.unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_only_after_its_successor_is_synced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sitemap.xml");
        replace_file(&path, b"old").unwrap();

        // This device accepts writes, but not syncs.
        std::os::unix::fs::symlink("/dev/null", path.with_added_extension("partial")).unwrap();
        let error = replace_file(&path, b"new").unwrap_err();
        assert!(error.to_string().starts_with("cannot sync "), "{error}");
        assert_eq!(fs::read(&path).unwrap(), b"old");

        replace_file(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
