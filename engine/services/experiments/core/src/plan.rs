//! The plan of an experiment, as a person writes it. [`Design`](crate::Design) checks it.

use crate::{Share, Span};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::Value;

/// The plan of an experiment. It is fixed at the start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentPlan")]
pub struct Plan {
    /// Its name.
    #[serde(alias = "name", alias = "key")]
    pub id: String,
    /// The change, and the effect that is expected of it.
    #[serde(
        default,
        alias = "description",
        skip_serializing_if = "String::is_empty"
    )]
    pub hypothesis: String,
    /// The variants. The control is the one named `control`, or else the first.
    #[serde(
        default,
        deserialize_with = "variants",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub variants: Vec<Variant>,
    /// The flag that gives the variants out. It has variants of the same names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
    /// The factors of a factorial design, in place of `variants` and `flag`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub factors: Vec<Factor>,
    /// The set of the flags, if it is not `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<String>,
    /// The attribute of a flag's context that names a unit, if it is not `targetingKey`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The attribute that names a unit's cluster, such as its company. Whole clusters are then assigned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// A condition in JSONLogic that units must meet to take part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience: Option<Value>,
    /// The share of all units that take part.
    #[serde(default = "share::<100>")]
    pub traffic: Share,
    /// The layer. Experiments that run in one layer have no unit in common.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layer: Option<String>,
    /// The units that stay out of all experiments that name this holdout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holdout: Option<Holdout>,
    /// The salt with which variants are drawn, if it is not the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<String>,
    /// The time from which exposures count, if the experiment began elsewhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// The time for which new units are taken in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// The planned number of units in all variants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units: Option<u64>,
    /// The expected number of new units a day, before `traffic` and `holdout` take their shares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units_per_day: Option<u64>,
    /// The time after a unit's first exposure in which its events count.
    #[serde(default = "week")]
    pub window: Span,
    /// The time between two looks at the results. Without it: a day, or the shortest window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look_every: Option<Span>,
    /// The time that a look waits for late events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// The test that decides.
    #[serde(default)]
    pub method: Method,
    /// The correction for many comparisons.
    #[serde(default)]
    pub correction: Correction,
    /// The accepted chance of a false alarm.
    #[serde(default = "share::<5>")]
    pub alpha: Share,
    /// The wanted chance to find a true effect.
    #[serde(default = "share::<80>")]
    pub power: Share,
    /// The standard deviation of the Bayesian prior of relative effects, around 0. Without it the prior is flat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prior: Option<Share>,
    /// The metrics.
    pub metrics: Vec<Metric>,
    /// The choices for reading files without a server.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: holdfast_events::Options,
}

fn share<const PERCENT: u8>() -> Share {
    Share(f64::from(PERCENT) / 100.0)
}

