//! Parses etcd's flags from the command line and the environment, following Go's conventions.

use super::{
    error::FlagError,
    table::{Class, FEATURE_GATES, Flag, Kind},
};
use std::{collections::BTreeMap, time::Duration};

const PREFIX: &str = "ETCD_";
/// Variables set by container images and wrappers that are not flags, without the prefix.
const FOREIGN: [&str; 3] = ["VERSION", "UNSUPPORTED_ARCH", "CONF_FILE"];

/// A parsed command line.
#[derive(Debug)]
pub enum Invocation {
    /// `--help`
    Help,
    /// `--version`
    Version,
    /// Run a node with these flags.
    Run(Flags),
}

/// The given flags, with type-checked values.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    values: BTreeMap<&'static str, Value>,
    /// Warnings about input that has no effect.
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug)]
struct Value {
    /// The normalized value: `true` or `false` for a boolean, and `0` for a zero duration.
    text: String,
    /// The flag, variable or line that set the value, for error messages.
    origin: String,
}

impl Invocation {
    /// Parses the command's arguments and the environment variables.
    pub fn read(words: &[String], variables: &[(String, String)]) -> Result<Invocation, FlagError> {
        let mut flags = Flags::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if word == "--" {
                if let Some(word) = words.next() {
                    return Err(FlagError::NotAFlag(no_flag(word)));
                }
                break;
            }
            let bare = word.strip_prefix("--").or(word.strip_prefix('-'));
            let bare = bare.ok_or_else(|| FlagError::NotAFlag(no_flag(word)))?;
            let (name, value) = match bare.split_once('=') {
                Some((name, value)) => (name, Some(value)),
                None => (bare, None),
            };
            let flag = match name {
                "h" | "help" => return Ok(Invocation::Help),
                "version" if value.and_then(switch) == Some(false) => continue,
                "version" => return Ok(Invocation::Version),
                _ => Flag::named(name).ok_or_else(|| FlagError::UnknownFlag {
                    name: name.to_owned(),
                    hint: hint(name, "--"),
                })?,
            };
            let value = match (value, flag.kind) {
                (Some(value), _) => value,
                (None, Kind::Switch) => "true",
                (None, _) => words
                    .next()
                    .ok_or_else(|| FlagError::MissingArgument(name.to_owned()))?,
            };
            flags.insert(flag, value, format!("--{name}"))?;
        }
        for (name, value) in variables {
            flags.set_variable(name, value)?;
        }
        Ok(Invocation::Run(flags))
    }
}

impl Flags {
    /// Takes over the warnings of `arguments`, and warns that these flags from a file replace them.
    pub(crate) fn supersede(&mut self, arguments: &Flags) {
        let others = arguments.values.iter();
        let others = others.filter(|(name, _)| **name != "config-file");
        let others: Vec<&str> = others.map(|(_, value)| &value.origin[..]).collect();
        self.warnings.extend_from_slice(&arguments.warnings);
        if !others.is_empty() {
            let others = others.join(", ");
            self.warnings.push(format!(
                "as in etcd, these are ignored when a configuration file is used: {others}"
            ));
        }
    }

    /// Returns a message for each given flag that is not supported.
    pub(crate) fn unsupported(&self) -> Vec<String> {
        self.specified()
            .filter_map(|(flag, value)| match flag.class {
                Class::Rejected { unless, reason } if !["", unless].contains(&&value.text[..]) => {
                    Some(format!("{} is not supported: {reason}", value.origin))
                }
                _ => None,
            })
            .collect()
    }

    pub(crate) fn expand_feature_gates(&mut self) -> Result<(), FlagError> {
        let gates = Vec::from_iter(self.list("feature-gates").into_iter().map(str::to_owned));
        for gate in gates {
            let (name, value) = gate.split_once('=').unwrap_or((&gate, ""));
            let known = FEATURE_GATES
                .iter()
                .find(|(known, _)| *known == name.trim());
            let Some(flag) = known.and_then(|(_, flag)| Flag::named(flag)) else {
                let names = FEATURE_GATES.map(|(name, _)| name).join(", ");
                let reason = format!("unknown feature gate `{name}` (available: {names})");
                return Err(self.invalid("feature-gates", reason));
            };
            self.insert(flag, value.trim(), format!("feature gate {name}"))?;
        }
        Ok(())
    }

