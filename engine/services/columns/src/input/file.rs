//! Reads the raw cells of a CSV or JSON file, for callers that do not need a table.

use super::{
    BoxedRecords, Import, READ_BYTES, Report,
    infer::TypeInference,
    json::Objects,
    layout::{Layout, has_objects, table_layout, window_of},
    packing::unpack,
    records::{Cell, Record, Records},
    separated::Separated,
    table_error,
};
use holdfast_sql::{ErrorKind, Result};
use holdfast_tabular::{Mark, Options, is_missing};
use holdfast_text::Window;
use std::{
    borrow::Cow,
    io::{BufReader, Read},
};

/// The size of the prefix used to detect the layout. It fits a row of 100,000 numbers.
const BEGIN_BYTES: usize = 4 << 20;
/// A delimiter that cannot occur in a line of JSON.
const NO_SEPARATOR: u8 = 0x1f;

/// A raw cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written<'a> {
    /// An empty, null or absent cell.
    Null,
    /// A CSV cell or a JSON string.
    Text(&'a str),
    /// A JSON number, boolean, array or object.
    Json(&'a str),
}

/// Reads a text file row by row.
pub struct TextRows {
    records: BoxedRecords<'static>,
    record: Record,
    /// The column names of a CSV file.
    names: Vec<String>,
    delimiter: Option<u8>,
    has_names: bool,
}

/// Normalizes a number to SQL syntax. The input may have a currency symbol, thousands separators, and parentheses for a
/// negative value.
pub fn number(text: &str, mark: u8) -> Option<Cow<'_, str>> {
    let mark = if mark == b',' {
        Mark::Comma
    } else {
        Mark::Point
    };
    holdfast_tabular::number(text, mark)
}

/// Decompresses and decodes a file, and buffers its beginning.
fn plain(file: Box<dyn Read>) -> Result<Window<'static>> {
    let (magic, file) = holdfast_tabular::peek(file)?;
    let packed = BufReader::with_capacity(READ_BYTES, file);
    let content = unpack(&magic, packed, &Options::default())?;
    let mut text = holdfast_tabular::decode(content, None).map_err(table_error)?;
    text.fill_to(BEGIN_BYTES).map_err(table_error)?;
    Ok(text)
}

/// Returns whether a cell looks like a value rather than a column name.
fn is_value(text: &str) -> bool {
    TypeInference::is_data(text)
        || is_missing(text)
        || text.parse::<f64>().is_ok()
        || ["true", "false"]
            .iter()
            .any(|word| word.eq_ignore_ascii_case(text))
        || text.starts_with('[') && serde_json::from_str::<Vec<serde_json::Value>>(text).is_ok()
}

/// Returns the cells of the first two rows, of which the first may be a header.
fn top(begin: &str, layout: &Layout) -> [Vec<String>; 2] {
    let Layout::Table {
        syntax,
        above,
        header,
        ..
    } = layout
    else {
        return Default::default();
    };
    let mut records = Separated::new(window_of(begin), syntax.clone());
    let mut record = Record::default();
    records.keeps_spaces = true;
    let has_header = header.is_some() || syntax.width == Some(1);
    let mut rows = std::iter::from_fn(|| {
        records.next(&mut record).ok().filter(|is_read| *is_read)?;
        let cells = (0..record.cells.len()).map(|at| record.get(at).unwrap_or_default().to_owned());
        Some(cells.collect::<Vec<_>>())
    })
    .skip(above.saturating_sub(has_header.into()));
    [(); 2].map(|()| rows.next().unwrap_or_default())
}

/// Returns whether the first row is a header, or `None` to leave it to the default detection.
fn is_header([first, second]: &[Vec<String>; 2], expected: &[String]) -> Option<bool> {
    let names = || first.iter().map(|name| name.trim());
    let is_expected = |name: &str| {
        expected
            .iter()
            .any(|own| own.trim().eq_ignore_ascii_case(name))
    };
    // pandas numbers the columns of a data frame without column names, and leaves the index name empty.
    let index = usize::from(names().next() == Some(""));
    let is_numbered = names()
        .skip(index)
        .zip(0..)
        .all(|(name, at): (_, usize)| name == at.to_string())
        && match index {
            0 => first.len() > 2 && second.len() > 2,
            _ => first.len() > 1 && second.first().is_some_and(|cell| !cell.is_empty()),
        };
    if is_numbered || names().any(|name| !is_value(name) && is_expected(name)) {
        return Some(true);
    }
    let is_above_value = |(name, below): (&str, &String)| !is_value(name) && is_value(below.trim());
    let has_values = names().any(|name| !is_missing(name) && is_value(name));
    let is_row = names().all(is_value)
        || has_values && !second.is_empty() && !names().zip(second).any(is_above_value);
    (is_row || is_expected("column_1")).then_some(false)
}

