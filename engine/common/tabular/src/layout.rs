//! Detects the separator and the header of a table.

use crate::{Cell, Extent, Form, Mark, Row, Rows, Splitter, is_blank, number};
use holdfast_text::Ending;

/// The number of non-empty rows sampled to detect the separator and the header.
const SAMPLE: usize = 50;

/// The candidate separators of a file.
#[derive(Clone, Copy, Debug)]
pub struct Separators {
    requested: Option<u8>,
    declared: Option<u8>,
}

/// The first row of a text, split at one separator.
#[derive(Clone, Debug)]
pub struct Split<'a> {
    /// The separator.
    pub separator: u8,
    /// The trimmed cells.
    pub cells: Vec<Cell<'a>>,
    /// The extent of the row.
    pub extent: Extent,
}

impl Separators {
    /// Uses only the `requested` separator if given, otherwise all common ones.
    pub fn new(requested: Option<u8>) -> Separators {
        Separators {
            requested,
            declared: None,
        }
    }

    /// Adds the separator that a line such as `sep=;` declares. Returns false for any other line.
    pub fn declare(&mut self, line: &str) -> bool {
        let line = line.trim_start_matches(['\u{FEFF}', '"']);
        let Some((word, rest)) = line.split_at_checked(4) else {
            return false;
        };
        let is_declaration = word.eq_ignore_ascii_case("sep=")
            && rest.starts_with(|c: char| c.is_ascii() && !"\"\r\n".contains(c))
            && is_empty_line(&rest[1..]);
        if is_declaration {
            self.declared = rest.bytes().next();
        }
        is_declaration
    }

    /// Returns the candidates in order of increasing preference, so a single-column file gets a separator that is rare
    /// in text.
    fn all(self) -> Vec<u8> {
        match self.requested {
            Some(requested) => vec![requested],
            None => b"|,;\t".iter().copied().chain(self.declared).collect(),
        }
    }

    /// Splits the first row of `text` with each candidate separator, in order of increasing preference.
    pub fn split(self, text: &str) -> impl DoubleEndedIterator<Item = Split<'_>> {
        self.all().into_iter().filter_map(move |separator| {
            let mut cells = Vec::new();
            let split = Splitter::lenient(separator).row(text, Ending::Final, &mut cells);
            Some(Split {
                extent: split.ok().filter(|extent| !extent.has_open_quote)?,
                separator,
                cells,
            })
        })
    }
}

/// Returns whether a line has only empty cells, or is a horizontal rule such as `---+---`.
pub fn is_empty_line(line: &str) -> bool {
    line.chars()
        .all(|c| is_blank(c) || ",;|\"-+=:\0".contains(c))
}

/// A candidate header line.
#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    /// The 1-based line number.
    pub number: u64,
    /// The byte offset of the line.
    pub offset: usize,
    /// The text of the line, without the line break.
    pub text: &'a str,
    /// The text from the start of the line onward, because a quoted name may span lines.
    pub rest: &'a str,
    /// The candidate separators.
    pub separators: Separators,
}

impl<'a> Line<'a> {
    /// Splits the row that starts on this line with each candidate separator, in order of increasing preference.
    pub fn splits(self) -> impl DoubleEndedIterator<Item = Split<'a>> {
        self.separators.split(self.rest)
    }
}

/// Returns the first lines that are neither empty nor `sep=`, for an importer that recognises the header by its names.
pub fn top_lines(text: &str, mut separators: Separators) -> impl Iterator<Item = Line<'_>> {
    let mut offset = 0;
    let lines = (1..).map_while(move |number| {
        let rest = text.get(offset..).filter(|rest| !rest.is_empty())?;
        let end = rest.find(['\n', '\r']).unwrap_or(rest.len());
        let is_content = !separators.declare(&rest[..end]) && !is_empty_line(&rest[..end]);
        let line = Line {
            number,
            offset,
            text: &rest[..end],
            rest,
            separators,
        };
        offset += end + 1 + usize::from(rest[end..].starts_with("\r\n"));
        Some(is_content.then_some(line))
    });
    lines.flatten().take(SAMPLE)
}

