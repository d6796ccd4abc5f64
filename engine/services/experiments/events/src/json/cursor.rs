//! JSON tokenizer.
//!
//! `serde_json` cannot resume at a chunk boundary or after a malformed row, and rejects Python's `NaN`. It still decodes escapes and
//! skips nested values.

use crate::columns::PROPERTIES;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::borrow::Cow;

/// The keys under which an object may hold the list of rows.
const LISTS: [&str; 3] = ["events", "exposures", "batch"];

/// The keys under which Google Analytics 4 has a list of `{"key": …, "value": {"string_value": …}}`.
const PARAMETER_LISTS: [&str; 2] = ["event_params", "user_properties"];

/// Returns such a list as the members of an object.
fn parameters<'a>(outer: &Cow<'a, str>, list: &Value) -> Vec<Member<'a>> {
    let members = list
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|parameter| {
            let kinds = ["string_value", "int_value", "double_value", "float_value"];
            let (kind, value) = kinds
                .into_iter()
                .map(|kind| (kind, &parameter["value"][kind]))
                .find(|(_, value)| !value.is_null())?;
            Some(Member {
                outer: Some(outer.clone()),
                key: parameter["key"].as_str()?.to_owned().into(),
                text: value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned)
                    .into(),
                of_type: if kind == "string_value" {
                    Type::Text
                } else {
                    Type::Number
                },
            })
        });
    members.collect()
}

/// Returns the members of an object that is written as text, if the text is one.
pub fn embedded<'a>(outer: &str, text: &str) -> Option<Vec<Member<'a>>> {
    let mut cursor = Cursor { text, at: 0 };
    let mut members = Vec::new();
    cursor.expect(b'{').ok()?;
    cursor
        .members(Nesting::Within(&outer.into()), &mut members)
        .ok()?;

    let owned = members.into_iter().map(|member| Member {
        outer: Some(outer.to_owned().into()),
        key: member.key.into_owned().into(),
        text: member.text.into_owned().into(),
        of_type: member.of_type,
    });
    cursor.peek().is_err().then(|| owned.collect())
}

/// The reason why a cursor cannot continue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// The text ends within a value.
    More,
    /// The text at the cursor is not valid JSON.
    Broken,
}

/// The type of a value, as far as it matters for a cell.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// A string, `true`, `false`, or `null` as an empty string.
    Text,
    Number,
    /// An object or an array.
    Nested,
}

/// A member of a row, or of an object within it.
pub struct Member<'a> {
    /// The key of the object within the row, if the member is part of one.
    pub outer: Option<Cow<'a, str>>,
    pub key: Cow<'a, str>,
    pub text: Cow<'a, str>,
    pub of_type: Type,
}

/// The position of an object, which determines how its members are read.
#[derive(Clone, Copy)]
pub enum Nesting<'a, 'b> {
    /// The outermost object, which may hold the list of rows.
    Top,
    /// An element of the list of rows.
    Listed,
    /// A member of a row, with this key.
    Within(&'b Cow<'a, str>),
}

/// The point at which reading an object stops.
#[derive(PartialEq, Eq)]
pub enum Reached {
    End,
    /// The cursor is just inside the list of rows.
    List,
}

/// A position in a text.
pub struct Cursor<'a> {
    pub text: &'a str,
    pub at: usize,
}

impl<'a> Cursor<'a> {
    /// Skips whitespace and returns the next byte. Also skips byte order marks, which recur in concatenated files.
    pub fn peek(&mut self) -> Result<u8, Stop> {
        loop {
            match self.text.as_bytes()[self.at..] {
                [] => return Err(Stop::More),
                [b' ' | b'\t' | b'\n' | b'\r' | 0x1A | 0x1E, ..] => self.at += 1,
                [0xEF, 0xBB, 0xBF, ..] => self.at += 3,
                [byte, ..] => return Ok(byte),
            }
        }
    }

    /// Consumes the next byte if it equals `byte`.
    pub fn eat(&mut self, byte: u8) -> Result<bool, Stop> {
        let is_next = self.peek()? == byte;
        self.at += usize::from(is_next);
        Ok(is_next)
    }

    fn expect(&mut self, byte: u8) -> Result<(), Stop> {
        self.eat(byte)?.then_some(()).ok_or(Stop::Broken)
    }

