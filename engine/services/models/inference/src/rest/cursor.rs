//! An incremental JSON reader.
//!
//! `serde_json` is unsuitable: it rejects a bare `NaN`, and rounds every float to 64 bits first.

use crate::{Malformed, message::excerpt};
use std::borrow::Cow;

/// A position in a JSON text, always on a character boundary.
#[derive(Clone, Copy)]
pub(super) struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

/// Whether a byte may be part of a number, or of a word such as `true`.
pub(super) fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'+')
}

impl<'a> Cursor<'a> {
    /// Starts at the beginning, or after a byte order mark.
    pub fn new(text: &'a str) -> Cursor<'a> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        Cursor { text, at: 0 }
    }

    /// Returns the unread bytes.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    /// Skips `length` bytes of ASCII.
    #[inline]
    pub fn advance(&mut self, length: usize) {
        self.at += length;
    }

    /// Skips whitespace and returns the next byte.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match *self.text.as_bytes().get(self.at)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes `byte` if it is next.
    #[inline]
    pub fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Returns an error stating that `expected` was expected at this position.
    #[cold]
    pub fn expected(mut self, expected: &str) -> Malformed {
        let next = self.peek();
        let (before, after) = self.text.split_at(self.at);
        let found = match next {
            None => "the end of the JSON".to_owned(),
            Some(b'[') => "an array".to_owned(),
            Some(b'{') => "an object".to_owned(),
            Some(b'"') => match self.quoted() {
                Some((quoted, _)) => format!("the string {}", excerpt(quoted)),
                None => "an unterminated string".to_owned(),
            },
            Some(byte) if is_in_word(byte) => format!("`{}`", excerpt(self.word())),
            Some(_) => format!("{:?}", after.chars().next().unwrap_or_default()),
        };
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
        Malformed(format!(
            "expected {expected}, but found {found} (line {line}, column {column})"
        ))
    }

    /// Reads a number, or a word such as `true`. The result is empty if something else is next.
    pub fn word(&mut self) -> &'a str {
        self.peek();
        let start = self.at;
        let rest = self.rest();
        self.at += rest.iter().take_while(|byte| is_in_word(**byte)).count();
        &self.text[start..self.at]
    }

    /// Reads the string at the cursor. Returns it with its quotes, and whether it contains escapes.
    #[inline]
    fn quoted(&mut self) -> Option<(&'a str, bool)> {
        let bytes = self.text.as_bytes();
        let start = self.at;
        let mut at = start + 1;
        let mut has_escapes = false;
        loop {
            match bytes.get(at)? {
                b'"' => break,
                b'\\' => (at, has_escapes) = (at + 2, true),
                _ => at += 1,
            }
        }
        self.at = at + 1;
        Some((&self.text[start..self.at], has_escapes))
    }

    /// Reads a string. `expected` describes the expected value in the error message.
    #[inline]
    pub fn text(&mut self, expected: &str) -> Result<Cow<'a, str>, Malformed> {
        let is_text = self.peek() == Some(b'"');
        let start = *self;
        match is_text.then(|| self.quoted()).flatten() {
            Some((quoted, false)) => Ok(Cow::Borrowed(&quoted[1..quoted.len() - 1])),
            Some((quoted, true)) => serde_json::from_str(quoted)
                .map(Cow::Owned)
                .map_err(|_| start.expected("a string with valid escapes")),
            None => Err(start.expected(expected)),
        }
    }

    /// Skips a value. Inside an array or object it only counts brackets, so any nesting depth is safe.
    pub fn skip(&mut self) -> Result<(), Malformed> {
        match self.peek() {
            Some(b'[' | b'{' | b'"') => {}
            _ if self.word().is_empty() => return Err(self.expected("a value")),
            _ => return Ok(()),
        }
        let mut depth = 0usize;
        loop {
            let rest = self.rest();
            let is_mark = |byte: &u8| matches!(byte, b'[' | b']' | b'{' | b'}' | b'"');
            self.at += rest.iter().position(is_mark).unwrap_or(rest.len());
            match self.peek() {
                None => return Err(self.expected("a closing bracket")),
                Some(b'"') => {
                    self.quoted().ok_or_else(|| self.expected("a value"))?;
                }
                Some(b'[' | b'{') => (self.at, depth) = (self.at + 1, depth + 1),
                Some(_) => (self.at, depth) = (self.at + 1, depth - 1),
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }

    /// Reads an array, calling `item` with the index of each item. Returns the number of items.
    #[inline]
    pub fn array(
        &mut self,
        expected: &str,
        mut item: impl FnMut(&mut Self, usize) -> Result<(), Malformed>,
    ) -> Result<usize, Malformed> {
        if !self.eat(b'[') {
            return Err(self.expected(expected));
        }
        if self.eat(b']') {
            return Ok(0);
        }
        let mut count = 0;
        loop {
            item(self, count)?;
            count += 1;
            if !self.eat(b',') {
                return if self.eat(b']') {
                    Ok(count)
                } else {
                    Err(self.expected("`,` or `]`"))
                };
            }
        }
    }

    /// Reads an object, calling `member` with the name of each member whose value is not `null`.
    pub fn object(
        &mut self,
        expected: &str,
        mut member: impl FnMut(&mut Self, &str) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        self.members(expected, |cursor, name| {
            if cursor.peek() == Some(b'n') && cursor.rest().starts_with(b"null") {
                cursor.at += 4;
                return Ok(());
            }
            member(cursor, name)
        })
    }

    /// Reads an object, calling `member` with the name of each member.
    pub fn members(
        &mut self,
        expected: &str,
        mut member: impl FnMut(&mut Self, &str) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        if !self.eat(b'{') {
            return Err(self.expected(expected));
        }
        if self.eat(b'}') {
            return Ok(());
        }
        loop {
            let name = self.text("a member's name in double quotes")?;
            if !self.eat(b':') {
                return Err(self.expected("`:`"));
            }
            member(self, &name)?;
            if !self.eat(b',') {
                return if self.eat(b'}') {
                    Ok(())
                } else {
                    Err(self.expected("`,` or `}`"))
                };
            }
        }
    }
}
