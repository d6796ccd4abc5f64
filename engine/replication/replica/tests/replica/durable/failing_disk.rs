//! A disk on which one operation fails.

use holdfast_host::{Disk, FileId, OpenMode};
use std::{io, path::Path};

/// A disk on which one operation, which may be a read, fails without effect.
pub(crate) struct FailingDisk<D> {
    pub inner: D,
    /// The number of operations before the error, or `None` if no error is pending.
    pub fails_after: Option<u64>,
    /// Whether the file that was opened last is a register. It stores its value twice, and so tolerates a read error.
    is_in_register: bool,
}

impl<D> FailingDisk<D> {
    pub fn new(inner: D, fails_after: Option<u64>) -> Self {
        FailingDisk {
            inner,
            fails_after,
            is_in_register: false,
        }
    }

    fn admit(&mut self) -> io::Result<&mut D> {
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

impl<D: Disk> Disk for FailingDisk<D> {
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
