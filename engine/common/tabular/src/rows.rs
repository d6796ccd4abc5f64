//! Row iteration over in-memory text and over streams.

use crate::{Cell, Error, Extent, Form, Splitter, Stop};
use holdfast_text::{Ending, Window};
use std::{io::BufRead, ops::Range};

/// The maximum size of a row in a stream.
pub const MAX_ROW_BYTES: usize = 32 << 20;
/// The maximum number of cells per row in a stream.
const MAX_CELLS: usize = 1_000_000;

/// A row of in-memory text.
#[derive(Clone, Debug)]
pub struct Row<'a> {
    /// The 1-based line on which the row starts.
    pub line: u64,
    /// The trimmed cells.
    pub cells: Vec<Cell<'a>>,
    /// The extent of the row. With an unclosed quote, it reaches the end of the text.
    pub extent: Extent,
}

impl Row<'_> {
    /// Counts the non-empty cells.
    pub fn filled(&self) -> usize {
        let filled = self.cells.iter().filter(|cell| !cell.text.is_empty());
        filled.count()
    }

    /// Returns whether the row contains only blanks and separators.
    pub fn is_empty(&self) -> bool {
        self.filled() == 0 && !self.extent.has_open_quote
    }
}

/// An iterator over the rows of in-memory text, including empty ones.
pub struct Rows<'a> {
    rest: &'a str,
    splitter: Splitter,
    line: u64,
    /// The number of cells in the previous row.
    width: usize,
}

impl Rows<'_> {
    /// Creates an iterator that splits with [`Splitter::lenient`].
    pub fn new(text: &str, separator: u8) -> Rows<'_> {
        Rows {
            rest: text,
            splitter: Splitter::lenient(separator),
            line: 1,
            width: 0,
        }
    }
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    fn next(&mut self) -> Option<Row<'a>> {
        if self.rest.is_empty() {
            return None;
        }

        let mut cells = Vec::with_capacity(self.width);
        let split = self.splitter.row(self.rest, Ending::Final, &mut cells);
        let extent = split.unwrap_or_else(|_| Extent {
            length: self.rest.len(),
            lines: 1 + crate::line_breaks(self.rest.trim_end().as_bytes()),
            has_open_quote: true,
        });

        let line = self.line;
        self.rest = &self.rest[extent.length..];
        self.line += extent.lines;
        self.width = cells.len();
        Some(Row {
            line,
            cells,
            extent,
        })
    }
}

/// Reads the rows of a stream in bounded memory.
pub struct Reader<'a> {
    window: Window<'a>,
    splitter: Splitter,
    line: u64,
    extent: Extent,
    cells: Vec<(Range<usize>, Form)>,
}

