//! The operations of a POSIX file system that [`Disk`](holdfast_host::Disk) lacks, for programs that use `std::fs`.

use super::{
    SimDisk, Space,
    names::{Entry, Location},
};
use holdfast_host::FileId;
use std::{
    io::{self, ErrorKind},
    path::Path,
};

/// The identity and size of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// A number that no other file or directory of the disk ever has. It is not 0.
    pub inode: u64,
    /// The length of a file, or `None` for a directory.
    pub len: Option<u64>,
}

/// These take no time, and suffer no faults.
impl SimDisk {
    /// Returns the metadata of a file or directory.
    pub fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.entry(path).map(|entry| self.metadata_of(entry))
    }

    /// Returns the metadata of an open file.
    pub fn file_metadata(&self, file: FileId) -> io::Result<Metadata> {
        Ok(self.metadata_of(Entry::File(self.handle(file)?.inode)))
    }

    /// Returns the names in a directory, in byte order.
    pub fn cached_names(&self, path: &Path) -> io::Result<Vec<String>> {
        Ok(self.names.list(self.names.directory(path)?))
    }

    /// Makes a file's last `set_len` atomic, as `ftruncate` is on journaling file systems. The trait promises less.
    pub fn make_resize_atomic(&mut self, file: FileId) -> io::Result<()> {
        let inode = self.handle(file)?.inode;
        self.inode(inode).file.make_resize_atomic();
        Ok(())
    }

    /// Adds a directory and its parents as if they had always existed.
    pub fn install_directory(&mut self, path: &Path) -> io::Result<()> {
        self.names.create(path)
    }

    fn entry(&self, path: &Path) -> io::Result<Entry> {
        if path.parent().is_none() {
            return Ok(Entry::Directory(0));
        }
        let Location { directory, name } = self.names.locate(path)?;
        let entry = self.names.lookup(directory, name);
        Ok(entry.ok_or(ErrorKind::NotFound)?)
    }

    fn metadata_of(&self, entry: Entry) -> Metadata {
        match entry {
            Entry::Directory(number) => Metadata {
                inode: 2 * u64::from(number) + 1,
                len: None,
            },
            Entry::File(number) => {
                let inode = self.inodes[number as usize].as_ref();
                let inode = inode.expect("a name or a handle keeps its file");
                Metadata {
                    inode: 2 * u64::from(number) + 2,
                    len: Some(inode.file.len()),
                }
            }
        }
    }
}

/// Each change is durable only once the directories that it affects have been synced.
impl SimDisk {
    /// Creates a directory whose parent exists.
    pub fn make_directory(&mut self, path: &Path) -> io::Result<()> {
        let location = self.begin_new_name(path)?;
        let entry = self.names.add_directory();
        self.names.set(&location, Some(entry));
        Ok(())
    }

    /// Gives a file a further name.
    pub fn link(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let entry @ Entry::File(_) = self.entry(from)? else {
            return Err(ErrorKind::PermissionDenied.into());
        };
        let location = self.begin_new_name(to)?;
        self.names.set(&location, Some(entry));
        Ok(())
    }

    /// Removes an empty directory.
    pub fn remove_directory(&mut self, path: &Path) -> io::Result<()> {
        self.begin()?;
        self.spend(self.profile.write_ns);
        self.require_empty_directory(path)?;

        let location = self.names.locate(path)?;
        self.names.set(&location, None);
        Ok(())
    }

    /// Renames a directory. It may replace an empty one.
    pub fn rename_directory(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.begin()?;
        self.spend(self.profile.write_ns);
        let moved = Entry::Directory(self.names.directory(from)?);
        if from == to {
            return Ok(());
        }
        if to.starts_with(from) {
            return Err(ErrorKind::InvalidInput.into());
        }
        if self.entry(to).is_ok() {
            self.require_empty_directory(to)?;
        }

        let from = self.names.locate(from)?;
        let to = self.names.locate(to)?;
        self.names.rename(&from, &to, moved);
        Ok(())
    }

    fn begin_new_name<'a>(&mut self, path: &'a Path) -> io::Result<Location<'a>> {
        self.begin()?;
        self.spend(self.profile.write_ns);
        if self.entry(path).is_ok() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let location = self.names.locate(path)?;
        if self.space == Space::Full {
            return Err(self.storage_full());
        }
        Ok(location)
    }

    fn require_empty_directory(&self, path: &Path) -> io::Result<()> {
        if self.cached_names(path)?.is_empty() {
            Ok(())
        } else {
            Err(ErrorKind::DirectoryNotEmpty.into())
        }
    }
}
