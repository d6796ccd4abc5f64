//! The interface of operators.

use super::{
    context::{BATCH_ROWS, Context},
    key_set::KeySet,
    memory::Reservation,
};
use crate::{Batch, Result, expr::Var, plan::SortKey};
use std::collections::VecDeque;

/// An operator.
pub(super) trait Step: Send {
    /// Returns the next rows. A batch may be empty.
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>>;

    /// Hints that rows whose value in a column is not among these keys will be dropped later, so the operator may omit
    /// them.
    fn restrict(&mut self, _column: usize, _keys: &KeySet) {}

    /// Hints that only the first rows in this order are needed, so the operator may omit the others.
    fn keep_first(&mut self, _order: Vec<SortKey>, _rows: usize) {}

    /// Prepares to produce the remaining rows in parts, and returns whether that is possible. If so, the caller must use
    /// `next_part` instead of `next`.
    fn fork(&mut self, _context: &mut Context<'_>) -> Result<bool> {
        Ok(false)
    }

    /// Returns an operator that produces the next rows, and can run on any thread.
    fn next_part(&mut self, _context: &mut Context<'_>) -> Option<Part> {
        None
    }
}

/// An operator that produces some rows of another, and can run on any thread.
pub(super) type Part = Box<dyn Step>;

/// An operator and its output columns.
pub(super) struct Input {
    pub step: Box<dyn Step>,
    pub columns: Vec<Var>,
}

impl Input {
    /// Returns the next non-empty batch. At its end, the operator is dropped, so that it is never polled again.
    pub fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        loop {
            context.check()?;
            match self.step.next(context)? {
                Some(batch) if batch.rows == 0 => {}
                Some(batch) => return Ok(Some(batch)),
                None => {
                    self.step = Box::new(Empty);
                    return Ok(None);
                }
            }
        }
    }

    pub fn empty(&self) -> Batch {
        Batch::of(self.columns.iter().map(|column| column.ty), &[])
    }

    /// Returns the `batches` that have been read ahead, and then the remaining rows. `memory` holds the batches.
    pub fn preceded_by(self, batches: impl Into<VecDeque<Batch>>, memory: Reservation) -> Input {
        let batches = batches.into();
        Input {
            columns: self.columns.clone(),
            step: Box::new(Prefetched {
                bytes: batches.iter().map(Batch::size).sum(),
                batches,
                rest: self,
                memory,
            }),
        }
    }

    /// Takes the operator, and leaves one without rows.
    pub fn take(&mut self) -> Input {
        Input {
            step: std::mem::replace(&mut self.step, Box::new(Empty)),
            columns: self.columns.clone(),
        }
    }
}

/// An iterator that splits rows into batches.
#[derive(Default)]
pub(super) struct Slices {
    all: Batch,
    at: usize,
}

impl Slices {
    pub fn of(all: Batch) -> Slices {
        Slices { all, at: 0 }
    }
}

impl Iterator for Slices {
    type Item = Batch;

    fn next(&mut self) -> Option<Batch> {
        let slice = (self.at < self.all.rows).then(|| self.all.slice(self.at, BATCH_ROWS))?;
        self.at += slice.rows;
        Some(slice)
    }
}

/// Rows that have been read ahead, followed by the rest of their input.
struct Prefetched {
    batches: VecDeque<Batch>,
    /// The size of `batches`.
    bytes: usize,
    rest: Input,
    memory: Reservation,
}

impl Step for Prefetched {
    fn next(&mut self, context: &mut Context<'_>) -> Result<Option<Batch>> {
        let Some(batch) = self.batches.pop_front() else {
            self.memory.clear();
            return self.rest.next(context);
        };
        // The consumer reserves its own memory for the batch.
        self.bytes -= batch.size();
        self.memory.resize(context.budget, self.bytes)?;
        Ok(Some(batch))
    }
}

/// An operator without rows.
struct Empty;

impl Step for Empty {
    fn next(&mut self, _: &mut Context<'_>) -> Result<Option<Batch>> {
        Ok(None)
    }
}
