//! The files that commands import and export. They may be pipes, which a `Disk` cannot use.

use std::{
    fs::{self, File},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

/// Lists the files in a folder and below it, without hidden ones and links to folders. Any other path stands for itself.
pub fn files_within(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path == "-" || !path.metadata()?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if !entry.file_name().as_encoded_bytes().starts_with(b".")
            && (entry.file_type()?.is_dir() || entry.path().is_file())
        {
            // A folder that cannot be listed stays in the list, and is reported when it is read.
            files.extend(files_within(&entry.path()).unwrap_or_else(|_| vec![entry.path()]));
        }
    }
    files.sort();
    Ok(files)
}

/// Reads a file, or standard input for `-`, unless it has more than `most` bytes.
pub fn read_input(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    let (mut bytes, input): (_, Box<dyn Read>) = (
        Vec::new(),
        if path == "-" {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        },
    );
    if path.metadata().is_ok_and(|file| file.len() > most)
        || input.take(most + 1).read_to_end(&mut bytes)? as u64 > most
    {
        return Err(io::Error::other(format!(
            "it has more than {most} bytes, which is the limit; split it"
        )));
    }
    Ok(bytes)
}

/// Creates or empties a file.
pub fn create_output(name: &str) -> io::Result<impl Write + Send + use<>> {
    File::create(name).map_err(|error| io::Error::new(error.kind(), format!("{name}: {error}")))
}

/// Returns the one path of a file, unless it is a pipe or a device.
pub fn real_path(path: &Path) -> Option<PathBuf> {
    path.canonicalize().ok().filter(|path| path.is_file())
}

/// Returns the one path of a file and its length, unless it is a pipe or a device.
pub fn regular_file(path: &Path) -> Option<(PathBuf, u64)> {
    let path = real_path(path)?;
    let length = File::open(&path)
        .and_then(|file| file.metadata())
        .ok()?
        .len();
    Some((path, length))
}

/// Makes a folder and those above it.
pub fn create_folder(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

/// True for a folder with files that are not hidden.
pub fn has_files(folder: &Path) -> bool {
    files_within(folder).is_ok_and(|files| !files.is_empty())
}

/// A file that is on the platter once it is flushed.
pub struct Durable(File);

impl Write for Durable {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.sync_all()
    }
}

/// Creates a file that does not exist yet.
pub fn create_durably(path: &Path) -> io::Result<Durable> {
    File::create_new(path).map(Durable)
}

/// Makes a file appear whole, unless there is one of that name. `unique` is a number that no other writer has.
pub fn link_new(path: &Path, unique: u128, content: &[u8]) -> io::Result<()> {
    let unfinished = path.with_file_name(format!(".{unique:032x}.tmp"));
    let mut file = create_durably(&unfinished)?;
    let linked = file
        .write_all(content)
        .and_then(|()| file.flush())
        .and_then(|()| fs::hard_link(&unfinished, path));
    fs::remove_file(&unfinished).and(linked)
}
