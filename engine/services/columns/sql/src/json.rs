//! A JSON tree that keeps the text of numbers, so that no digit is lost.

use crate::{ErrorKind, Result, Value, excerpt};
use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;
use std::{borrow::Cow, fmt};

/// The maximum nesting depth.
const MAX_DEPTH: usize = 100;
/// The largest exponent that is expanded into digits.
const MAX_EXPONENT: usize = 400;

/// A `jsonb` value. An object's members are unique, and sorted by length and then by name.
#[derive(Clone, Debug)]
pub(crate) enum Json {
    /// `null`, `true`, `false` or a number.
    Literal(String),
    String(String),
    Array(Vec<Json>),
    Object(Vec<(String, Json)>),
}

/// The members of an object, in their order and with duplicates.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> de::Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: de::MapAccess<'de>>(
        mut self,
        mut map: A,
    ) -> std::result::Result<Self, A::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

/// Returns the members of an object, or `None` for other JSON.
pub(crate) fn members(json: &str) -> Option<Vec<(String, &str)>> {
    let Members(members) = serde_json::from_str(json).ok()?;
    Some(
        members
            .into_iter()
            .map(|(name, value)| (name, value.get()))
            .collect(),
    )
}

/// Returns the last member of an object that has this name, or `None` for other JSON. It does not collect the other members.
pub(crate) fn member<'j>(json: &'j str, name: &[u8]) -> Option<&'j str> {
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let found = deserializer.deserialize_map(Member(name)).ok()?;
    deserializer.end().ok()?;
    found.map(RawValue::get)
}

/// Finds the member with a name.
struct Member<'n>(&'n [u8]);

impl<'de> de::Visitor<'de> for Member<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: de::MapAccess<'de>>(
        self,
        mut map: A,
    ) -> std::result::Result<Self::Value, A::Error> {
        #[derive(Deserialize)]
        struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

        let mut found = None;
        while let Some(Name(name)) = map.next_key()? {
            if name.as_bytes() == self.0 {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<de::IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}

/// Returns the elements of an array, or `None` for other JSON.
pub(crate) fn elements(json: &str) -> Option<Vec<&str>> {
    let elements: Vec<&RawValue> = serde_json::from_str(json).ok()?;
    Some(elements.into_iter().map(RawValue::get).collect())
}

/// Returns a string without its quotes, null for `null`, and other JSON as it is.
pub(crate) fn unquoted(json: &str) -> Value {
    unquoted_text(json).map_or(Value::Null, |text| text.into_owned().into())
}

/// Like [`unquoted`], and copies only a string that has escapes.
pub(crate) fn unquoted_text(json: &str) -> Option<Cow<'_, str>> {
    let json = json.trim_ascii();
    let Some(text) = json
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    else {
        return (json != "null").then_some(json.into());
    };
    if text
        .bytes()
        .all(|byte| !matches!(byte, b'\\' | b'"' | ..b' '))
    {
        return Some(text.into());
    }
    Some(serde_json::from_str::<String>(json).map_or(json.into(), Cow::Owned))
}

/// Returns the type name that `json_typeof` reports.
pub(crate) fn type_name(json: &str) -> &'static str {
    match json.trim_ascii().as_bytes().first() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        _ => "number",
    }
}

pub(crate) fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("a string encodes")
}

/// Writes a number without an exponent.
fn plain_number(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let exponent = exponent
        .parse::<isize>()
        .ok()
        .filter(|exponent| exponent.unsigned_abs() <= MAX_EXPONENT)?;
    let zeros = "0".repeat(exponent.unsigned_abs());
    let digits = format!("{}{fraction}", whole.trim_start_matches('-'));
    let scale = (fraction.len() as isize - exponent).max(0) as usize;
    let digits = if exponent < 0 {
        zeros + &digits
    } else {
        digits + &zeros[fraction.len().min(zeros.len())..]
    };

    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let sign = if text.starts_with('-') && digits.contains(|digit| digit != '0') {
        "-"
    } else {
        ""
    };
    let point = if scale > 0 { "." } else { "" };
    Some(format!(
        "{sign}{:0>1}{point}{fraction}",
        whole.trim_start_matches('0')
    ))
}

impl Json {
    pub fn parse(text: &str) -> Result<Json> {
        let json = serde_json::from_str::<&RawValue>(text)
            .ok()
            .and_then(|raw| Json::of(raw.get(), 0));
        json.ok_or_else(|| {
            ErrorKind::Value.because(format!(
                "\"{}\" is not a valid jsonb with at most {MAX_DEPTH} levels",
                excerpt(text)
            ))
        })
    }

