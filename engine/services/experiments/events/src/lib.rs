//! Reads files of exposures and events as people export them.
//!
//! [`read`] streams a file of any size in constant memory. It reads a row right, or refuses it with its line and the reason. The notes
//! of the [`Summary`] tell of its guesses.
//!
//! - **Formats.** CSV with `,`, `;`, tab or `|`; xlsx; JSON lines; a JSON array, alone or under `events`, `exposures` or `batch`.
//!   [`holdfast_tabular`] unpacks and decodes the file. Titles and empty rows are passed over, and a further header sets the
//!   columns anew. A row with more cells than the header is refused.
//! - **Columns.** [`Options::columns`] decides first, then a ranked list of the usual names. `id` is the unit if no other column is. A
//!   member of an inner JSON object has a name such as `properties.value`.
//! - **Times.** A zone in the cell comes first, then one in the header, then [`Options::time_zone`], then UTC. A local time that occurs
//!   twice is the earlier one, and one that the clocks skip has the offset before the change. The size of a number tells whether it counts
//!   a spreadsheet's days, or seconds, milliseconds, microseconds or nanoseconds since 1970. Years are from 1990 to 2200.
//! - **Day and month, point and comma.** The options decide, or else the cells in the first 4 MiB that have only one reading. A cell that
//!   stays ambiguous or contradicts them is refused. Without such evidence `02.03.2026` begins with the day, and `1.234` has a decimal
//!   point, except between semicolons. All values of a file have one currency.
//! - **Missing cells.** An empty cell and words such as `NULL`, `\N` or `NaN` refuse the row as its time, unit or name, and are `None`
//!   elsewhere. `none` may name a variant or an event. The id `123.0` is `123`, and `1.23E+11` is refused as damaged.
//! - **Limits.** A text has at most 512 bytes and no control characters, a row at most 1 MiB, and a value at most [`MAX_VALUE`].
//!
//! [`OnError::Skip`] leaves out bad rows. It does not cover damage that hides where the next row begins: a broken quote across lines, a
//! broken JSON array, or a row that is too long.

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

pub use options::{Dates, Decimal, OnError, Options};

use holdfast_tabular::{Ending, Window};
use rows::{Rows, Scanner, Survey};
use std::{
    fmt,
    io::{BufRead, Read},
};

/// The largest size of a value.
pub const MAX_VALUE: f64 = 1e15;
/// The first window has so much text, in which the reader looks for evidence.
const LOOK_AHEAD: usize = 4 << 20;
/// The largest size of a row.
const MAX_ROW: usize = 1 << 20;

/// The two kinds of file of an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Rows with a time, a unit and a variant, and perhaps an experiment and a cluster.
    Exposures,
    /// Rows with a time, a unit and an event, and perhaps a value and an id.
    Events,
}

/// An exposure or an event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Row<'a> {
    /// The line on which it begins, from 1.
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
    /// The number of rows that were taken.
    pub rows: u64,
    /// The number of rows that were left out.
    pub skipped: u64,
    /// The first skipped rows with their reasons, and the guesses that a person should know. There are at most 20.
    pub notes: Vec<String>,
}

/// The reason why a file or a row is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The line, from 1.
    pub line: Option<u64>,
    /// The file's name for the column.
    pub column: Option<String>,
    /// The cause, and often the remedy.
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

/// Reads a file and hands its rows to `each`, in order. An error of `each` is a fault of that row.
///
/// `each` has seen the rows before a fault, so a caller that wants all or nothing must hold them back.
pub fn read(
    kind: Kind,
    source: &mut dyn Read,
    options: &Options,
    each: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<Summary, Fault> {
    read_with(kind, source, options, &Default::default(), each)
}

/// Like [`read`], with the options that all importers share. They take precedence.
pub fn read_with(
    kind: Kind,
    source: &mut dyn Read,
    options: &Options,
    table: &holdfast_tabular::Options,
    each: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<Summary, Fault> {
    let options = &options.merged(table);
    options.check().map_err(Fault::of_file)?;
    let mut input = holdfast_tabular::open(source, table).map_err(unreadable)?;
    input.fill_to(LOOK_AHEAD).map_err(unreadable)?;

    if json::is_json(input.text()) {
        table.reject(&["delimiter"], "JSON").map_err(unreadable)?;
        return scan(json::Json::new(kind, options), input, options, each);
    }
    match csv::Csv::open(kind, options, table.delimiter, &mut input)? {
        Some(csv) => scan(csv, input, options, each),
        None => Ok(Summary::default()),
    }
}

/// Surveys the start of the input for evidence, then reads all of it.
fn scan<S: Scanner>(
    mut scanner: S,
    mut input: Window<'_>,
    options: &Options,
    each: &mut dyn FnMut(&Row<'_>) -> Result<(), String>,
) -> Result<Summary, Fault> {
    let mut survey = Survey::new(options)?;
    let mut scout = scanner.clone();
    // The second pass meets the same fault, after the rows before it.
    let _ = scout.scan(input.text(), input.ending(), &mut survey);
    scanner.learn(scout);
    let mut rows = Rows::new(survey, options.on_error, each);
    loop {
        let used = scanner.scan(input.text(), input.ending(), &mut rows)?;
        if input.ending() == Ending::Final {
            let note = "Bytes that are not valid UTF-8 are decoded as Windows-1252.";
            return Ok(rows.finish(input.has_windows_1252().then_some(note)));
        }
        input.consume(used);
        input.fill().map_err(unreadable)?;
    }
}

/// Reads one time, in any spelling that a file may have, into microseconds since 1970.
pub fn parse_time(text: &str, options: &Options) -> Result<i64, String> {
    let mut times = times::Times::new(options)?;
    times.read(holdfast_tabular::trim(text), &zones::HeaderZone::None, 0)
}

/// Writes microseconds since 1970 as RFC 3339 in UTC, with a fraction only if it is not zero.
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
