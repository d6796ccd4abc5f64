//! The values of targeting rules, with the conversions of JavaScript.

use serde_json::Value;
use std::{borrow::Cow, cmp::Ordering, fmt::Write};

/// The magnitude from which a double cannot hold every integer.
const MIN_INEXACT_INTEGER: u64 = 1 << 53;

/// Returns whether a value is an integer that a double may round, such as a 64-bit id.
pub(crate) fn is_wide(value: &Value) -> bool {
    let size = value.as_u64().or(value.as_i64().map(i64::unsigned_abs));
    size.is_some_and(|size| size >= MIN_INEXACT_INTEGER)
}

/// A value in a rule. Numbers are doubles, because some clients can send no other type. A [wide](is_wide) integer is its
/// digits, so that it stays exact and equals the string in which JavaScript must send it.
#[derive(Clone, Debug)]
pub enum Val<'a> {
    /// Null, or a missing value.
    Null,
    /// A boolean.
    Bool(bool),
    /// A number.
    Number(f64),
    /// A string.
    Text(Cow<'a, str>),
    /// A list that a rule has built.
    List(Vec<Val<'a>>),
    /// An array or an object.
    Json(&'a Value),
}

impl<'a> From<&'a Value> for Val<'a> {
    fn from(value: &'a Value) -> Val<'a> {
        match value {
            Value::Null => Val::Null,
            Value::Bool(value) => Val::Bool(*value),
            Value::Number(number) if is_wide(value) => Val::Text(number.to_string().into()),
            Value::Number(number) => Val::Number(number.as_f64().unwrap_or(f64::NAN)),
            Value::String(text) => Val::Text(Cow::Borrowed(text)),
            Value::Array(_) | Value::Object(_) => Val::Json(value),
        }
    }
}

impl<'a> Val<'a> {
    /// Returns whether the value is truthy: anything but null, false, 0, an empty string or an empty list.
    pub fn is_true(&self) -> bool {
        match self {
            Val::Null => false,
            Val::Bool(value) => *value,
            Val::Number(number) => *number != 0.0,
            Val::Text(text) => !text.is_empty(),
            Val::List(items) => !items.is_empty(),
            Val::Json(value) => value.as_array().is_none_or(|items| !items.is_empty()),
        }
    }

    /// Converts the value to a number, if possible.
    pub fn number(&self) -> Option<f64> {
        match self {
            Val::Bool(value) => Some(f64::from(u8::from(*value))),
            Val::Number(number) => Some(*number),
            Val::Text(text) => text
                .trim()
                .parse()
                .ok()
                .filter(|number: &f64| number.is_finite()),
            Val::Null | Val::List(_) | Val::Json(_) => None,
        }
    }

    /// Returns the integer whose digits this is, if it is wide.
    pub fn wide(&self) -> Option<i128> {
        let integer: i128 = self.text()?.parse().ok()?;
        (integer.unsigned_abs() >= MIN_INEXACT_INTEGER.into()).then_some(integer)
    }

    /// Returns whether this is a double that a client may have rounded from a wide integer.
    pub fn is_rounded(&self) -> bool {
        matches!(self, Val::Number(number) if number.abs() >= MIN_INEXACT_INTEGER as f64)
    }

    /// Returns the string, if this is one.
    pub fn text(&self) -> Option<&str> {
        match self {
            Val::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Appends the value as text. Null appends nothing.
    pub fn write(&self, out: &mut String) {
        match self {
            Val::Null => {}
            Val::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            Val::Number(number) => write_number(*number, out),
            Val::Text(text) => out.push_str(text),
            Val::List(_) | Val::Json(Value::Array(_)) => {
                for (at, item) in self.items().iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    item.write(out);
                }
            }
            Val::Json(value) => {
                let _ = write!(out, "{value}");
            }
        }
    }

    /// Converts the value to text.
    pub fn into_text(self) -> Cow<'a, str> {
        match self {
            Val::Text(text) => text,
            Val::Bool(true) => Cow::Borrowed("true"),
            Val::Bool(false) => Cow::Borrowed("false"),
            other => {
                let mut text = String::new();
                other.write(&mut text);
                text.into()
            }
        }
    }

    /// Returns the items of a list. Other values have no items.
    pub fn items(&self) -> Cow<'_, [Val<'a>]> {
        match self {
            Val::List(items) => Cow::Borrowed(items),
            Val::Json(Value::Array(items)) => items.iter().map(Val::from).collect(),
            _ => Cow::Borrowed(&[]),
        }
    }

    /// Returns whether this is a list or a JSON array.
    pub fn is_list(&self) -> bool {
        matches!(self, Val::List(_) | Val::Json(Value::Array(_)))
    }

    /// Returns an object member by name, or a list item by index.
    pub fn member(&self, name: &str) -> Val<'a> {
        let index = || name.parse::<usize>().ok();
        match self {
            Val::Json(Value::Object(members)) => members.get(name).map(Val::from),
            Val::Json(Value::Array(items)) => index().and_then(|at| items.get(at)).map(Val::from),
            Val::List(items) => index().and_then(|at| items.get(at)).cloned(),
            _ => None,
        }
        .unwrap_or(Val::Null)
    }

    /// Strict equality (`===`): the same type and value. Lists and objects are never equal.
    pub fn is_same(&self, other: &Val<'_>) -> bool {
        match (self, other) {
            (Val::Null, Val::Null) => true,
            (Val::Bool(left), Val::Bool(other)) => left == other,
            (Val::Number(left), Val::Number(other)) => left == other,
            (Val::Text(left), Val::Text(other)) => left == other,
            (Val::Number(double), digits) | (digits, Val::Number(double)) => {
                digits.wide().is_some_and(|wide| wide as f64 == *double)
            }
            _ => false,
        }
    }

    /// Loose equality (`==`): also true if both values convert to the same number, unless both are strings.
    pub fn is_like(&self, other: &Val<'_>) -> bool {
        match (self, other) {
            (Val::Text(left), Val::Text(other)) => left == other,
            _ if self.is_same(other) => true,
            _ => self
                .number()
                .is_some_and(|left| Some(left) == other.number()),
        }
    }

    /// Compares two strings or two numbers. Returns `None` if the values are not comparable.
    pub fn order(&self, other: &Val<'_>) -> Option<Ordering> {
        match (self, other) {
            (Val::Text(left), Val::Text(text)) => Some(match self.wide().zip(other.wide()) {
                Some((left, other)) => left.cmp(&other),
                None => left.as_ref().cmp(text.as_ref()),
            }),
            _ => self.number()?.partial_cmp(&other.number()?),
        }
    }
}

/// Formats a number as JavaScript does, since most flag clients use or follow JavaScript.
fn write_number(number: f64, out: &mut String) {
    let size = number.abs();
    let _ = match size {
        // Negative zero is written without a sign.
        0.0 => write!(out, "0"),
        1e-6..1e21 => write!(out, "{number}"),
        _ if size.is_finite() && size > 1.0 => {
            write!(out, "{}", format!("{number:e}").replace('e', "e+"))
        }
        _ => write!(out, "{number:e}"),
    };
}
