use crate::{ErrorKind, Result};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The memory budget of all running queries. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget {
    limit: usize,
    used: Arc<AtomicUsize>,
}

impl Budget {
    /// Creates a budget of `limit` bytes.
    pub fn new(limit: usize) -> Budget {
        Budget {
            limit,
            used: Arc::default(),
        }
    }

    /// Returns the limit in bytes.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Returns the number of bytes currently reserved.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

/// A reservation from a [`Budget`], released on drop.
#[derive(Debug)]
pub struct Reservation {
    purpose: &'static str,
    bytes: usize,
    used: Option<Arc<AtomicUsize>>,
}

impl Reservation {
    /// Creates an empty reservation. Errors mention its purpose, such as "sorting".
    pub fn new(purpose: &'static str) -> Reservation {
        Reservation {
            purpose,
            bytes: 0,
            used: None,
        }
    }

    /// Returns whether the holder should move data to disk: memory is scarce, and it has enough to make a difference.
    pub(super) fn should_spill(&self, budget: &Budget) -> bool {
        budget.used() > budget.limit / 5 * 3 && self.bytes > budget.limit / 32
    }

    /// Moves all bytes to a new reservation.
    pub(super) fn take(&mut self) -> Reservation {
        std::mem::replace(self, Reservation::new(self.purpose))
    }

    /// Releases all bytes.
    pub(super) fn clear(&mut self) {
        *self = Reservation::new(self.purpose);
    }

    /// Reserves `bytes` more bytes.
    pub fn grow(&mut self, budget: &Budget, bytes: usize) -> Result<()> {
        self.resize(budget, self.bytes.saturating_add(bytes))
    }

    /// Sets the size of the reservation to `bytes`.
    pub fn resize(&mut self, budget: &Budget, bytes: usize) -> Result<()> {
        let used = self.used.get_or_insert_with(|| budget.used.clone());
        let resized = |used: usize| {
            (used - self.bytes)
                .checked_add(bytes)
                .filter(|used| *used <= budget.limit)
        };
        if used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, resized)
            .is_err()
        {
            return Err(ErrorKind::Memory.because(format!(
                "out of memory: {} needs more than remains of the {} MiB shared by all running queries. Select fewer \
                 rows or columns, or increase columns.query_bytes",
                self.purpose,
                budget.limit >> 20
            )));
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(used) = &self.used {
            used.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

/// Checks that a row count fits the 32-bit indexes used for rows in memory.
pub(super) fn check_rows(rows: usize) -> Result<()> {
    if rows < i32::MAX as usize {
        Ok(())
    } else {
        Err(ErrorKind::Limit.because(format!(
            "a query operator can hold at most {} rows",
            i32::MAX
        )))
    }
}
