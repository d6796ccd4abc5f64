//! Conversions and comparisons of attribute values.

use serde_json::Value;
use std::cmp::Ordering;

/// Returns the items of an array. Other values have none.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the members of an object. Other values have none.
pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Converts a value to a string as JavaScript's `Array.join` does.
pub(crate) fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        // Adding zero removes the sign of a negative zero.
        Value::Number(number) => (number.as_f64().unwrap_or_default() + 0.0).to_string(),
        Value::Array(items) => Vec::from_iter(items.iter().map(text)).join(","),
        other => other.to_string(),
    }
}

/// Returns the value at a dotted path, or null.
pub(super) fn lookup<'a>(data: &'a Value, path: &str) -> &'a Value {
    let names = path.split('.').filter(|name| !name.is_empty());
    names.fold(data, |value, name| match name.parse::<usize>() {
        Ok(index) => &value[index],
        Err(_) => &value[name],
    })
}

/// Strict equality, under which 1 and 1.0 are the same.
pub(super) fn is_same(left: &Value, right: &Value) -> bool {
    match (left.as_f64(), right.as_f64()) {
        (Some(left), Some(right)) => left == right,
        _ => left == right,
    }
}

/// Returns whether an order satisfies an operator in any of the formats' spellings. No order satisfies none.
pub(super) fn satisfies(order: Option<Ordering>, operator: &str) -> bool {
    order.is_some_and(|order| match operator.to_lowercase().as_str() {
        "<" | "lt" | "before" => order.is_lt(),
        "<=" | "lte" => order.is_le(),
        ">" | "gt" | "after" => order.is_gt(),
        ">=" | "gte" => order.is_ge(),
        "=" | "eq" => order.is_eq(),
        "!=" => order.is_ne(),
        other => panic!("unknown comparison `{other}`"),
    })
}

/// A semantic version. The derived order is the precedence of semver.org.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    pub numbers: Vec<u64>,
    is_release: bool,
    /// Numeric identifiers sort before the others.
    prerelease: Vec<Result<u64, String>>,
}

impl Version {
    /// Parses a version, which may start with `v` and omit its last numbers.
    pub fn parse(text: &str) -> Option<Version> {
        let text = text.trim_start_matches('v').split('+').next()?;
        let (numbers, prerelease) = text.split_once('-').unwrap_or((text, ""));
        let numbers = numbers.split('.').map(|number| number.parse().ok());
        let mut numbers: Vec<u64> = numbers.collect::<Option<_>>()?;
        numbers.resize(3, 0);

        let identifier = |part: &str| part.parse().map_err(|_| part.to_owned());
        Some(Version {
            numbers,
            is_release: prerelease.is_empty(),
            prerelease: prerelease.split('.').map(identifier).collect(),
        })
    }

    pub fn compare(left: &str, right: &str) -> Option<Ordering> {
        Some(Version::parse(left)?.cmp(&Version::parse(right)?))
    }
}
