//! Finds what a path refers to: an entry of the simulated disk, or else one of the real file system.

use super::{File, Status, with_disk};
use crate::{
    kernel::{Description, Error, Result, errno, unsupported},
    scheduler::{Process, unscheduled},
};
use holdfast_sim::disk::Metadata;
use libc::c_int;
use std::{
    collections::BTreeSet,
    env,
    ffi::OsString,
    fs,
    os::unix::fs::MetadataExt,
    path::{Component, Path, PathBuf},
    thread,
    time::Duration,
};

/// The working directory's path on the disk. The disk's faults depend on paths, and a saved plan must give the same run in
/// every checkout.
const WORKING_DIRECTORY: &str = "/working-directory";

/// Whether a lookup follows a final symbolic link. Only the real file system has them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Links {
    Follow,
    Stop,
}

/// A path on a machine. It need not exist.
#[derive(Clone)]
pub(crate) struct Location {
    pub(super) process: &'static Process,
    /// The path as the program and the real file system see it, without `.` and `..`.
    pub(super) absolute: PathBuf,
    pub(super) on_disk: PathBuf,
}

impl Location {
    /// Resolves a path that is absolute, or relative to the descriptor `directory` or to `AT_FDCWD`.
    pub fn resolve(process: &'static Process, directory: c_int, path: &Path) -> Result<Location> {
        if path.as_os_str().is_empty() {
            return errno(libc::ENOENT);
        }
        if path.is_absolute() || directory == libc::AT_FDCWD {
            let working_directory = Location {
                process,
                absolute: env::current_dir()?,
                on_disk: WORKING_DIRECTORY.into(),
            };
            return working_directory.join(path);
        }

        let base =
            Description::get(directory)?.downcast(|file: &mut File| file.directory().cloned());
        base.flatten()
            .ok_or(Error::Errno(libc::ENOTDIR))?
            .join(path)
    }

    pub(super) fn join(&self, path: &Path) -> Result<Location> {
        let mut absolute = self.absolute.clone();
        for component in path.components() {
            match component {
                Component::CurDir => {}
                Component::ParentDir => _ = absolute.pop(),
                other => absolute.push(other),
            }
        }
        let on_disk = match absolute.strip_prefix(env::current_dir()?) {
            Ok(relative) => Path::new(WORKING_DIRECTORY).join(relative),
            Err(_) => absolute.clone(),
        };
        if on_disk.to_str().is_none() {
            return unsupported("file names must be UTF-8");
        }

        Ok(Location {
            process: self.process,
            absolute,
            on_disk,
        })
    }

    pub fn status(&self, links: Links) -> Result<Status> {
        match self.metadata() {
            Err(Error::Errno(libc::ENOENT)) => self.real_status(links),
            result => Ok(Status::of(self.process, result?)),
        }
    }

    pub fn read_link(&self) -> Result<PathBuf> {
        match self.metadata() {
            Err(Error::Errno(libc::ENOENT)) => Ok(unscheduled(|| fs::read_link(&self.absolute))?),
            result => result.and(errno(libc::EINVAL)),
        }
    }

    /// Returns the names in a directory. Their order is random, as it is on Linux.
    pub(super) fn list(&self) -> Result<Vec<OsString>> {
        let simulated = with_disk(self.process, |disk| disk.cached_names(&self.on_disk))?;
        let mut names = BTreeSet::from_iter(simulated.into_iter().map(OsString::from));
        unscheduled(|| {
            let real = fs::read_dir(&self.absolute).into_iter().flatten().flatten();
            names.extend(real.map(|entry| entry.file_name()));
        });

        let mut names = Vec::from_iter(names);
        for index in 1..names.len() {
            names.swap(index, self.process.draw(index + 1));
        }
        Ok(names)
    }

    /// Returns the metadata of an entry on the disk.
    pub(super) fn metadata(&self) -> Result<Metadata> {
        // A job of `host().blocking` may still read real files, as a panic does for its backtrace.
        if self.process.context.is_in_disk_job()
            && (thread::panicking() || self.real_status(Links::Stop).is_ok())
        {
            return errno(libc::ENOENT);
        }
        with_disk(self.process, |disk| disk.metadata(&self.on_disk))
    }

    /// Returns the metadata of an entry that is about to be changed.
    pub fn require_simulated(&self) -> Result<Metadata> {
        if self.real_status(Links::Stop).is_ok() {
            return unsupported(format!(
                "`{}` exists in the real file system, which a machine can only read",
                self.absolute.display()
            ));
        }
        self.metadata()
    }

    /// Checks that the name is free, and that its directory is on the disk.
    pub(super) fn prepare_new_name(&self) -> Result<()> {
        match self.status(Links::Stop) {
            Ok(_) => errno(libc::EEXIST),
            Err(Error::Errno(libc::ENOENT)) => {
                self.join(Path::new(".."))?.mirror_directory().map(drop)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the metadata of a directory. A real one gets an empty counterpart on the disk, in which entries can be created.
    pub(super) fn mirror_directory(&self) -> Result<Metadata> {
        if !self.status(Links::Follow)?.is_directory() {
            return errno(libc::ENOTDIR);
        }
        with_disk(self.process, |disk| disk.install_directory(&self.on_disk))?;
        self.metadata()
    }

    fn real_status(&self, links: Links) -> Result<Status> {
        let metadata = unscheduled(|| match links {
            Links::Follow => fs::metadata(&self.absolute),
            Links::Stop => fs::symlink_metadata(&self.absolute),
        })?;
        Ok(Status {
            device: metadata.dev(),
            inode: metadata.ino(),
            mode: metadata.mode(),
            len: metadata.size(),
            modified: Duration::new(metadata.mtime().max(0) as u64, metadata.mtime_nsec() as u32),
        })
    }
}
