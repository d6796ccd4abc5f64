//! Open files and directories.

use super::{Links, Location, Lock, Status, run_job, touch, with_disk};
use crate::{
    kernel::{Description, Error, Object, Result, errno},
    scheduler::{Process, unscheduled},
};
use holdfast_host::{Disk, FileId, OpenMode, write_all_at};
use holdfast_sim::disk::Metadata;
use libc::{O_ACCMODE, O_CREAT, O_EXCL, O_RDONLY, O_TRUNC, O_WRONLY, c_int};
use rand_chacha::{ChaCha8Rng, rand_core::Rng};
use std::{
    ffi::OsString,
    io::SeekFrom,
    os::{fd::IntoRawFd, unix::ffi::OsStrExt},
    path::Path,
};

pub(crate) struct File {
    pub(super) process: &'static Process,
    target: Target,
    pub(super) inode: u64,
    /// The flags with which it was opened.
    flags: c_int,
    /// The offset in a file, or the index in a directory's names.
    position: u64,
    pub(super) locks: Vec<Lock>,
}

enum Target {
    Regular(FileId),
    Directory {
        location: Location,
        /// The names when reading began.
        names: Vec<OsString>,
    },
}

impl Location {
    /// Opens or creates a file or directory, and returns its descriptor. That of a real file is real.
    pub fn open(&self, flags: c_int, mode: u32) -> Result<c_int> {
        if flags & libc::O_TMPFILE == libc::O_TMPFILE {
            // Not every file system has it, so programs fall back to a named file.
            return errno(libc::EOPNOTSUPP);
        }
        let is_writing = flags & O_ACCMODE != O_RDONLY || flags & O_TRUNC != 0;

        let target = match self.status(Links::Follow) {
            Ok(_) if flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL => return errno(libc::EEXIST),
            Ok(status) if status.is_directory() && is_writing => return errno(libc::EISDIR),
            Ok(status) if status.is_directory() || flags & libc::O_DIRECTORY != 0 => {
                self.mirror_directory()?;
                Target::Directory {
                    location: self.clone(),
                    names: Vec::new(),
                }
            }
            Ok(_) if is_writing => {
                self.require_simulated()?;
                self.open_regular(OpenMode::Write)?
            }
            Ok(_) if self.metadata().is_ok() => self.open_regular(OpenMode::Read)?,
            Ok(_) => return Ok(unscheduled(|| std::fs::File::open(&self.absolute))?.into_raw_fd()),
            Err(Error::Errno(libc::ENOENT)) if flags & O_CREAT != 0 => {
                self.prepare_new_name()?;
                let target = self.open_regular(OpenMode::CreateNew)?;
                self.initialize(mode)?;
                target
            }
            Err(error) => return Err(error),
        };

        let metadata = self.metadata()?;
        let file = File {
            process: self.process,
            target,
            inode: metadata.inode,
            flags,
            position: 0,
            locks: Vec::new(),
        };
        if flags & O_TRUNC != 0 && metadata.len != Some(0) {
            file.resize(0)?;
        }
        Ok(Description::open(
            file,
            Default::default(),
            flags,
            Some(self.process),
        ))
    }

    fn open_regular(&self, mode: OpenMode) -> Result<Target> {
        run_job(self.process, |disk| disk.open(&self.on_disk, mode)).map(Target::Regular)
    }
}

impl File {
    pub fn status(&self) -> Result<Status> {
        Ok(Status::of(self.process, self.metadata()?))
    }

    /// Returns its metadata, before its attributes are changed.
    pub fn require_simulated(&self) -> Result<Metadata> {
        match &self.target {
            Target::Regular(_) => self.metadata(),
            Target::Directory { location, .. } => location.require_simulated(),
        }
    }

