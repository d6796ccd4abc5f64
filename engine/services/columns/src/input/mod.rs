//! Parses the rows that clients send: strictly for `COPY` and ClickHouse inserts, and leniently for file imports.

mod cells;
pub mod file;
mod infer;
mod json;
mod layout;
mod packing;
mod records;
mod separated;

use crate::{clickhouse::native, job::Job, postgres::binary, spool::Spool};
use holdfast_api::Problem;
use holdfast_columnar::{Batches, Exchange};
use holdfast_sql::{
    Array, Batch, Builder, Error, ErrorKind, Field, Result, SessionZone, Type, Value, cast, quote,
    statement::{CopyOptions, ForcedNulls},
};
use holdfast_tabular::Options;
use holdfast_text::{Charset, UTF_8, Window};
pub(crate) use packing::unpacked;
use records::{Converter, Records};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::io::{self, BufReader};

/// The size of one read from a spool.
const READ_BYTES: usize = 256 << 10;
/// The maximum number of notes for an import.
const MAX_NOTES: usize = 20;

/// The action that an import takes on an invalid row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OnError {
    /// Rejects the whole file.
    #[default]
    #[serde(rename = "refuse")]
    Reject,
    /// Skips the row.
    Skip,
    /// Sets the invalid value to null. Skips the row if it is still invalid.
    Null,
}

/// The input rows of one statement.
pub(crate) struct Input {
    pub spool: Spool,
    /// The offset at which the rows start.
    pub start: u64,
    /// The format options. For an import, the format may be empty.
    pub options: CopyOptions,
    /// The columns in which CSV's quotes do not decide what is null.
    pub forced_nulls: ForcedNulls,
    /// Whether this is a ClickHouse insert, in which a null in a non-nullable column becomes its default.
    pub is_clickhouse: bool,
    /// The time zone of a `timestamptz` without an offset.
    pub zone: SessionZone,
    pub import: Option<Import>,
}

/// The options of an import.
#[derive(Clone, Debug, Default)]
pub(crate) struct Import {
    /// Whether the file replaces the table.
    pub replaces: bool,
    /// Whether it only reports the columns of the table that it would create.
    pub only_infers: bool,
    pub sort_by: Vec<String>,
    pub on_error: OnError,
    pub table: Options,
    pub has_header: Option<bool>,
    /// Explicit column types for a new table.
    pub types: Vec<(String, Type)>,
}

/// The counters and notes that an import reports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// The columns of the table, if the import created it.
    pub created: Vec<Field>,
    /// Those of them that have no value to infer a type from.
    pub untyped: Vec<String>,
    pub skipped: u64,
    pub nulled: u64,
    pub notes: Vec<String>,
}

impl Report {
    fn note(&mut self, note: String) {
        match self.notes.len() {
            ..MAX_NOTES => self.notes.push(note),
            MAX_NOTES => self.notes.push("further notes omitted".into()),
            _ => {}
        }
    }
}

/// The target columns that rows may supply, with their defaults.
pub(crate) type Targets = Vec<(Field, Value)>;

/// A stream of rows with the column names and types of the target table.
pub(crate) struct Source<'a> {
    pub fields: Vec<Field>,
    rows: Rows<'a>,
}

enum Rows<'a> {
    /// Typed batches, with their source types.
    Typed(Vec<Type>, Batches<'a>),
    Texts(Converter<'a>),
}

impl Source<'_> {
    pub fn next(&mut self, report: &mut Report) -> Result<Option<Batch>> {
        match &mut self.rows {
            Rows::Texts(converter) => converter.next(report),
            Rows::Typed(types, batches) => {
                let Some(mut batch) = batches.next().transpose()? else {
                    return Ok(None);
                };
                for ((array, from), field) in
                    batch.columns.iter_mut().zip(&*types).zip(&self.fields)
                {
                    let column = format!("column {}", quote(&field.name));
                    let converted =
                        convert(array, *from, field.ty).map_err(|error| error.at(&column))?;
                    let note = format!(
                        "{column}: rounded values of type {from} to fit {}",
                        field.ty
                    );
                    if !report.notes.contains(&note)
                        && is_rounded((array, *from), (&converted, field.ty))
                    {
                        report.note(note);
                    }
                    *array = converted;
                }
                Ok(Some(batch))
            }
        }
    }
}

