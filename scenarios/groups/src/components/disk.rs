//! Runs an action once for each of its disk operations, with an error at that operation.

use super::ensure;
use crate::drills::violation;
use holdfast_harness::expect::Checked;
use holdfast_host::{Disk, FileId, OpenMode};
use holdfast_replica::StoreError;
use holdfast_sim::disk::SimDisk;
use std::{io, path::Path};

/// A disk on which one operation fails without effect. Unlike [`SimDisk::fail_after`], it also counts reads.
pub(super) struct FailingDisk {
    pub inner: SimDisk,
    /// The number of operations before the error, or `None` if no error is pending.
    pub fails_after: Option<u64>,
    /// Whether the file that was opened last is a register. It stores its value twice, and so tolerates a read error.
    is_in_register: bool,
}

impl FailingDisk {
    pub fn new(inner: SimDisk, fails_after: Option<u64>) -> FailingDisk {
        FailingDisk {
            inner,
            fails_after,
            is_in_register: false,
        }
    }

    fn admit(&mut self) -> io::Result<&mut SimDisk> {
        let is_due = self.fails_after == Some(0);
        self.fails_after = self.fails_after.and_then(|left| left.checked_sub(1));
        if is_due {
            return Err(io::Error::other("injected error"));
        }
        Ok(&mut self.inner)
    }
}

macro_rules! forward {
    ($($method:ident($($argument:ident: $kind:ty),*) -> $output:ty;)*) => {$(
        fn $method(&mut self, $($argument: $kind),*) -> io::Result<$output> {
            self.admit()?.$method($($argument),*)
        }
    )*};
}

impl Disk for FailingDisk {
    forward! {
        write_at(file: FileId, offset: u64, bytes: &[u8]) -> usize;
        len(file: FileId) -> u64;
        set_len(file: FileId, len: u64) -> ();
        sync(file: FileId) -> ();
        rename(from: &Path, to: &Path) -> ();
        remove(path: &Path) -> ();
        list(directory: &Path) -> Vec<String>;
        create_dir(path: &Path) -> ();
        sync_dir(path: &Path) -> ();
        lock(path: &Path) -> FileId;
    }

    fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<FileId> {
        self.is_in_register = path.ends_with("hard-state") || path.ends_with("manifest");
        self.admit()?.open(path, mode)
    }

    fn read_at(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.is_in_register {
            self.admit()?;
        }
        self.inner.read_at(file, offset, buffer)
    }

    fn close(&mut self, file: FileId) {
        self.inner.close(file);
    }
}

/// Checks that `action` reports each error, and not as corruption. `check_crash` gets the disk after the error and a power
/// cut. Finally runs `action` without an error.
pub(super) fn with_each_error<T>(
    disk: &mut SimDisk,
    subject: &str,
    action: impl Fn(&mut dyn Disk) -> Result<T, StoreError>,
    check_crash: impl Fn(SimDisk) -> Checked,
) -> Checked<T> {
    let mut operation = 0;
    loop {
        let mut copy = FailingDisk::new(disk.clone(), Some(operation));
        let result = action(&mut copy);
        if copy.fails_after.is_some() {
            *disk = copy.inner;
            return result.map_err(|error| violation(format!("{subject} failed: {error}")));
        }

        let error = result.err();
        ensure!(
            error.as_ref().is_some_and(|error| !error.is_corruption()),
            "{subject}: expected the error of disk operation {operation}, got {error:?}"
        );
        copy.inner.branch(operation as u32);
        copy.inner.power_cut();
        check_crash(copy.inner)?;
        operation += 1;
    }
}
