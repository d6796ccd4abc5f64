//! CSV, and the tab-separated format with backslash escapes that PostgreSQL and ClickHouse use.

use super::{
    records::{Cell, Record, Records},
    table_error,
};
use holdfast_sql::{Dialect, Result};
use holdfast_tabular::{Form, Reader, Splitter};
use holdfast_text::Window;

#[derive(Clone, Debug)]
pub(super) struct Syntax {
    pub delimiter: u8,
    /// The unquoted string that represents null.
    pub null: String,
    /// Whether the format uses CSV quoting rather than backslash escapes.
    pub has_quotes: bool,
    /// Whether to ignore spaces around cells and empty rows, as needed for hand-edited files.
    pub is_lenient: bool,
    /// Whether `\N` also represents null.
    pub has_escaped_null: bool,
    /// The dialect, which determines the escapes and the end-of-data marker.
    pub dialect: Dialect,
    /// The number of cells in a row, once it is known.
    pub width: Option<usize>,
}

pub(super) struct Separated<'a> {
    reader: Reader<'a>,
    pub syntax: Syntax,
    /// The header, which is skipped if it recurs in concatenated files.
    pub header: Option<String>,
    /// Whether spaces around a cell are preserved even in lenient mode.
    pub keeps_spaces: bool,
    /// Whether empty rows are returned even in lenient mode.
    pub keeps_empty_rows: bool,
    /// The indexes of the cells in which the null string is null even in quotes.
    pub forced_null: Vec<usize>,
    /// The indexes of the cells in which the null string is text even without quotes.
    pub forced_not_null: Vec<usize>,
}

impl<'a> Separated<'a> {
    pub fn new(input: Window<'a>, syntax: Syntax) -> Separated<'a> {
        let splitter = if syntax.is_lenient {
            Splitter::lenient(syntax.delimiter)
        } else {
            Splitter::strict(syntax.delimiter)
        };
        Separated {
            reader: Reader::new(input, splitter),
            syntax,
            header: None,
            keeps_spaces: false,
            keeps_empty_rows: false,
            forced_null: Vec::new(),
            forced_not_null: Vec::new(),
        }
    }

    fn plain(&self, text: &str, record: &mut Record) -> Cell {
        let text = if self.syntax.is_lenient && !self.keeps_spaces {
            text.trim()
        } else {
            text
        };
        if text == self.syntax.null || self.syntax.has_escaped_null && text == "\\N" {
            Cell::Null
        } else {
            Cell::Plain(record.add(text))
        }
    }

    fn take_csv(&self, record: &mut Record) {
        for written in self.reader.cells() {
            if written.form == Form::Broken {
                record.fault = Some(format!(
                    "unexpected text after the closing quote of field {}; a quote inside a quoted field must be doubled",
                    record.cells.len() + 1
                ));
            }
            let index = record.cells.len();
            let cell = match written.form {
                Form::Bare if self.forced_not_null.contains(&index) => {
                    Cell::Plain(record.add(written.text))
                }
                Form::Bare => self.plain(written.text, record),
                _ if self.forced_null.contains(&index) => self.plain(&written.unescaped(), record),
                _ => Cell::Plain(record.add(&written.unescaped())),
            };
            record.cells.push(cell);
        }
    }

    fn cut_escaped(&self, line: &str, record: &mut Record) {
        let mut is_escaped = false;
        let cells = line.split(|character| {
            let is_delimiter = !is_escaped && character == char::from(self.syntax.delimiter);
            is_escaped = !is_escaped && character == '\\';
            is_delimiter
        });

        for text in cells {
            let cell = if text == self.syntax.null {
                Cell::Null
            } else if !text.contains('\\') {
                Cell::Plain(record.add(text))
            } else {
                match self.syntax.dialect.unescape(text) {
                    Ok(text) => Cell::Plain(record.add(&text)),
                    Err(error) => {
                        record.fault = Some(error.message);
                        return;
                    }
                }
            };
            record.cells.push(cell);
        }
    }

    fn check_width(&self, record: &mut Record) {
        let Some(width) = self
            .syntax
            .width
            .filter(|width| *width != record.cells.len() && record.fault.is_none())
        else {
            return;
        };
        let has_more = (width..record.cells.len())
            .any(|at| record.get(at).is_some_and(|text| !text.is_empty()));
        if has_more || record.cells.len() < width || !self.syntax.is_lenient {
            let advice = if has_more && self.syntax.has_quotes {
                "; quote values that contain the delimiter"
            } else {
                ""
            };
            record.fault = Some(format!(
                "the row has {} values, expected {width}{advice}",
                record.cells.len()
            ));
        }
    }
}

impl Records for Separated<'_> {
    fn next(&mut self, record: &mut Record) -> Result<bool> {
        loop {
            let advanced = if self.syntax.has_quotes {
                self.reader.advance()
            } else {
                self.reader.advance_escaped_line()
            };
            if !advanced.map_err(table_error)? {
                return Ok(false);
            }

            record.clear(self.reader.line());
            let text = self.reader.text();
            let line = text.strip_suffix('\n').unwrap_or(text);
            match line.strip_suffix('\r').unwrap_or(line) {
                "\\." if !self.syntax.is_lenient && self.syntax.dialect == Dialect::Postgres => {
                    return Ok(false);
                }
                line if !self.syntax.has_quotes => self.cut_escaped(line, record),
                // PostgreSQL and ClickHouse do not treat a bare carriage return as the end of a row either.
                _ if !self.syntax.is_lenient && text.ends_with('\r') => {
                    record.fault =
                        Some("a value that contains a carriage return must be quoted".into());
                }
                _ => self.take_csv(record),
            }
            if !self.syntax.is_lenient
                || (self.keeps_empty_rows || record.filled().next().is_some())
                    && self.header.as_ref() != Some(&record.text)
                    && record.text != "\x1a"
            {
                self.check_width(record);
                return Ok(true);
            }
        }
    }
}
