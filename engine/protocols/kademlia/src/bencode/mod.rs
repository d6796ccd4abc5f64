//! Bencode (BEP 3, "bencoding"): a zero-copy decoder and a canonical encoder.
//!
//! The decoder is designed for untrusted input. It does not recurse or allocate, and reads each byte a bounded number
//! of times. It accepts:
//!
//! - integers of any size (BEP 3 sets no limit), without leading zeros or `-0`; [`Integer::to_i64`] checks whether one
//!   fits;
//! - string lengths without leading zeros that stay within the input;
//! - at most [`DEPTH_LIMIT`] nesting levels and [`ELEMENT_LIMIT`] elements;
//! - dictionary keys in any order, since some nodes do not sort them. [`Raw::is_canonical`] reports whether a value's
//!   keys are in strictly ascending order at every level, as BEP 3 requires.
//!
//! The decoder does not track keys, so it does not reject duplicates. A dictionary with a duplicate key is not
//! canonical, and code that looks up a key by name rejects the second occurrence.

use holdfast_planted::planted;
use std::fmt;
use thiserror::Error;

/// The maximum nesting depth of lists and dictionaries.
pub const DEPTH_LIMIT: usize = 32;
/// The maximum number of integers, strings, lists and dictionaries, including keys. A 1000-byte BEP 44 value has at
/// most half as many.
pub const ELEMENT_LIMIT: usize = 2_048;

/// A bencode decoding error and its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{kind} at byte {offset}")]
pub struct Error {
    /// The offset of the first invalid byte.
    pub offset: usize,
    /// The kind of error.
    pub kind: ErrorKind,
}

/// The kinds of bencode decoding error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ErrorKind {
    /// The input is truncated.
    #[error("unexpected end of input")]
    UnexpectedEnd,
    /// The byte cannot start an element.
    #[error("unexpected byte 0x{0:02x}")]
    UnexpectedByte(u8),
    /// An integer is empty, has a leading zero, is `-0`, or contains a non-digit.
    #[error("malformed integer")]
    MalformedInteger,
    /// A string length has a leading zero or contains a non-digit.
    #[error("malformed string length")]
    MalformedLength,
    /// A string is longer than the remaining input.
    #[error("string extends past the end of the input")]
    StringTooLong,
    /// A dictionary key is not a string.
    #[error("dictionary key is not a string")]
    KeyNotString,
    /// A key has no value.
    #[error("dictionary key has no value")]
    MissingValue,
    /// The input has more than [`DEPTH_LIMIT`] nesting levels.
    #[error("more than {DEPTH_LIMIT} nesting levels")]
    TooDeep,
    /// The input has more than [`ELEMENT_LIMIT`] elements.
    #[error("more than {ELEMENT_LIMIT} elements")]
    TooManyElements,
    /// A list or dictionary extends beyond the first 4 GiB.
    #[error("input too long")]
    TooLong,
    /// The value is followed by trailing bytes.
    #[error("trailing bytes after the value")]
    TrailingBytes,
    /// The value is well-formed but not of the expected type.
    #[error("expected a {0}")]
    WrongType(&'static str),
}

/// A well-formed integer of any size, in its encoded form.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Integer<'a>(&'a [u8]);

impl<'a> Integer<'a> {
    /// Returns the digits, including the minus sign if there is one.
    pub fn digits(self) -> &'a [u8] {
        self.0
    }

    /// Returns the value as an `i64`, if it fits.
    pub fn to_i64(self) -> Option<i64> {
        let (digits, sign) = match self.0 {
            [b'-', digits @ ..] => (digits, -1),
            digits => (digits, 1),
        };
        digits.iter().try_fold(0_i64, |number, digit| {
            // Accumulate with the sign, since `i64::MIN` has no positive counterpart.
            number
                .checked_mul(10)?
                .checked_add(sign * i64::from(digit - b'0'))
        })
    }
}

impl fmt::Debug for Integer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(self.0))
    }
}

/// A well-formed value with its exact original bytes, which BEP 44 hashes and signs.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Raw<'a> {
    bytes: &'a [u8],
    is_canonical: bool,
}