    /// Reads the members of an object up to its end, or up to the list of rows. The cursor is after `{` or after a member's comma.
    pub fn members(
        &mut self,
        nesting: Nesting<'a, '_>,
        members: &mut Vec<Member<'a>>,
    ) -> Result<Reached, Stop> {
        while !self.eat(b'}')? {
            let key = self.string()?;
            self.expect(b':')?;
            let (text, of_type) = match (self.peek()?, nesting) {
                (b'[', Nesting::Top) if LISTS.contains(&&*key) && self.enter_list()? => {
                    return Ok(Reached::List);
                }
                (b'{', Nesting::Top | Nesting::Listed) => {
                    self.at += 1;
                    self.members(Nesting::Within(&key), members)?;
                    ("".into(), Type::Nested)
                }
                (b'[', Nesting::Top | Nesting::Listed) if PARAMETER_LISTS.contains(&&*key) => {
                    members.extend(parameters(&key, &self.by_serde()?));
                    ("".into(), Type::Nested)
                }
                (b'"', Nesting::Top | Nesting::Listed) if key == PROPERTIES => {
                    let text = self.string()?;
                    members.extend(embedded(&key, &text).unwrap_or_default());
                    (text, Type::Text)
                }
                _ => self.value()?,
            };
            let outer = match nesting {
                Nesting::Within(outer) => Some(outer.clone()),
                _ => None,
            };
            members.push(Member {
                outer,
                key,
                text,
                of_type,
            });
            if self.peek()? != b'}' {
                self.expect(b',')?;
            }
        }
        Ok(Reached::End)
    }

    /// Consumes the `[` of an array that is empty or begins with an object.
    pub fn enter_list(&mut self) -> Result<bool, Stop> {
        let mut inner = Cursor {
            text: self.text,
            at: self.at + 1,
        };
        let is_list = matches!(inner.peek()?, b'{' | b']');
        self.at += usize::from(is_list);
        Ok(is_list)
    }

    /// Reads a value. Numbers keep their digits.
    pub fn value(&mut self) -> Result<(Cow<'a, str>, Type), Stop> {
        match self.peek()? {
            b'"' => return Ok((self.string()?, Type::Text)),
            b'{' | b'[' => {
                return self
                    .by_serde::<IgnoredAny>()
                    .map(|_| ("".into(), Type::Nested));
            }
            _ => {}
        }
        let rest = &self.text[self.at..];
        let end = rest
            .bytes()
            .position(|byte| !(byte.is_ascii_alphanumeric() || b"+-.".contains(&byte)));
        let word = &rest[..end.ok_or(Stop::More)?];
        let (text, of_type) = match word {
            "null" => ("", Type::Text),
            // Python writes the last three.
            "true" | "false" | "NaN" | "Infinity" | "-Infinity" => (word, Type::Text),
            _ if word.ends_with(|c: char| c.is_ascii_digit()) && word.parse::<f64>().is_ok() => {
                (word, Type::Number)
            }
            _ => return Err(Stop::Broken),
        };
        self.at += word.len();
        Ok((text.into(), of_type))
    }

    fn string(&mut self) -> Result<Cow<'a, str>, Stop> {
        if self.peek()? != b'"' {
            return Err(Stop::Broken);
        }
        let rest = &self.text[self.at + 1..];
        let end = rest
            .bytes()
            .position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))
            .ok_or(Stop::More)?;
        match rest.as_bytes()[end] {
            b'"' => {
                self.at += end + 2;
                Ok(rest[..end].into())
            }
            _ => self.by_serde::<String>().map(Cow::Owned),
        }
    }

    fn by_serde<T: serde::Deserialize<'a>>(&mut self) -> Result<T, Stop> {
        let rest = &self.text[self.at..];
        let mut values = serde_json::Deserializer::from_str(rest).into_iter();
        match values.next().ok_or(Stop::More)? {
            Ok(value) => {
                self.at += values.byte_offset();
                Ok(value)
            }
            Err(error) => {
                let lines = rest
                    .split_inclusive('\n')
                    .take(error.line().saturating_sub(1));
                let line_start: usize = lines.map(str::len).sum();
                // A line break within a string is reported at column 0 of the next line.
                self.at += line_start.saturating_sub(usize::from(error.column() == 0));
                // A number truncated by the end of the text is reported as invalid.
                let is_at_end = line_start + error.column() >= rest.len();
                Err(if error.is_eof() || is_at_end {
                    Stop::More
                } else {
                    Stop::Broken
                })
            }
        }
    }
}
