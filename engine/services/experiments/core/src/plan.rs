//! The experiment plan, as written by the user. [`Design`](crate::Design) validates it.

use crate::{Share, Span};
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::Value;
use std::collections::BTreeMap;

/// The plan of an experiment. It cannot change once the experiment has started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentPlan")]
pub struct Plan {
    /// The experiment ID.
    #[serde(alias = "name", alias = "key")]
    pub id: String,
    /// The change under test and its expected effect.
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
    /// The feature flag that assigns the variants. It must have variants with the same names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
    /// The factors of a factorial design, used instead of `variants` and `flag`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub factors: Vec<Factor>,
    /// The flag set that contains the flags. Defaults to `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub set: Option<String>,
    /// The evaluation context attribute that identifies a unit. Defaults to `targetingKey`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
    /// The attribute that identifies a unit's cluster, such as its company. If set, whole clusters are randomized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// A JSONLogic condition that units must meet to be eligible.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audience: Option<Value>,
    /// The fraction of all units that are enrolled.
    #[serde(default = "share::<100>")]
    pub traffic: Share,
    /// The layer. Experiments in the same layer are mutually exclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layer: Option<String>,
    /// The holdout: units excluded from all experiments that reference it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holdout: Option<Holdout>,
    /// The salt for variant assignment. Defaults to the experiment ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salt: Option<String>,
    /// The time from which exposures count, for an experiment that was started in another system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<String>,
    /// The length of the enrollment period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// The planned number of units across all variants.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units: Option<u64>,
    /// The expected number of new units per day, before `traffic` and `holdout` are applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub units_per_day: Option<u64>,
    /// The period after a unit's first exposure during which its events count.
    #[serde(default = "week")]
    pub window: Span,
    /// The interval between looks (interim analyses). Defaults to one day, or to the shortest window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub look_every: Option<Span>,
    /// The time that each look waits for late events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// The statistical test used for the decision.
    #[serde(default)]
    pub method: Method,
    /// The multiple-comparison correction.
    #[serde(default)]
    pub correction: Correction,
    /// The significance level (false positive rate).
    #[serde(default = "share::<5>")]
    pub alpha: Share,
    /// The target power: the probability of detecting a true effect.
    #[serde(default = "share::<80>")]
    pub power: Share,
    /// The standard deviation of the zero-mean Bayesian prior on relative effects. If omitted, the prior is flat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prior: Option<Share>,
    /// The metrics.
    pub metrics: Vec<Metric>,
    /// The options for reading files without a server.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: holdfast_events::Options,
    /// The phases after the first, which has the plan's `traffic` and weights.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub ramp: Vec<Phase>,
    /// The attributes of exposures by which primary metrics are broken down.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub segments: Vec<String>,
    /// Events that are derived from others, or from a query.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(skip)]
    pub events: BTreeMap<String, DerivedEvent>,
}

impl Plan {
    /// Returns the plan as an experiment's `plan` field and its schema have it: without `ramp`, `segments`, `events` and
    /// percentile caps, which clients of version 32 reject there.
    pub fn abridged(mut self) -> Plan {
        self.ramp.clear();
        self.segments.clear();
        self.events.clear();
        for metric in &mut self.metrics {
            metric.cap = metric.fixed_cap().map(Cap::Value);
        }
        self
    }
}

/// A phase of a ramp.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Phase {
    /// The beginning, relative to the start of the experiment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
    /// The beginning, as a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The fraction of all units that are enrolled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Share>,
    /// The weights of the variants, in an experiment that another system ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weights: Option<BTreeMap<String, f64>>,
}

/// An event that is derived from another, or from a query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DerivedEvent {
    /// The event to filter. Defaults to the name of the derived event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<String>,
    /// The JSONLogic condition that its rows must meet.
    #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
    pub condition: Option<Value>,
    /// The query that returns the rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
}

/// The maximum that one unit can contribute to a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a number, or a percentile such as \"99%\""
)]
pub enum Cap {
    /// A fixed value.
    Value(f64),
    /// A percentile of the units' values, as written: `99%` or `p99`.
    Percentile(String),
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
    /// The variant name.
    pub name: String,
    /// The weight, relative to the other variants.
    pub weight: f64,
}

/// Deserializes a list of names, a list of objects, or an object of weights. The control is sorted first.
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
        return Err(D::Error::custom("set a weight on all variants or on none"));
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

/// A factor of a factorial design. Its levels are assigned independently of the other factors.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentFactor")]
pub struct Factor {
    /// The factor name.
    pub name: String,
    /// The levels.
    #[serde(alias = "levels", deserialize_with = "variants")]
    pub variants: Vec<Variant>,
    /// The feature flag that assigns the levels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flag: Option<String>,
}

/// A group of units excluded from experiments.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentHoldout")]
pub struct Holdout {
    /// The holdout name.
    pub name: String,
    /// The fraction of all units that are held out.
    pub share: Share,
}

