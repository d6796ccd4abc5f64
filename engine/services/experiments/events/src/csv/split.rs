//! The division of text into records and cells.

use crate::{
    cells::trim,
    input::{Ending, line_breaks},
};
use std::borrow::Cow;

/// A cell, without its outer quotes.
#[derive(Clone, Copy)]
pub struct Cell<'a> {
    pub text: &'a str,
    pub form: Form,
}

/// The way in which a cell is quoted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    Bare,
    Quoted,
    /// It is quoted, and has doubled quotes within.
    Escaped,
    /// Text follows its closing quote.
    Broken,
}

impl<'a> Cell<'a> {
    pub fn unescaped(self) -> Cow<'a, str> {
        match self.form {
            Form::Escaped => self.text.replace("\"\"", "\"").into(),
            _ => self.text.into(),
        }
    }
}

/// The extent of a record.
pub struct Extent {
    /// Its bytes, with its line break.
    pub length: usize,
    pub lines: u64,
}

/// The reason why a text does not begin with a record.
pub enum Stop {
    /// The record goes on beyond the window.
    More,
    /// A quote is not closed, so the end of the record is unknown.
    OpenQuote,
}

/// Splits off the first record.
#[inline(always)]
pub fn record<'a>(
    text: &'a str,
    separator: u8,
    ending: Ending,
    cells: &mut Vec<Cell<'a>>,
) -> Result<Extent, Stop> {
    cells.clear();
    let bytes = text.as_bytes();
    let (mut at, mut lines) = (0, 1);
    while bytes[at..].starts_with("\u{FEFF}".as_bytes()) {
        at += 3;
    }
    loop {
        while bytes.get(at) == Some(&b' ') {
            at += 1;
        }
        let (cell, end) = if bytes.get(at) == Some(&b'"') {
            quoted(text, at, separator, ending, &mut lines)?
        } else {
            let end = find(bytes, at, separator);
            (
                Cell {
                    text: trim(&text[at..end]),
                    form: Form::Bare,
                },
                end,
            )
        };
        cells.push(cell);
        let length = match bytes[end..] {
            [byte, ..] if byte == separator => {
                at = end + 1;
                continue;
            }
            [] | [b'\r'] if ending == Ending::Open => return Err(Stop::More),
            [] => end,
            [b'\r', b'\n', ..] => end + 2,
            _ => end + 1,
        };
        return Ok(Extent { length, lines });
    }
}

/// Reads the cell whose quote is at `start`, and returns it with its end.
#[inline]
fn quoted<'a>(
    text: &'a str,
    start: usize,
    separator: u8,
    ending: Ending,
    lines: &mut u64,
) -> Result<(Cell<'a>, usize), Stop> {
    let bytes = text.as_bytes();
    let (mut close, mut form, mut has_breaks) = (start + 1, Form::Quoted, false);
    loop {
        close = find(bytes, close, b'"');
        match bytes[close..] {
            [] if ending == Ending::Open => return Err(Stop::More),
            [] => return Err(Stop::OpenQuote),
            [b'"', b'"', ..] => (close, form) = (close + 2, Form::Escaped),
            [b'"', ..] => break,
            _ => (close, has_breaks) = (close + 1, true),
        }
    }
    let end = match bytes.get(close + 1) {
        Some(byte) if *byte == separator => close + 1,
        _ => find(bytes, close + 1, separator),
    };
    if !trim(&text[close + 1..end]).is_empty() {
        if has_breaks {
            return Err(Stop::OpenQuote);
        }
        form = Form::Broken;
    }
    if has_breaks {
        *lines += line_breaks(&bytes[start..close]);
    }
    let inner = if form == Form::Broken {
        &text[start..end]
    } else {
        &text[start + 1..close]
    };
    Ok((
        Cell {
            text: trim(inner),
            form,
        },
        end,
    ))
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
