//! Tables, as a query reads them.

use crate::{Array, Batch, Bitmap, Field, Result, Value};
use polars_compute::min_max::MinMaxKernel;
use serde::{Deserialize, Serialize};
use std::{fmt::Debug, ops::Range, sync::Arc};

/// One version of a table.
#[derive(Clone, Debug)]
pub struct Table {
    /// Its name, for plans.
    pub name: String,
    /// Its columns.
    pub fields: Vec<Field>,
    /// The number of columns at the end that `*` leaves out.
    pub hidden: usize,
    /// Its rows.
    pub rows: Arc<dyn Rows>,
}

impl Table {
    /// Makes a table of batches.
    pub fn in_memory(name: impl Into<String>, fields: Vec<Field>, batches: Vec<Batch>) -> Table {
        Table {
            name: name.into(),
            fields,
            hidden: 0,
            rows: Arc::new(InMemory(batches)),
        }
    }

    /// Makes a table of rows.
    pub fn of(name: impl Into<String>, fields: Vec<Field>, rows: &[Vec<Value>]) -> Table {
        let batch = Batch::of(fields.iter().map(|field| field.ty), rows);
        Table::in_memory(name, fields, vec![batch])
    }
}

/// The rows of a table, in pieces that are read or skipped as a whole.
pub trait Rows: Debug + Send + Sync {
    /// The number of pieces.
    fn pieces(&self) -> usize;

    /// The number of rows in a piece, with those that are not visible.
    fn rows(&self, piece: usize) -> usize;

    /// The bounds of a column in a piece, if they are known.
    fn zone(&self, _piece: usize, _column: usize) -> Option<Zone> {
        None
    }

    /// The rows of a piece that this version has. `None`: all.
    fn visible(&self, _files: &mut dyn Files, _piece: usize) -> Result<Option<Bitmap>> {
        Ok(None)
    }

    /// Reads a column of a piece: all rows, or those in the mask.
    fn read(
        &self,
        files: &mut dyn Files,
        piece: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array>;
}

/// Names an immutable file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileName {
    /// The hash of its content.
    pub hash: [u8; 32],
    /// Its length.
    pub length: u64,
}

/// Reads the files of tables.
pub trait Files {
    /// Reads a part of a file.
    fn read(&mut self, file: FileName, range: Range<u64>) -> Result<Vec<u8>>;
}

/// Bounds on the values of a column in a piece.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// No value is smaller. Null if all rows are null.
    pub least: Value,
    /// No value is larger. Null if no bound is known.
    pub most: Value,
    /// False if no row is null.
    pub has_nulls: bool,
}

impl Zone {
    /// Finds the smallest and the largest value.
    pub fn of(array: &Array) -> Zone {
        let bounds: Option<(Value, Value)> = match array {
            Array::Int(array) => array
                .min_max_ignore_nan_kernel()
                .map(|(least, most)| (least.into(), most.into())),
            Array::Text(array) => array
                .min_ignore_nan_kernel()
                .zip(array.max_ignore_nan_kernel())
                .map(|(least, most)| (Value::Text(least.into()), Value::Text(most.into()))),
            _ => {
                let rows = || (0..array.len()).filter(|row| !array.is_null(*row));
                let order = |one: &usize, other: &usize| array.compare(*one, *other);
                rows()
                    .min_by(order)
                    .zip(rows().max_by(order))
                    .map(|(least, most)| (array.get(least), array.get(most)))
            }
        };
        let (least, most) = bounds.unwrap_or_default();
        Zone {
            least,
            most,
            has_nulls: array.validity().is_some(),
        }
    }
}

/// Rows in memory. Each batch is a piece.
#[derive(Debug)]
pub struct InMemory(pub Vec<Batch>);

impl Rows for InMemory {
    fn pieces(&self) -> usize {
        self.0.len()
    }

    fn rows(&self, piece: usize) -> usize {
        self.0[piece].rows
    }

    fn read(
        &self,
        _: &mut dyn Files,
        piece: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let array = &self.0[piece].columns[column];
        Ok(mask.map_or_else(|| array.clone(), |mask| array.filter(mask)))
    }
}

/// The numbers of `generate_series`.
#[derive(Debug)]
pub(crate) struct Series {
    pub first: i64,
    pub step: i64,
    pub count: usize,
}

impl Series {
    const PIECE: usize = 1 << 16;
}

impl Rows for Series {
    fn pieces(&self) -> usize {
        self.count.div_ceil(Self::PIECE)
    }

    fn rows(&self, piece: usize) -> usize {
        Self::PIECE.min(self.count - piece * Self::PIECE)
    }

    fn read(
        &self,
        _: &mut dyn Files,
        piece: usize,
        _: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let number = |row: usize| {
            self.first
                .wrapping_add(self.step.wrapping_mul((piece * Self::PIECE + row) as i64))
        };
        let array = Array::ints((0..self.rows(piece)).map(number).collect());
        Ok(mask.map_or_else(|| array.clone(), |mask| array.filter(mask)))
    }
}
