//! Tables, as a query reads them.

use crate::{Array, Batch, Bitmap, Error, Field, Result, Subtype, Value};
use polars_compute::min_max::MinMaxKernel;
use serde::{Deserialize, Serialize};
use std::{any::Any, fmt::Debug, ops::Range, sync::Arc};

/// One version of a table.
#[derive(Clone, Debug)]
pub struct Table {
    /// The name shown in plans.
    pub name: String,
    /// Its columns.
    pub fields: Vec<Field>,
    /// The number of trailing columns that `*` omits.
    pub hidden: usize,
    /// Its rows.
    pub rows: Arc<dyn Rows>,
}

impl Table {
    /// Creates an in-memory table from batches.
    pub fn in_memory(name: impl Into<String>, fields: Vec<Field>, batches: Vec<Batch>) -> Table {
        Table {
            name: name.into(),
            fields,
            hidden: 0,
            rows: Arc::new(InMemory(batches)),
        }
    }

    /// Refines the types of the columns.
    #[must_use]
    pub fn with_subtypes(self, subtypes: Vec<Subtype>) -> Table {
        let projection = (0..self.fields.len()).zip(subtypes).collect();
        Table {
            rows: Arc::new(Projected(self.rows, projection)),
            ..self
        }
    }

    /// Keeps the visible columns at these indexes under new names, and all hidden columns.
    #[must_use]
    pub fn project(self, columns: &[(usize, String)]) -> Table {
        let hidden = (self.fields.len() - self.hidden..self.fields.len())
            .map(|at| (at, self.fields[at].name.clone()));
        let column = |(at, name): (usize, String)| {
            (
                Field {
                    name,
                    ..self.fields[at].clone()
                },
                (at, self.rows.subtype(at)),
            )
        };
        let (fields, projection) = columns.iter().cloned().chain(hidden).map(column).unzip();
        Table {
            fields,
            rows: Arc::new(Projected(self.rows, projection)),
            ..self
        }
    }

    /// Creates an in-memory table from rows.
    pub fn of(name: impl Into<String>, fields: Vec<Field>, rows: &[Vec<Value>]) -> Table {
        let batch = Batch::of(fields.iter().map(|field| field.ty), rows);
        Table::in_memory(name, fields, vec![batch])
    }
}

/// The rows of a table, in row groups that are read or skipped as a whole.
pub trait Rows: Debug + Send + Sync {
    /// Returns the number of row groups.
    fn row_groups(&self) -> usize;

    /// Returns the number of rows in a row group, including invisible ones.
    fn rows(&self, row_group: usize) -> usize;

    /// Returns the refinement of a column's type.
    fn subtype(&self, _column: usize) -> Subtype {
        Subtype::None
    }

    /// Returns the bounds of a column in a row group, if known.
    fn zone(&self, _row_group: usize, _column: usize) -> Option<Zone> {
        None
    }

    /// Returns false if a text column has none of these values in a row group. It may return true without looking.
    fn may_contain(
        &self,
        _files: &mut dyn Files,
        _row_group: usize,
        _column: usize,
        _values: &[Value],
    ) -> Result<bool> {
        Ok(true)
    }

    /// Returns the rows of a row group that are visible in this version, or `None` if all are.
    fn visible(&self, _files: &mut dyn Files, _row_group: usize) -> Result<Option<Bitmap>> {
        Ok(None)
    }

    /// Reads a column of a row group: all rows, or only those in the mask.
    fn read(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array>;
}

/// The identifier of an immutable file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileName {
    /// The hash of its content.
    pub hash: [u8; 32],
    /// Its length.
    pub length: u64,
}

/// A temporary file that [`Files::create_scratch`] has created. Dropping it must remove the file.
pub type Scratch = Box<dyn Any + Send>;

/// Work that can run on another thread, with that thread's access to files.
pub type Task = Box<dyn FnOnce(&mut dyn Files) + Send>;

/// Reads the files of tables. It may also provide temporary files and other threads; without them, a query runs in memory
/// on the caller's thread.
pub trait Files {
    /// Reads a byte range of a file.
    fn read(&mut self, file: FileName, range: Range<u64>) -> Result<Vec<u8>>;

    /// Creates an empty temporary file, if that is possible.
    fn create_scratch(&mut self) -> Option<Scratch> {
        None
    }

    /// Appends to a temporary file.
    fn write_scratch(&mut self, _file: &mut Scratch, _bytes: &[u8]) -> Result<()> {
        Err(Error::unsupported("a temporary file"))
    }

