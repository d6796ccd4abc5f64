//! The lexer for the classic syntax. If several token kinds match, the longest match wins.

use crate::error::SyntaxError;
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    And,
    Or,
    Not,
    Plus,
    Minus,
    /// `+`, `-` or `!` followed by whitespace, which is treated as a word.
    Sign,
    Open,
    Close,
    Colon,
    Star,
    /// `^` and a number.
    Boost,
    /// `~` and its argument.
    Tilde,
    Quoted,
    Word,
    Prefix,
    Wildcard,
    Regexp,
    RangeOpen,
    RangeClose,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub kind: Kind,
    pub text: &'a str,
    pub at: usize,
}

impl Token<'_> {
    pub fn bytes(&self) -> Range<usize> {
        self.at..self.at + self.text.len()
    }

    /// Returns the text without its first and last character.
    pub fn inner(&self) -> &str {
        &self.text[1..self.text.len() - 1]
    }
}

fn is_space(letter: char) -> bool {
    matches!(letter, ' ' | '\t' | '\n' | '\r' | '\u{3000}')
}

/// Returns all tokens. The last one is [`Kind::End`].
pub(crate) fn tokens(text: &str) -> Result<Vec<Token<'_>>, SyntaxError> {
    let mut tokens = Vec::new();
    let mut at = 0;
    let mut is_in_range = false;
    while let Some(first) = text[at..].chars().next() {
        let rest = &text[at..];
        let (kind, length) = match is_in_range {
            true => in_range(rest),
            false if is_space(first) => (Kind::Word, 0),
            false => outside_range(rest, at)?,
        };
        // In a range, only a space ends a word, and other whitespace can begin one.
        if is_space(first) && length <= first.len_utf8() {
            at += first.len_utf8();
            continue;
        }
        is_in_range = kind == Kind::RangeOpen || is_in_range && kind != Kind::RangeClose;
        tokens.push(Token {
            kind,
            text: &rest[..length],
            at,
        });
        at += length;
    }
    tokens.push(Token {
        kind: Kind::End,
        text: "",
        at,
    });
    Ok(tokens)
}

fn in_range(rest: &str) -> (Kind, usize) {
    if rest.starts_with([']', '}']) {
        return (Kind::RangeClose, 1);
    }
    let word = rest.find([' ', ']', '}']).unwrap_or(rest.len());
    match enclosed(rest, '"') {
        Some(quoted) if quoted > 2 && quoted >= word => (Kind::Quoted, quoted),
        _ => (Kind::Word, word),
    }
}

fn outside_range(rest: &str, at: usize) -> Result<(Kind, usize), SyntaxError> {
    let syntax_error = |message: &str| SyntaxError::new(at, message);
    Ok(match rest.as_bytes()[0] {
        b'+' | b'-' | b'!' if rest[1..].starts_with(is_space) => (Kind::Sign, 1),
        b'+' => (Kind::Plus, 1),
        b'-' => (Kind::Minus, 1),
        b'!' => (Kind::Not, 1),
        b'(' => (Kind::Open, 1),
        b')' => (Kind::Close, 1),
        b':' => (Kind::Colon, 1),
        b'[' | b'{' => (Kind::RangeOpen, 1),
        b']' | b'}' => {
            return Err(syntax_error(
                "expected a word, found a closing range bracket without an opening one",
            )
            .escaping());
        }
        b'~' => (Kind::Tilde, 1 + word_length(&rest[1..])),
        b'^' => match number_length(&rest[1..]) {
            0 => return Err(syntax_error("expected a number after `^`").escaping()),
            length => (Kind::Boost, 1 + length),
        },
        b'"' => match unescaped(&rest[1..], |letter| letter == '"') {
            Some(length) => (Kind::Quoted, length + 2),
            None => {
                return Err(syntax_error("expected a closing `\"` for this phrase")
                    .inserting(at + rest.len(), "\""));
            }
        },
        b'/' => match enclosed(rest, '/') {
            Some(length) => (Kind::Regexp, length),
            None => {
                return Err(
                    syntax_error("expected a closing `/` for this regular expression").escaping(),
                );
            }
        },
        b'\\' if rest.len() == 1 => {
            return Err(syntax_error("expected a character after the backslash").escaping());
        }
        _ => word(rest),
    })
}

