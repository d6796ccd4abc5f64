//! Advisory locks between open files: those of `flock`, and the byte ranges of `F_OFD_SETLK`.

use super::File;
use crate::kernel::{Description, Error, Result, WOULD_BLOCK};
use std::{ops::Range, ptr};

/// The range that stands for `flock`, which never conflicts with a range of bytes.
pub(crate) const WHOLE_FILE: Range<i64> = -1..0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockMode {
    Unlocked,
    Shared,
    Exclusive,
}

#[derive(Clone)]
pub(crate) struct Lock {
    pub range: Range<i64>,
    pub mode: LockMode,
}

impl Lock {
    /// Returns a lock of another open file that keeps this one from being taken.
    pub fn conflict(&self, description: &Description) -> Result<Option<Lock>> {
        let file = description.downcast(|file: &mut File| (file.process, file.inode));
        let (process, inode) = file.ok_or(Error::Errno(libc::EBADF))?;
        let find = |other: &mut File| {
            let mut locks = other.locks.iter();
            locks
                .find(|lock| other.inode == inode && self.conflicts_with(lock))
                .cloned()
        };

        let mut others = Description::owned_by(process);
        others.retain(|other| !ptr::eq(&**other, description));
        Ok(others
            .iter()
            .find_map(|other| other.downcast(find).flatten()))
    }

    /// Replaces an open file's locks in the range.
    pub fn try_apply(&self, description: &Description) -> Result<()> {
        if self.conflict(description)?.is_some() {
            return Err(WOULD_BLOCK);
        }
        description.downcast(|file: &mut File| {
            let remainders = file.locks.iter().flat_map(|lock| lock.without(&self.range));
            let locks = remainders.chain([self.clone()]);
            file.locks = locks
                .filter(|lock| lock.mode != LockMode::Unlocked && !lock.range.is_empty())
                .collect();
        });
        Ok(())
    }

    fn conflicts_with(&self, other: &Lock) -> bool {
        let overlaps = self.range.start < other.range.end && other.range.start < self.range.end;
        overlaps
            && self.mode != LockMode::Unlocked
            && [self.mode, other.mode].contains(&LockMode::Exclusive)
    }

    /// Returns the parts before and after a range, which may be empty.
    fn without(&self, range: &Range<i64>) -> [Lock; 2] {
        let Range { start, end } = self.range;
        [start..end.min(range.start), start.max(range.end)..end].map(|range| Lock {
            range,
            mode: self.mode,
        })
    }
}
