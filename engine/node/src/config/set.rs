//! Individual configuration keys, set on the command line or in the environment.

use super::{ConfigError, EngineConfig};
use holdfast_cluster::config::explain;
use std::path::Path;
use toml::{Table, Value};

/// The prefix of environment variables that set keys.
const PREFIX: &str = "HOLDFAST_";
/// The separator between the parts of a key in a variable name.
const SEPARATOR: &str = "__";
/// The options of `engine serve` that have no configuration key of the same name, spelled as in a variable name.
const OPTIONS: [&str; 8] = [
    "CONFIG",
    "PEER",
    "CLUSTER_KEY",
    "DISCOVER",
    "DRAIN",
    "LOG",
    "LOG_FORMAT",
    "SET",
];

/// A configuration key and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The source of the setting, for error messages.
    origin: String,
    /// The section names, followed by the key name.
    path: Vec<String>,
    /// A TOML value, or an unquoted string.
    value: String,
}

impl Setting {
    /// Parses `section.key=value`.
    ///
    /// # Errors
    /// If the text does not start with a TOML key followed by `=`.
    pub fn parse(text: &str) -> Result<Setting, String> {
        // A quoted part of the key may contain `=`.
        let mut offsets = text.match_indices('=').map(|(at, _)| at);
        offsets
            .find_map(|at| {
                let path = path_of(&text[..at])?;
                Some(Setting {
                    origin: format!("--set {}", text[..at].trim()),
                    path,
                    value: text[at + 1..].trim().to_owned(),
                })
            })
            .ok_or_else(|| {
                "expected section.key=value, such as raft.election_timeout=2s".to_owned()
            })
    }

    /// Parses an environment variable of the form `HOLDFAST_SECTION__KEY`. Returns `None` for other names and for empty
    /// values.
    pub fn of_variable(name: &str, value: &str) -> Option<Setting> {
        let key = name.strip_prefix(PREFIX)?;
        if !key.contains(SEPARATOR) || value.is_empty() {
            return None;
        }
        let parts = key.split(SEPARATOR);
        Some(Setting {
            origin: name.to_owned(),
            path: parts.map(str::to_ascii_lowercase).collect(),
            value: value.to_owned(),
        })
    }

    /// Returns the variable or option probably intended by a variable that has no effect: `HOLDFAST_AUTH__MODE` for
    /// `HOLDFAST_AUTH_MODE`, `HOLDFAST_NODE__DATA` for `HOLDFAST_DATA`, and `--config` for `HOLDFAST_CONFIG`.
    pub fn meant_by(name: &str) -> Option<String> {
        let key = name.strip_prefix(PREFIX)?;
        if key.contains(SEPARATOR) {
            return None;
        }
        if OPTIONS.contains(&key) {
            return Some(format!("--{}", key.to_ascii_lowercase().replace('_', "-")));
        }
        let split = key
            .match_indices('_')
            .map(|(at, _)| [&key[..at], &key[at + 1..]]);
        split.chain([["NODE", key]]).find_map(|parts| {
            let path = parts.map(str::to_ascii_lowercase);
            is_known(&path).then(|| format!("{PREFIX}{}", parts.join(SEPARATOR)))
        })
    }

    /// Inserts the value into `table` and returns the resulting configuration.
    fn apply(&self, table: &mut Table) -> Result<EngineConfig, ConfigError> {
        let typed = self.value.parse::<Value>().ok();
        let text = Value::from(self.value.as_str());
        let mut first_error = None;
        for value in typed.into_iter().chain([text]) {
            let mut changed = table.clone();
            put(&mut changed, &self.path, value);
            match changed.clone().try_into() {
                Ok(config) => {
                    *table = changed;
                    return Ok(config);
                }
                // The error for the typed value is more informative than the error for the string fallback.
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        let first_error = first_error.expect("the string fallback always runs");
        let explained = explain("", Path::new(""), &first_error);
        Err(ConfigError {
            file: None,
            line: None,
            message: format!("{}: {}", self.origin, explained.message),
        })
    }
}

/// Splits a dotted key. Returns `None` unless it has at least two parts.
fn path_of(key: &str) -> Option<Vec<String>> {
    let mut table: Table = toml::from_str(&format!("{key} = 0")).ok()?;
    let mut path = Vec::new();
    while let Some((name, inner)) = table.into_iter().next() {
        path.push(name);
        table = match inner {
            Value::Table(inner) => inner,
            _ => Table::new(),
        };
    }
    (path.len() > 1).then_some(path)
}

fn put(table: &mut Table, path: &[String], value: Value) {
    match path {
        [] => {}
        [key] => {
            table.insert(key.clone(), value);
        }
        [section, rest @ ..] => {
            let inner = table.entry(section.clone());
            let inner = inner.or_insert_with(|| Table::new().into());
            if !inner.is_table() {
                *inner = Table::new().into();
            }
            put(
                inner
                    .as_table_mut()
                    .expect("the entry was just made a table"),
                rest,
                value,
            );
        }
    }
}

/// Whether the configuration has this key.
fn is_known(path: &[String]) -> bool {
    let mut table = Table::new();
    put(&mut table, path, Value::from(false));
    let read: Result<EngineConfig, _> = table.try_into();
    // A value of the wrong type produces a different error.
    read.map_or_else(|error| !error.message().contains("unknown field"), |_| true)
}

impl EngineConfig {
    /// Parses the text of a configuration file and applies `settings`. For duplicate keys, the last setting wins.
    /// `file` is used in error messages.
    ///
    /// # Errors
    /// If the text or a setting cannot be parsed or has an unknown key.
    pub fn parse_with(
        text: &str,
        file: &Path,
        settings: &[Setting],
    ) -> Result<EngineConfig, ConfigError> {
        let mut config = EngineConfig::parse(text, file)?;
        let mut table = toml::from_str(text).map_err(|error| explain(text, file, &error))?;
        for setting in settings {
            config = setting.apply(&mut table)?;
        }
        Ok(config)
    }
}
