//! Reads exported files of exposures and events.
//!
//! [`read`] streams a file of any size in constant memory. Each row is either parsed correctly or rejected with its
//! line number and the reason. The notes of the [`Summary`] list the assumptions made.
//!
//! - **Formats.** CSV with `,`, `;`, tab or `|`; xlsx; JSON lines; a JSON array, alone or under `events`, `exposures`
//!   or `batch`. [`holdfast_tabular`] decompresses and decodes the file. Titles and empty rows are skipped, and a later
//!   header redefines the columns. A row with more cells than the header is rejected.
//! - **Columns.** [`Options::columns`] takes precedence, followed by a ranked list of common names. `id` is the unit if
//!   no other column matches. A member of a nested JSON object has a name such as `properties.value`.
//! - **Anonymous ids.** A column such as `anonymousId` or `user_pseudo_id` is the unit where the user id is missing.
//! - **Times.** The time zone comes from the cell, then the header, then [`Options::time_zone`], and defaults to UTC.
//!   An ambiguous local time resolves to the earlier instant, and a skipped one uses the offset before the transition.
//!   The magnitude of a number determines whether it is a spreadsheet serial date, or seconds, milliseconds,
//!   microseconds or nanoseconds since 1970. Years range from 1990 to 2200.
//! - **Date order and decimal mark.** These come from the options, or else from the unambiguous cells in the first 4
//!   MiB. A cell that remains ambiguous or contradicts them is rejected. Without such evidence `02.03.2026` begins with
//!   the day, and `1.234` has a decimal point, except in semicolon-separated files. All values of a file have one
//!   currency.
//! - **Missing cells.** An empty cell or a null marker such as `NULL`, `\N` or `NaN` is an error as the time, unit or
//!   name, and is `None` elsewhere. `none` is a valid variant or event name. The ID `123.0` is read as `123`, and
//!   `1.23E+11` is rejected as corrupt.
//! - **Limits.** A text cell has at most 512 bytes and no control characters, a row is at most 1 MiB, and a value is at
//!   most [`MAX_VALUE`].
//!
//! [`OnError::Skip`] skips invalid rows. It does not cover corruption that hides where the next row begins: an
//! unterminated quote across lines, a malformed JSON array, or a row that is too long.

mod attributes;
mod cells;
mod columns;
mod csv;
mod evidence;
mod json;
mod numbers;
mod options;
mod rows;
mod times;
mod zones;

pub use attributes::Attributes;
pub use options::{Dates, Decimal, OnError, Options};

use holdfast_text::{Ending, Window};
use rows::{Rows, Scanner, Survey};
use std::{
    fmt,
    io::{BufRead, Read},
};

/// The maximum magnitude of a value.
pub const MAX_VALUE: f64 = 1e15;
/// The size of the first window, from which the reader infers formats.
const LOOK_AHEAD: usize = 4 << 20;
/// The maximum size of a row.
const MAX_ROW: usize = 1 << 20;

/// The two kinds of experiment data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Rows with a time, a unit and a variant, and optionally an experiment and a cluster.
    Exposures,
    /// Rows with a time, a unit and an event, and optionally a value and an ID.
    Events,
}

/// An exposure or an event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Row<'a> {
    /// The 1-based line on which the row begins.
    pub line: u64,
    /// Microseconds since 1970, in UTC.
    pub time: i64,
    /// The user, or another unit of the experiment.
    pub unit: &'a str,
    /// The variant or the event.
    pub name: &'a str,
    /// The value of an event.
    pub value: Option<f64>,
    /// The id of an event.
    pub id: Option<&'a str>,
    /// The experiment of an exposure.
    pub experiment: Option<&'a str>,
    /// The cluster of an exposure's unit.
    pub cluster: Option<&'a str>,
}

/// The result of reading a file.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// The number of rows accepted.
    pub rows: u64,
    /// The number of rows skipped.
    pub skipped: u64,
    /// Up to 20 notes: the first skipped rows with their reasons, and the assumptions that the user should know about.
    pub notes: Vec<String>,
}

/// The reason why a file or a row is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The 1-based line number.
    pub line: Option<u64>,
    /// The column name, as spelled in the file.
    pub column: Option<String>,
    /// The cause, often with a suggested fix.
    pub reason: String,
}

impl Fault {
    fn of_file(reason: impl Into<String>) -> Fault {
        Fault {
            line: None,
            column: None,
            reason: reason.into(),
        }
    }

