//! Durations and fractions, as written in a plan.

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};
use serde_json::Value;
use std::{borrow::Cow, fmt, str::FromStr};

pub(crate) const SECOND: i64 = 1_000_000;
pub(crate) const DAY: i64 = 86_400 * SECOND;
/// The duration units, longest first, each with its symbol, singular and plural.
const UNITS: [(i64, [&str; 3]); 4] = [
    (DAY, ["d", "day", "days"]),
    (3_600 * SECOND, ["h", "hour", "hours"]),
    (60 * SECOND, ["m", "minute", "minutes"]),
    (SECOND, ["s", "second", "seconds"]),
];

/// A duration in microseconds, written as `7d` or `90 minutes`. It is a whole number of seconds, and at most ten years.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span(pub i64);

impl Span {
    /// Returns the count and the names of the longest unit that divides the duration. Weeks are expressed as days.
    fn in_longest_unit(self) -> (i64, [&'static str; 3]) {
        let fits = UNITS.into_iter().find(|(size, _)| self.0 % size == 0);
        let (size, words) = fits.unwrap_or(UNITS[3]);
        (self.0 / size, words)
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Span, String> {
        match holdfast_units::parse_seconds(text).map(f64::round) {
            Some(seconds) if (0.0..=3_660.0 * 86_400.0).contains(&seconds) => {
                Ok(Span(seconds as i64 * SECOND))
            }
            _ => Err(format!(
                "invalid duration `{text}`: expected a number and a unit (s, m, h, d or w), such as \"7d\", of at most ten years"
            )),
        }
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (number, words) = self.in_longest_unit();
        write!(f, "{number} {}", words[if number == 1 { 1 } else { 2 }])
    }
}

// Plans enter the log in this form, so it must stay one number and one unit: replicas of earlier versions reject `1h30m`.
impl Serialize for Span {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let (number, words) = self.in_longest_unit();
        to.collect_str(&format_args!("{number}{}", words[0]))
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Span, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) => text.parse(),
            other => other.to_string().parse(),
        }
        .map_err(D::Error::custom)
    }
}

impl JsonSchema for Span {
    fn schema_name() -> Cow<'static, str> {
        "ExperimentSpan".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "description": "A duration, such as 7d or 90m."})
    }
}

/// A fraction, written as `0.05` or `"5%"`. A bare number above 1 is rejected, because it may be meant as a percentage.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd, Serialize)]
pub struct Share(pub f64);

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let percent = text.trim().strip_suffix('%');
        let number = percent.unwrap_or(text).trim().replace(',', ".");
        match (number.parse::<f64>(), percent) {
            (Ok(number), Some(_)) if (0.0..=100.0).contains(&number) => Ok(Share(number / 100.0)),
            (Ok(number), None) if (0.0..=1.0).contains(&number) => Ok(Share(number)),
            _ => Err(format!(
                "invalid fraction `{text}`: expected a number from 0 to 1 such as 0.05, or a percentage such as \"5%\""
            )),
        }
    }
}

impl<'de> Deserialize<'de> for Share {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Share, D::Error> {
        match Value::deserialize(from)? {
            Value::String(text) => text.parse(),
            other => other.to_string().parse(),
        }
        .map_err(D::Error::custom)
    }
}

impl JsonSchema for Share {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "ExperimentShare".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "number", "minimum": 0, "maximum": 1})
    }
}
