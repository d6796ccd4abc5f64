//! The input of an iteration of a recursive query.

use crate::{Array, Batch, Bitmap, Files, Result, Rows};
use std::sync::{Mutex, MutexGuard};

/// The rows that the previous iteration of a recursive query produced.
#[derive(Debug, Default)]
pub(crate) struct WorkingTable(Mutex<Batch>);

impl WorkingTable {
    pub fn batch(&self) -> MutexGuard<'_, Batch> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl Rows for WorkingTable {
    fn row_groups(&self) -> usize {
        1
    }

    fn rows(&self, _: usize) -> usize {
        self.batch().rows
    }

    fn read(
        &self,
        _: &mut dyn Files,
        _: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let array = self.batch().columns[column].clone();
        Ok(mask.map_or(array.clone(), |mask| array.filter(mask)))
    }
}
