//! The text form of arrays, in which they are also stored.
//!
//! ```
//! use holdfast_sql::{Type, Value, list};
//!
//! let elements = list::read(Type::Text, r#"{a, "b c", NULL}"#)?;
//! assert_eq!(elements, ["a".into(), "b c".into(), Value::Null]);
//! assert_eq!(list::write(Type::Text, &elements)?.text(), r#"{a,"b c",NULL}"#);
//! # Ok::<(), holdfast_sql::Error>(())
//! ```

use crate::{
    Dialect, Error, ErrorKind, Result, SqlType, Subtype, Type, Value, excerpt, json, value::bounded,
};
use std::{borrow::Cow, str::CharIndices};

/// The syntax of a list.
struct Syntax {
    brackets: [char; 2],
    quote: char,
    separators: &'static [char],
}

const POSTGRES: Syntax = Syntax {
    brackets: ['{', '}'],
    quote: '"',
    separators: &[','],
};
const CLICKHOUSE: Syntax = Syntax {
    brackets: ['[', ']'],
    quote: '\'',
    separators: &[','],
};
const CLICKHOUSE_MAP: Syntax = Syntax {
    brackets: ['{', '}'],
    quote: '\'',
    separators: &[',', ':'],
};

fn malformed(text: &str) -> Error {
    ErrorKind::Value.because(format!(
        "malformed array literal \"{}\"; write it like '{{1,2}}'",
        excerpt(text)
    ))
}

impl Syntax {
    /// Splits a list into the texts of its elements. A null is `None`.
    fn split<'t>(&self, text: &'t str) -> Result<Vec<Option<Cow<'t, str>>>> {
        let [open, close] = self.brackets;
        let inner = text
            .trim_ascii()
            .strip_prefix(open)
            .and_then(|rest| rest.strip_suffix(close));
        let mut rest = inner.ok_or_else(|| malformed(text))?.trim_ascii();
        let mut elements = Vec::new();
        while !rest.is_empty() {
            if rest.starts_with(open) {
                return Err(Error::unsupported("an array with several dimensions"));
            }
            let (element, after) = self.element(rest).ok_or_else(|| malformed(text))?;
            elements.push(element);
            rest = match after.trim_ascii_start() {
                "" => "",
                after => (after
                    .strip_prefix(self.separators)
                    .map(str::trim_ascii_start))
                .filter(|rest| !rest.is_empty())
                .ok_or_else(|| malformed(text))?,
            };
        }
        Ok(elements)
    }

    /// Returns the first element, and the text after it.
    fn element<'t>(&self, text: &'t str) -> Option<(Option<Cow<'t, str>>, &'t str)> {
        let quoted = text.strip_prefix(self.quote);
        let text = quoted.unwrap_or(text);
        let is_end = |letter: char| {
            letter == self.quote
                || quoted.is_none()
                    && (self.separators.contains(&letter) || self.brackets.contains(&letter))
        };
        let (element, rest) =
            text.split_at(unescaped_position(text.char_indices(), is_end).unwrap_or(text.len()));
        let (element, rest) = match quoted {
            Some(_) => (element, rest.strip_prefix(self.quote)?),
            None => (
                Some(element.trim_ascii_end()).filter(|element| !element.is_empty())?,
                rest,
            ),
        };

        let element = if quoted.is_none() && element.eq_ignore_ascii_case("null") {
            None
        } else if !element.contains('\\') {
            Some(element.into())
        } else if self.quote == '\'' {
            Some(Dialect::ClickHouse.unescape(element).ok()?.into())
        } else {
            let mut letters = element.chars();
            let unescaped = std::iter::from_fn(|| {
                letters.next().and_then(|letter| {
                    if letter == '\\' {
                        letters.next()
                    } else {
                        Some(letter)
                    }
                })
            });
            Some(unescaped.collect::<String>().into())
        };
        Some((element, rest))
    }
}

fn unescaped_position(
    mut letters: CharIndices<'_>,
    predicate: impl Fn(char) -> bool,
) -> Option<usize> {
    loop {
        match letters.next()? {
            (_, '\\') => drop(letters.next()),
            (at, letter) if predicate(letter) => return Some(at),
            _ => {}
        }
    }
}

/// Splits an array in the syntax of PostgreSQL, JSON or ClickHouse into the texts of its elements.
pub(crate) fn split(text: &str) -> Result<Vec<Option<Cow<'_, str>>>> {
    if !text.trim_ascii_start().starts_with('[') {
        return POSTGRES.split(text);
    }
    let element = |json| {
        Some(json::unquoted(json))
            .filter(|text| !text.is_null())
            .map(|text| text.text().into_owned().into())
    };
    json::elements(text).map_or_else(
        || CLICKHOUSE.split(text),
        |elements| Ok(elements.into_iter().map(element).collect()),
    )
}

/// Parses an array whose elements have this type.
pub fn read(element: Type, text: &str) -> Result<Vec<Value>> {
    let value =
        |text: Option<Cow<'_, str>>| text.map_or(Ok(Value::Null), |text| element.read(&text));
    split(text)?.into_iter().map(value).collect()
}

