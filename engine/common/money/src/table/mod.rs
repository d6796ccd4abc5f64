//! Parsing of tables exported by spreadsheets and banks: cells, header detection, and value formats.

mod cells;
mod dates;
mod numbers;

pub use dates::Day;
pub use numbers::{Currencies, Figure, Marks};

use cells::{records, texts};
use holdfast_tabular::{Options, Rows, Separators, top_lines};

/// The maximum decompressed size of a table, in bytes per line that its shape allows.
const MAX_LINE_BYTES: usize = 512;
/// The number of extra rows allowed for headings, notes and totals.
const MAX_OTHER_ROWS: usize = 1_000;
/// The maximum number of characters of a cell quoted in a message.
const MAX_QUOTED: usize = 60;

/// An error reading a table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}{cause}", self.location())]
pub struct SheetError {
    /// The 1-based row number, as shown in a spreadsheet.
    pub row: Option<usize>,
    /// The column's letters and its header, such as `C (Price)`.
    pub column: Option<String>,
    /// The cause, and the expected input.
    pub cause: String,
}

impl From<holdfast_tabular::Error> for SheetError {
    fn from(error: holdfast_tabular::Error) -> SheetError {
        SheetError::of_file(error.to_string())
    }
}

impl SheetError {
    /// Creates an error that applies to the whole file.
    pub fn of_file(cause: impl Into<String>) -> SheetError {
        SheetError {
            row: None,
            column: None,
            cause: cause.into(),
        }
    }

    /// Creates an error that applies to a whole row.
    pub fn of_row(row: usize, cause: impl Into<String>) -> SheetError {
        SheetError {
            row: Some(row),
            ..SheetError::of_file(cause)
        }
    }

    fn location(&self) -> String {
        match (self.row, &self.column) {
            (Some(row), Some(column)) => format!("row {row}, column {column}: "),
            (Some(row), None) => format!("row {row}: "),
            (None, _) => String::new(),
        }
    }
}

/// A non-empty row.
pub struct Record {
    /// The row number, as shown in a spreadsheet.
    pub number: usize,
    /// The trimmed cells, without trailing empty ones.
    pub cells: Vec<String>,
    /// The number of cells, including trailing empty ones.
    pub width: usize,
}

impl Record {
    /// Returns a cell, unless it is empty or only a dash.
    pub fn get(&self, column: usize) -> Option<&str> {
        let cell = self.cells.get(column).map(String::as_str);
        cell.filter(|cell| !matches!(*cell, "" | "-" | "–" | "—"))
    }

    /// Returns the non-empty cells.
    pub fn filled(&self) -> impl Iterator<Item = &str> {
        (0..self.cells.len()).filter_map(|column| self.get(column))
    }
}

/// The structure that a caller expects of a table.
pub struct Shape {
    /// Counts the known columns in a row. Returns 0 if a required column is missing.
    pub score: fn(&[String]) -> usize,
    /// Returns the name of a missing required column, if the row has other known columns.
    pub missing: fn(&[String]) -> Option<&'static str>,
    /// A description of the required header, for error messages.
    pub header: &'static str,
    /// The maximum number of lines.
    pub max_lines: usize,
    /// The charset of a file whose encoding is not in the options.
    pub charset: holdfast_text::Charset,
}

impl Shape {
    /// Returns the error for a file with too many lines.
    pub fn too_long(&self) -> SheetError {
        let max = self.max_lines;
        SheetError::of_file(format!("the file has more than {max} lines: split it"))
    }
}

/// The rows of a file, split at the header.
pub struct Table {
    /// The rows above the header.
    pub titles: Vec<Record>,
    /// The row that names the columns.
    pub header: Record,
    /// The rows below the header, without comments and repeated headers.
    pub rows: Vec<Record>,
    /// The cell delimiter.
    pub separator: char,
}

