//! Short descriptions of etcd messages, and of the field in which two of them differ.

use super::model::pair_of;
use holdfast_etcd::messages::{Event, EventType};
use std::fmt::Debug;

/// The fields of a message, parsed from its multi-line `Debug` form.
#[derive(Default)]
struct Field {
    /// The name, or the index in a list.
    name: String,
    /// The text of a scalar.
    value: String,
    is_list: bool,
    fields: Vec<Field>,
}

impl Field {
    fn of(message: &impl Debug) -> Field {
        let text = format!("{message:#?}");
        Field::parse_all(&mut text.lines())
            .pop()
            .unwrap_or_default()
    }

    /// Parses the fields up to the next closing bracket.
    fn parse_all(lines: &mut std::str::Lines<'_>) -> Vec<Field> {
        let mut all = Vec::new();
        while let Some(line) = lines.next().map(|line| line.trim().trim_end_matches(','))
            && !line.starts_with(['}', ')', ']'])
        {
            let is_name = |(name, _): &(&str, &str)| !name.contains('"');
            let (name, value) = line.split_once(": ").filter(is_name).unzip();
            let value = value.unwrap_or(line);
            let mut field = Field::default();
            match value.chars().last() {
                // Options and newtypes are shown as their content.
                Some('(') => field = Field::parse_all(lines).pop().unwrap_or_default(),
                Some(bracket @ ('{' | '[')) => {
                    field.is_list = bracket == '[';
                    field.fields = Field::parse_all(lines);
                }
                _ => field.value = value.to_owned(),
            }
            field.name = name.map_or_else(|| all.len().to_string(), str::to_owned);
            all.push(field);
        }
        all
    }

    fn is_default(&self) -> bool {
        let defaults = ["0", "false", "None", "[]", "b\"\"", "\"\""];
        let is_identity = ["cluster_id", "member_id", "raft_term"].contains(&self.name.as_str());
        is_identity || defaults.contains(&self.value.as_str())
    }

    fn show(&self) -> String {
        if !self.value.is_empty() {
            // Values are padded with dots.
            return match self.value.strip_prefix("b\"") {
                Some(bytes) => format!("\"{}\"", bytes.trim_end_matches(['.', '"'])),
                None => self.value.clone(),
            };
        }
        if self.is_list {
            return format!(
                "[{}]",
                Vec::from_iter(self.fields.iter().map(Field::show)).join(", ")
            );
        }
        let set = self.fields.iter().filter(|field| !field.is_default());
        let set = set.map(|field| format!("{}: {}", field.name, field.show()));
        format!("{{{}}}", Vec::from_iter(set).join(", "))
    }

    /// Returns the path of the first field that differs, and its two values.
    fn compare(&self, other: &Field) -> Option<(Vec<String>, String, String)> {
        if self.value != other.value || self.fields.len() != other.fields.len() {
            return Some((Vec::new(), self.show(), other.show()));
        }
        self.fields
            .iter()
            .zip(&other.fields)
            .find_map(|(own, other)| {
                let (mut path, expected, got) = own.compare(other)?;
                path.insert(0, own.name.clone());
                Some((path, expected, got))
            })
    }
}

/// Describes a message by the fields that are set.
pub fn brief(message: &impl Debug) -> String {
    Field::of(message).show()
}

/// Returns "expected X, got Y" for the first field in which two messages differ.
pub fn difference<T: Debug>(expected: &T, got: &T) -> String {
    let (path, expected, got) = Field::of(expected)
        .compare(&Field::of(got))
        .unwrap_or_default();
    if path.is_empty() {
        return format!("expected {expected}, got {got}");
    }
    format!("expected {} = {expected}, got {got}", path.join("."))
}

/// Describes events by their kinds, keys and revisions.
pub fn list(events: &[Event]) -> String {
    let describe = |event: &Event| {
        let pair = pair_of(event);
        let verb = if event.kind == EventType::PUT {
            "put"
        } else {
            "delete"
        };
        format!(
            "{verb} {} at {}",
            pair.key.escape_ascii(),
            pair.mod_revision
        )
    };
    format!(
        "[{}]",
        Vec::from_iter(events.iter().map(describe)).join(", ")
    )
}

/// Describes how two lists of events differ: in their events, or else in a field of one.
pub fn event_difference(expected: &[Event], got: &[Event]) -> String {
    let pair = expected.iter().zip(got).find(|(left, other)| left != other);
    match pair {
        Some((left, other)) if list(expected) == list(got) => {
            format!(
                "in {}, {}",
                list(std::slice::from_ref(left)),
                difference(left, other)
            )
        }
        _ => format!("expected {}, got {}", list(expected), list(got)),
    }
}
