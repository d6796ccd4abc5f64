//! Parses the JSON that Yjs clients store in a document: embeds, marks and member names.
//!
//! `JSON.parse` accepts more than [`Value`] can represent. The stored text is never changed; only the parsed value is
//! approximate.

use crate::{Any, wire::MAX_DEPTH};
use serde_json::{Value, value::RawValue};
use std::{borrow::Cow, collections::BTreeMap};

/// Parses any JSON text. Returns `None` if it is not valid JSON.
///
/// A lone surrogate becomes U+FFFD, and a number outside the range of `f64` becomes infinity. If the text is nested too
/// deeply for `serde_json`, values deeper than [`MAX_DEPTH`] become `null`.
pub(crate) fn parse(text: &str) -> Option<Value> {
    let text = well_formed(text);
    let lenient = || Some(approximate(serde_json::from_str(&text).ok()?, 0));
    serde_json::from_str(&text).ok().or_else(lenient)
}

fn approximate(raw: &RawValue, depth: usize) -> Value {
    if depth > MAX_DEPTH {
        return Value::Null;
    }

    let text = raw.get();
    let child = |raw| approximate(raw, depth + 1);
    if let Ok(elements) = serde_json::from_str::<Vec<&RawValue>>(text) {
        return elements.into_iter().map(child).collect();
    }
    if let Ok(members) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
        let members = members.into_iter().map(|(key, raw)| (key, child(raw)));
        return Value::Object(members.collect());
    }

    let out_of_range = |_| Any::Number(text.parse().unwrap_or(f64::NAN)).to_json();
    serde_json::from_str(text).unwrap_or_else(out_of_range)
}

/// Replaces each escaped lone surrogate with U+FFFD, as Yjs does when it encodes strings as UTF-8.
pub(crate) fn well_formed(text: &str) -> Cow<'_, str> {
    let unit_at = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix("\\u")?;
        u16::from_str_radix(digits, 16).ok()
    };

    let mut repaired = String::new();
    let mut copied = 0;
    let mut escape_end = 0;
    for (at, _) in text.match_indices('\\') {
        if at < escape_end {
            continue;
        }
        escape_end = match (unit_at(at), unit_at(at + 6)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => at + 12,
            (Some(0xd800..=0xdfff), _) => {
                repaired.push_str(&text[copied..at]);
                repaired.push(char::REPLACEMENT_CHARACTER);
                copied = at + 6;
                copied
            }
            _ => at + 2,
        };
    }

    if copied == 0 {
        text.into()
    } else {
        (repaired + &text[copied..]).into()
    }
}
