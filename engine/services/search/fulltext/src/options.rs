//! Reads JSON objects as Elasticsearch does: numbers and booleans may be quoted, and a single value is accepted in
//! place of a list.

use serde_json::{Map, Value};
use std::{cell::RefCell, str::FromStr};

/// The members of an object. [`finish`](Self::finish) rejects those that were never read.
pub struct Options<'a> {
    name: &'a str,
    members: Option<&'a Map<String, Value>>,
    queried: RefCell<Vec<&'static str>>,
}

impl<'a> Options<'a> {
    /// Starts reading an object, which error messages call `name`. `null` is treated as an empty object.
    pub fn of(name: &'a str, value: &'a Value) -> Result<Options<'a>, String> {
        if !value.is_object() && !value.is_null() {
            return Err(format!(
                "[{name}] must be an object, not {}",
                excerpt(&value.to_string())
            ));
        }
        Ok(Options {
            name,
            members: value.as_object(),
            queried: RefCell::new(Vec::with_capacity(16)),
        })
    }

    /// Returns a member, or `null`.
    pub fn value(&self, key: &'static str) -> &'a Value {
        self.queried.borrow_mut().push(key);
        self.members
            .and_then(|members| members.get(key))
            .unwrap_or(&Value::Null)
    }

    /// Returns a member, unless it is absent or `null`.
    pub fn get(&self, key: &'static str) -> Option<&'a Value> {
        Some(self.value(key)).filter(|value| !value.is_null())
    }

    /// Returns a member that may appear under either of two names, or `null`.
    pub fn either(&self, key: &'static str, synonym: &'static str) -> Result<&'a Value, String> {
        match (self.get(key), self.get(synonym)) {
            (Some(_), Some(_)) => Err(format!(
                "[{}] has both [{key}] and [{synonym}]; specify only one",
                self.name
            )),
            (value, other) => Ok(value.or(other).unwrap_or(&Value::Null)),
        }
    }

    /// Returns the items of a member.
    pub fn list(&self, key: &'static str) -> &'a [Value] {
        listed(self.value(key))
    }

    /// Returns a member that is a string, a number or a boolean.
    pub fn text(&self, key: &'static str) -> Result<Option<String>, String> {
        self.get(key)
            .map(|value| text_of(value).ok_or_else(|| self.wrong(key, "a string or a number")))
            .transpose()
    }

    /// Returns a required member that is a string, a number or a boolean.
    pub fn required(&self, key: &'static str) -> Result<String, String> {
        self.text(key)?
            .ok_or_else(|| format!("[{}] requires [{key}]", self.name))
    }

    /// Returns a list of strings.
    pub fn texts(&self, key: &'static str) -> Result<Vec<String>, String> {
        self.list(key)
            .iter()
            .map(|value| text_of(value).ok_or_else(|| self.wrong(key, "a list of strings")))
            .collect()
    }

    /// Returns a non-negative integer.
    pub fn count(&self, key: &'static str) -> Result<Option<usize>, String> {
        Ok(self
            .parsed::<u32>(key, "a non-negative integer")?
            .map(|count| count as usize))
    }

    /// Returns a finite number.
    pub fn number(&self, key: &'static str) -> Result<Option<f64>, String> {
        match self.parsed::<f64>(key, "a number")? {
            Some(number) if !number.is_finite() => Err(self.wrong(key, "a number")),
            number => Ok(number),
        }
    }

    /// Returns a boolean.
    pub fn flag(&self, key: &'static str) -> Result<Option<bool>, String> {
        self.parsed(key, "true or false")
    }

    /// Returns the choice that a member names, ignoring case.
    pub fn choice<T: Copy>(
        &self,
        key: &'static str,
        choices: &[(&str, T)],
    ) -> Result<Option<T>, String> {
        let Some(text) = self.text(key)? else {
            return Ok(None);
        };
        match choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(&text))
        {
            Some((_, choice)) => Ok(Some(*choice)),
            None => Err(self.wrong(
                key,
                &choices
                    .iter()
                    .map(|(name, _)| *name)
                    .collect::<Vec<_>>()
                    .join(" or "),
            )),
        }
    }

    /// Parses a member. `expected` describes it in the error.
    pub fn parsed<T: FromStr>(
        &self,
        key: &'static str,
        expected: &str,
    ) -> Result<Option<T>, String> {
        let parse = |value| {
            text_of(value)
                .and_then(|text| text.parse().ok())
                .ok_or_else(|| self.wrong(key, expected))
        };
        self.get(key).map(parse).transpose()
    }

    /// Returns an error message that states the expected value of a member.
    pub fn wrong(&self, key: &'static str, expected: &str) -> String {
        format!(
            "[{key}] of [{}] must be {expected}, not {}",
            self.name,
            excerpt(&self.value(key).to_string())
        )
    }

    /// Accepts and ignores members that do not affect results.
    pub fn ignore(&self, keys: &[&'static str]) {
        self.queried.borrow_mut().extend(keys);
    }

    /// Returns the members that have not been read.
    pub fn others(&self) -> Vec<(&'a str, &'a Value)> {
        let members = self
            .members
            .into_iter()
            .flatten()
            .map(|(key, value)| (key.as_str(), value));
        members
            .filter(|(key, _)| !self.queried.borrow().contains(key))
            .collect()
    }

    /// Returns the only member that has not been read. `label` describes it in the error.
    pub fn other(&self, label: &str) -> Result<(&'a str, &'a Value), String> {
        match self.others()[..] {
            [only] => Ok(only),
            [] => Err(format!("[{}] requires {label}", self.name)),
            [(first, _), (two, _), ..] => Err(format!(
                "[{}] accepts only {label}, but has both [{first}] and [{two}]",
                self.name
            )),
        }
    }

    /// Rejects members that have not been read.
    pub fn finish(&self) -> Result<(), String> {
        match self.others().first() {
            None => Ok(()),
            Some((key, _)) => Err(format!(
                "[{}] does not support [{key}]{}",
                self.name,
                instead(key, &self.queried.borrow())
            )),
        }
    }
}

/// Returns the items of a list, no item for `null`, and any other value as the only item.
pub fn listed(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}

/// Returns the text of a string, a number or a boolean.
pub fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// Returns the suffix of an unknown-name message: the most similar known name, or all known names if there are few.
pub fn instead(name: &str, known: &[&str]) -> String {
    let name = excerpt(name).to_lowercase();
    let closest = known
        .iter()
        .map(|candidate| {
            (
                strsim::osa_distance(&name, &candidate.to_lowercase()),
                candidate,
            )
        })
        .min();
    match closest {
        None => String::new(),
        Some((edits, candidate)) if edits <= (name.len() / 3).min(2) => {
            format!("; did you mean [{candidate}]?")
        }
        Some(_) => {
            let mut known = known.to_vec();
            known.sort_unstable();
            known.dedup();
            if known.len() > 50 {
                String::new()
            } else {
                format!("; known: {}", known.join(", "))
            }
        }
    }
}

/// Truncates a text for a message.
pub fn excerpt(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Returns whether a name matches a pattern in which `*` matches any text.
pub fn fits(pattern: &str, name: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name
        .strip_prefix(first)
        .and_then(|name| name.strip_suffix(last));
    inner
        .and_then(|inner| {
            middle
                .split('*')
                .try_fold(inner, |rest, fragment| Some(rest.split_once(fragment)?.1))
        })
        .is_some()
}
