//! Finds the smaller side of a join whose estimates were wrong, by reading both sides until one ends.

use super::{
    context::Context,
    memory::{Reservation, check_rows},
    step::Input,
};
use crate::{Batch, Result};

/// A side of a join, and the rows that have been read from it.
pub(super) struct Side {
    /// The remaining rows.
    pub input: Input,
    pub batches: Vec<Batch>,
    pub memory: Reservation,
    rows: usize,
    /// The memory that a hash table would need for each row.
    bytes_per_row: usize,
    is_complete: bool,
}

impl Side {
    pub fn new(input: Input, bytes_per_row: usize) -> Side {
        Side {
            input: input.gathered(),
            batches: Vec::new(),
            memory: Reservation::new("a join"),
            rows: 0,
            bytes_per_row,
            is_complete: false,
        }
    }

    /// Reads at least `rows` rows. Returns false if the side ends or memory gets scarce before that.
    pub fn read_to(&mut self, rows: usize, context: &mut Context<'_>) -> Result<bool> {
        while self.rows < rows {
            if self.is_complete || self.memory.should_spill(context.budget) {
                return Ok(false);
            }
            let Some(batch) = self.input.next(context)? else {
                self.is_complete = true;
                return Ok(false);
            };
            self.rows += batch.rows;
            check_rows(self.rows)?;
            let bytes = batch.size() + batch.rows * self.bytes_per_row;
            self.memory.grow(context.budget, bytes)?;
            self.batches.push(batch.compact());
        }
        Ok(true)
    }

    /// Reads both sides in turns, and returns whether this one ends first.
    pub fn ends_before(&mut self, other: &mut Side, context: &mut Context<'_>) -> Result<bool> {
        while self.read_to(other.rows + 1, context)? && other.read_to(self.rows + 1, context)? {}
        Ok(self.is_complete)
    }

    /// Returns all rows, including those that have been read.
    pub fn into_input(self) -> Input {
        self.input.preceded_by(self.batches, self.memory)
    }
}
