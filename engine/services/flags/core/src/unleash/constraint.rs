//! Evaluates Unleash's constraints.

use super::Diagnostics;
use crate::{
    pattern::{INEXACT, Pattern},
    value::Val,
    version::Range,
};
use holdfast_units::rfc3339_nanos;
use jiff::{SignedDuration, civil::DateTime};
use semver::Version;
use serde::{Deserialize, Deserializer, de};
use serde_json::Value;
use std::{
    borrow::Cow,
    collections::BTreeSet,
    net::IpAddr,
    sync::{Arc, atomic::AtomicU64},
};

const NANOS_PER_SECOND: i128 = 1_000_000_000;

/// A context in which fields are looked up as Unleash's libraries do.
#[derive(Clone, Copy)]
pub(super) struct Context<'c> {
    pub all: &'c Value,
    /// Seconds since the epoch.
    pub time: u64,
    /// The counter that is hashed to pick a random bucket.
    pub rng: Option<&'c AtomicU64>,
}

impl<'c> Context<'c> {
    /// Returns a field as a string, or `None` if it is missing or empty.
    pub fn get(self, name: &str) -> Option<Cow<'c, str>> {
        let find = |name: &str| {
            let top_level = self.all.get(name);
            top_level.or_else(|| self.all.get("properties")?.get(name))
        };
        let value = match name {
            "userId" => find(name).or_else(|| find("targetingKey")),
            _ => find(name),
        };
        let text = Val::from(value?).into_text();
        Some(text).filter(|text| !text.is_empty())
    }

    /// Returns the current time in nanoseconds since the epoch.
    fn now(self) -> Option<i128> {
        match self.get("currentTime") {
            Some(text) => date(&text),
            None => Some(i128::from(self.time) * NANOS_PER_SECOND),
        }
    }
}

/// Parses an RFC 3339 timestamp, with any character in place of the `T`, into nanoseconds since the epoch.
pub fn date(text: &str) -> Option<i128> {
    let (day, time) = match text.split_at_checked(10)? {
        // A date without a time means midnight UTC, as in JavaScript.
        (day, "") => (day, "00:00:00Z"),
        (day, rest) => (day, rest.get(1..)?),
    };
    if time.get(6..8) != Some("60") {
        return rfc3339_nanos(&format!("{day}T{time}"));
    }

    // A leap second is valid only at the end of a UTC month, and maps to the month's last nanosecond.
    let before = rfc3339_nanos(&format!("{day}T{}59{}", &time[..6], &time[8..]))?;
    let second = before.div_euclid(NANOS_PER_SECOND);
    let utc = DateTime::constant(1970, 1, 1, 0, 0, 0, 0)
        .checked_add(SignedDuration::from_secs(second as i64))
        .ok()?;
    let ends_month = utc == utc.date().last_of_month().at(23, 59, 59, 0);
    ends_month.then_some((second + 1) * NANOS_PER_SECOND - 1)
}

/// A string that may also be written as a number or a boolean.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Text(pub String);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::Null | Value::Array(_) | Value::Object(_) => {
                Err(de::Error::custom("must be a string"))
            }
            plain => Ok(Text(Val::from(&plain).into_text().into_owned())),
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ConstraintFile {
    context_name: String,
    operator: String,
    #[serde(default)]
    values: Option<Vec<Text>>,
    #[serde(default)]
    value: Option<Text>,
    #[serde(default)]
    case_insensitive: bool,
    #[serde(default)]
    inverted: bool,
}

/// A condition on one field of a context.
#[derive(Clone, Debug)]
pub(super) struct Constraint {
    field: Box<str>,
    test: Test,
    is_inverted: bool,
}

#[derive(Clone, Debug)]
enum Test {
    In(Arc<BTreeSet<String>>),
    Text(Part, Vec<String>, Case),
    Number(Range, f64),
    Date(Range, i128),
    Version(Range, Version),
    Regex(Pattern),
    Network(Vec<Network>),
    /// Never matches.
    Never,
}

#[derive(Clone, Copy, Debug)]
enum Part {
    Start,
    End,
    Any,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Exact,
    Folded,
}

/// The reason that a constraint never matches.
#[derive(Debug, thiserror::Error)]
enum ConstraintError {
    #[error("never matches: `{value}` is not a valid {kind}")]
    InvalidValue { value: String, kind: &'static str },
    #[error("never matches: unknown operator `{0}`")]
    UnknownOperator(String),
}

impl Constraint {
    /// Compiles constraints, and warns about those that can never match.
    pub fn all(
        files: Vec<ConstraintFile>,
        field: &str,
        diagnostics: &mut Diagnostics<'_>,
    ) -> Vec<Constraint> {
        let files = files.into_iter().enumerate();
        let read = files.map(|(at, file)| {
            let field = format!("{field}.constraints[{at}]");
            let constraint = Constraint::new(file);
            if let Ok(Constraint {
                test: Test::Regex(pattern),
                ..
            }) = &constraint
                && pattern.is_inexact()
            {
                diagnostics.warn(&field, INEXACT);
            }
            constraint.unwrap_or_else(|error| {
                diagnostics.warn(&field, error.to_string());
                Constraint {
                    field: "".into(),
                    test: Test::Never,
                    is_inverted: false,
                }
            })
        });
        read.collect()
    }

