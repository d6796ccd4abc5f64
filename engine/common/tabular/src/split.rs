//! Splits text into rows and cells.
//!
//! Unlike the `csv` crate, it allows spaces before a quote, and reports a quote that is never closed, which would swallow the rest of the
//! file.

use holdfast_text::{Ending, is_invisible};
use std::{borrow::Cow, ops::Range};

/// A cell as it is written, without its outer quotes.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Cell<'a> {
    /// Its text, which is not trimmed.
    pub text: &'a str,
    /// Its quoting.
    pub form: Form,
}

/// The way in which a cell is quoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// It has no quotes around it.
    Bare,
    /// It is quoted.
    Quoted,
    /// It is quoted, and has doubled quotes within.
    Escaped,
    /// Text follows its closing quote. The cell has all of it, with the quotes.
    Broken,
}

impl<'a> Cell<'a> {
    /// Returns the text with single quotes for doubled ones.
    #[inline]
    pub fn unescaped(self) -> Cow<'a, str> {
        match self.form {
            Form::Escaped => self.text.replace("\"\"", "\"").into(),
            _ => self.text.into(),
        }
    }
}

/// The extent of a row.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Extent {
    /// Its bytes, with its line break.
    pub length: usize,
    /// The number of its lines.
    pub lines: u64,
    /// True if a [`Form::Broken`] cell spans lines: its quote is not closed, and it has swallowed further rows.
    pub has_open_quote: bool,
}

/// The reason why a text does not begin with a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stop {
    /// The row goes on beyond the window.
    More,
    /// A quote is open at the end of the text.
    OpenQuote,
}

/// A dialect of CSV. Rows end with LF, CRLF or CR.
#[derive(Clone, Copy, Debug)]
pub struct Splitter {
    separator: u8,
    is_lenient: bool,
}

impl Splitter {
    /// For files that people save: a row may begin with a byte order mark, and `="007"` is a quoted cell. The separator is ASCII.
    #[inline]
    pub fn lenient(separator: u8) -> Splitter {
        Splitter {
            separator,
            is_lenient: true,
        }
    }

    /// For the CSV of database protocols. The separator is ASCII.
    pub fn strict(separator: u8) -> Splitter {
        Splitter {
            separator,
            is_lenient: false,
        }
    }

    /// Splits off the first row, and returns its cells without the blanks around them.
    #[inline(always)]
    pub fn row<'a>(
        self,
        text: &'a str,
        ending: Ending,
        cells: &mut Vec<Cell<'a>>,
    ) -> Result<Extent, Stop> {
        cells.clear();
        self.scan(text, ending, |range, form| {
            let text = trim(&text[range]);
            cells.push(Cell { text, form });
        })
    }

    /// Splits off the first row, and passes the range of each cell to `push`.
    #[inline(always)]
    pub(crate) fn scan(
        self,
        text: &str,
        ending: Ending,
        mut push: impl FnMut(Range<usize>, Form),
    ) -> Result<Extent, Stop> {
        let bytes = text.as_bytes();
        let mut extent = Extent {
            lines: 1,
            ..Extent::default()
        };
        let mut start = 0;
        while self.is_lenient && bytes[start..].starts_with("\u{FEFF}".as_bytes()) {
            start += 3;
        }

        loop {
            let mut at = start;
            while bytes.get(at) == Some(&b' ') && self.separator != b' ' {
                at += 1;
            }
            let quoted = match bytes[at..] {
                [b'"', ..] => Some(self.quoted(text, at, ending)?),
                // Exports for Excel write `="007"` to keep the digits. Any other formula is a bare cell.
                [b'=', b'"', ..] if self.is_lenient => self
                    .quoted(text, at + 1, ending)
                    .ok()
                    .filter(|cell| cell.form != Form::Broken && cell.breaks == 0),
                _ => None,
            };

            let end = match quoted {
                Some(cell) => {
                    extent.lines += cell.breaks;
                    extent.has_open_quote |= cell.form == Form::Broken && cell.breaks > 0;
                    push(cell.range, cell.form);
                    cell.end
                }
                None => {
                    let end = find(bytes, at, self.separator);
                    push(start..end, Form::Bare);
                    end
                }
            };
            extent.length = match bytes[end..] {
                [byte, ..] if byte == self.separator => {
                    start = end + 1;
                    continue;
                }
                [] | [b'\r'] if ending == Ending::Open => return Err(Stop::More),
                [] => end,
                [b'\r', b'\n', ..] => end + 2,
                _ => end + 1,
            };
            return Ok(extent);
        }
    }

    /// Reads the cell whose quote is at `start`.
    #[inline]
    fn quoted(self, text: &str, start: usize, ending: Ending) -> Result<Quoted, Stop> {
        let bytes = text.as_bytes();
        let mut close = start + 1;
        let mut form = Form::Quoted;
        let mut breaks = 0;
        loop {
            close = find(bytes, close, b'"');
            match bytes[close..] {
                [] if ending == Ending::Open => return Err(Stop::More),
                [] => return Err(Stop::OpenQuote),
                [b'"', b'"', ..] => (close, form) = (close + 2, Form::Escaped),
                [b'"', ..] => break,
                [b'\r', b'\n', ..] => close += 1,
                _ => (close, breaks) = (close + 1, breaks + 1),
            }
        }

        let end = match bytes.get(close + 1) {
            Some(byte) if *byte == self.separator => close + 1,
            _ => find(bytes, close + 1, self.separator),
        };
        let mut range = start + 1..close;
        if !trim(&text[close + 1..end]).is_empty() {
            (range, form) = (start..end, Form::Broken);
        }
        Ok(Quoted {
            range,
            form,
            breaks,
            end,
        })
    }
}

/// A cell that begins with a quote.
struct Quoted {
    range: Range<usize>,
    form: Form,
    /// The number of line breaks in it.
    breaks: u64,
    /// The position of the separator or line break after it.
    end: usize,
}

/// Returns the position of the next `wanted`, CR or LF, or else the end. It compares eight bytes at a time, since cells are too short for
/// a call of `memchr` to pay.
#[inline(always)]
fn find(bytes: &[u8], mut at: usize, wanted: u8) -> usize {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    while let Some(chunk) = bytes[at..].first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let matches = |byte: u8| {
            let difference = word ^ ONES.wrapping_mul(u64::from(byte));
            difference.wrapping_sub(ONES) & !difference
        };
        let found = (matches(wanted) | matches(b'\n') | matches(b'\r')) & (ONES << 7);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    let rest = bytes[at..]
        .iter()
        .position(|byte| [wanted, b'\n', b'\r'].contains(byte));
    rest.map_or(bytes.len(), |length| at + length)
}

/// Returns true for a character that means nothing around a cell. Old programs end a file with Ctrl-Z.
pub fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_invisible(c) || c == '\u{1A}'
}

/// Removes the blanks around a cell.
#[inline]
pub fn trim(cell: &str) -> &str {
    match cell.as_bytes() {
        [] | [b'!'..=b'~'] | [b'!'..=b'~', .., b'!'..=b'~'] => cell,
        _ => cell.trim_matches(is_blank),
    }
}

/// Counts the line breaks of a text: LF, CRLF and CR.
pub fn line_breaks(text: &[u8]) -> u64 {
    let ends_line = |at: &usize| text[*at] == b'\n' || text.get(at + 1) != Some(&b'\n');
    memchr::memchr2_iter(b'\n', b'\r', text)
        .filter(ends_line)
        .count() as u64
}
