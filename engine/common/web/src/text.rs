//! Text helpers shared by several modules.

use std::borrow::Cow;

/// Returns the value of a hexadecimal digit.
pub fn hex(byte: u8) -> Option<u8> {
    (byte as char).to_digit(16).map(|digit| digit as u8)
}

/// Decodes the percent-escape at the start of `bytes`.
pub fn escaped(bytes: &[u8]) -> Option<u8> {
    match bytes {
        [b'%', high, low, ..] => Some(hex(*high)? << 4 | hex(*low)?),
        _ => None,
    }
}

/// Returns whether `byte` is an unreserved character (RFC 3986, section 2.3).
pub fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~')
}

/// Appends the percent-escape of an octet.
pub fn push_escape(out: &mut String, byte: u8) {
    const DIGITS: [char; 16] = [
        '0', '1', '2', '3', '4', '5', '6', '7', '8', '9', 'A', 'B', 'C', 'D', 'E', 'F',
    ];
    out.push('%');
    out.push(DIGITS[usize::from(byte >> 4)]);
    out.push(DIGITS[usize::from(byte & 15)]);
}

/// Upper-cases percent-escapes, and decodes those of unreserved characters (RFC 3986, sections 6.2.2.1 and 6.2.2.2).
pub fn normalise_escapes(text: &str) -> Cow<'_, str> {
    let Some(first) = text.find('%') else {
        return Cow::Borrowed(text);
    };
    let mut out = String::with_capacity(text.len());
    out.push_str(&text[..first]);
    let mut rest = &text[first..];
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        match escaped(rest.as_bytes()) {
            Some(octet) => {
                // After a stray `%`, a decoded hex digit could form a new escape.
                let is_behind_percent =
                    out.ends_with('%') || out.as_bytes().iter().rev().nth(1) == Some(&b'%');
                let makes_escape = octet.is_ascii_hexdigit() && is_behind_percent;
                if is_unreserved(octet) && !makes_escape {
                    out.push(char::from(octet));
                } else {
                    push_escape(&mut out, octet);
                }
                rest = &rest[3..];
            }
            None => {
                out.push('%');
                rest = &rest[1..];
            }
        }
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// Returns the longest prefix of at most `bytes` bytes that ends on a character boundary.
pub fn prefix(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

/// Returns whether `byte` is whitespace in HTML and CSS.
pub fn is_space(byte: u8) -> bool {
    matches!(byte, b'\t' | b'\n' | b'\x0c' | b'\r' | b' ')
}

/// Trims HTML whitespace.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_ascii() && is_space(c as u8))
}

/// Appends `chunk` to `out`, collapsing whitespace runs and dropping leading whitespace, until `out` has `limit`
/// characters. `chars` tracks the count. The caller must trim a trailing space.
pub fn push_collapsed(out: &mut String, chars: &mut usize, chunk: &str, limit: usize) {
    for c in chunk.chars() {
        if *chars >= limit {
            return;
        }
        if c.is_whitespace() {
            if !out.is_empty() && !out.ends_with(' ') {
                out.push(' ');
                *chars += 1;
            }
        } else {
            out.push(c);
            *chars += 1;
        }
    }
}

/// Returns whether a character only marks where a word may or may not break, like the soft hyphen.
pub fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{2060}' | '\u{feff}')
}

/// A forward-only line and column counter, which resolves many offsets in one pass over a text.
#[derive(Clone, Debug)]
pub struct Cursor<'a> {
    text: &'a str,
    offset: usize,
    line: u32,
    column: u32,
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a str) -> Self {
        Cursor {
            text,
            offset: 0,
            line: 1,
            column: 1,
        }
    }

    /// Returns the 1-based line and column of `offset`, which must not precede the previous one. Columns count
    /// characters. `\n`, `\r\n` and a bare `\r` end lines.
    pub fn at(&mut self, offset: usize) -> (u32, u32) {
        let bytes = self.text.as_bytes();
        let end = offset.min(bytes.len());
        while self.offset < end {
            let byte = bytes[self.offset];
            self.offset += 1;
            match byte {
                b'\n' => self.break_line(),
                b'\r' if bytes.get(self.offset) != Some(&b'\n') => self.break_line(),
                // A UTF-8 continuation byte does not advance the column.
                0x80..=0xbf => {}
                _ => self.column = self.column.saturating_add(1),
            }
        }
        (self.line, self.column)
    }

    fn break_line(&mut self) {
        self.line = self.line.saturating_add(1);
        self.column = 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_columns_count_characters() {
        let text = "a\u{e9}b\r\nc\rd\n\ne";
        let mut cursor = Cursor::new(text);
        assert_eq!(cursor.at(0), (1, 1));
        assert_eq!(cursor.at(text.find('b').unwrap()), (1, 3));
        assert_eq!(cursor.at(text.find('c').unwrap()), (2, 1));
        assert_eq!(cursor.at(text.find('d').unwrap()), (3, 1));
        assert_eq!(cursor.at(text.find('e').unwrap()), (5, 1));
        assert_eq!(cursor.at(usize::MAX), (5, 2));
    }

    #[test]
    fn white_space_collapses_within_a_limit() {
        let mut out = String::new();
        let mut chars = 0;
        for chunk in ["  a", " \n", "\tb", "c  d"] {
            push_collapsed(&mut out, &mut chars, chunk, 6);
        }
        assert_eq!(out, "a bc d");
        push_collapsed(&mut out, &mut chars, "x", 6);
        assert_eq!(out, "a bc d");
    }
}