/// The layout of a table with arbitrary column names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The separator that gives the most rows the same number of cells.
    pub separator: u8,
    /// The most common number of cells per row.
    pub width: usize,
    /// The first line after a `sep=` line, or else 1.
    pub start: u64,
    /// The line numbers of the titles above the header.
    pub titles: Vec<u64>,
    /// The first line after the titles. It is the header, if the table has one.
    pub header: u64,
}

impl Layout {
    /// Detects the layout from the beginning of a text.
    pub fn detect(text: &str, requested: Option<u8>) -> Layout {
        let mut separators = Separators::new(requested);
        let first = top_lines(text, separators).next();
        separators = first.map_or(separators, |line| line.separators);
        let start = first
            .filter(|_| separators.declared.is_some())
            .map_or(1, |line| line.number);

        let sample = |separator| {
            let rows = Rows::new(text, separator);
            let rows = rows.filter(|row| row.line >= start && !row.is_empty());
            (separator, rows.take(SAMPLE).collect::<Vec<_>>())
        };
        let samples = separators.all().into_iter().map(sample);
        let best = samples.max_by_key(|(_, rows)| usual_width(rows));
        let (mut separator, mut rows) = best.expect("there is a separator");
        if requested.is_none() && separator == b',' && is_column_of_decimals(&rows) {
            (separator, rows) = sample(b';');
        }

        let (_, width) = usual_width(&rows);
        let is_title = |row: &Row<'_>| {
            let is_sparse = width > 1 && row.filled() * 2 <= width && !row.cells[0].text.is_empty();
            row.cells.len() + 1 < width
                || is_sparse && (width > 2 || row.cells.len() == 1 || rows.len() > 2)
        };
        let is_header = |row: &Row<'_>| row.extent.has_open_quote || !is_title(row);
        let titles = rows.iter().position(is_header).unwrap_or(0);
        Layout {
            separator,
            width,
            start,
            titles: rows[..titles].iter().map(|row| row.line).collect(),
            header: rows.get(titles).map_or(start, |row| row.line),
        }
    }
}

/// Returns the most common row width, as (number of rows, width).
fn usual_width(rows: &[Row<'_>]) -> (usize, usize) {
    let is_intact = |row: &&Row<'_>| {
        !row.extent.has_open_quote && row.cells.iter().all(|cell| cell.form != Form::Broken)
    };
    let intact: Vec<_> = rows
        .iter()
        .filter(is_intact)
        .map(|row| row.cells.len())
        .collect();
    let count = |width| intact.iter().filter(|other| **other == width).count();

    let widths = rows.iter().map(|row| row.cells.len());
    let usual = widths
        .filter(|width| *width > 1)
        .map(|width| (count(width), width))
        .max();
    usual
        .filter(|(rows, _)| *rows >= count(1))
        .unwrap_or((0, 1))
}

/// Returns whether the rows are a single column: one name above numbers such as 1,5 and 2,5.
fn is_column_of_decimals(rows: &[Row<'_>]) -> bool {
    let is_number = |row: &Row<'_>| {
        let cells: Vec<_> = row.cells.iter().map(|cell| cell.text).collect();
        number(&cells.join(","), Mark::Comma).is_some()
    };
    matches!(rows, [name, below @ ..] if name.cells.len() == 1 && below.iter().all(is_number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_separator_and_the_header_are_detected() {
        for (text, separator, header) in [
            ("a, b, c\n1, \"Müller, A\", 2\n3, \"Roe, B\", 4", b',', 1),
            ("Sales, 2026;;\n;;\na;b;c\n1,5;2,5;3", b';', 3),
            ("sep=:\na:b\n1:2", b':', 2),
            ("amount\n1,5\n2,5", b';', 1),
            ("\"open", b'\t', 1),
        ] {
            let layout = Layout::detect(text, None);
            assert_eq!((layout.separator, layout.header), (separator, header));
        }
    }
}
