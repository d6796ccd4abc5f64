//! Splits text into rows and cells.
//!
//! Unlike the `csv` crate, this parser allows spaces before a quote, and reports an unclosed quote instead of consuming
//! the rest of the file.

use holdfast_text::{Ending, is_invisible};
use std::{borrow::Cow, ops::Range};

/// A raw cell, without its outer quotes.
#[derive(Clone, Copy, Debug)]
pub struct Cell<'a> {
    /// The untrimmed text.
    pub text: &'a str,
    /// The quoting style.
    pub form: Form,
}

/// The quoting style of a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Unquoted.
    Bare,
    /// Quoted.
    Quoted,
    /// Quoted, and contains doubled quotes.
    Escaped,
    /// Text follows the closing quote. The cell includes that text and the quotes.
    Broken,
}

impl<'a> Cell<'a> {
    /// Returns the text with each doubled quote replaced by one.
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
pub struct Extent {
    /// The length in bytes, including the line break.
    pub length: usize,
    /// The number of lines.
    pub lines: u64,
    /// Whether a [`Form::Broken`] cell spans lines, meaning that an unclosed quote has consumed later rows.
    pub has_open_quote: bool,
}

/// The reason why a complete row could not be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// The row continues beyond the window.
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
    /// Creates a splitter for user-supplied files: a row may begin with a byte order mark, and `="007"` is a quoted
    /// cell. The separator must be ASCII.
    #[inline]
    pub fn lenient(separator: u8) -> Splitter {
        Splitter {
            separator,
            is_lenient: true,
        }
    }

    /// Creates a splitter for the CSV of database protocols. The separator must be ASCII.
    pub fn strict(separator: u8) -> Splitter {
        Splitter {
            separator,
            is_lenient: false,
        }
    }

    /// Splits off the first row, and stores its trimmed cells in `cells`.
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
                // Exports for Excel write `="007"` to preserve leading zeros. Any other formula is an unquoted cell.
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

    /// Parses the cell whose opening quote is at `start`.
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
                [b'"', b'"', ..] => {
                    close += 2;
                    form = Form::Escaped;
                }
                [b'"', ..] => break,
                [b'\r', b'\n', ..] => close += 1,
                _ => {
                    close += 1;
                    breaks += 1;
                }
            }
        }

        let end = match bytes.get(close + 1) {
            Some(byte) if *byte == self.separator => close + 1,
            _ => find(bytes, close + 1, self.separator),
        };
        let mut range = start + 1..close;
        if !trim(&text[close + 1..end]).is_empty() {
            range = start..end;
            form = Form::Broken;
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
    /// The number of line breaks in the cell.
    breaks: u64,
    /// The offset of the following separator or line break.
    end: usize,
}

/// Returns the offset of the next `needle`, CR or LF, or the length if there is none. Compares eight bytes at a time,
/// because cells are too short to amortize a call to `memchr`.
#[inline(always)]
fn find(bytes: &[u8], mut at: usize, needle: u8) -> usize {
    const ONES: u64 = u64::from_ne_bytes([1; 8]);
    while let Some(chunk) = bytes[at..].first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let matches = |byte: u8| {
            let difference = word ^ ONES.wrapping_mul(u64::from(byte));
            difference.wrapping_sub(ONES) & !difference
        };
        let found = (matches(needle) | matches(b'\n') | matches(b'\r')) & (ONES << 7);
        if found != 0 {
            return at + found.trailing_zeros() as usize / 8;
        }
        at += 8;
    }
    let rest = bytes[at..]
        .iter()
        .position(|byte| [needle, b'\n', b'\r'].contains(byte));
    rest.map_or(bytes.len(), |length| at + length)
}

/// Returns whether `c` is trimmed from cells. This includes Ctrl-Z, a legacy end-of-file marker.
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
