//! The context in which a query runs.

use super::memory::Budget;
use crate::{ErrorKind, Files, Result};

/// The target number of rows in a batch, chosen so that its columns stay in the CPU cache.
pub(super) const BATCH_ROWS: usize = 8192;

/// The execution context of a query.
pub struct Context<'a> {
    /// The reader for table files.
    pub files: &'a mut dyn Files,
    /// The memory budget.
    pub budget: &'a Budget,
    /// Polled between batches. The query is cancelled when it returns false.
    pub should_continue: &'a dyn Fn() -> bool,
    /// The scan statistics.
    pub scanned: Scanned,
}

/// Statistics of table scans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Scanned {
    /// The number of row groups read.
    pub row_groups: u64,
    /// The number of row groups pruned by zone maps.
    pub skipped: u64,
    /// The number of rows in the row groups that were read.
    pub rows: u64,
}

impl Context<'_> {
    /// Returns an error if the query has been cancelled.
    pub fn check(&self) -> Result<()> {
        if (self.should_continue)() {
            Ok(())
        } else {
            Err(ErrorKind::Cancelled.because("the statement was cancelled"))
        }
    }
}
