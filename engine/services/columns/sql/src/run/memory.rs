use crate::{ErrorKind, Result};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The memory that queries may hold together. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget {
    most: usize,
    used: Arc<AtomicUsize>,
}

impl Budget {
    /// Makes a budget of so many bytes.
    pub fn new(most: usize) -> Budget {
        Budget {
            most,
            used: Arc::default(),
        }
    }

    /// The bytes that there are.
    pub fn most(&self) -> usize {
        self.most
    }

    /// The bytes that are held now.
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }
}

/// A part of a [`Budget`], which is given back when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    purpose: &'static str,
    bytes: usize,
    used: Option<Arc<AtomicUsize>>,
}

impl Reservation {
    /// Starts with no memory reserved. An error names the purpose, such as "sorting".
    pub fn new(purpose: &'static str) -> Reservation {
        Reservation {
            purpose,
            bytes: 0,
            used: None,
        }
    }

    /// Holds so many bytes more.
    pub fn grow(&mut self, budget: &Budget, bytes: usize) -> Result<()> {
        self.resize(budget, self.bytes.saturating_add(bytes))
    }

    /// Holds so many bytes in all.
    pub fn resize(&mut self, budget: &Budget, bytes: usize) -> Result<()> {
        let used = self.used.get_or_insert_with(|| budget.used.clone());
        let resized = |used: usize| {
            (used - self.bytes)
                .checked_add(bytes)
                .filter(|used| *used <= budget.most)
        };
        if used
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, resized)
            .is_err()
        {
            return Err(ErrorKind::Memory.because(format!(
                "out of memory: {} needs more than remains of the {} MiB shared by all running queries. Select fewer \
                 rows or columns, or increase columns.query_bytes",
                self.purpose,
                budget.most >> 20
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

/// Rows in memory are numbered with 32 bits.
pub(super) fn check_rows(rows: usize) -> Result<()> {
    match rows < i32::MAX as usize {
        true => Ok(()),
        false => Err(ErrorKind::Limit.because(format!(
            "a query operator can hold at most {} rows",
            i32::MAX
        ))),
    }
}