fn week() -> Span {
    Span(7 * crate::quantity::DAY)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A variant, or a level of a factor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentVariant")]
pub struct Variant {
    /// Its name.
    pub name: String,
    /// Its weight among the others.
    pub weight: f64,
}

/// Reads a list of names, a list of objects, or an object of weights. The control comes first.
fn variants<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Variant>, D::Error> {
    const FORM: &str = r#"write ["control", "new"], {"control": 90, "new": 10} or [{"name": "old", "weight": 90}, ...]"#;
    let is_control = |name: &str| name.eq_ignore_ascii_case("control");
    let pairs: Vec<(Value, Option<Value>)> = match Value::deserialize(from)? {
        Value::Object(weights) if weights.keys().any(|name| is_control(name)) => {
            let pairs = weights.into_iter();
            pairs
                .map(|(name, weight)| (name.into(), Some(weight)))
                .collect()
        }
        Value::Object(_) => {
            return Err(D::Error::custom(
                r#"an object has no order, so one variant must be named `control`; or write a list with the control first: [{"name": "old", "weight": 90}, ...]"#,
            ));
        }
        Value::Array(items) => {
            let pair = |item| match item {
                Value::Object(mut members) => {
                    let pair = (
                        members.remove("name").unwrap_or_default(),
                        members.remove("weight"),
                    );
                    let unknown = |key| D::Error::custom(format!("unknown field `{key}`: {FORM}"));
                    members.keys().next().map(unknown).map_or(Ok(pair), Err)
                }
                name => Ok((name, None)),
            };
            items.into_iter().map(pair).collect::<Result<_, _>>()?
        }
        _ => return Err(D::Error::custom(FORM)),
    };
    if pairs
        .windows(2)
        .any(|two| two[0].1.is_some() != two[1].1.is_some())
    {
        return Err(D::Error::custom(
            "give a weight to all variants, or to none",
        ));
    }
    let variant = |(name, weight): (Value, Option<Value>)| {
        let weight = match weight {
            None => 1.0,
            Some(Value::String(text)) => text.trim_end_matches('%').trim().parse().ok()?,
            Some(number) => number.as_f64()?,
        };
        match name {
            Value::String(name) => Some(Variant { name, weight }),
            Value::Number(_) | Value::Bool(_) => Some(Variant {
                name: name.to_string(),
                weight,
            }),
            _ => None,
        }
    };
    let variants: Option<Vec<Variant>> = pairs.into_iter().map(variant).collect();
    let mut variants = variants.ok_or_else(|| D::Error::custom(FORM))?;
    variants.sort_by_key(|variant| !is_control(&variant.name));
    Ok(variants)
}

/// A factor of a factorial design. Units get its levels independently of the other factors.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentFactor")]
pub struct Factor {
    /// Its name.
    pub name: String,
    /// Its levels.
    #[serde(alias = "levels", deserialize_with = "variants")]
    pub variants: Vec<Variant>,
    /// The flag that gives them out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
}

/// A group of units that no experiment touches.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentHoldout")]
pub struct Holdout {
    /// Its name.
    pub name: String,
    /// Its share of all units.
    pub share: Share,
}

/// A way to test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMethod")]
pub enum Method {
    /// A confidence sequence, which may be looked at any number of times.
    #[default]
    Sequential,
    /// A group-sequential test. It needs a planned number of units, and has more power.
    #[serde(alias = "group-sequential")]
    GroupSequential,
    /// Welch's test, once, at the planned end.
    Fixed,
}

/// A correction for many comparisons. It covers the metrics of one role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentCorrection")]
pub enum Correction {
    /// Bounds the chance of any false alarm.
    #[default]
    Holm,
    /// Bounds the share of false alarms among all alarms.
    #[serde(alias = "benjamini-hochberg")]
    BenjaminiHochberg,
    /// Each comparison stands alone.
    None,
}

/// A metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentMetric")]
pub struct Metric {
    /// Its name.
    pub name: String,
    /// Its kind.
    #[serde(alias = "type")]
    pub kind: Kind,
    /// The event that it measures. A ratio has `numerator` and `denominator` instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// The numerator of a ratio.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub numerator: Option<Term>,
    /// The denominator of a ratio.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denominator: Option<Term>,
    /// The quantile, such as 0.95.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quantile: Option<Share>,
    /// The time after the first exposure from which events count. Retention needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
    /// The time after the first exposure until which events count, if it is not the plan's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Span>,
    /// The time before the first exposure whose events reduce the variance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cuped: Option<Span>,
    /// The most that one unit counts in a mean or a count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cap: Option<f64>,
    /// Its part in the decision.
    #[serde(default)]
    pub role: Role,
    /// The good direction. A guardrail must say it; otherwise it is `higher`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub better: Option<Direction>,
    /// The relative harm that a guardrail tolerates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub margin: Option<Share>,
    /// True if a guardrail stops the experiment when it breaks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stops: bool,
    /// The expected value in the control, for planning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<f64>,
    /// The expected standard deviation among units, for planning. A proportion needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deviation: Option<f64>,
    /// The smallest relative effect that is worth finding, for planning.
    #[serde(default, alias = "mde", skip_serializing_if = "Option::is_none")]
    pub effect: Option<Share>,
}

/// A kind of metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMetricKind")]
pub enum Kind {
    /// The share of units with the event.
    #[serde(alias = "conversion")]
    Proportion,
    /// The share of units that have the event again after some time.
    Retention,
    /// The number of events per unit.
    Count,
    /// The sum of the events' values per unit. A unit without events counts as 0.
    #[serde(alias = "sum")]
    Mean,
    /// One total over another, such as clicks per search.
    Ratio,
    /// A quantile of the events' values.
    Quantile,
}

impl Kind {
    /// Returns true if a unit counts as 0 or 1.
    pub(crate) fn is_binary(self) -> bool {
        matches!(self, Kind::Proportion | Kind::Retention)
    }
}

/// A side of a ratio.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", try_from = "Value")]
#[schemars(rename = "ExperimentTerm", !try_from)]
pub enum Term {
    /// The sum of the values of this event.
    Sum(String),
    /// The number of these events.
    Count(String),
}

impl TryFrom<Value> for Term {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Term, Self::Error> {
        let only = value.as_object().filter(|members| members.len() == 1);
        match only.and_then(|members| members.iter().next()) {
            Some((how, Value::String(event))) if how == "sum" => Ok(Term::Sum(event.clone())),
            Some((how, Value::String(event))) if how == "count" => Ok(Term::Count(event.clone())),
            _ => Err(r#"write {"sum": "EVENT"} for the sum of its values, or {"count": "EVENT"}"#),
        }
    }
}

/// The part of a metric in the decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMetricRole")]
pub enum Role {
    /// It decides.
    #[default]
    #[serde(alias = "goal")]
    Primary,
    /// It is only shown.
    Secondary,
    /// It must not get worse.
    Guardrail,
}

/// The good direction of a metric.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentDirection")]
pub enum Direction {
    /// More is better.
    #[default]
    Higher,
    /// Less is better.
    Lower,
}

impl Metric {
    /// Returns the test that decides it. A guardrail is watched all the time.
    pub(crate) fn method(&self, plan: &Plan) -> Method {
        match self.role {
            Role::Guardrail => Method::Sequential,
            _ => plan.method,
        }
    }

    /// Returns 1 if more is better, and otherwise -1.
    pub(crate) fn sign(&self) -> f64 {
        match self.better.unwrap_or_default() {
            Direction::Higher => 1.0,
            Direction::Lower => -1.0,
        }
    }
}