/// A statistical test method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMethod")]
pub enum Method {
    /// A confidence sequence, which stays valid over any number of looks.
    #[default]
    Sequential,
    /// A group-sequential test. It requires a planned number of units and has more power.
    #[serde(alias = "group-sequential")]
    GroupSequential,
    /// Welch's test, run once at the planned end.
    Fixed,
}

/// A multiple-comparison correction, applied across the metrics that share a role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentCorrection")]
pub enum Correction {
    /// Controls the family-wise error rate.
    #[default]
    Holm,
    /// Controls the false discovery rate.
    #[serde(alias = "benjamini-hochberg")]
    BenjaminiHochberg,
    /// No correction.
    None,
}

/// A metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentMetric")]
pub struct Metric {
    /// The metric name.
    pub name: String,
    /// The kind of metric.
    #[serde(alias = "type")]
    pub kind: Kind,
    /// The event to measure. A ratio uses `numerator` and `denominator` instead.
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
    /// The offset from the first exposure at which events start to count. Required for retention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Span>,
    /// The offset from the first exposure at which events stop counting. Defaults to the plan's window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Span>,
    /// The pre-exposure period whose events are used for variance reduction (CUPED).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cuped: Option<Span>,
    /// The maximum that one unit can contribute to a mean or a count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<f64>")]
    pub cap: Option<Cap>,
    /// The metric's role in the decision.
    #[serde(default)]
    pub role: Role,
    /// The direction of improvement. Required for a guardrail; otherwise defaults to `higher`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub better: Option<Direction>,
    /// The relative degradation that a guardrail tolerates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub margin: Option<Share>,
    /// Whether the experiment stops automatically when this guardrail is broken.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stops: bool,
    /// The expected value in the control, for sample size planning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<f64>,
    /// The expected standard deviation across units, for sample size planning. Not needed for a proportion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deviation: Option<f64>,
    /// The minimum detectable relative effect, for sample size planning.
    #[serde(default, alias = "mde", skip_serializing_if = "Option::is_none")]
    pub effect: Option<Share>,
}

/// A kind of metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMetricKind")]
pub enum Kind {
    /// The fraction of units with the event.
    #[serde(alias = "conversion")]
    Proportion,
    /// The fraction of units that have the event again after a given time.
    Retention,
    /// The number of events per unit.
    Count,
    /// The sum of event values per unit. A unit without events counts as 0.
    #[serde(alias = "sum")]
    Mean,
    /// The ratio of two totals, such as clicks per search.
    Ratio,
    /// A quantile of the event values.
    Quantile,
}

impl Kind {
    /// Returns whether each unit's value is 0 or 1.
    pub(crate) fn is_binary(self) -> bool {
        matches!(self, Kind::Proportion | Kind::Retention)
    }
}

/// The numerator or denominator of a ratio.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", try_from = "Value")]
#[schemars(rename = "ExperimentTerm", !try_from)]
pub enum Term {
    /// The sum of the values of this event.
    Sum(String),
    /// The number of occurrences of this event.
    Count(String),
}

impl TryFrom<Value> for Term {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Term, Self::Error> {
        let only = value.as_object().filter(|members| members.len() == 1);
        match only.and_then(|members| members.iter().next()) {
            Some((operator, Value::String(event))) if operator == "sum" => {
                Ok(Term::Sum(event.clone()))
            }
            Some((operator, Value::String(event))) if operator == "count" => {
                Ok(Term::Count(event.clone()))
            }
            _ => Err(r#"write {"sum": "EVENT"} for the sum of its values, or {"count": "EVENT"}"#),
        }
    }
}

/// The role of a metric in the decision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentMetricRole")]
pub enum Role {
    /// The metric determines the decision.
    #[default]
    #[serde(alias = "goal")]
    Primary,
    /// The metric is reported for information only.
    Secondary,
    /// The metric must not get worse.
    Guardrail,
}

/// The direction in which a metric improves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentDirection")]
pub enum Direction {
    /// Higher values are better.
    #[default]
    Higher,
    /// Lower values are better.
    Lower,
}

impl Metric {
    /// Returns the cap, unless it is a percentile.
    pub fn fixed_cap(&self) -> Option<f64> {
        match self.cap {
            Some(Cap::Value(cap)) => Some(cap),
            Some(Cap::Percentile(_)) | None => None,
        }
    }

    /// Returns the test used for this metric. A guardrail is monitored continuously.
    pub(crate) fn method(&self, plan: &Plan) -> Method {
        match self.role {
            Role::Guardrail => Method::Sequential,
            _ => plan.method,
        }
    }

    /// Returns 1 if higher is better, and -1 otherwise.
    pub(crate) fn sign(&self) -> f64 {
        match self.better.unwrap_or_default() {
            Direction::Higher => 1.0,
            Direction::Lower => -1.0,
        }
    }
}
