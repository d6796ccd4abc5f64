//! The rows of a table as a spreadsheet shows them.

use super::{Record, SheetError};
use holdfast_tabular::{Cell, Rows, is_blank};
use unicode_normalization::UnicodeNormalization;

/// Returns the non-empty rows of `text`. Row numbers start at `first`.
pub(super) fn records(
    text: &str,
    separator: u8,
    first: usize,
) -> impl Iterator<Item = Result<Record, SheetError>> {
    let rows = Rows::new(text, separator).zip(first..);
    let records = rows.map(|(row, number)| {
        if row.extent.has_open_quote {
            let cause = "a quote (\") is never closed: close it, or remove it";
            return Err(SheetError::of_row(number, cause));
        }
        Ok(Record {
            number,
            cells: texts(&row.cells),
            width: row.cells.len(),
        })
    });
    records.filter(|record| !matches!(record, Ok(record) if record.cells.is_empty()))
}

/// Returns the text of each cell, without trailing empty cells.
pub(super) fn texts(cells: &[Cell<'_>]) -> Vec<String> {
    let text = |cell: &Cell<'_>| {
        let text = cell.unescaped();
        // `="007"` stops Excel from converting text to a number, and may also appear inside quotes.
        let inner = text
            .strip_prefix("=\"")
            .and_then(|text| text.strip_suffix('"'));
        trim(inner.unwrap_or(&text))
    };
    let mut texts: Vec<String> = cells.iter().map(text).collect();
    while texts.pop_if(|text| text.is_empty()).is_some() {}
    texts
}

/// Trims a cell and normalizes it to NFC, because macOS writes decomposed accents.
fn trim(cell: &str) -> String {
    match cell.trim_matches(|c| is_blank(c) || c == '\0') {
        ascii if ascii.is_ascii() => ascii.to_owned(),
        other => other.nfc().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_escape_separators_and_row_numbers_match_a_spreadsheet() {
        let text = "a, \"b,\"\"\nc\" ,,\n\n,,\n27\" screen,\"Best\" cable,=\"007\"";
        let records = records(text, b',', 1).map(|record| record.expect("a record"));
        let rows: Vec<_> = records
            .map(|row| (row.number, row.cells.join("|")))
            .collect();
        let expected = [(1, "a|b,\"\nc"), (4, "27\" screen|\"Best\" cable|007")];
        assert_eq!(rows, expected.map(|(row, cells)| (row, cells.to_owned())));
    }
}