impl TextRows {
    /// Opens a file, detecting its compression, encoding and layout. The first row is a header if it has one of the
    /// `expected` names.
    pub fn open(file: Box<dyn Read>, expected: &[String]) -> Result<TextRows> {
        let text = plain(file)?;
        let begin = text.text();
        if begin.contains('\0') {
            return Err(ErrorKind::Value.because("the file is not CSV, JSON or Parquet"));
        }
        let line = begin.split(['\n', '\r']).next().unwrap_or_default();
        let has_arrays = serde_json::from_str::<Vec<serde_json::Value>>(line).is_ok();
        let lay_out = |has_header| {
            let mut import = Import {
                has_header,
                ..Import::default()
            };
            import.table.delimiter = has_arrays.then_some(NO_SEPARATOR);
            table_layout(&import, begin, None, &mut Report::default())
        };
        if has_objects(begin) {
            return Ok(TextRows {
                records: Box::new(Objects::new(text, Vec::new())),
                record: Record::default(),
                names: Vec::new(),
                delimiter: None,
                has_names: true,
            });
        }
        let top = top(begin, &lay_out(Some(true))?);
        let Layout::Table {
            mut syntax,
            above,
            names,
            header,
        } = lay_out(is_header(&top, expected))?
        else {
            unreachable!("the layout is a table");
        };
        syntax.has_escaped_null = false;
        let has_names = !names
            .iter()
            .zip(1..)
            .all(|(name, at): (_, usize)| *name == format!("column_{at}"));
        let delimiter = Some(syntax.delimiter);
        let mut records = Separated::new(text, syntax);
        for _ in 0..above {
            records.next(&mut Record::default())?;
        }
        // Spaces around cells in the first row indicate padding. Otherwise, spaces are part of the values.
        records.keeps_spaces = top[0].iter().all(|cell| cell.trim() == cell);
        records.header = header;
        records.keeps_empty_rows = true;
        let records = Box::new(records);
        let record = Record::default();
        Ok(TextRows {
            records,
            record,
            names,
            delimiter,
            has_names,
        })
    }

    /// Returns the column names. For JSON, these are the keys seen so far.
    pub fn names(&self) -> &[String] {
        match self.delimiter {
            Some(_) => &self.names,
            None => self.records.names(),
        }
    }

    /// Returns whether the file names its columns. If not, they are called `column_1` and so on.
    pub fn has_names(&self) -> bool {
        self.has_names
    }

    /// Returns the delimiter, or `None` for JSON.
    pub fn delimiter(&self) -> Option<u8> {
        self.delimiter
    }

    /// Advances to the next row. Returns false at the end. A row of empty cells is skipped unless it has one cell per
    /// column.
    pub fn advance(&mut self) -> Result<bool> {
        while self.records.next(&mut self.record)? {
            if !self.is_empty() || self.record.cells.len() == self.names.len() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the row contains only delimiters and spaces.
    pub fn is_empty(&self) -> bool {
        let is_quoted = matches!(&self.record.cells[..], [Cell::Plain(range)] if range.is_empty());
        self.delimiter.is_some() && self.record.text.trim_start().is_empty() && !is_quoted
    }

    /// Returns the line on which the row starts.
    pub fn line(&self) -> u64 {
        self.record.line
    }

    /// Returns the parse error of the row, if it is malformed.
    pub fn fault(&self) -> Option<&str> {
        self.record.fault.as_deref()
    }

    /// Returns a cell of the row.
    pub fn cell(&self, at: usize) -> Written<'_> {
        match (self.record.get(at), self.record.cells.get(at)) {
            (None, _) => Written::Null,
            (Some(text), Some(Cell::Plain(_) | Cell::Nested(_))) if self.delimiter.is_none() => {
                Written::Json(text)
            }
            (Some(text), _) => Written::Text(text),
        }
    }
}
