//! Text records, and their conversion to the column types of a table.

use super::{BoxedRecords, LINE, OnError, Report, cells::Reading};
use holdfast_sql::{
    Batch, Builder, Error, ErrorKind, Field, Result, SessionZone, Type, Value, quote,
};
use std::ops::Range;

/// The row count and the text size in bytes at which a batch is full.
const BATCH: (usize, usize) = (8192, 4 << 20);

/// A raw value. The ranges index into the text of its [`Record`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cell {
    Null,
    /// The row omits the value, so the column's default applies.
    Absent,
    Plain(Range<usize>),
    /// A JSON string, which is not inferred to be a number or boolean even if it looks like one.
    String(Range<usize>),
    /// A JSON object or array.
    Nested(Range<usize>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    /// The line on which the record starts.
    pub line: u64,
    pub text: String,
    pub cells: Vec<Cell>,
    /// The parse error, if the record is malformed.
    pub fault: Option<String>,
}

impl Record {
    pub fn clear(&mut self, line: u64) {
        self.line = line;
        self.fault = None;
        self.text.clear();
        self.cells.clear();
    }

    pub fn add(&mut self, text: &str) -> Range<usize> {
        self.text.push_str(text);
        self.text.len() - text.len()..self.text.len()
    }

    /// Returns the text of a cell, unless it is null or absent.
    pub fn get(&self, at: usize) -> Option<&str> {
        match self.cells.get(at)? {
            Cell::Null | Cell::Absent => None,
            Cell::Plain(range) | Cell::String(range) | Cell::Nested(range) => {
                Some(&self.text[range.clone()])
            }
        }
    }

    /// Iterates over the non-empty cells.
    pub fn filled(&self) -> impl Iterator<Item = &str> {
        (0..self.cells.len())
            .filter_map(|at| self.get(at))
            .filter(|text| !text.is_empty())
    }
}

pub(super) trait Records {
    /// Reads the next record. Returns false at the end.
    fn next(&mut self, record: &mut Record) -> Result<bool>;

    /// Returns the cell names seen so far, for formats whose records name their own cells.
    fn names(&self) -> &[String] {
        &[]
    }
}

/// A target column and the cell that it is read from.
pub(super) struct ColumnMapping {
    pub cell: usize,
    pub field: Field,
    pub default: Value,
    pub reading: Reading,
    /// Whether a value has been rounded. This is reported only once.
    pub has_rounded: bool,
}

pub(super) struct Converter<'a> {
    pub records: BoxedRecords<'a>,
    pub columns: Vec<ColumnMapping>,
    pub on_error: OnError,
    pub zone: SessionZone,
}

impl ColumnMapping {
    /// Parses the cell. Returns `None` if its text can be used as the value directly.
    fn value(
        &mut self,
        record: &Record,
        zone: &SessionZone,
        report: &mut Report,
    ) -> Result<Option<Value>> {
        let value = match (record.get(self.cell), record.cells.get(self.cell)) {
            (Some(_), _) if self.field.ty == Type::Text => return Ok(None),
            (Some(text), Some(Cell::String(_)))
                if self.field.ty == Type::Json && !text.starts_with(['{', '[']) =>
            {
                serde_json::Value::from(text).to_string().into()
            }
            (Some(text), _) => {
                let (value, is_rounded) = self.reading.read(text, self.field.ty, zone)?;
                if is_rounded && !std::mem::replace(&mut self.has_rounded, true) {
                    report.note(format!(
                        "line {}, column {}: rounded {text} to fit {}; later values may also be rounded",
                        record.line,
                        quote(&self.field.name),
                        self.field.ty
                    ));
                }
                value
            }
            (None, None | Some(Cell::Absent)) => self.default.clone(),
            (None, _) => Value::Null,
        };
        match value {
            Value::Null
                if !self.field.nullable
                    && self.reading == Reading::ClickHouse
                    && !self.default.is_null() =>
            {
                Ok(Some(self.default.clone()))
            }
            Value::Null if !self.field.nullable => {
                Err(ErrorKind::NotNull.because("missing value in a NOT NULL column"))
            }
            value => Ok(Some(value)),
        }
    }
}

impl Converter<'_> {
    pub fn fields(&self) -> Vec<Field> {
        self.columns
            .iter()
            .map(|column| column.field.clone())
            .collect()
    }

    fn row(
        &mut self,
        record: &Record,
        values: &mut Vec<Option<Value>>,
        report: &mut Report,
    ) -> Result<()> {
        if let Some(fault) = &record.fault {
            return Err(ErrorKind::Value.because(format!("{LINE} {}: {fault}", record.line)));
        }
        values.clear();
        for column in &mut self.columns {
            let located = |error: Error, name: &str| {
                error.at(format!("{LINE} {}, column {}", record.line, quote(name)))
            };
            values.push(match column.value(record, &self.zone, report) {
                Ok(value) => value,
                Err(error) if self.on_error == OnError::Null && column.field.nullable => {
                    report.nulled += 1;
                    report.note(format!(
                        "{}; value set to null",
                        located(error, &column.field.name)
                    ));
                    Some(Value::Null)
                }
                Err(error) => return Err(located(error, &column.field.name)),
            });
        }
        Ok(())
    }

    pub fn next(&mut self, report: &mut Report) -> Result<Option<Batch>> {
        let mut builders: Vec<Builder> = self
            .columns
            .iter()
            .map(|column| Builder::new(column.field.ty))
            .collect();
        let mut record = Record::default();
        let mut values = Vec::new();
        let mut rows = 0;
        let mut bytes = 0;
        while rows < BATCH.0 && bytes < BATCH.1 && self.records.next(&mut record)? {
            match self.row(&record, &mut values, report) {
                Ok(()) => {}
                Err(error) if self.on_error == OnError::Reject => return Err(error),
                Err(error) => {
                    report.skipped += 1;
                    report.note(format!("{error}; row skipped"));
                    continue;
                }
            }
            for ((builder, value), column) in builders.iter_mut().zip(&values).zip(&self.columns) {
                match value {
                    Some(value) => builder.push(value),
                    None => {
                        builder.push_text(record.get(column.cell).unwrap_or_default().as_bytes())
                    }
                }
            }
            rows += 1;
            bytes += record.text.len() + 8 * values.len();
        }
        Ok((rows > 0).then(|| Batch {
            rows,
            columns: builders.into_iter().map(Builder::finish).collect(),
        }))
    }
}