impl<'a> Reader<'a> {
    /// Creates a reader positioned before the first row of the window.
    pub fn new(window: Window<'a>, splitter: Splitter) -> Reader<'a> {
        Reader {
            window,
            splitter,
            line: 1,
            extent: Extent::default(),
            cells: Vec::new(),
        }
    }

    /// Advances to the next row. Returns false at the end of the stream.
    pub fn advance(&mut self) -> Result<bool, Error> {
        let splitter = self.splitter;
        self.advance_by(|text, ending, cells| {
            splitter.scan(text, ending, |range, form| {
                if cells.len() <= MAX_CELLS {
                    cells.push((range, form));
                }
            })
        })
    }

    /// Advances to the next line of a format in which a backslash escapes a line feed. The line is not split into
    /// cells.
    pub fn advance_escaped_line(&mut self) -> Result<bool, Error> {
        self.advance_by(|text, ending, _| {
            let mut extent = Extent::default();
            for end in memchr::memchr_iter(b'\n', text.as_bytes()) {
                let backslashes = text[..end].bytes().rev().take_while(|byte| *byte == b'\\');
                extent.lines += 1;
                if backslashes.count().is_multiple_of(2) {
                    extent.length = end + 1;
                    return Ok(extent);
                }
            }
            extent.length = text.len();
            (ending == Ending::Final)
                .then_some(extent)
                .ok_or(Stop::More)
        })
    }

    fn advance_by(
        &mut self,
        split: impl Fn(&str, Ending, &mut Vec<(Range<usize>, Form)>) -> Result<Extent, Stop>,
    ) -> Result<bool, Error> {
        let last = std::mem::take(&mut self.extent);
        self.window.consume(last.length);
        self.line += last.lines;

        loop {
            let text = self.window.text();
            self.cells.clear();
            if text.is_empty() && self.window.ending() == Ending::Final {
                return Ok(false);
            }
            match split(text, self.window.ending(), &mut self.cells) {
                Ok(extent) if extent.length <= MAX_ROW_BYTES && self.cells.len() <= MAX_CELLS => {
                    self.extent = extent;
                    return Ok(true);
                }
                Err(Stop::More) if text.len() <= MAX_ROW_BYTES => self.window.fill()?,
                Err(Stop::OpenQuote) => return Err(Error::OpenQuote(self.line)),
                _ => return Err(Error::RowTooLong(self.line)),
            }
        }
    }

    /// Returns the 1-based line on which the row starts.
    #[inline]
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Returns the extent of the row.
    #[inline]
    pub fn extent(&self) -> Extent {
        self.extent
    }

    /// Returns the raw text of the row, including its line break.
    #[inline]
    pub fn text(&self) -> &str {
        &self.window.text()[..self.extent.length]
    }

    /// Returns the cells of the row.
    #[inline]
    pub fn cells(&self) -> impl Iterator<Item = Cell<'_>> {
        let row = self.window.text();
        self.cells.iter().map(|(range, form)| Cell {
            text: &row[range.clone()],
            form: *form,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Quoting, RowWriter};
    use rand::{RngExt, SeedableRng, seq::IndexedRandom};
    use std::assert_matches;

    #[test]
    fn quotes_escape_separators_and_unterminated_quotes_are_reported() {
        let text = "a, \"Müller, A\", b\r\"x\r\n\"\"y\",=\"0,7\",=\"a\"&b\n27\" screen,\"Best\" cable\n\"open\n1,\"c\"\n\"end\nz\n";
        let rows: Vec<_> = Rows::new(text, b',')
            .map(|row| {
                let cells: Vec<_> = row.cells.iter().map(|cell| cell.unescaped()).collect();
                let text = (!row.extent.has_open_quote).then(|| cells.join("|"));
                (row.line, text.unwrap_or("open".into()))
            })
            .collect();
        let expected = [
            (1, "a|Müller, A|b"),
            (2, "x\r\n\"y|0,7|=\"a\"&b"),
            (4, "27\" screen|\"Best\" cable"),
            (5, "open"),
            (7, "open"),
        ];
        assert_eq!(rows, expected.map(|(line, text)| (line, text.to_owned())));
    }

    #[test]
    fn rows_round_trip_across_buffer_boundaries() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(60);
        let fragments = [",", "\"", "\n", "\r", " ", "=", "€", "abcdefghijklmnop"];
        let mut cell = || -> String {
            (0..rng.random_range(0..8))
                .map(|_| *fragments.choose(&mut rng).unwrap())
                .collect()
        };
        let rows: Vec<_> = (0..40_000).map(|_| [cell(), cell(), cell()]).collect();
        let mut file = Vec::new();
        for row in &rows {
            let mut writer = RowWriter::new(&mut file, Quoting::Minimal);
            row.iter().for_each(|cell| writer.text(cell));
            writer.end();
        }

        let window = Window::open(&file[..], holdfast_text::Charset::Detect).unwrap();
        let mut reader = Reader::new(window, Splitter::lenient(b','));
        for row in &rows {
            assert!(reader.advance().unwrap());
            assert_eq!(reader.cells().map(Cell::unescaped).collect::<Vec<_>>(), row);
        }
        assert!(!reader.advance().unwrap());
    }

    #[test]
    fn an_endless_row_is_rejected() {
        let window = Window::open(std::io::repeat(b'a'), holdfast_text::Charset::Detect).unwrap();
        let result = Reader::new(window, Splitter::lenient(b',')).advance();
        assert_matches!(result, Err(Error::RowTooLong(1)));
    }
}