impl Table {
    /// Parses a file, choosing the delimiter and header row that match the most known columns.
    ///
    /// Mapped columns are renamed to their field names in the header.
    pub fn read(bytes: &[u8], shape: &Shape, options: &Options) -> Result<Table, SheetError> {
        let limit = (shape.max_lines + MAX_OTHER_ROWS) * MAX_LINE_BYTES;
        let limited = options.with_limit(limit as u64);
        let text = holdfast_tabular::read_as(bytes.to_vec(), &limited, shape.charset)?;
        // Concatenated files contain additional byte order marks.
        let text = text
            .replace("\r\n", "\n")
            .replace('\r', "\n")
            .replace('\u{FEFF}', "");
        // Excel does not count a first line such as `sep=;` as a row.
        let mut separators = Separators::new(options.delimiter);
        let text = match text.split_once('\n') {
            Some((first, rest)) if separators.declare(first) => rest,
            _ => &text,
        };

        let (byte, offset) = find_header(text, separators, shape, options)?;
        let separator = char::from(byte);
        let (above, below) = text.split_at(offset);
        let titles = records(above, byte, 1).collect::<Result<_, _>>()?;
        let mut records = records(below, byte, 1 + Rows::new(above, byte).count());
        let mut header = records.next().expect("the header was found here")?;
        options.check_header(&header.cells)?;

        let mut rows = Vec::new();
        for record in records {
            let record = record?;
            if record.width > header.width && record.cells.len() > header.cells.len() {
                let found = record.cells.len();
                let named = header.cells.len();
                let cause = format!(
                    "the row has {found} cells but the header has {named}: put quotes around values that contain {separator:?}"
                );
                return Err(SheetError::of_row(record.number, cause));
            }
            if rows.len() == shape.max_lines + MAX_OTHER_ROWS {
                return Err(shape.too_long());
            }
            let is_comment = record.cells.len() == 1 && record.cells[0].starts_with("# ");
            if !is_comment && record.cells != header.cells {
                rows.push(record);
            }
        }

        header.cells = fields(&header.cells, options);
        Ok(Table {
            titles,
            header,
            rows,
            separator,
        })
    }

    /// Returns the non-empty cells of a column.
    pub fn column(&self, column: usize) -> impl Iterator<Item = &str> {
        self.rows.iter().filter_map(move |row| row.get(column))
    }

    /// Returns an error whose message is the quoted cell followed by `cause`.
    pub fn error(&self, row: &Record, column: usize, cause: impl AsRef<str>) -> SheetError {
        let cell = row.get(column).map_or("an empty cell".into(), quote);
        let header = self.header.get(column).unwrap_or_default();
        SheetError {
            column: Some(format!("{} ({header})", letters(column))),
            ..SheetError::of_row(row.number, format!("{cell} {}", cause.as_ref()))
        }
    }

    /// Rejects the table as ambiguous if another column has the same name as `column` but different values.
    pub fn reject_duplicate(&self, column: usize) -> Result<(), SheetError> {
        let names = &self.header.cells;
        let is_duplicate = |other: &usize| {
            names[*other].eq_ignore_ascii_case(&names[column])
                && self
                    .rows
                    .iter()
                    .any(|row| row.get(*other) != row.get(column))
        };
        match (0..names.len()).find(is_duplicate) {
            Some(twin) => {
                let cause = format!(
                    "duplicates the name of column {}: rename one of them",
                    letters(column)
                );
                Err(self.error(&self.header, twin, cause))
            }
            None => Ok(()),
        }
    }
}

/// Splits a header into its name and the text in its brackets: `Price (EUR)` into `Price` and `EUR`.
pub fn split_brackets(header: &str) -> (&str, &str) {
    header.split_once(['(', '[']).unwrap_or((header, ""))
}

fn quote(cell: &str) -> String {
    match cell.char_indices().nth(MAX_QUOTED) {
        Some((end, _)) => format!("`{}…`", &cell[..end]),
        None => format!("`{cell}`"),
    }
}

/// Returns the spreadsheet name of a column: A, B, …, Z, AA.
fn letters(column: usize) -> String {
    let last = char::from(b'A' + (column % 26) as u8);
    match column / 26 {
        0 => last.into(),
        rest => format!("{}{last}", letters(rest - 1)),
    }
}

fn fields(header: &[String], options: &Options) -> Vec<String> {
    let fields = header.iter().map(|column| options.field(column).to_owned());
    fields.collect()
}

/// Returns the delimiter and the byte offset of the header.
fn find_header(
    text: &str,
    separators: Separators,
    shape: &Shape,
    options: &Options,
) -> Result<(u8, usize), SheetError> {
    let mut best = None;
    let mut best_score = 0;
    let mut nearest = None;
    let mut widest = 0;
    for line in top_lines(text, separators) {
        for split in line.splits().rev() {
            let names = fields(&texts(&split.cells), options);
            let score = (shape.score)(&names);
            if score > best_score {
                best = Some((split.separator, line.offset));
                best_score = score;
            }
            if names.len() > widest
                && let Some(missing) = (shape.missing)(&names)
            {
                nearest = Some((line.number, missing));
                widest = names.len();
            }
        }
    }
    best.ok_or_else(|| {
        if let Some((row, missing)) = nearest {
            return SheetError::of_file(format!(
                "no header row found: row {row} has no column for {missing}"
            ));
        }
        let found = match text.lines().map(str::trim).find(|line| !line.is_empty()) {
            Some(first) => format!(
                "no header row found (the file begins with {})",
                quote(first)
            ),
            None => "the file is empty".to_owned(),
        };
        SheetError::of_file(format!("{found}: it needs {}", shape.header))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn column_indexes_convert_to_spreadsheet_letters() {
        assert_eq!(
            [0, 25, 26, 701, 702].map(super::letters),
            ["A", "Z", "AA", "ZZ", "AAA"]
        );
    }
}
