//! Reads the rows of any input as cells.

use crate::batch::{At, Error, Result, files};
use holdfast_columnar::{Batches, Exchange, Nested, import_parquet};
use holdfast_columns::file::{TextRows, Written};
use holdfast_sql::{Array, Batch, Budget, Field, Type, Value};
use std::{
    io::Read,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

/// The maximum size in bytes of a Parquet row group, which is read as a whole.
const GROUP_BYTES: usize = u32::MAX as usize;

/// A value of the input.
pub(crate) enum Cell<'a> {
    Null,
    Text(&'a str),
    /// A JSON number, boolean, array or object.
    Json(&'a str),
    /// Any other value of a Parquet file.
    Typed(Value, Type),
}

pub(crate) enum Rows {
    Text(TextRows),
    Typed {
        fields: Vec<Field>,
        batches: Batches<'static>,
        batch: Batch,
        /// The one-based current row of the batch.
        row: usize,
    },
}

/// An input file and its current row.
pub(crate) struct Source {
    pub path: PathBuf,
    pub rows: Rows,
    /// The one-based number of the current row.
    pub number: u64,
}

/// Converts a Parquet reader panic on a malformed file into an error.
fn guarded<T>(path: &Path, read: impl FnOnce() -> holdfast_sql::Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(read))
        .map_err(|_| Error::at(path, "the file is corrupt; regenerate it"))?
        .at(path)
}

impl Source {
    /// Opens a file, regardless of its extension. The first row is a header if it contains one of the `expected` names.
    pub fn open(path: &Path, expected: &[String]) -> Result<Source> {
        let mut begin = Vec::new();
        files::open(path)?
            .take(8)
            .read_to_end(&mut begin)
            .at(path)?;
        let file = files::open(path)?;
        let rows = match Exchange::of(&begin) {
            _ if begin.is_empty() => return Err(Error::at(path, "the file is empty")),
            Some(Exchange::Parquet) => {
                let budget = Budget::new(GROUP_BYTES);
                let (fields, batches) =
                    guarded(path, || import_parquet(file, &budget, Nested::AsJson))?;
                Rows::Typed {
                    fields,
                    batches,
                    batch: Batch::default(),
                    row: 0,
                }
            }
            _ => Rows::Text(TextRows::open(Box::new(file), expected).at(path)?),
        };
        Ok(Source {
            path: path.to_owned(),
            rows,
            number: 0,
        })
    }

    /// Advances to the next row. Returns false at the end.
    pub fn advance(&mut self) -> Result<bool> {
        self.number += 1;
        match &mut self.rows {
            Rows::Text(rows) => rows.advance().at(&self.path),
            Rows::Typed {
                batches,
                batch,
                row,
                ..
            } => {
                while *row == batch.rows {
                    (*batch, *row) = (Batch::default(), 0);
                    match guarded(&self.path, || batches.next().transpose())? {
                        Some(next) => *batch = next,
                        None => return Ok(false),
                    }
                }
                *row += 1;
                Ok(true)
            }
        }
    }

    /// Advances to the given row, which the survey must have counted.
    pub fn go_to(&mut self, number: u64) -> Result<()> {
        while self.number < number {
            if !self.advance()? {
                return Err(changed(&self.path));
            }
        }
        Ok(())
    }

    pub fn cell(&self, at: usize) -> Cell<'_> {
        match &self.rows {
            Rows::Text(rows) => match rows.cell(at) {
                Written::Null => Cell::Null,
                Written::Text(text) => Cell::Text(text),
                Written::Json(text) => Cell::Json(text),
            },
            Rows::Typed {
                fields, batch, row, ..
            } => {
                let array = &batch.columns[at];
                let ty = fields[at].ty;
                let row = row - 1;
                let text = match array {
                    _ if array.is_null(row) => return Cell::Null,
                    Array::Text(texts) => str::from_utf8(texts.value(row)).ok(),
                    _ => None,
                };
                match (text, ty) {
                    (Some(text), Type::Text) => Cell::Text(text),
                    (Some(text), Type::Json) => Cell::Json(text),
                    _ => Cell::Typed(array.get(row), ty),
                }
            }
        }
    }

    /// Returns the reason why the row is malformed, if it is.
    pub fn fault(&self) -> Option<&str> {
        match &self.rows {
            Rows::Text(rows) => rows.fault(),
            Rows::Typed { .. } => None,
        }
    }

    /// Describes the current row's location, for error messages.
    pub fn location(&self) -> String {
        match &self.rows {
            Rows::Text(rows) => format!("row {} (line {})", self.number, rows.line()),
            Rows::Typed { .. } => format!("row {}", self.number),
        }
    }
}

pub(crate) fn changed(input: &Path) -> Error {
    Error::at(
        input,
        "the file changed while it was being read; run again when it is complete",
    )
}