/// Returns whether a conversion has lost digits of a number, or the time of a timestamp.
fn is_rounded((before, from): (&Array, Type), (after, to): (&Array, Type)) -> bool {
    let may_round =
        from != to && from.is_number() && to.is_number() || from.is_timestamp() && to == Type::Date;
    may_round && !cast(after, to, from).is_ok_and(|back| back.values().eq(before.values()))
}

/// Converts as `CAST` does, except that bytes are parsed as UTF-8 text.
fn convert(array: &Array, from: Type, to: Type) -> Result<Array> {
    if matches!(from, Type::Decimal(_, 1..9)) && to == Type::NUMERIC {
        // The scale is dropped again unless the column has no precision.
        let scaled = |value| to.with_scale(value, from.scale().into());
        let values: Vec<Value> = cast(array, from, to)?.values().map(scaled).collect();
        return Ok(Array::of(to, &values));
    }
    if from != Type::Bytes || to == Type::Bytes {
        return cast(array, from, to);
    }
    let mut converted = Builder::new(to);
    for value in array.values() {
        converted.push(&match (
            str::from_utf8(value.bytes()),
            <[u8; 16]>::try_from(value.bytes()),
        ) {
            _ if value.is_null() => Value::Null,
            (_, Ok(bytes)) if to == Type::Uuid => Value::uuid(bytes),
            (Ok(text), _) => to.read(text)?,
            (Err(_), _) => {
                return Err(ErrorKind::Value.because(
                    "a text value is not valid UTF-8; use a bytea column for arbitrary bytes",
                ));
            }
        });
    }
    Ok(converted.finish())
}

/// Converts a column name from a file to one that needs no quotes, such as `Order Date` to `order_date`.
fn plain_name(name: &str) -> String {
    let words: Vec<String> = name
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
        .map(str::to_lowercase)
        .collect();
    words.join("_").chars().take(60).collect()
}

/// Finds the target column that matches a column name in a file.
fn find_target(targets: &Targets, name: &str) -> Option<usize> {
    let bare = |name: &str| plain_name(name).replace('_', "");
    let names = || targets.iter().map(|(field, _)| field.name.as_str());
    names()
        .position(|own| own == name)
        .or_else(|| names().position(|own| plain_name(own) == plain_name(name)))
        .or_else(|| names().position(|own| bare(own) == bare(name)))
}

fn no_target(targets: &Targets, name: &str) -> Error {
    let names: Vec<&str> = targets
        .iter()
        .map(|(field, _)| field.name.as_str())
        .collect();
    ErrorKind::NoColumn.because(format!(
        "column \"{}\" of the file does not exist in the table (available: {})",
        holdfast_sql::excerpt(name),
        holdfast_sql::excerpt(&names.join(", "))
    ))
}

/// The first word of an error about one row of a file, here and in [`holdfast_tabular::Error`].
const LINE: &str = "line";

/// Returns whether an import failed on one row. The reply has no code for this, so only its text tells.
pub fn is_row_error(problem: &Problem) -> bool {
    let rest = problem.detail.strip_prefix(LINE);
    rest.is_some_and(|rest| rest.starts_with(' '))
}

/// Converts a reader error, distinguishing disk failures from invalid files.
fn table_error(error: impl Into<holdfast_tabular::Error>) -> Error {
    use holdfast_tabular::Error as E;

    let error = error.into();
    let kind = match &error {
        E::Io(error) if error.kind() != io::ErrorKind::InvalidData => ErrorKind::Storage,
        E::TooLarge(_) | E::RowTooLong(_) => ErrorKind::Limit,
        E::Unsupported(..) => ErrorKind::Unsupported,
        _ => ErrorKind::Value,
    };
    kind.because(error.to_string())
}

impl Import {
    /// Returns the type requested for a column of a new table.
    fn type_of(&self, name: &str) -> Option<Type> {
        self.types
            .iter()
            .find(|(own, _)| plain_name(own) == plain_name(name))
            .map(|(_, ty)| *ty)
    }

    /// Applies the import options to the columns of a Parquet or Arrow file.
    fn rename_typed(
        &self,
        fields: &mut [Field],
    ) -> std::result::Result<(), holdfast_tabular::Error> {
        self.table
            .reject(&["encoding", "decimal"], "Parquet or Arrow")?;
        let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
        self.table.check_header(&names)?;
        for field in fields {
            field.name = self.table.field(&field.name).to_owned();
        }
        Ok(())
    }

