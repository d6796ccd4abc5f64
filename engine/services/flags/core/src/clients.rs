//! Flag files for client libraries that evaluate flags themselves.

use crate::{
    Flag, FlagSet, Format,
    bucket::Algorithm,
    growthbook,
    set::Rules,
    source::Source,
    unleash,
    unsupported::Unsupported,
    value::{Val, is_wide},
};
use serde_json::{Map, Value, json};
use std::fmt;

/// A client library that evaluates flags itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    /// flagd's evaluators in most languages.
    Flagd,
    /// flagd's Python evaluator, which hashes users differently.
    FlagdPython,
    /// Unleash's client libraries.
    Unleash,
    /// GrowthBook's client libraries.
    GrowthBook,
}

impl Library {
    /// Every library.
    pub const ALL: [Library; 4] = [
        Library::Flagd,
        Library::FlagdPython,
        Library::Unleash,
        Library::GrowthBook,
    ];
}

impl fmt::Display for Library {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Library::Flagd => "flagd",
            Library::FlagdPython => "flagd for Python",
            Library::Unleash => "Unleash",
            Library::GrowthBook => "GrowthBook",
        })
    }
}

/// A flag file exported for a library.
#[derive(Clone, Debug, PartialEq)]
pub struct Given {
    /// The file.
    pub file: Value,
    /// Flags that the library would evaluate differently. They are omitted from the file, so callers get their own
    /// defaults.
    pub left_out: Vec<LeftOut>,
}

/// A flag omitted from an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// The flag name.
    pub flag: String,
    /// The reason.
    pub reason: String,
}

impl FlagSet {
    /// Exports the set for a library, so that it produces the same values as [`evaluate`](FlagSet::evaluate).
    /// `definition` is the file that the set was parsed from.
    pub fn give(&self, definition: &str, library: Library) -> Given {
        let definition = Source::new(definition).0;
        let mut file: Value = serde_json::from_str(definition).unwrap_or_default();
        match (library, self.format) {
            (Library::Unleash, Format::Unleash) => {
                file["version"] = 2.into();
                strict(&mut file);
                complete(file)
            }
            (Library::GrowthBook, Format::GrowthBook) => {
                file["status"] = 200.into();
                if let Some(features) = file["features"].as_object_mut() {
                    features.retain(|key, _| self.get(key).is_some_and(Flag::is_on));
                }
                complete(file)
            }
            (Library::Unleash, _) => {
                let (features, left_out) = self.convert(unleash::write::feature);
                let features: Vec<Value> =
                    features.into_iter().map(|(_, feature)| feature).collect();
                Given {
                    file: json!({"version": 2, "features": features, "segments": []}),
                    left_out,
                }
            }
            (Library::GrowthBook, _) => {
                let (features, left_out) = self.convert(growthbook::write::feature);
                Given {
                    file: json!({"status": 200, "features": Map::from_iter(features)}),
                    left_out,
                }
            }
            (Library::Flagd | Library::FlagdPython, _) => {
                let mut flags_by_name = by_name(&mut file);
                let (_, left_out) = self.convert(|set, flag| flagd(set, flag, library));
                flags_by_name.retain(|key, _| left_out.iter().all(|omitted| omitted.flag != *key));
                let rules = flags_by_name
                    .values_mut()
                    .filter_map(|flag| flag.get_mut("targeting"));
                rules.for_each(guard);
                if let Some(shared) = file.get_mut("$evaluators") {
                    guard(shared);
                }
                file["flags"] = flags_by_name.into();
                Given { file, left_out }
            }
        }
    }

    /// Converts the enabled flags with `write`. Returns the converted flags and the omitted ones.
    fn convert(
        &self,
        write: impl Fn(&FlagSet, &Flag) -> Result<Value, Unsupported>,
    ) -> (Vec<(String, Value)>, Vec<LeftOut>) {
        let mut all = Vec::new();
        let mut left_out = Vec::new();
        for flag in self.flags().filter(|flag| flag.is_on) {
            match write(self, flag) {
                Ok(feature) => all.push((flag.key.to_string(), feature)),
                Err(reason) => left_out.push(LeftOut {
                    flag: flag.key.to_string(),
                    reason: reason.to_string(),
                }),
            }
        }
        (all, left_out)
    }
}

fn complete(file: Value) -> Given {
    Given {
        file,
        left_out: Vec::new(),
    }
}

/// Takes the flags out of a flagd file, keyed by name and each with an explicit state: the form that all flagd
/// libraries accept.
fn by_name(file: &mut Value) -> Map<String, Value> {
    let named = match file.get_mut("flags").map(Value::take) {
        Some(Value::Array(flags)) => {
            let flags = flags.into_iter().filter_map(|mut flag| {
                let key = flag.as_object_mut()?.remove("key")?;
                Some((key.as_str()?.to_owned(), flag))
            });
            flags.collect()
        }
        Some(Value::Object(flags)) => flags,
        _ => Map::new(),
    };
    let flags = named.into_iter().map(|(key, mut flag)| {
        if let Some(members) = flag.as_object_mut() {
            members.entry("state").or_insert("ENABLED".into());
        }
        (key, flag)
    });
    flags.collect()
}

