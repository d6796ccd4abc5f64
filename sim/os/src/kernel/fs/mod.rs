//! Files and directories, on the machine's simulated disk.
//!
//! The real file system shows through wherever the disk has no entry, because libraries read time zones and certificates,
//! and tests read fixtures. It can never be changed.

mod file;
mod locks;
mod path;

pub(crate) use file::{File, Random};
pub(crate) use locks::{Lock, LockMode, WHOLE_FILE};
pub(crate) use path::{Links, Location};

use super::{Description, Error, Notifier, Result, errno, poll_once, unsupported};
use crate::{
    lock,
    scheduler::{Process, Thread},
};
use holdfast_host::Disk;
use holdfast_sim::{
    disk::{Metadata, SimDisk},
    full::NodeDisk,
};
use std::{
    cell::Cell,
    collections::BTreeMap,
    io,
    pin::pin,
    sync::{Arc, Mutex},
    task::Waker,
    time::Duration,
};

/// The permissions that new files and directories never get.
const UMASK: u32 = 0o022;

/// What `stat` reports.
#[derive(Clone, Copy, Default)]
pub(crate) struct Status {
    pub device: u64,
    pub inode: u64,
    /// The type and the permissions.
    pub mode: u32,
    pub len: u64,
    /// The time since the Unix epoch.
    pub modified: Duration,
}

impl Status {
    pub fn is_directory(&self) -> bool {
        self.mode & libc::S_IFMT == libc::S_IFDIR
    }

    fn of(process: &Process, metadata: Metadata) -> Status {
        let attributes = with_attributes(process, metadata, |attributes| *attributes);
        let kind = metadata.len.map_or(libc::S_IFDIR, |_| libc::S_IFREG);
        Status {
            device: 0,
            inode: metadata.inode,
            mode: kind | attributes.permissions,
            len: metadata.len.unwrap_or(0),
            modified: attributes.modified,
        }
    }
}

/// What the disk's model lacks. Changes are durable at once, and permissions are not enforced.
#[derive(Clone, Copy)]
struct Attributes {
    permissions: u32,
    modified: Duration,
}

fn with_attributes<T>(
    process: &Process,
    metadata: Metadata,
    access: impl FnOnce(&mut Attributes) -> T,
) -> T {
    /// By machine and inode.
    static ATTRIBUTES: Mutex<BTreeMap<(u32, u64), Attributes>> = Mutex::new(BTreeMap::new());
    let default = Attributes {
        permissions: metadata.len.map_or(0o777, |_| 0o666) & !UMASK,
        modified: Duration::ZERO,
    };
    access(
        lock(&ATTRIBUTES)
            .entry((process.machine.number, metadata.inode))
            .or_insert(default),
    )
}

pub(crate) fn set_permissions(process: &Process, metadata: Metadata, mode: u32) {
    with_attributes(process, metadata, |attributes| {
        attributes.permissions = mode & !libc::S_IFMT
    });
}

pub(crate) fn set_modified(process: &Process, metadata: Metadata, time: Duration) {
    with_attributes(process, metadata, |attributes| attributes.modified = time);
}

fn touch(process: &Process, metadata: Metadata) {
    set_modified(process, metadata, process.clocks().wall);
}

/// The time at which a system call's disk jobs end.
#[derive(Clone, Copy)]
enum Completion {
    At(Duration),
    /// The power has failed.
    Never,
}

thread_local! {
    static COMPLETION: Cell<Option<Completion>> = const { Cell::new(None) };
}

fn require_no_job(process: &Process) -> Result<()> {
    if process.context.is_in_disk_job() {
        return unsupported("a job of `host().blocking` must use its `Disk`, not `std::fs`");
    }
    Ok(())
}

/// Accesses the disk's model, which takes no time.
fn with_disk<T>(
    process: &Process,
    access: impl FnOnce(&mut SimDisk) -> io::Result<T>,
) -> Result<T> {
    require_no_job(process)?;
    let machine = &process.machine;
    Ok(machine.world.disk(machine.number, access)?)
}

/// Runs a job on the disk. Its time passes in [`await_disk`], when no lock is held.
fn run_job<T>(
    process: &Process,
    job: impl FnOnce(&mut NodeDisk<'_>) -> io::Result<T>,
) -> Result<T> {
    require_no_job(process)?;
    let mut result = errno(libc::EIO);
    let done_at = process
        .context
        .run_disk_job(|disk| result = job(disk).map_err(Error::from));
    COMPLETION.set(Some(done_at.map_or(Completion::Never, Completion::At)));
    result
}

/// Waits until the disk has completed the jobs of the current system call.
pub(crate) fn await_disk(thread: &Thread) {
    match COMPLETION.take() {
        None => {}
        Some(Completion::Never) => thread.sleep_until(None),
        Some(Completion::At(time)) => {
            let notifier = Arc::<Notifier>::default();
            let waker = Waker::from(notifier.clone());
            let mut sleep = pin!(thread.process.machine.world.sleep_until(time));
            while poll_once(&mut sleep, &waker).is_pending() {
                notifier.wait(None);
            }
        }
    }
}

/// Whether a rename may replace an entry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replace {
    Allowed,
    Forbidden,
}

/// Changes of directories.
impl Location {
    pub fn make_directory(&self, mode: u32) -> Result<()> {
        self.prepare_new_name()?;
        let path = &self.on_disk;
        run_job(self.process, |disk| {
            disk.change_name(path, |disk| disk.make_directory(path))
        })?;
        self.initialize(mode)
    }

    pub fn remove_directory(&self) -> Result<()> {
        self.require_simulated()?;
        let path = &self.on_disk;
        run_job(self.process, |disk| {
            disk.change_name(path, |disk| disk.remove_directory(path))
        })
    }

    pub fn remove_file(&self) -> Result<()> {
        self.require_simulated()?;
        run_job(self.process, |disk| disk.remove(&self.on_disk))
    }

    pub fn link(&self, to: &Location) -> Result<()> {
        self.require_simulated()?;
        to.prepare_new_name()?;
        run_job(self.process, |disk| {
            disk.change_name(&to.on_disk, |disk| disk.link(&self.on_disk, &to.on_disk))
        })
    }

    pub fn rename(&self, to: &Location, replace: Replace) -> Result<()> {
        let is_file = self.require_simulated()?.len.is_some();
        match to.prepare_new_name() {
            Err(Error::Errno(libc::EEXIST)) if replace == Replace::Allowed => {
                _ = to.require_simulated()?
            }
            result => result?,
        }
        if is_file {
            return run_job(self.process, |disk| disk.rename(&self.on_disk, &to.on_disk));
        }

        run_job(self.process, |disk| {
            disk.change_name(&to.on_disk, |disk| {
                disk.rename_directory(&self.on_disk, &to.on_disk)
            })
        })?;
        for description in Description::owned_by(self.process) {
            description.downcast(|file: &mut File| file.follow_rename(self, to));
        }
        Ok(())
    }

    /// Sets the attributes of an entry that has just been created.
    fn initialize(&self, mode: u32) -> Result<()> {
        let metadata = self.metadata()?;
        set_permissions(self.process, metadata, mode & !UMASK);
        touch(self.process, metadata);
        Ok(())
    }
}
