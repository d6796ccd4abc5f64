//! Finds and describes the first difference between two JSON values.

use super::profile::Names;
use serde_json::Value;
use std::fmt::{self, Display};

/// The maximum number of characters that a message shows of a value.
const MAX_CHARACTERS: usize = 200;

/// A part of a JSON value that is not as expected.
pub(super) struct Mismatch {
    /// The JSON pointer of the part.
    pointer: String,
    expected: String,
    actual: String,
}

impl Mismatch {
    pub fn new(expected: impl Display, actual: impl Display) -> Mismatch {
        Mismatch {
            pointer: String::new(),
            expected: excerpt(expected),
            actual: excerpt(actual),
        }
    }

    /// Returns the mismatch of the value that contains this part under `key`.
    pub fn inside(mut self, key: impl Display) -> Mismatch {
        self.pointer = format!("/{key}{}", self.pointer);
        self
    }

    pub fn depth(&self) -> usize {
        self.pointer.matches('/').count()
    }
}

impl Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.pointer.is_empty() {
            write!(f, "at {}, ", self.pointer)?;
        }
        write!(f, "expected {}, got {}", self.expected, self.actual)
    }
}

/// Returns the start of a text, on one line.
pub(super) fn excerpt(text: impl Display) -> String {
    let text = text.to_string().replace('\n', "\\n");
    match text.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Compares two values, except for the `ignored` fields at any depth. A missing field equals null.
pub(super) fn compare(
    expected: &Value,
    actual: &Value,
    ignored: &[&Names],
) -> Result<(), Mismatch> {
    match (expected, actual) {
        _ if expected == actual => Ok(()),
        (Value::Object(left), Value::Object(right)) => {
            let names = left.keys().chain(right.keys());
            let mut names = names.filter(|name| !ignored.iter().any(|list| list.contains(name)));
            names.try_for_each(|name| {
                let compared = compare(&expected[name], &actual[name], ignored);
                compared.map_err(|mismatch| mismatch.inside(name))
            })
        }
        (Value::Array(left), Value::Array(right)) => {
            (0..left.len().max(right.len())).try_for_each(|index| {
                let compared = match (left.get(index), right.get(index)) {
                    (Some(left), Some(right)) => compare(left, right, ignored),
                    (Some(left), None) => Err(Mismatch::new(left, "the end of the list")),
                    (None, _) => Err(Mismatch::new("the end of the list", &right[index])),
                };
                compared.map_err(|mismatch| mismatch.inside(index))
            })
        }
        (Value::String(left), Value::String(right)) => Err(compare_texts(left, right)),
        _ => Err(Mismatch::new(expected, actual)),
    }
}

/// Shows two texts from shortly before their first difference.
fn compare_texts(expected: &str, actual: &str) -> Mismatch {
    let pairs = expected.chars().zip(actual.chars());
    let common = pairs.take_while(|(left, right)| left == right).count();
    let rest = |text: &str| {
        let rest: String = text.chars().skip(common.saturating_sub(60)).collect();
        Value::from(rest)
    };
    Mismatch::new(rest(expected), rest(actual))
}