    fn new(file: ConstraintFile) -> Result<Constraint, ConstraintError> {
        let values = file.values.unwrap_or_default().into_iter();
        let values: Vec<String> = values
            .map(|Text(value)| value.trim().to_owned())
            .filter(|value| !value.is_empty())
            .collect();
        let Text(value) = file.value.unwrap_or_default();
        let case = if file.case_insensitive {
            Case::Folded
        } else {
            Case::Exact
        };
        let invalid = |kind| ConstraintError::InvalidValue {
            value: value.clone(),
            kind,
        };
        let (kind, range) = match file.operator.split_once('_') {
            Some((kind @ ("NUM" | "DATE" | "SEMVER"), range)) => (kind, comparison(range)),
            _ => ("", None),
        };
        let test = match (file.operator.as_str(), kind, range) {
            ("IN" | "NOT_IN", ..) => Test::In(Arc::new(values.into_iter().collect())),
            ("STR_STARTS_WITH", ..) => Test::Text(Part::Start, values, case),
            ("STR_ENDS_WITH", ..) => Test::Text(Part::End, values, case),
            ("STR_CONTAINS", ..) => Test::Text(Part::Any, values, case),
            (_, "NUM", Some(range)) => {
                Test::Number(range, value.trim().parse().map_err(|_| invalid("number"))?)
            }
            (_, "DATE", Some(range)) => Test::Date(
                range,
                date(&value).ok_or_else(|| invalid("RFC 3339 timestamp"))?,
            ),
            (_, "SEMVER", Some(range)) => Test::Version(
                range,
                Version::parse(&value).map_err(|_| invalid("version"))?,
            ),
            ("REGEX", ..) => {
                let pattern = match case {
                    Case::Exact => Pattern::exact(&value),
                    Case::Folded => Pattern::ignoring_case(&value),
                };
                Test::Regex(pattern.ok_or_else(|| invalid("regular expression"))?)
            }
            ("IN_CIDR", ..) => Test::Network(networks(values.iter().map(String::as_str))),
            (unknown, ..) => {
                return Err(ConstraintError::UnknownOperator(unknown.to_owned()));
            }
        };
        Ok(Constraint {
            field: file.context_name.into(),
            test,
            is_inverted: file.inverted != (file.operator == "NOT_IN"),
        })
    }

    /// Returns whether the constraint matches a context.
    pub fn holds(&self, context: Context<'_>) -> bool {
        self.test(context) != self.is_inverted
    }

    fn test(&self, context: Context<'_>) -> bool {
        if let Test::Date(range, time) = &self.test {
            return context.now().is_some_and(|now| range.allows(now.cmp(time)));
        }
        let Some(text) = context.get(&self.field) else {
            return false;
        };
        match &self.test {
            Test::In(values) => values.contains(&*text),
            Test::Text(part, values, case) => {
                let folded = |text: &str| match case {
                    Case::Exact => text.to_owned(),
                    Case::Folded => text.to_lowercase(),
                };
                let text = folded(&text);
                values
                    .iter()
                    .map(|value| folded(value))
                    .any(|value| match part {
                        Part::Start => text.starts_with(&value),
                        Part::End => text.ends_with(&value),
                        Part::Any => text.contains(&value),
                    })
            }
            Test::Number(range, operand) => {
                let number: Option<f64> = text.trim().parse().ok();
                let order = number.and_then(|number| number.partial_cmp(operand));
                order.is_some_and(|order| range.allows(order))
            }
            Test::Version(range, operand) => {
                let version = Version::parse(&text);
                version.is_ok_and(|version| range.holds(&version, operand))
            }
            Test::Regex(regex) => regex.is_match(&text),
            Test::Network(networks) => is_in(&text, networks),
            Test::Date(..) | Test::Never => false,
        }
    }
}

fn comparison(name: &str) -> Option<Range> {
    Some(match name {
        "EQ" => Range::Same,
        "GT" | "AFTER" => Range::Above,
        "GTE" => Range::From,
        "LT" | "BEFORE" => Range::Below,
        "LTE" => Range::UpTo,
        _ => return None,
    })
}

/// An IP network in CIDR form.
#[derive(Clone, Copy, Debug)]
pub(super) struct Network {
    first: IpAddr,
    bits: u32,
}

/// Parses networks such as `10.0.0.0/8`, and single addresses. Invalid entries are skipped.
pub(super) fn networks<'t>(texts: impl Iterator<Item = &'t str>) -> Vec<Network> {
    let read = |text: &str| {
        let (address, bits) = text.split_once('/').unwrap_or((text, "128"));
        let first = address.trim().parse().ok()?;
        let bits = bits.trim().parse().ok()?;
        Some(Network { first, bits })
    };
    texts.filter_map(read).collect()
}

/// Returns whether `address` is in one of the networks.
pub(super) fn is_in(address: &str, networks: &[Network]) -> bool {
    let Ok(address) = address.trim().parse::<IpAddr>() else {
        return false;
    };
    networks
        .iter()
        .any(|network| match (address, network.first) {
            (IpAddr::V4(left), IpAddr::V4(other)) => {
                let apart = (left.to_bits() ^ other.to_bits()).leading_zeros();
                apart >= network.bits.min(32)
            }
            (IpAddr::V6(left), IpAddr::V6(other)) => {
                let apart = (left.to_bits() ^ other.to_bits()).leading_zeros();
                apart >= network.bits.min(128)
            }
            _ => false,
        })
}
