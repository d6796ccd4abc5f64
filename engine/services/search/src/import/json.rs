//! Finds the objects in a JSON file. An invalid line does not affect the others.

use super::{Lines, Record, Records, text_mapping};
use holdfast_fulltext::{
    date::{DateFormat, Rounding, Zone},
    options::text_of,
    source::{members, scalars},
};
use serde_json::{Deserializer, Value, json, value::RawValue};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of fields whose values are inspected. It exceeds the field limit of an index.
const MAX_PATHS: usize = 10_000;

pub(super) fn read<'a>(text: &'a str, index: &str) -> Records<'a> {
    let named: BTreeSet<String> = records(text).filter_map(|(_, index)| index).collect();
    let mut warnings = Vec::new();
    let selected = (named.len() > 1).then(|| index.to_owned());
    if selected.is_some() {
        warnings.push(format!(
            "the file contains indexes {}; only the documents of {index} are imported",
            Vec::from_iter(named).join(", ")
        ));
    }
    if let Some((name, _)) = members(text)
        .ok()
        .filter(|all| all.len() > 1)
        .into_iter()
        .flatten()
        .find(|(_, json)| is_list(json))
    {
        warnings.push(format!(
            "the file is indexed as one document; to index each item of [{name}] separately, save only that list"
        ));
    }
    let matching = |selected: Option<String>| {
        records(text)
            .filter(move |(_, index)| selected.is_none() || *index == selected)
            .map(|(record, _)| record)
    };
    Records {
        mappings: mappings(matching(selected.clone())),
        warnings,
        records: Box::new(matching(selected)),
    }
}

fn is_list(json: &str) -> bool {
    json.strip_prefix('[')
        .is_some_and(|items| items.trim_start().starts_with(['{', ']']))
}

/// Returns the byte range inside the brackets of a list of documents, which may be the only member of an object.
/// Otherwise returns the whole range.
fn content(text: &str) -> std::ops::Range<usize> {
    let is_wrapped = matches!(members(text).as_deref(), Ok([(name, only)]) if is_list(only) && !name.contains('['));
    match text.find('[') {
        Some(open) if is_wrapped || is_list(text.trim_start()) => {
            let close = if is_wrapped {
                text.rfind(']')
            } else {
                text.trim_end().strip_suffix(']').map(str::len)
            };
            open + 1..close.unwrap_or(text.len())
        }
        _ => 0..text.len(),
    }
}

/// Returns each document, and its index if a bulk action names one.
fn records(text: &str) -> impl Iterator<Item = (Record, Option<String>)> + Send {
    let mut bytes = content(text);
    let mut lines = Lines::of(text);
    let mut values = std::iter::from_fn(move || {
        let rest = text[bytes.clone()].trim_start_matches([' ', '\t', '\r', '\n', ',', '\u{feff}']);
        let begin = bytes.end - rest.len();
        let value = Deserializer::from_str(rest)
            .into_iter::<&RawValue>()
            .next()?;
        // After an error, resume at the next object with the same indentation.
        let next = || {
            rest.find(&format!(
                "\n{}{{",
                &text[text[..begin].trim_end_matches([' ', '\t']).len()..begin]
            ))
            .unwrap_or(rest.len())
        };
        bytes.start = begin
            + value
                .as_ref()
                .map_or_else(|_| next(), |value| value.get().len());
        let source = value
            .map(|value| value.get().to_owned())
            .map_err(|error| format!("invalid JSON: {error} of this document"));
        Some(Record {
            line: lines.at(begin),
            id: None,
            source,
        })
    });
    std::iter::from_fn(move || {
        let first = values.next()?;
        let Some((verb, options)) = first.source.as_deref().ok().and_then(bulk_action) else {
            return Some((first, None));
        };
        let record = match (verb != "delete").then(|| values.next()).flatten() {
            Some(document) if verb != "update" => Record {
                id: text_of(&options["_id"]),
                ..document
            },
            _ => Record {
                source: Err(format!(
                    "this [{verb}] action has no complete document; send such actions to /elasticsearch/_bulk"
                )),
                ..first
            },
        };
        Some((record, text_of(&options["_index"])))
    })
}

/// Reads a line such as `{"index": {"_id": "1"}}`.
fn bulk_action(json: &str) -> Option<(&'static str, Value)> {
    let [(verb, options)] = &members(json).ok()?[..] else {
        return None;
    };
    let verb = ["index", "create", "update", "delete"]
        .into_iter()
        .find(|known| known == verb)?;
    let names = members(options).ok()?;
    (names.is_empty() || names.iter().any(|(name, _)| name.starts_with('_')))
        .then_some((verb, options.parse().ok()?))
}

/// Maps a numeric field as `double` if any value has a fraction, and a field as text if its first value is a date but
/// other strings follow.
fn mappings(records: impl Iterator<Item = Record>) -> BTreeMap<String, Value> {
    let mut firsts = BTreeMap::new();
    let mut mappings = BTreeMap::new();
    let format = DateFormat::default();
    let is_date = |json: &str| {
        json.len() > 11
            && json.starts_with('"')
            && format
                .read(json.trim_matches('"'), &Zone::UTC, Rounding::Down)
                .is_ok()
    };
    for source in records.filter_map(|record| record.source.ok()) {
        for value in scalars(&source)
            .unwrap_or_default()
            .into_iter()
            .filter(|value| value.json != "null" && value.path != "_id")
        {
            let is_whole = value.json.parse::<i64>().is_ok();
            let mapping = match firsts.get(&*value.path) {
                Some((true, _)) if !is_whole && value.json.parse::<f64>().is_ok() => {
                    json!({"type": "double"})
                }
                Some((_, true)) if value.json.starts_with('"') && !is_date(value.json) => {
                    text_mapping()
                }
                None if firsts.len() < MAX_PATHS => {
                    firsts.insert(value.path.into_owned(), (is_whole, is_date(value.json)));
                    continue;
                }
                _ => continue,
            };
            mappings.insert(value.path.into_owned(), mapping);
        }
    }
    mappings
}