/// Makes comparisons match only if the attribute is present. flagd's libraries treat a missing attribute as less than
/// 1, and loosely equal to 0 and false.
fn guard(rule: &mut Value) {
    let members = match rule {
        Value::Array(items) => return items.iter_mut().for_each(guard),
        Value::Object(members) => members,
        _ => return,
    };
    members.values_mut().for_each(guard);
    let Some((name, Value::Array(parts))) = members.iter().next().filter(|_| members.len() == 1)
    else {
        return;
    };
    let is_attribute = |part: &&Value| part.get("var").is_some();
    let mut all: Vec<Value> = parts
        .iter()
        .filter(is_attribute)
        .map(|part| json!({"!==": [part, null]}))
        .collect();
    let is_plain = |part: &Value| part.is_boolean() || part.is_number();
    let name = match name.as_str() {
        "<" | "<=" | ">" | ">=" if !all.is_empty() => name.as_str(),
        "==" | "!=" if all.len() == 1 && parts.iter().any(is_plain) => "==",
        _ => return,
    };
    let is_negated = members.contains_key("!=");
    all.push(json!({ name: parts }));
    let guarded = json!({ "and": all });
    *rule = if is_negated {
        json!({ "!": guarded })
    } else {
        guarded
    };
}

/// Normalizes Unleash features so that all of its libraries accept them. Some reject the whole file over one unexpected
/// number or member.
fn strict(file: &mut Value) {
    texts(file);
    for feature in file["features"].as_array_mut().into_iter().flatten() {
        feature["enabled"] = (feature["enabled"] == true).into();
        if !feature["strategies"].is_array() {
            feature["strategies"] = json!([]);
        }
        let name = feature["name"].clone();
        for strategy in feature["strategies"].as_array_mut().into_iter().flatten() {
            let parameters = strategy
                .get_mut("parameters")
                .and_then(Value::as_object_mut);
            let Some(parameters) = parameters else {
                continue;
            };
            let is_default = |name: &str, value: &Value| name == "stickiness" && *value == "";
            parameters.retain(|name, value| !value.is_null() && !is_default(name, value));
            // Without `groupId`, libraries bucket users differently.
            if parameters.get("groupId").is_none_or(|group| group == "") {
                parameters.insert("groupId".to_owned(), name.clone());
            }
        }
    }
}

/// Converts numbers and booleans to strings where Unleash expects strings.
fn texts(value: &mut Value) {
    let text = |value: &mut Value| {
        let plain = value
            .as_str()
            .map(str::trim)
            .and_then(|text| text.parse().ok());
        *value = match plain
            .or(value.as_f64())
            .filter(|number: &f64| number.is_finite())
        {
            _ if is_wide(value) => value.to_string().into(),
            Some(number) => Val::Number(number).into_text().into(),
            None if value.is_boolean() => value.to_string().into(),
            None => return,
        };
    };
    match value {
        Value::Array(items) => items.iter_mut().for_each(texts),
        Value::Object(members) => {
            for (name, value) in members {
                match (name.as_str(), value) {
                    ("value", value) if !value.is_string() => text(value),
                    ("values", Value::Array(values)) => {
                        values
                            .iter_mut()
                            .filter(|value| !value.is_string())
                            .for_each(text);
                    }
                    ("parameters", Value::Object(parameters)) => {
                        for (name, value) in parameters {
                            let is_share = ["rollout", "percentage"].contains(&name.as_str());
                            if is_share || !value.is_string() {
                                text(value);
                            }
                        }
                    }
                    (_, value) => texts(value),
                }
            }
        }
        _ => {}
    }
}

/// Checks that a flagd library would produce the same values.
fn flagd(set: &FlagSet, flag: &Flag, library: Library) -> Result<Value, Unsupported> {
    if matches!(flag.rules, Rules::Unleash(_) | Rules::GrowthBook(_)) {
        return Err(Unsupported::Format(set.format));
    }
    if let Some(need) = flag.needs.first() {
        return Err(Unsupported::Dependency(need.flag.to_string()));
    }
    // Conservatively checks all shared rules, including those that the flag does not use.
    let has_percentages = |rules: &str| rules.contains("\"fractional\"");
    let is_shared = flag.source.contains("\"$ref\"") && has_percentages(&set.shared_source);
    match has_percentages(&flag.source) || is_shared {
        true if set.algorithm != Algorithm::Murmur3 => Err(Unsupported::Bucketing("flagd")),
        true if library == Library::FlagdPython => Err(Unsupported::PythonBucketing),
        _ => Ok(Value::Null),
    }
}