    /// Reads a byte range of a temporary file.
    fn read_scratch(&mut self, _file: &Scratch, _range: Range<u64>) -> Result<Vec<u8>> {
        Err(Error::unsupported("a temporary file"))
    }

    /// Returns the number of other threads that a query may use. It does not affect the result.
    fn workers(&self) -> usize {
        0
    }

    /// Runs a task on another thread, at any later time or never. A query does not wait for a task that has not started.
    fn spawn(&mut self, _task: Task) {}
}

/// A zone map entry: bounds on the values of a column in a row group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// The lower bound, or null if all rows are null.
    pub min: Value,
    /// The upper bound, or null if it is unknown.
    pub max: Value,
    /// Whether any row may be null.
    pub has_nulls: bool,
}

impl Zone {
    /// Finds the smallest and the largest value.
    pub fn of(array: &Array) -> Zone {
        let array = &array.clone().untagged();
        let bounds: Option<(Value, Value)> = match array {
            Array::Int(array) => array
                .min_max_ignore_nan_kernel()
                .map(|(min, max)| (min.into(), max.into())),
            Array::Text(array) => array
                .min_ignore_nan_kernel()
                .zip(array.max_ignore_nan_kernel())
                .map(|(min, max)| (Value::Text(min.into()), Value::Text(max.into()))),
            _ => {
                let rows = || (0..array.len()).filter(|row| !array.is_null(*row));
                let order = |left: &usize, other: &usize| array.compare(*left, *other);
                rows()
                    .min_by(order)
                    .zip(rows().max_by(order))
                    .map(|(min, max)| (array.get(min), array.get(max)))
            }
        };
        let (min, max) = bounds.unwrap_or_default();
        Zone {
            min,
            max,
            has_nulls: array.validity().is_some(),
        }
    }
}

/// In-memory rows. Each batch is one row group.
#[derive(Debug)]
pub struct InMemory(pub Vec<Batch>);

impl Rows for InMemory {
    fn row_groups(&self) -> usize {
        self.0.len()
    }

    fn rows(&self, row_group: usize) -> usize {
        self.0[row_group].rows
    }

    fn read(
        &self,
        _: &mut dyn Files,
        row_group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let array = &self.0[row_group].columns[column];
        Ok(mask.map_or_else(|| array.clone(), |mask| array.filter(mask)))
    }
}

/// Some columns of other rows, each given by its index and subtype.
#[derive(Debug)]
struct Projected(Arc<dyn Rows>, Vec<(usize, Subtype)>);

impl Rows for Projected {
    fn row_groups(&self) -> usize {
        self.0.row_groups()
    }

    fn rows(&self, row_group: usize) -> usize {
        self.0.rows(row_group)
    }

    fn subtype(&self, column: usize) -> Subtype {
        self.1[column].1
    }

    fn zone(&self, row_group: usize, column: usize) -> Option<Zone> {
        self.0.zone(row_group, self.1[column].0)
    }

    fn may_contain(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        values: &[Value],
    ) -> Result<bool> {
        self.0
            .may_contain(files, row_group, self.1[column].0, values)
    }

    fn visible(&self, files: &mut dyn Files, row_group: usize) -> Result<Option<Bitmap>> {
        self.0.visible(files, row_group)
    }

    fn read(
        &self,
        files: &mut dyn Files,
        row_group: usize,
        column: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        self.0.read(files, row_group, self.1[column].0, mask)
    }
}

/// The rows of `generate_series`.
#[derive(Debug)]
pub(crate) struct Series {
    pub first: i64,
    pub step: i64,
    pub count: usize,
}

impl Series {
    const ROW_GROUP_ROWS: usize = 1 << 16;
}

impl Rows for Series {
    fn row_groups(&self) -> usize {
        self.count.div_ceil(Self::ROW_GROUP_ROWS)
    }

    fn rows(&self, row_group: usize) -> usize {
        Self::ROW_GROUP_ROWS.min(self.count - row_group * Self::ROW_GROUP_ROWS)
    }

    fn read(
        &self,
        _: &mut dyn Files,
        row_group: usize,
        _: usize,
        mask: Option<&Bitmap>,
    ) -> Result<Array> {
        let number = |row: usize| {
            self.first.wrapping_add(
                self.step
                    .wrapping_mul((row_group * Self::ROW_GROUP_ROWS + row) as i64),
            )
        };
        let array = Array::ints((0..self.rows(row_group)).map(number).collect());
        Ok(mask.map_or_else(|| array.clone(), |mask| array.filter(mask)))
    }
}
