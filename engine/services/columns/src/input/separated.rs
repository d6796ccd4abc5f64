//! CSV, and the lines with tabs and backslashes that PostgreSQL and ClickHouse use.

use super::records::{Cell, MAX_ROW_BYTES, Record, Records};
use encoding_rs::WINDOWS_1252;
use holdfast_columnar::sql::{Dialect, ErrorKind, Result};
use std::{
    borrow::Cow,
    io::{BufRead, Read},
};

#[derive(Clone, Debug)]
pub(super) struct Syntax {
    pub delimiter: u8,
    /// The cell without quotes that stands for null.
    pub null: String,
    /// True for CSV. Otherwise backslashes escape.
    pub has_quotes: bool,
    /// True for the files of people: spaces around cells and empty rows do not count, and the encoding may be Windows'.
    pub is_lenient: bool,
    /// True if `\N` is a null, too.
    pub has_escaped_null: bool,
    /// The system whose escapes and end marker are read.
    pub dialect: Dialect,
    /// The number of cells in a row, once it is known.
    pub width: Option<usize>,
}

pub(super) struct Separated<'a> {
    input: Box<dyn BufRead + 'a>,
    pub syntax: Syntax,
    line: u64,
    bytes: Vec<u8>,
    /// A header that may come again, where files were joined.
    pub header: Option<String>,
    /// True if spaces around a cell are part of it, even in a lenient syntax.
    pub keeps_spaces: bool,
    /// True if empty rows are read, even in a lenient syntax.
    pub keeps_empty_rows: bool,
}

/// Decodes UTF-8, or else Windows-1252.
pub(super) fn decoded(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map_or_else(
        |_| WINDOWS_1252.decode_without_bom_handling(bytes).0,
        Cow::Borrowed,
    )
}

impl<'a> Separated<'a> {
    pub fn new(input: Box<dyn BufRead + 'a>, syntax: Syntax) -> Separated<'a> {
        Separated {
            input,
            syntax,
            line: 0,
            bytes: Vec::new(),
            header: None,
            keeps_spaces: false,
            keeps_empty_rows: false,
        }
    }

    /// Adds a line to the bytes. Returns false at the end.
    fn read_line(&mut self, began: u64) -> Result<bool> {
        let room = (MAX_ROW_BYTES + 1).saturating_sub(self.bytes.len()) as u64;
        let read = (&mut self.input)
            .take(room)
            .read_until(b'\n', &mut self.bytes)?;
        self.line += 1;
        match self.bytes.len() > MAX_ROW_BYTES {
            true => Err(ErrorKind::Limit.because(format!(
                "line {began}: the row has more than {MAX_ROW_BYTES} bytes; is a quote not closed?"
            ))),
            false => Ok(read > 0),
        }
    }

    /// True if a quote is open after the bytes from `from` on. `is_open` tells whether one is open before them.
    fn ends_within_quotes(&self, from: usize, mut is_open: bool) -> bool {
        let mut closed_at = None;
        for at in memchr::memchr_iter(b'"', &self.bytes[from..]).map(|at| from + at) {
            let before = self.bytes[..at]
                .iter()
                .rev()
                .find(|byte| **byte != b' ' || self.syntax.delimiter == b' ');
            if is_open {
                (is_open, closed_at) = (false, Some(at));
            } else {
                is_open = closed_at.is_some_and(|closed| closed + 1 == at)
                    || before.is_none_or(|before| *before == self.syntax.delimiter);
            }
        }
        is_open
    }

    fn plain(&self, text: &str, record: &mut Record) -> Cell {
        let text = if self.syntax.is_lenient && !self.keeps_spaces {
            text.trim()
        } else {
            text
        };
        match text == self.syntax.null || self.syntax.has_escaped_null && text == "\\N" {
            true => Cell::Null,
            false => Cell::Plain(record.add(text)),
        }
    }

    fn cut_csv(&self, mut rest: &str, record: &mut Record) {
        let delimiter = self.syntax.delimiter;
        let next = |text: &str| {
            text.bytes()
                .position(|byte| byte == delimiter)
                .unwrap_or(text.len())
        };
        loop {
            let Some(mut quoted) = rest
                .trim_start_matches(if delimiter == b' ' { '\0' } else { ' ' })
                .strip_prefix('"')
            else {
                let end = next(rest);
                let cell = self.plain(&rest[..end], record);
                record.cells.push(cell);
                match rest.get(end + 1..) {
                    Some(after) => rest = after,
                    None => return,
                }
                continue;
            };
            let start = record.text.len();
            while let Some((text, after)) = quoted.split_once('"') {
                record.add(text);
                quoted = after;
                let Some(after) = after.strip_prefix('"') else {
                    break;
                };
                record.add("\"");
                quoted = after;
            }
            let end = next(quoted);
            if !quoted[..end].trim().is_empty() {
                record.fault = Some(format!(
                    "text follows the closing quote of cell {}; a quote within quotes must be written twice",
                    record.cells.len() + 1
                ));
            }
            record.cells.push(Cell::Plain(start..record.text.len()));
            match quoted.get(end + 1..) {
                Some(after) => rest = after,
                None => return,
            }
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

    /// True if the bytes end with a line break that a backslash makes part of a value.
    fn ends_with_escaped_newline(&self) -> bool {
        let line = self.bytes.strip_suffix(b"\n").unwrap_or_default();
        line.iter().rev().take_while(|byte| **byte == b'\\').count() % 2 == 1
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
                "; a value with the separator in it needs quotes"
            } else {
                ""
            };
            record.fault = Some(format!(
                "it has {} values, and there are {width} columns{advice}",
                record.cells.len()
            ));
        }
    }
}

impl Records for Separated<'_> {
    fn next(&mut self, record: &mut Record) -> Result<bool> {
        loop {
            record.clear(self.line + 1);
            self.bytes.clear();
            if !self.read_line(record.line)? {
                return Ok(false);
            }
            if self.bytes.starts_with("\u{feff}".as_bytes())
                && (self.line == 1 || self.syntax.is_lenient)
            {
                self.bytes.drain(..3);
            }
            let (mut from, mut is_open) = (0, false);
            while self.syntax.has_quotes && self.ends_within_quotes(from, is_open) {
                (from, is_open) = (self.bytes.len(), true);
                if !self.read_line(record.line)? {
                    // Nobody can tell where the rows after it begin, so it cannot be skipped.
                    return Err(ErrorKind::Value
                        .because(format!("line {}: a quote is not closed", record.line)));
                }
            }
            while !self.syntax.has_quotes
                && self.ends_with_escaped_newline()
                && self.read_line(record.line)?
            {}

            let bytes = self.bytes.strip_suffix(b"\n").unwrap_or(&self.bytes);
            let line = decoded(bytes.strip_suffix(b"\r").unwrap_or(bytes));
            match &line {
                Cow::Owned(_) if !self.syntax.is_lenient => {
                    record.fault = Some("it is not UTF-8".into())
                }
                Cow::Borrowed("\\.")
                    if !self.syntax.is_lenient && self.syntax.dialect == Dialect::Postgres =>
                {
                    return Ok(false);
                }
                _ if self.syntax.has_quotes => self.cut_csv(&line, record),
                _ => self.cut_escaped(&line, record),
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