    /// Returns the names of the given flags that are ignored.
    pub fn idle(&self) -> Vec<&'static str> {
        let flags = self.specified().map(|(flag, _)| flag);
        let idle = flags.filter(|flag| matches!(flag.class, Class::Idle(_)));
        idle.map(|flag| flag.name).collect()
    }

    /// Returns a flag's value, unless it is missing or empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        debug_assert!(Flag::named(name).is_some(), "unknown flag {name}");
        let text = &self.values.get(name)?.text;
        (!text.is_empty()).then_some(text)
    }

    /// Returns the items of a comma-separated value.
    pub fn list(&self, name: &str) -> Vec<&str> {
        let parts = self.text(name).unwrap_or_default().split(',');
        let parts = parts.map(str::trim);
        parts.filter(|part| !part.is_empty()).collect()
    }

    pub fn switch(&self, name: &str) -> Option<bool> {
        self.text(name).and_then(switch)
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.text(name)?.parse().ok()
    }

    /// Returns a flag's number, which must be positive.
    pub fn positive(&self, name: &str) -> Result<Option<u64>, FlagError> {
        match self.number(name) {
            Some(..=0) => Err(self.invalid(name, "must be greater than zero")),
            number => Ok(number.map(i64::unsigned_abs)),
        }
    }

    pub fn time(&self, name: &str) -> Option<Duration> {
        self.text(name).and_then(duration)
    }

    /// Returns an error about a flag's value, including where it was set.
    pub fn invalid(&self, name: &str, reason: impl ToString) -> FlagError {
        let reason = reason.to_string();
        match self.values.get(name).cloned() {
            Some(Value { text, origin }) => FlagError::InvalidValue {
                origin,
                text,
                reason,
            },
            None => FlagError::InvalidDefault {
                name: name.to_owned(),
                reason,
            },
        }
    }

    /// Type-checks and stores a value, replacing any earlier one.
    pub(crate) fn insert(
        &mut self,
        flag: &'static Flag,
        text: &str,
        origin: String,
    ) -> Result<(), FlagError> {
        let checked = match flag.kind {
            Kind::Text => Ok(text.to_owned()),
            Kind::Switch => switch(text).map(|on| on.to_string()).ok_or("true or false"),
            Kind::Number => match text.parse::<i64>() {
                Ok(number) => Ok(number.to_string()),
                Err(_) => Err("an integer without a unit"),
            },
            Kind::Time => match duration(text) {
                Some(Duration::ZERO) => Ok("0".to_owned()),
                Some(_) => Ok(text.to_owned()),
                None => Err("a duration such as 500ms, 10s or 1h30m"),
            },
        };
        let text = checked.map_err(|expected| FlagError::InvalidValue {
            origin: origin.clone(),
            text: text.to_owned(),
            reason: format!("expected {expected}"),
        })?;
        self.values.insert(flag.name, Value { text, origin });
        Ok(())
    }

    pub fn has(&self, flag: &Flag) -> bool {
        self.values.contains_key(flag.name)
    }

    fn specified(&self) -> impl Iterator<Item = (&'static Flag, &Value)> {
        let values = self.values.iter();
        values.filter_map(|(name, value)| Some((Flag::named(name)?, value)))
    }

    fn set_variable(&mut self, variable: &str, value: &str) -> Result<(), FlagError> {
        let Some(key) = variable.strip_prefix(PREFIX).filter(|_| !value.is_empty()) else {
            return Ok(());
        };
        let name = key.to_ascii_lowercase().replace('_', "-");
        let (flag, distance) = Flag::closest(&name);
        if let Some(flag) =
            Flag::named(&name).filter(|_| key == key.to_ascii_uppercase() && !key.contains('-'))
        {
            if self.has(flag) {
                return Err(FlagError::ShadowedVariable {
                    variable: variable.to_owned(),
                    name,
                });
            }
            return self.insert(flag, value, variable.to_owned());
        }
        if FOREIGN.contains(&key) || is_kubernetes_variable(variable) {
            return Ok(());
        }
        if distance <= 1 + usize::from(name.len() >= 8) {
            return Err(FlagError::UnknownVariable {
                variable: variable.to_owned(),
                suggestion: flag.variable(),
            });
        }
        let warning = format!("unrecognized environment variable {variable}");
        self.warnings.push(warning);
        Ok(())
    }
}

/// Whether this is a variable that Kubernetes sets for each service whose name begins with `etcd`.
fn is_kubernetes_variable(variable: &str) -> bool {
    variable.ends_with("_PORT")
        || variable.ends_with("_SERVICE_HOST")
        || variable.contains("_PORT_")
}

fn no_flag(word: &str) -> String {
    if word == "gateway" || word == "grpc-proxy" {
        format!("`etcd {word}` is not supported: connect clients directly to the members")
    } else if switch(word).is_some() {
        format!("'{word}' is not a valid flag: set a boolean flag with --flag={word}")
    } else {
        format!("'{word}' is not a valid flag")
    }
}

/// Returns the suffix of an unknown-name error, which suggests a similar flag, written with `prefix`.
pub fn hint(name: &str, prefix: &str) -> String {
    let name = name.to_ascii_lowercase().replace('_', "-");
    let experimental = Flag::named(&format!("experimental-{name}"));
    match experimental.map_or_else(|| Flag::closest(&name), |flag| (flag, 0)) {
        (flag, distance) if distance <= name.len().div_ceil(3) => {
            format!(". Did you mean {prefix}{}?", flag.name)
        }
        _ => ". Run `engine etcd --help` to list the flags".to_owned(),
    }
}

fn switch(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Parses a non-negative Go duration, such as `1h30m` or `1.5s`.
pub fn duration(text: &str) -> Option<Duration> {
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut nanoseconds = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|letter| !is_numeric(letter))?);
        let (unit, after) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        let scale = match unit {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            _ => return None,
        };
        nanoseconds += number.parse::<f64>().ok()? * scale;
        rest = after;
        if rest.is_empty() {
            let fits = nanoseconds < i64::MAX as f64;
            return fits.then(|| Duration::from_nanos(nanoseconds.round() as u64));
        }
    }
}
