//! Direct access to a disk's contents, for faults that a process cannot observe as they happen.

use super::{
    SimDisk,
    names::{Entry, Location},
};
use std::{io, path::Path};

impl SimDisk {
    /// Returns the injected errors that no operation has met yet.
    #[cfg(madsim)]
    pub(crate) fn pending_errors(&self) -> &[super::DiskFault] {
        &self.injected
    }

    /// Returns the kinds of operation that always fail.
    #[cfg(madsim)]
    pub(crate) fn failing_mut(&mut self) -> &mut Vec<super::DiskFault> {
        &mut self.failing
    }

    /// Returns a file's contents as a process would read them. It takes no time and never fails by injection.
    pub fn contents(&self, path: &Path) -> io::Result<Vec<u8>> {
        let Location { directory, name } = self.names.locate(path)?;
        let Some(Entry::File(inode)) = self.names.lookup(directory, name) else {
            return Err(io::ErrorKind::NotFound.into());
        };
        let inode = self.inodes[inode as usize].as_ref();
        let file = &inode.expect("a name keeps its file").file;
        let mut bytes = vec![0; file.len() as usize];
        file.read(0, &mut bytes);
        Ok(bytes)
    }

    /// Silently replaces bytes of a file, as far as it extends. Returns whether any byte has changed.
    pub fn overwrite(&mut self, path: &Path, offset: u64, bytes: &[u8]) -> io::Result<bool> {
        let contents = self.contents(path)?;
        let old = contents.get(offset as usize..).unwrap_or_default();
        let masks = old.iter().zip(bytes).map(|(old, new)| old ^ new);
        let changes = Vec::from_iter((offset..).zip(masks).filter(|(_, mask)| *mask != 0));
        for (offset, mask) in &changes {
            self.rot(path, *offset, *mask)?;
        }
        Ok(!changes.is_empty())
    }

    /// Silently and durably removes a file.
    pub fn erase(&mut self, path: &Path) -> io::Result<()> {
        let Location { directory, name } = self.names.locate(path)?;
        self.names.change(directory, vec![(name.to_owned(), None)]);
        self.names.sync(directory);
        self.has_garbage = true;
        Ok(())
    }

    /// Ends the process, and returns all files to their state in `image`, an earlier clone of this disk.
    pub fn revert_to(&mut self, image: &SimDisk) {
        self.names = image.names.clone();
        self.inodes = image.inodes.clone();
        self.kill();
    }
}