fn word(rest: &str) -> (Kind, usize) {
    let plain = word_length(rest);
    let mut length = plain;
    while rest[length..].starts_with(['*', '?']) {
        length += 1 + word_length(&rest[length + 1..]);
    }
    let kind = match (&rest[..plain], &rest[plain..length]) {
        ("AND" | "&&", "") => Kind::And,
        ("OR" | "||", "") => Kind::Or,
        ("NOT", "") => Kind::Not,
        (_, "") => Kind::Word,
        ("", "*") => Kind::Star,
        (_, "*") => Kind::Prefix,
        _ => Kind::Wildcard,
    };
    (kind, length)
}

fn word_length(text: &str) -> usize {
    let ends = |letter| {
        is_space(letter)
            || matches!(
                letter,
                '!' | '('
                    | ')'
                    | ':'
                    | '^'
                    | '['
                    | ']'
                    | '"'
                    | '{'
                    | '}'
                    | '~'
                    | '*'
                    | '?'
                    | '\\'
                    | '/'
            )
    };
    unescaped(text, ends).unwrap_or(text.len())
}

fn number_length(text: &str) -> usize {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let integer_digits = digits(text);
    match text[integer_digits..].strip_prefix('.').map(digits) {
        Some(fraction) if integer_digits > 0 && fraction > 0 => integer_digits + 1 + fraction,
        _ => integer_digits,
    }
}

/// Finds the first matching character that is not escaped by a backslash. A trailing backslash escapes nothing.
pub(crate) fn unescaped(text: &str, mut predicate: impl FnMut(char) -> bool) -> Option<usize> {
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        let escapes = letter == '\\' && letters.next().is_some();
        if !escapes && predicate(letter) {
            return Some(at);
        }
    }
    None
}

/// Returns the length of the longest text delimited by `mark` in which every inner `mark` follows a backslash.
fn enclosed(text: &str, mark: char) -> Option<usize> {
    let inner = text.strip_prefix(mark)?;
    let mut length = None;
    for (at, _) in inner.match_indices(mark) {
        length = Some(at + 2);
        if !inner[..at].ends_with('\\') {
            break;
        }
    }
    length
}

/// Removes backslashes, and decodes `\u0041` as a character. `at` is the offset of the text in the query.
pub(crate) fn unescape(text: &str, at: usize) -> Result<String, SyntaxError> {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(slash) = rest.find('\\') {
        plain.push_str(&rest[..slash]);
        rest = &rest[slash..];
        // Two consecutive escapes may form a surrogate pair.
        let mut units = Vec::new();
        while let Some(unit) = code_unit(rest) {
            units.push(unit);
            rest = &rest[6..];
        }
        if !units.is_empty() {
            plain.push_str(&String::from_utf16_lossy(&units));
            continue;
        }
        let syntax_error =
            |message| SyntaxError::new(at + text.len() - rest.len(), message).escaping();
        match rest[1..].chars().next() {
            None => return Err(syntax_error("expected a character after the backslash")),
            Some('u') => return Err(syntax_error("expected four hexadecimal digits after `\\u`")),
            Some(letter) => {
                plain.push(letter);
                rest = &rest[1 + letter.len_utf8()..];
            }
        }
    }
    Ok(plain + rest)
}

fn code_unit(text: &str) -> Option<u16> {
    let digits = text.strip_prefix("\\u")?.get(..4)?;
    u16::from_str_radix(digits, 16)
        .ok()
        .filter(|_| !digits.starts_with('+'))
}
