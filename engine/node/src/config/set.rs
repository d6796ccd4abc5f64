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

#[cfg(test)]
mod tests {
    use super::*;

    fn with(text: &str, settings: &[&str]) -> Result<EngineConfig, Box<dyn std::error::Error>> {
        let settings: Vec<Setting> = settings
            .iter()
            .map(|text| Setting::parse(text))
            .collect::<Result<_, _>>()?;
        Ok(EngineConfig::parse_with(
            text,
            Path::new("a.toml"),
            &settings,
        )?)
    }

    #[test]
    fn setting_overrides_only_its_own_key_in_the_file() {
        let text = "[limits]\nvalue_bytes = 7\nburst = 9\n[cluster.peers]\n1 = 'a:1'\n";
        for settings in [
            &["limits.value_bytes=2MiB", "cluster.peers.2=b:1"][..],
            &["limits.value_bytes = '2MiB'", "cluster.peers.2='b:1'"],
            &[
                "limits.value_bytes=1",
                "limits.value_bytes=2097152",
                "cluster.peers.\"2\"=b:1",
            ],
        ] {
            let config = with(text, settings).expect("read");
            assert_eq!(config.limits.value_bytes, 2 << 20, "{settings:?}");
            assert_eq!(config.limits.burst, Some(9));
            assert_eq!(config.members().len(), 2);
        }
    }

    #[test]
    fn values_are_parsed_as_the_type_of_their_key() {
        let settings = [
            "cluster.name=2026",
            "node.insecure=true",
            "node.listen=[::1]:80",
            "raft.election_timeout=1.5s",
            "links.exclude=['/a=b/', \"c\"]",
            "links.sites.\"https://a.example/?b=c\".ignore_robots=true",
        ];
        let config = with("", &settings).expect("read");
        assert_eq!(config.cluster.name, "2026");
        assert!(config.node.insecure);
        assert_eq!(config.node.listen.to_string(), "[::1]:80");
        assert_eq!(config.raft.election_timeout.as_millis(), 1_500);
        assert_eq!(config.links.exclude.len(), 2);
        assert_eq!(config.links.sites.len(), 1);
    }

    #[test]
    fn errors_identify_the_invalid_setting() {
        for (setting, expected) in [
            (
                "limits.valu_bytes=1",
                "--set limits.valu_bytes: unknown key `valu_bytes`; did you mean `value_bytes`?",
            ),
            ("limit.burst=1", "did you mean `limits`?"),
            ("node.id=first", "--set node.id: "),
            ("node=1", "expected section.key=value"),
            ("limits.burst", "expected section.key=value"),
            ("=1", "expected section.key=value"),
        ] {
            let error = with("", &[setting]).expect_err(setting).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn environment_variables_set_keys() {
        let of = |name: &str, value: &str| Setting::of_variable(name, value);
        let settings = [
            of("HOLDFAST_LIMITS__VALUE_BYTES", "2MiB"),
            of("HOLDFAST_CLUSTER__PEERS__1", "a:1"),
        ];
        let settings = settings.map(|setting| setting.expect("a setting"));
        let config = EngineConfig::parse_with("", Path::new(""), &settings).expect("read");
        assert_eq!(config.limits.value_bytes, 2 << 20);
        assert_eq!(config.cluster.peers[&1], "a:1");
        assert_eq!(of("HOLDFAST_API_KEY", "hf_1"), None);
        assert_eq!(of("HOLDFAST_NODE__ID", ""), None);
        assert_eq!(of("OTHER_NODE__ID", "1"), None);
        let invalid = [of("HOLDFAST_NODE__IDD", "1").expect("a setting")];
        let error = EngineConfig::parse_with("", Path::new(""), &invalid).expect_err("refused");
        assert!(
            error
                .to_string()
                .starts_with("HOLDFAST_NODE__IDD: unknown key `idd`"),
            "{error}"
        );
    }
    #[test]
    fn misspelled_variable_maps_to_the_intended_name() {
        let meant = |name: &str| Setting::meant_by(name);
        let of = |name: &str| Some(format!("HOLDFAST_{name}"));
        assert_eq!(meant("HOLDFAST_AUTH_MODE"), of("AUTH__MODE"));
        let limit = "HOLDFAST_LIMITS_RANGE_KEYS";
        assert_eq!(meant(limit), of("LIMITS__RANGE_KEYS"));
        assert_eq!(meant("HOLDFAST_DATA"), of("NODE__DATA"));
        assert_eq!(meant("HOLDFAST_PEER_LISTEN"), of("NODE__PEER_LISTEN"));
        assert_eq!(meant("HOLDFAST_CONFIG").as_deref(), Some("--config"));
        for other in [
            "HOLDFAST_API_KEY",
            "HOLDFAST_ENDPOINT",
            "HOLDFAST_SERVICE_HOST",
            "HOLDFAST_PORT_7480_TCP_ADDR",
            "HOLDFAST_AUTH__MODE",
            "HOLDFAST",
            "AUTH_MODE",
        ] {
            assert_eq!(meant(other), None, "{other}");
        }
    }
}