impl<'a> Raw<'a> {
    /// Parses `bytes` as exactly one value.
    pub fn parse(bytes: &'a [u8]) -> Result<Raw<'a>, Error> {
        let mut decoder = Decoder::new(bytes);
        let raw = decoder.raw()?;
        decoder.finish()?;
        Ok(raw)
    }

    /// Returns the encoded bytes.
    pub fn bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// Returns whether the keys of every dictionary in the value are in strictly ascending order.
    pub fn is_canonical(self) -> bool {
        self.is_canonical
    }

    /// Returns a decoder for the value.
    pub fn decoder(self) -> Decoder<'a> {
        Decoder::new(self.bytes)
    }
}

impl fmt::Debug for Raw<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.bytes.escape_ascii())
    }
}

/// A decoded value: a scalar, or the raw bytes of a list or dictionary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// An integer.
    Integer(Integer<'a>),
    /// A byte string.
    Bytes(&'a [u8]),
    /// A list.
    List(Raw<'a>),
    /// A dictionary.
    Dictionary(Raw<'a>),
}

/// A lexical token.
enum Token<'a> {
    Integer(Integer<'a>),
    Bytes(&'a [u8]),
    Open(Container),
    Close,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Container {
    List,
    Dictionary,
}

/// The stack of open lists and dictionaries while a value is skipped. It is kept small because it is initialized for
/// every skipped container.
struct Levels {
    /// The stack depth.
    height: usize,
    /// One bit per level, set for dictionaries. The lowest bit is the outermost level.
    dictionaries: u32,
    /// The offset and length of the last key at each dictionary level. A key cannot start at offset zero, so zero means
    /// none.
    last: [(u32, u32); DEPTH_LIMIT],
}

const _: () = assert!(
    DEPTH_LIMIT <= u32::BITS as usize,
    "each level needs one bit"
);

impl Levels {
    fn open(&mut self, container: Container) {
        let bit = 1 << self.height;
        match container {
            Container::List => self.dictionaries &= !bit,
            Container::Dictionary => self.dictionaries |= bit,
        }
        self.last[self.height] = (0, 0);
        self.height += 1;
    }

    fn is_dictionary(&self) -> bool {
        self.dictionaries & 1 << (self.height - 1) != 0
    }
}

/// A pull decoder that reads elements in sequence.
///
/// To read a dictionary, call [`Decoder::dictionary`], then alternate [`Decoder::key`] with reading a value until no
/// key is left. To read a list, call [`Decoder::list`], then [`Decoder::element`].
#[derive(Clone, Debug)]
pub struct Decoder<'a> {
    input: &'a [u8],
    at: usize,
    depth: usize,
    elements: usize,
}

impl<'a> Decoder<'a> {
    /// Creates a decoder at the start of `input`.
    pub fn new(input: &'a [u8]) -> Decoder<'a> {
        Decoder {
            input,
            at: 0,
            depth: 0,
            elements: 0,
        }
    }

    /// Returns the number of bytes consumed.
    pub fn offset(&self) -> usize {
        self.at
    }

    /// Enters a dictionary. Fails if the next value is of another type.
    pub fn dictionary(&mut self) -> Result<(), Error> {
        self.enter(Container::Dictionary, "dictionary")
    }

    /// Enters a list. Fails if the next value is of another type.
    pub fn list(&mut self) -> Result<(), Error> {
        self.enter(Container::List, "list")
    }

    /// Returns the next key of the current dictionary, or leaves the dictionary and returns `None` at its end.
    #[inline]
    pub fn key(&mut self) -> Result<Option<&'a [u8]>, Error> {
        if let Some(key) = self.short_string() {
            return Ok(Some(key));
        }
        let start = self.at;
        match self.token()? {
            Token::Bytes(key) => Ok(Some(key)),
            Token::Close => Ok(None),
            Token::Integer(_) | Token::Open(_) => Err(error(start, ErrorKind::KeyNotString)),
        }
    }

    /// Returns the next value.
    #[inline]
    pub fn value(&mut self) -> Result<Value<'a>, Error> {
        if let Some(bytes) = self.short_string() {
            return Ok(Value::Bytes(bytes));
        }
        let start = self.at;
        let token = self.token()?;
        self.value_of(token, start)
    }

    /// Returns the next element of the current list, or leaves the list and returns `None` at its end.
    #[inline]
    pub fn element(&mut self) -> Result<Option<Value<'a>>, Error> {
        if let Some(bytes) = self.short_string() {
            return Ok(Some(Value::Bytes(bytes)));
        }
        let start = self.at;
        match self.token()? {
            Token::Close => Ok(None),
            token => self.value_of(token, start).map(Some),
        }
    }

    /// Returns the raw bytes of the next value.
    pub fn raw(&mut self) -> Result<Raw<'a>, Error> {
        let start = self.at;
        let is_canonical = match self.value()? {
            Value::List(raw) | Value::Dictionary(raw) => raw.is_canonical,
            Value::Integer(_) | Value::Bytes(_) => true,
        };
        Ok(Raw {
            bytes: &self.input[start..self.at],
            is_canonical,
        })
    }

    /// Checks that no input remains.
    pub fn finish(&self) -> Result<(), Error> {
        if self.at == self.input.len() {
            Ok(())
        } else {
            Err(error(self.at, ErrorKind::TrailingBytes))
        }
    }

    fn enter(&mut self, expected: Container, name: &'static str) -> Result<(), Error> {
        let start = self.at;
        match self.token()? {
            Token::Open(container) if container == expected => Ok(()),
            _ => Err(error(start, ErrorKind::WrongType(name))),
        }
    }

    fn value_of(&mut self, token: Token<'a>, start: usize) -> Result<Value<'a>, Error> {
        Ok(match token {
            Token::Integer(integer) => Value::Integer(integer),
            Token::Bytes(bytes) => Value::Bytes(bytes),
            // A value can only be missing after a key, since a list may end after any element.
            Token::Close => return Err(error(start, ErrorKind::MissingValue)),
            Token::Open(container) => {
                let is_canonical = self.skip(container)?;
                let raw = Raw {
                    bytes: &self.input[start..self.at],
                    is_canonical,
                };
                match container {
                    Container::List => Value::List(raw),
                    Container::Dictionary => Value::Dictionary(raw),
                }
            }
        })
    }

    /// Skips to the end of the list or dictionary that was just entered, and returns whether its contents are
    /// canonical.
    fn skip(&mut self, container: Container) -> Result<bool, Error> {
        let mut levels = Levels {
            height: 0,
            dictionaries: 0,
            last: [(0, 0); DEPTH_LIMIT],
        };
        levels.open(container);
        let mut is_canonical = true;
        while levels.height > 0 {
            let is_dictionary = levels.is_dictionary();
            if is_dictionary {
                let Some(key) = self.key()? else {
                    levels.height -= 1;
                    continue;
                };
                let (start, length) = levels.last[levels.height - 1];
                let start = start as usize;
                let length = length as usize;
                let is_first = start == 0;
                is_canonical &= is_first || self.input[start..start + length] < *key;
                // The key ends at the current offset.
                let Ok(end) = u32::try_from(self.at) else {
                    return Err(error(self.at, ErrorKind::TooLong));
                };
                let length = key.len() as u32;
                levels.last[levels.height - 1] = (end - length, length);
            }
            if self.short_string().is_some() {
                continue;
            }
            let start = self.at;
            match self.token()? {
                Token::Integer(_) | Token::Bytes(_) => {}
                // `token` enforces the depth limit, which includes these levels.
                Token::Open(container) => levels.open(container),
                Token::Close if is_dictionary => {
                    return Err(error(start, ErrorKind::MissingValue));
                }
                Token::Close => levels.height -= 1,
            }
        }
        Ok(is_canonical)
    }

    /// Reads the next string on a fast path for the common case: well-formed and shorter than 100 bytes.
    /// [`Decoder::token`] handles everything else.
    #[inline(always)]
    fn short_string(&mut self) -> Option<&'a [u8]> {
        let digit = |byte: u8| usize::from(byte.wrapping_sub(b'0'));
        let (length, rest) = match *self.input.get(self.at..)? {
            [a, b':', ref rest @ ..] if digit(a) < 10 => (digit(a), rest),
            [a, b, b':', ref rest @ ..] if (1..10).contains(&digit(a)) && digit(b) < 10 => {
                (10 * digit(a) + digit(b), rest)
            }
            _ => return None,
        };
        if self.elements == ELEMENT_LIMIT {
            return None;
        }
        let bytes = rest.get(..length)?;
        self.elements += 1;
        self.at = self.input.len() - rest.len() + length;
        Some(bytes)
    }

    fn token(&mut self) -> Result<Token<'a>, Error> {
        let start = self.at;
        let Some(&first) = self.input.get(start) else {
            return Err(error(start, ErrorKind::UnexpectedEnd));
        };
        if first == b'e' && self.depth > 0 {
            self.at += 1;
            self.depth -= 1;
            return Ok(Token::Close);
        }
        if self.elements == ELEMENT_LIMIT {
            return Err(error(start, ErrorKind::TooManyElements));
        }
        self.elements += 1;
        match first {
            b'0'..=b'9' => self.bytes().map(Token::Bytes),
            b'i' => self.integer().map(Token::Integer),
            b'l' => self.open(Container::List),
            b'd' => self.open(Container::Dictionary),
            other => Err(error(start, ErrorKind::UnexpectedByte(other))),
        }
    }

    fn open(&mut self, container: Container) -> Result<Token<'a>, Error> {
        if self.depth >= DEPTH_LIMIT && !planted!("depth-unchecked") {
            return Err(error(self.at, ErrorKind::TooDeep));
        }
        self.depth += 1;
        self.at += 1;
        Ok(Token::Open(container))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Error> {
        let start = self.at;
        let rest = &self.input[start..];
        let mut length = 0_usize;
        for (i, &byte) in rest.iter().enumerate() {
            match byte {
                b'0'..=b'9' if i > 0 && length == 0 => {
                    return Err(error(start, ErrorKind::MalformedLength));
                }
                b'0'..=b'9' => {
                    let digit = usize::from(byte - b'0');
                    // The result is at most ten times the input length, so it wraps only with the planted bug.
                    length = length.wrapping_mul(10).wrapping_add(digit);
                    // Check after every digit, not only at the colon, so that the length cannot overflow.
                    if length > rest.len() && !planted!("length-wraps") {
                        return Err(error(start, ErrorKind::StringTooLong));
                    }
                }
                b':' => {
                    let from = i + 1;
                    let Some(bytes) = rest.get(from..from.wrapping_add(length)) else {
                        return Err(error(start, ErrorKind::StringTooLong));
                    };
                    self.at = start + from + length;
                    return Ok(bytes);
                }
                _ => return Err(error(start, ErrorKind::MalformedLength)),
            }
        }
        Err(error(self.input.len(), ErrorKind::UnexpectedEnd))
    }

    fn integer(&mut self) -> Result<Integer<'a>, Error> {
        let start = self.at;
        let text = &self.input[start + 1..];
        let Some(end) = text.iter().position(|byte| *byte == b'e') else {
            let is_number = |byte: &u8| byte.is_ascii_digit() || *byte == b'-';
            return Err(if text.iter().all(is_number) {
                error(self.input.len(), ErrorKind::UnexpectedEnd)
            } else {
                error(start, ErrorKind::MalformedInteger)
            });
        };
        let text = &text[..end];
        let is_wellformed = match text {
            [b'0'] => true,
            [b'-', first @ b'1'..=b'9', rest @ ..] | [first @ b'1'..=b'9', rest @ ..] => {
                first.is_ascii_digit() && rest.iter().all(u8::is_ascii_digit)
            }
            _ => false,
        };
        let is_let_pass = planted!("leading-zeros")
            && text.last().is_some_and(u8::is_ascii_digit)
            && text
                .iter()
                .all(|byte| byte.is_ascii_digit() || *byte == b'-');
        if !is_wellformed && !is_let_pass {
            return Err(error(start, ErrorKind::MalformedInteger));
        }
        self.at = start + 1 + end + 1;
        Ok(Integer(text))
    }
}

fn error(offset: usize, kind: ErrorKind) -> Error {
    Error { offset, kind }
}

mod encode;
pub use encode::{Dictionary, List, write_bytes, write_dictionary, write_integer, write_list};