    fn of(text: &str, depth: usize) -> Option<Json> {
        Some(match type_name(text) {
            _ if depth > MAX_DEPTH => return None,
            "object" => {
                let member = |(name, value)| Some((name, Json::of(value, depth + 1)?));
                Json::object(
                    members(text)?
                        .into_iter()
                        .map(member)
                        .collect::<Option<_>>()?,
                )
            }
            "array" => Json::Array(
                elements(text)?
                    .into_iter()
                    .map(|element| Json::of(element, depth + 1))
                    .collect::<Option<_>>()?,
            ),
            "string" => Json::String(serde_json::from_str(text).ok()?),
            "number" => Json::Literal(plain_number(text)?),
            _ => Json::Literal(text.to_owned()),
        })
    }

    /// Builds an object. Of several members with the same name, the last one is kept.
    pub fn object(mut members: Vec<(String, Json)>) -> Json {
        members.reverse();
        members.sort_by(|(left, _), (other, _)| (left.len(), left).cmp(&(other.len(), other)));
        members.dedup_by(|(left, _), (other, _)| left == other);
        Json::Object(members)
    }

    /// Removes trailing zeros from numbers, so that equal values have the same text.
    pub fn trim_numbers(&mut self) {
        match self {
            Json::Literal(number) if number.contains('.') => {
                number.truncate(number.trim_end_matches('0').trim_end_matches('.').len())
            }
            Json::Array(elements) => elements.iter_mut().for_each(Json::trim_numbers),
            Json::Object(members) => members
                .iter_mut()
                .for_each(|(_, value)| value.trim_numbers()),
            _ => {}
        }
    }

    /// Returns bytes that sort as `jsonb` does.
    pub fn sort_key(&self) -> Vec<u8> {
        let mut key = Vec::new();
        // In PostgreSQL, an empty array at the top level precedes all other values.
        if !matches!(self, Json::Array(elements) if elements.is_empty()) {
            self.write_key(&mut key);
        }
        key
    }

    /// Orders by type, and then containers by their length, before their contents.
    fn write_key(&self, key: &mut Vec<u8>) {
        match self {
            Json::Literal(text) => match text.as_str() {
                "null" => key.push(0),
                "false" => key.push(5),
                "true" => key.push(6),
                number => write_number_key(number, key),
            },
            Json::String(text) => write_text_key(text, key),
            Json::Array(elements) => {
                key.push(7);
                key.extend((elements.len() as u64).to_be_bytes());
                elements.iter().for_each(|element| element.write_key(key));
            }
            Json::Object(members) => {
                key.push(8);
                key.extend((members.len() as u64).to_be_bytes());
                for (name, value) in members {
                    write_text_key(name, key);
                    value.write_key(key);
                }
            }
        }
    }

    /// Evaluates `@>` below the top level. The numbers must be trimmed.
    pub fn contains(&self, other: &Json) -> bool {
        match (self, other) {
            (Json::Object(own), Json::Object(needle)) => needle.iter().all(|(name, needle)| {
                own.iter()
                    .any(|(own, value)| own == name && value.contains(needle))
            }),
            (Json::Array(own), Json::Array(needle)) => needle
                .iter()
                .all(|needle| own.iter().any(|own| own.contains(needle))),
            (Json::Literal(own), Json::Literal(needle))
            | (Json::String(own), Json::String(needle)) => own == needle,
            _ => false,
        }
    }
}

fn write_text_key(text: &str, key: &mut Vec<u8>) {
    key.push(1);
    // UTF-8 has no byte 0xff, so this frees 0 to end the text.
    key.extend(text.bytes().map(|byte| byte + 1).chain([0]));
}

/// Writes the sort key of a number that has no exponent and no leading zeros.
fn write_number_key(number: &str, key: &mut Vec<u8>) {
    let magnitude = number.trim_start_matches('-');
    let (whole, fraction) = magnitude.split_once('.').unwrap_or((magnitude, ""));
    let length = (whole.len() as u64).to_be_bytes();
    let bytes = length
        .into_iter()
        .chain(whole.bytes())
        .chain(fraction.trim_end_matches('0').bytes())
        .chain([0]);
    if number.starts_with('-') {
        key.push(2);
        key.extend(bytes.map(|byte| !byte));
    } else {
        key.push(3);
        key.extend(bytes);
    }
}

/// Returns the [sort key](Json::sort_key) of a `jsonb` value, which may be null.
pub(crate) fn sort_key(json: &Value) -> Result<Value> {
    if json.is_null() {
        return Ok(Value::Null);
    }
    Ok(Value::Text(Json::parse(&json.text())?.sort_key()))
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = |at: usize| if at > 0 { ", " } else { "" };
        match self {
            Json::Literal(text) => f.write_str(text),
            Json::String(text) => f.write_str(&quoted(text)),
            Json::Array(elements) => {
                f.write_str("[")?;
                for (at, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", separator(at))?;
                }
                f.write_str("]")
            }
            Json::Object(members) => {
                f.write_str("{")?;
                for (at, (name, value)) in members.iter().enumerate() {
                    write!(f, "{}{}: {value}", separator(at), quoted(name))?;
                }
                f.write_str("}")
            }
        }
    }
}

impl From<Json> for Value {
    fn from(json: Json) -> Value {
        json.to_string().into()
    }
}