    fn of_line(line: u64, reason: impl Into<String>) -> Fault {
        Fault {
            line: Some(line),
            ..Fault::of_file(reason)
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.line, &self.column) {
            (Some(line), Some(column)) => write!(f, "line {line}, column {column}: ")?,
            (Some(line), None) => write!(f, "line {line}: ")?,
            (None, Some(column)) => write!(f, "column {column}: ")?,
            (None, None) => {}
        }
        f.write_str(&self.reason)
    }
}

impl std::error::Error for Fault {}

fn unreadable(error: impl fmt::Display) -> Fault {
    Fault::of_file(format!("cannot read the file: {error}"))
}

/// Reads a file and passes its rows to `on_row`, in order. An error from `on_row` is reported as an error in that row.
///
/// `on_row` receives the rows that precede an error, so a caller that needs all-or-nothing behaviour must buffer them.
pub fn read(
    kind: Kind,
    source: &mut dyn Read,
    options: &Options,
    on_row: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<Summary, Fault> {
    read_with(kind, source, options, &Default::default(), on_row)
}

/// Like [`read`], with the options that all importers share. They take precedence.
pub fn read_with(
    kind: Kind,
    source: &mut dyn Read,
    options: &Options,
    table: &holdfast_tabular::Options,
    on_row: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<Summary, Fault> {
    read_with_attributes(kind, source, options, table, &mut |row, _| on_row(row))
}

/// A consumer of rows and their attributes.
pub type Each<'a> = dyn FnMut(&Row<'_>, &Attributes<'_>) -> Result<(), String> + 'a;

/// The columns of a table that a file of exposures would use.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "each is named after its field")]
pub struct ExposureColumns {
    pub time: Option<usize>,
    pub unit: Option<usize>,
    pub variant: Option<usize>,
    pub experiment: Option<usize>,
}

impl ExposureColumns {
    /// Chooses among the columns of a header.
    pub fn of(names: &[String], options: &Options) -> ExposureColumns {
        use columns::Field;
        let layout = columns::Layout::new(Kind::Exposures, options, names.to_vec());
        let [time, unit, variant, experiment] =
            [Field::Time, Field::Unit, Field::Name, Field::Experiment]
                .map(|field| layout.column(field));
        ExposureColumns {
            time,
            unit,
            variant,
            experiment,
        }
    }
}

/// Like [`read_with`], and also passes the other columns of each row.
pub fn read_with_attributes(
    kind: Kind,
    source: &mut dyn Read,
    options: &Options,
    table: &holdfast_tabular::Options,
    on_row: &mut Each<'_>,
) -> Result<Summary, Fault> {
    let options = &options.merged(table);
    options.check().map_err(Fault::of_file)?;
    let mut input = holdfast_tabular::open(source, table).map_err(unreadable)?;
    input.fill_to(LOOK_AHEAD).map_err(unreadable)?;

    if json::is_json(input.text()) {
        table.reject(&["delimiter"], "JSON").map_err(unreadable)?;
        return scan(json::Json::new(kind, options), input, options, on_row);
    }
    match csv::Csv::open(kind, options, table.delimiter, &mut input)? {
        Some(csv) => scan(csv, input, options, on_row),
        None => Ok(Summary::default()),
    }
}

/// Infers formats from the start of the input, then reads all of it.
fn scan<S: Scanner>(
    mut scanner: S,
    mut input: Window<'_>,
    options: &Options,
    on_row: &mut Each<'_>,
) -> Result<Summary, Fault> {
    let mut survey = Survey::new(options)?;
    let mut scout = scanner.clone();
    // The second pass hits the same error, after delivering the rows before it.
    let _ = scout.scan(input.text(), input.ending(), &mut survey);
    scanner.learn(scout);
    let mut rows = Rows::new(survey, options.on_error, on_row);
    loop {
        let used = scanner.scan(input.text(), input.ending(), &mut rows)?;
        if input.ending() == Ending::Final {
            let note = input.guessed_encoding().map(|encoding| {
                format!(
                    "The file is not UTF-8, and is decoded as {}.",
                    encoding.name()
                )
            });
            return rows.finish(note.as_deref());
        }
        input.consume(used);
        input.fill().map_err(unreadable)?;
    }
}

/// Parses a timestamp in any supported format into microseconds since 1970.
pub fn parse_time(text: &str, options: &Options) -> Result<i64, String> {
    let mut times = times::Times::new(options).map_err(|error| error.to_string())?;
    times
        .read(holdfast_tabular::trim(text), &zones::HeaderZone::None, 0)
        .map_err(|error| error.to_string())
}

/// Formats microseconds since 1970 as RFC 3339 in UTC, omitting a zero fraction.
pub fn format_time(micros: i64) -> String {
    use jiff::Timestamp;
    let nearest = if micros < 0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    };
    Timestamp::from_microsecond(micros)
        .unwrap_or(nearest)
        .to_string()
}
