//! The model of the flags service, written from its manual on plain JSON.

pub(super) mod flagd;
pub(super) mod growthbook;
mod hash;
pub(super) mod sets;
pub(super) mod unleash;
pub(super) mod values;

use flagd::Dialect;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use values::{items, members, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Flagd,
    Unleash,
    GrowthBook,
}

impl Format {
    pub fn of(file: &Value) -> Format {
        match &file["features"] {
            Value::Array(_) => Format::Unleash,
            Value::Object(_) => Format::GrowthBook,
            _ => Format::Flagd,
        }
    }
}

/// Returns the flags of a file in any format, by name.
pub(super) fn flags(file: &Value) -> BTreeMap<String, &Value> {
    let listed = items(&file["features"]).iter();
    let named = members(&file["flags"]).chain(members(&file["features"]));
    named
        .map(|(name, flag)| (name.clone(), flag))
        .chain(listed.map(|flag| (text(&flag["name"]), flag)))
        .collect()
}

pub(super) fn is_enabled(flag: &Value) -> bool {
    flag["state"] != "DISABLED" && flag["enabled"] != false
}

/// Returns the fields that the evaluation of a flag must have, or `None` if the file has no such flag.
///
/// Unleash and GrowthBook specify only the value.
pub(super) fn evaluate(file: &Value, key: &str, context: &Value) -> Option<Value> {
    flags(file)
        .contains_key(key)
        .then(|| match Format::of(file) {
            Format::Flagd => flagd::evaluate(file, key, context, Dialect::Server),
            Format::Unleash => json!({"value": unleash::value(file, key, context)}),
            Format::GrowthBook => json!({"value": growthbook::evaluate(file, key, context)}),
        })
}

/// Returns whether a rule contains this key or string.
pub(super) fn mentions(rule: &Value, word: &str) -> bool {
    rule == word
        || items(rule).iter().any(|item| mentions(item, word))
        || members(rule).any(|(name, value)| name == word || mentions(value, word))
}
