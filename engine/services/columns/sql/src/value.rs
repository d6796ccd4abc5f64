use crate::{ErrorKind, Result};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, cmp::Ordering};

/// A single value, interpreted according to its [`Type`](crate::Type). It is persisted in tables, so new variants must
/// be added at the end.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub enum Value {
    /// SQL null.
    #[default]
    Null,
    /// True or false.
    Bool(bool),
    /// An integer, the unscaled value of a decimal, or a date, time or interval.
    Int(i128),
    /// A floating-point number.
    Float(f64),
    /// Text or bytes.
    Text(Vec<u8>),
}

impl Value {
    /// Returns whether the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Returns the integer, or 0 for other variants.
    pub fn int(&self) -> i128 {
        match self {
            Value::Int(number) => *number,
            _ => 0,
        }
    }

    /// Returns the floating-point number, or 0 for other variants.
    pub fn float(&self) -> f64 {
        match self {
            Value::Float(number) => *number,
            _ => 0.0,
        }
    }

    /// Returns the bytes, or an empty slice for other variants.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Value::Text(bytes) => bytes,
            _ => &[],
        }
    }

    /// Returns the text, or an empty string for other variants.
    pub fn text(&self) -> Cow<'_, str> {
        // Strict validation is much faster.
        str::from_utf8(self.bytes())
            .map_or_else(|_| String::from_utf8_lossy(self.bytes()), Cow::Borrowed)
    }

    /// Returns the memory used by the value.
    pub fn size(&self) -> usize {
        size_of::<Value>() + self.bytes().len()
    }
}

/// Orders numbers as SQL does: both zeros are equal, and NaN is equal to itself and larger than all others.
pub(crate) fn order_floats(left: f64, other: f64) -> Ordering {
    left.partial_cmp(&other)
        .unwrap_or_else(|| left.is_nan().cmp(&other.is_nan()))
}

/// Returns an integer that is ordered as the number is in SQL.
pub(crate) fn ordered_bits(number: f64) -> u64 {
    match number + 0.0 {
        number if number.is_nan() => u64::MAX,
        number if number < 0.0 => !number.to_bits(),
        number => number.to_bits() | 1 << 63,
    }
}

/// Values of the same type compare in SQL order, with null last.
impl Ord for Value {
    fn cmp(&self, other: &Value) -> Ordering {
        let rank = |value: &Value| match value {
            Value::Bool(_) => 0,
            Value::Int(_) => 1,
            Value::Float(_) => 2,
            Value::Text(_) => 3,
            Value::Null => 4,
        };
        match (self, other) {
            (Value::Bool(left), Value::Bool(other)) => left.cmp(other),
            (Value::Int(left), Value::Int(other)) => left.cmp(other),
            (Value::Float(left), Value::Float(other)) => order_floats(*left, *other),
            (Value::Text(left), Value::Text(other)) => left.cmp(other),
            _ => rank(self).cmp(&rank(other)),
        }
    }
}

impl PartialOrd for Value {
    fn partial_cmp(&self, other: &Value) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Value) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Value {}

impl From<bool> for Value {
    fn from(value: bool) -> Value {
        Value::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(value: i64) -> Value {
        Value::Int(value.into())
    }
}

impl From<f64> for Value {
    fn from(value: f64) -> Value {
        Value::Float(value)
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Value {
        Value::Text(value.into())
    }
}

impl From<String> for Value {
    fn from(value: String) -> Value {
        Value::Text(value.into())
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

/// The maximum length of a string that a function builds from shorter ones.
const MAX_STRING_BYTES: usize = 64 << 20;

/// Fails if a string of this size is too long.
pub(crate) fn bounded(bytes: usize) -> Result<()> {
    if bytes <= MAX_STRING_BYTES {
        Ok(())
    } else {
        Err(ErrorKind::Limit.because(format!(
            "the resulting string would exceed {MAX_STRING_BYTES} bytes"
        )))
    }
}