/// Parses a map in the syntax of JSON or ClickHouse, and returns it as it is stored.
pub(crate) fn read_map(types: [Type; 2], text: &str) -> Result<Value> {
    let member = |(name, value): (String, &str)| {
        [
            Some(name.into()),
            Some(json::unquoted(value).text().into_owned().into()),
        ]
    };
    let items = match json::members(text) {
        Some(members) => members.into_iter().flat_map(member).collect(),
        None => CLICKHOUSE_MAP.split(text)?,
    };
    if items.len() % 2 != 0 {
        return Err(malformed(text));
    }
    let value = |(text, ty): (Option<Cow<'_, str>>, &Type)| {
        text.map_or(Ok(Value::Null), |text| ty.read(&text))
    };
    let values = items.into_iter().zip(types.iter().cycle()).map(value);
    write_map(types, &values.collect::<Result<Vec<_>>>()?)
}

/// Returns the alternating keys and values of a stored map.
pub fn entries(types: [Type; 2], map: &Value) -> Result<Vec<Value>> {
    let value = |(text, ty): (Option<Cow<'_, str>>, &Type)| {
        text.map_or(Ok(Value::Null), |text| ty.read(&text))
    };
    POSTGRES
        .split(&map.text())?
        .into_iter()
        .zip(types.iter().cycle())
        .map(value)
        .collect()
}

/// Writes one element.
pub(crate) fn write_element(ty: Type, value: &Value, out: &mut Vec<u8>) {
    let start = out.len();
    match value {
        Value::Null => return out.extend(b"NULL"),
        Value::Bool(flag) => return out.push(if *flag { b't' } else { b'f' }),
        _ => ty.write(value, out),
    }

    let text = &out[start..];
    let is_special = |byte: &u8| b"{}\",\\\x0b".contains(byte) || byte.is_ascii_whitespace();
    if text.is_empty() || text.eq_ignore_ascii_case(b"null") || text.iter().any(is_special) {
        let text = out.split_off(start);
        out.push(b'"');
        for byte in text {
            out.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
            out.push(byte);
        }
        out.push(b'"');
    }
}

/// Builds an array whose elements have this type.
pub fn write(element: Type, values: &[Value]) -> Result<Value> {
    write_map([element; 2], values)
}

/// Builds a map from alternating keys and values.
pub fn write_map(types: [Type; 2], values: &[Value]) -> Result<Value> {
    let mut out = vec![b'{'];
    for (at, value) in values.iter().enumerate() {
        out.extend((at > 0).then_some(b','));
        write_element(types[at % 2], value, &mut out);
        bounded(out.len())?;
    }
    out.push(b'}');
    Ok(Value::Text(out))
}

/// Converts a value as `to_json` does.
pub fn in_json(ty: SqlType, value: &Value) -> Result<String> {
    if value.is_null() {
        return Ok("null".into());
    }
    if let Some(element) = ty.element() {
        let values = read(element.ty, &value.text())?;
        let elements: Result<Vec<_>> = values.iter().map(|value| in_json(element, value)).collect();
        return Ok(format!("[{}]", elements?.join(",")));
    }
    if let Subtype::Map(key, item) = ty.subtype {
        let member = |pair: &[Value; 2]| {
            Ok(format!(
                "{}:{}",
                json::quoted(&key.show(&pair[0])),
                in_json(item.into(), &pair[1])?
            ))
        };
        let members: Result<Vec<_>> = entries([key, item], value)?
            .as_chunks()
            .0
            .iter()
            .map(member)
            .collect();
        return Ok(format!("{{{}}}", members?.join(",")));
    }

    let text = ty.show(value);
    Ok(match ty.ty {
        Type::Json | Type::Bool => text,
        number if number.is_number() && value.float().is_finite() => text,
        Type::Timestamp | Type::TimestampTz => {
            json::quoted(&text.replacen(' ', "T", 1).replace("+00", "+00:00"))
        }
        _ => json::quoted(&text),
    })
}

/// Formats an array or a map in ClickHouse's syntax.
pub fn in_clickhouse(ty: SqlType, value: &Value) -> Result<String> {
    let (types, syntax) = match ty.subtype {
        Subtype::Map(key, value) => ([key, value], CLICKHOUSE_MAP),
        _ => ([ty.element().unwrap_or(ty).ty; 2], CLICKHOUSE),
    };
    let mut text = syntax.brackets[0].to_string();
    for (at, value) in entries(types, value)?.iter().enumerate() {
        text.extend((at > 0).then_some(syntax.separators[at % syntax.separators.len()]));
        let ty = types[at % 2];
        let shown = ty.show_in_clickhouse(value);
        text += &if value.is_null() {
            "NULL".into()
        } else if ty.is_number() || ty == Type::Bool {
            shown
        } else {
            format!(
                "'{}'",
                shown
                    .replace('\\', "\\\\")
                    .replace('\'', "\\'")
                    .replace('\n', "\\n")
                    .replace('\t', "\\t")
            )
        };
    }
    text.push(syntax.brackets[1]);
    Ok(text)
}

/// Returns bytes that sort as the array does: by its elements, with nulls last.
pub(crate) fn sort_key(element: Type, array: &Value) -> Result<Value> {
    if array.is_null() {
        return Ok(Value::Null);
    }
    let mut key = Vec::new();
    for value in read(element, &array.text())? {
        key.push(1 + u8::from(value.is_null()));
        match value {
            Value::Null => {}
            Value::Bool(flag) => key.push(flag.into()),
            Value::Int(number) => key.extend((number ^ i128::MIN).to_be_bytes()),
            Value::Float(number) => key.extend(crate::value::ordered_bits(number).to_be_bytes()),
            Value::Text(text) => key.extend(text.into_iter().flat_map(|byte| [1, byte]).chain([0])),
        }
    }
    Ok(Value::Text(key))
}