    /// Fills the buffer, unless the file ends first. Linux has no other short reads of files, unlike the disk's model.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> Result<usize> {
        if self.flags & O_ACCMODE == O_WRONLY {
            return errno(libc::EBADF);
        }
        let id = self.id()?;
        let available = self.len()?.saturating_sub(offset);
        let count = available.min(buffer.len() as u64) as usize;
        run_job(self.process, |disk| {
            holdfast_host::read_exact_at(disk, id, offset, &mut buffer[..count])
        })?;
        Ok(count)
    }

    /// Writes all bytes, and returns the offset after them.
    pub fn write_at(&self, bytes: &[u8], offset: u64) -> Result<u64> {
        if self.flags & O_ACCMODE == O_RDONLY {
            return errno(libc::EBADF);
        }
        let id = self.id()?;
        let offset = if self.flags & libc::O_APPEND == 0 {
            offset
        } else {
            self.len()?
        };

        run_job(self.process, |disk| write_all_at(disk, id, offset, bytes))?;
        touch(self.process, self.metadata()?);
        if self.flags & libc::O_DSYNC != 0 {
            self.sync()?;
        }
        Ok(offset + bytes.len() as u64)
    }

    pub fn set_len(&self, len: u64) -> Result<()> {
        if self.flags & O_ACCMODE == O_RDONLY {
            return errno(libc::EINVAL);
        }
        self.resize(len)
    }

    /// Makes a file's contents and length durable, or a directory's entries. Neither covers its own name.
    pub fn sync(&self) -> Result<()> {
        run_job(self.process, |disk| match &self.target {
            Target::Regular(id) => disk.sync(*id),
            Target::Directory { location, .. } => disk.sync_dir(&location.on_disk),
        })
    }

    /// Returns the offset that a seek would reach.
    pub fn offset(&self, target: SeekFrom) -> Result<u64> {
        let offset = match target {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(distance) => self.position.checked_add_signed(distance),
            SeekFrom::End(distance) => self.len()?.checked_add_signed(distance),
        };
        offset
            .filter(|offset| i64::try_from(*offset).is_ok())
            .ok_or(Error::Errno(libc::EINVAL))
    }

    pub fn seek(&mut self, target: SeekFrom) -> Result<u64> {
        self.position = self.offset(target)?;
        Ok(self.position)
    }

    pub fn len(&self) -> Result<u64> {
        Ok(self.metadata()?.len.unwrap_or(0))
    }

    /// Returns as many of a directory's next entries as fit in `capacity` bytes, in the format of `getdents64`.
    pub fn read_directory(&mut self, capacity: usize) -> Result<Vec<u8>> {
        let Target::Directory { location, names } = &mut self.target else {
            return errno(libc::ENOTDIR);
        };
        if self.position == 0 {
            *names = [vec![".".into(), "..".into()], location.list()?].concat();
        }

        let mut records = Vec::new();
        while let Some(name) = names.get(self.position as usize) {
            // An entry that has been removed since is left out.
            if let Ok(status) = location
                .join(Path::new(name))
                .and_then(|entry| entry.status(Links::Stop))
            {
                let record = directory_record(name.as_bytes(), status, self.position + 1);
                if records.len() + record.len() > capacity {
                    return if records.is_empty() {
                        errno(libc::EINVAL)
                    } else {
                        Ok(records)
                    };
                }
                records.extend(record);
            }
            self.position += 1;
        }
        Ok(records)
    }

    pub(super) fn directory(&self) -> Option<&Location> {
        match &self.target {
            Target::Regular(_) => None,
            Target::Directory { location, .. } => Some(location),
        }
    }

    /// Keeps an open directory's path current when it or one above it is renamed.
    pub(super) fn follow_rename(&mut self, from: &Location, to: &Location) {
        if let Target::Directory { location, .. } = &mut self.target
            && let Ok(relative) = location.absolute.strip_prefix(&from.absolute)
            && let Ok(moved) = to.join(relative)
        {
            *location = moved;
        }
    }

    fn resize(&self, len: u64) -> Result<()> {
        let id = self.id()?;
        run_job(self.process, |disk| disk.set_len(id, len))?;
        with_disk(self.process, |disk| disk.make_resize_atomic(id))?;
        touch(self.process, self.metadata()?);
        Ok(())
    }

    fn id(&self) -> Result<FileId> {
        match self.target {
            Target::Regular(id) => Ok(id),
            Target::Directory { .. } => errno(libc::EISDIR),
        }
    }

    fn metadata(&self) -> Result<Metadata> {
        let Target::Regular(id) = self.target else {
            let inode = self.inode;
            return Ok(Metadata { inode, len: None });
        };
        with_disk(self.process, |disk| disk.file_metadata(id))
    }
}

/// Encodes a `struct linux_dirent64`.
fn directory_record(name: &[u8], status: Status, next_position: u64) -> Vec<u8> {
    let len = (std::mem::offset_of!(libc::dirent64, d_name) + name.len() + 1).next_multiple_of(8);
    let kind = ((status.mode & libc::S_IFMT) >> 12) as u8;

    let mut record = Vec::with_capacity(len);
    record.extend(status.inode.to_ne_bytes());
    record.extend(next_position.to_ne_bytes());
    record.extend((len as u16).to_ne_bytes());
    record.push(kind);
    record.extend(name);
    record.resize(len, 0);
    record
}

impl Object for File {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        let count = self.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.position = self.write_at(bytes, self.position)?;
        Ok(bytes.len())
    }
}

impl Drop for File {
    fn drop(&mut self) {
        if let Target::Regular(id) = self.target {
            // Within a job of `host().blocking`, the handle stays open until the process ends.
            _ = with_disk(self.process, |disk| {
                disk.close(id);
                Ok(())
            });
        }
    }
}

/// `/dev/urandom`.
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    /// Libraries keep its descriptor in a static, so any machine may read it.
    pub fn open(process: &Process) -> c_int {
        let device = Random(process.machine.host.rng("urandom"));
        Description::open(device, Default::default(), O_RDONLY, None)
    }
}

impl Object for Random {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize> {
        self.0.fill_bytes(buffer);
        Ok(buffer.len())
    }
}
