//! Splits text into rows and cells.
//!
//! Unlike the `csv` crate, it allows spaces before a quote, counts empty rows, and refuses a quote that is never closed, which
//! would swallow the rest of the file.

use super::{Record, SheetError};
use unicode_normalization::UnicodeNormalization;

/// The rows of a text that are not empty. Its lines end with `\n`.
pub(super) struct Records<'a> {
    rest: &'a str,
    separator: char,
    number: usize,
}

impl<'a> Records<'a> {
    pub fn new(text: &'a str, separator: char) -> Records<'a> {
        Records {
            rest: text,
            separator,
            number: 0,
        }
    }

    fn record(&mut self) -> Result<Record, SheetError> {
        self.number += 1;
        let mut cells = vec![self.cell()?];
        while let Some(rest) = self.rest.strip_prefix(self.separator) {
            self.rest = rest;
            cells.push(self.cell()?);
        }
        self.rest = self.rest.strip_prefix('\n').unwrap_or(self.rest);
        let width = cells.len();
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        Ok(Record {
            number: self.number,
            cells,
            width,
        })
    }

    /// Takes a cell, up to the separator or the end of the row.
    fn cell(&mut self) -> Result<String, SheetError> {
        let start = self
            .rest
            .trim_start_matches(|c| c == ' ' && c != self.separator);
        // `="007"` keeps Excel from taking a text for a number.
        let quoted = start.strip_prefix('"').or(start.strip_prefix("=\""));
        if let Some(quoted) = quoted {
            let Some(end) = closing_quote(quoted) else {
                self.rest = "";
                let cause = "a quote (\") is never closed: close it, or remove it";
                return Err(SheetError::of_row(self.number, cause));
            };
            let (tail, rest) = self.split_at_end(&quoted[end + 1..]);
            if tail.trim().is_empty() {
                self.rest = rest;
                let text = quoted[..end].replace("\"\"", "\"");
                let inner = text
                    .strip_prefix("=\"")
                    .and_then(|text| text.strip_suffix('"'));
                return Ok(trim(inner.unwrap_or(&text)));
            }
        }
        let (text, rest) = self.split_at_end(start);
        self.rest = rest;
        Ok(trim(text))
    }

    fn split_at_end(&self, text: &'a str) -> (&'a str, &'a str) {
        text.split_at(text.find([self.separator, '\n']).unwrap_or(text.len()))
    }
}

impl Iterator for Records<'_> {
    type Item = Result<Record, SheetError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            match self.record() {
                Ok(record) if record.cells.is_empty() => {}
                other => return Some(other),
            }
        }
        None
    }
}

/// Finds the first quote that is not doubled.
fn closing_quote(text: &str) -> Option<usize> {
    let mut at = 0;
    loop {
        at += text[at..].find('"')?;
        if !text[at + 1..].starts_with('"') {
            return Some(at);
        }
        at += 2;
    }
}

/// Trims a cell, and joins letters with the accents that follow them, as macOS writes them.
fn trim(cell: &str) -> String {
    let is_invisible = |c: char| c.is_whitespace() || matches!(c, '\0' | '\u{200B}'..='\u{200F}');
    match cell.trim_matches(is_invisible) {
        ascii if ascii.is_ascii() => ascii.to_owned(),
        other => other.nfc().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_hide_separators_and_rows_are_counted_as_in_a_spreadsheet() {
        let text = "a, \"b,\"\"\nc\" ,,\n\n,,\n27\" screen,\"Best\" cable,=\"007\"";
        let records = Records::new(text, ',').map(|record| record.expect("a record"));
        let rows: Vec<_> = records
            .map(|row| (row.number, row.cells.join("|")))
            .collect();
        let expected = [(1, "a|b,\"\nc"), (4, "27\" screen|\"Best\" cable|007")];
        assert_eq!(rows, expected.map(|(row, cells)| (row, cells.to_owned())));
    }
}