    fn check_types(&self, fields: &[Field]) -> Result<()> {
        let unknown = self.types.iter().find(|(name, _)| {
            !fields
                .iter()
                .any(|field| plain_name(&field.name) == plain_name(name))
        });
        unknown.map_or(Ok(()), |(name, _)| {
            Err(ErrorKind::NoColumn.because(format!(
                "a type is specified for column \"{name}\", which is not in the file"
            )))
        })
    }
}

impl Input {
    /// Decompresses the content of an import, if it is compressed.
    pub fn unpack(&self, job: &Job<'_, '_>) -> Result<Option<Spool>> {
        match &self.import {
            Some(import) => unpacked(job, &self.spool, &import.table),
            None => Ok(None),
        }
    }

    /// Opens the input. `targets` is `None` if the rows are for a new table. `COPY` rejects a value that the `exact` columns
    /// would have to round, while an import reports it.
    pub fn open<'a>(
        &'a self,
        job: &'a Job<'_, '_>,
        unpacked: Option<&'a Spool>,
        targets: Option<Targets>,
        exact: Vec<String>,
        report: &mut Report,
    ) -> Result<Source<'a>> {
        let spool = unpacked.unwrap_or(&self.spool);
        // A buffer is zeroed before its first use.
        let capacity = spool.len().clamp(1, READ_BYTES as u64) as usize;
        let reader = || BufReader::with_capacity(capacity, spool.reader(job.disk, self.start));
        let begin = spool.read(*job.disk.borrow_mut(), self.start, READ_BYTES)?;
        let format = self.options.format.as_str();
        let budget = &job.columns.budget;
        let is_exchange = matches!(format, "" | "parquet" | "arrow" | "arrowstream");
        let (mut fields, batches) = match (
            Exchange::of(&begin).filter(|_| is_exchange),
            format,
            &targets,
        ) {
            (Some(exchange), ..) => holdfast_columnar::import(exchange, reader(), budget)?,
            (None, "parquet" | "arrow" | "arrowstream", _) => {
                return Err(ErrorKind::Value.because(format!("the file is not in {format} format")));
            }
            (None, "native", _) => native::read(reader(), budget)?,
            (None, "binary", Some(targets)) => binary::read_copy(
                reader(),
                targets.iter().map(|(field, _)| field.clone()).collect(),
                exact,
            )?,
            _ => {
                let reopen = || match &self.import {
                    Some(import) => holdfast_tabular::decode(reader(), import.table.encoding)
                        .map_err(table_error),
                    None => Window::open(reader(), Charset::Exact(UTF_8)).map_err(table_error),
                };
                let mut converter = layout::open(self, &reopen, targets, job, report)?;
                for column in &mut converter.columns {
                    if column.reading == cells::Reading::Strict
                        && exact.contains(&column.field.name)
                    {
                        column.reading = cells::Reading::Exact;
                    }
                }
                return Ok(Source {
                    fields: converter.fields(),
                    rows: Rows::Texts(converter),
                });
            }
        };
        if let Some(import) = &self.import {
            import.rename_typed(&mut fields).map_err(table_error)?;
        }
        let types = fields.iter().map(|field| field.ty).collect();
        let field = |field: Field| match (&targets, &self.import) {
            (Some(targets), _) => find_target(targets, &field.name)
                .map(|at| targets[at].0.clone())
                .ok_or_else(|| no_target(targets, &field.name)),
            (None, import) => Ok(Field {
                ty: import
                    .as_ref()
                    .and_then(|import| import.type_of(&field.name))
                    .unwrap_or(field.ty),
                ..field
            }),
        };
        let fields: Vec<Field> = fields.into_iter().map(field).collect::<Result<_>>()?;
        self.import
            .iter()
            .try_for_each(|import| import.check_types(&fields))?;
        Ok(Source {
            fields,
            rows: Rows::Typed(types, batches),
        })
    }
}

/// Reopens the text from the start.
type Reopen<'a, 'r> = &'r dyn Fn() -> Result<Window<'a>>;
type BoxedRecords<'a> = Box<dyn Records + 'a>;
