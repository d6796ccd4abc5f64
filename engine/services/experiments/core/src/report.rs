//! The report of an experiment. [`Report::text`] and [`Report::html`] write it for people.

use crate::{
    Sizing,
    plan::{Correction, Direction, Kind, Method, Role},
};
pub use holdfast_statistics::{Posterior, Test};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The analysis of an experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentReport")]
pub struct Report {
    /// The experiment.
    pub experiment: String,
    /// Its hypothesis.
    pub hypothesis: String,
    /// The check of the split. Read it first.
    pub split: Split,
    /// The advice.
    pub decision: Decision,
    /// The result in a sentence.
    pub headline: String,
    /// The thing to do next.
    pub next: String,
    /// Doubts about the data.
    pub warnings: Vec<String>,
    /// The metrics, in the plan's order.
    pub metrics: Vec<MetricResult>,
    /// The time until which rows count. Whole files have none.
    pub as_of: Option<String>,
    /// The test that decides.
    pub method: Method,
    /// The correction for many comparisons.
    pub correction: Correction,
    /// The accepted chance of a false alarm.
    pub alpha: f64,
    /// The planned size.
    pub sizing: Sizing,
    /// The number of exposures that were read.
    pub exposure_rows: u64,
    /// The number of events that were read.
    pub event_rows: u64,
    /// The number of events that came again with the same id, and were counted once.
    pub repeated_events: u64,
}

/// The advice of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentDecision")]
pub enum Decision {
    /// The split is broken, so no result can be trusted.
    Distrust,
    /// A guardrail is broken, or all variants are worse than the control.
    Stop,
    /// A variant is better.
    Ship,
    /// The experiment is over, and has no winner.
    Inconclusive,
    /// It is too early to say.
    Wait,
}

/// The check that the variants have their planned shares of the units.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentSplit")]
pub struct Split {
    /// False if chance cannot explain the shares.
    pub is_healthy: bool,
    /// The same in words.
    pub words: String,
    /// The p-value of the chi-square test. Below 0.001, the split is broken.
    pub p_value: Option<f64>,
    /// The variants.
    pub variants: Vec<VariantShare>,
    /// The number of units that were left out, because they or their clusters were seen in several variants.
    pub units_in_two_variants: u64,
}

/// The units of a variant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentVariantShare")]
pub struct VariantShare {
    /// The variant.
    pub variant: String,
    /// The number of its units.
    pub units: u64,
    /// The number of its clusters, if those are assigned.
    pub clusters: Option<u64>,
    /// Its share of all that were assigned.
    pub share: f64,
    /// The planned share.
    pub planned: f64,
}

/// The results of a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentMetricResult")]
pub struct MetricResult {
    /// Its name.
    pub name: String,
    /// Its kind.
    pub kind: Kind,
    /// Its part in the decision.
    pub role: Role,
    /// Its good direction.
    pub better: Direction,
    /// Its definition in words.
    pub about: String,
    /// True if the planned end is reached, so that no later look counts.
    pub is_final: bool,
    /// Its value in each variant.
    pub variants: Vec<VariantValue>,
    /// CUPED's coefficient.
    pub theta: Option<f64>,
    /// The share of the variance that CUPED has removed.
    pub variance_reduction: Option<f64>,
    /// The comparisons.
    pub comparisons: Vec<Comparison>,
    /// A query for Spark or Trino that gives each variant's value and sums from the published tables.
    pub sql: String,
}

/// A metric in one variant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentVariantValue")]
pub struct VariantValue {
    /// The variant.
    pub variant: String,
    /// The number of units whose window is over.
    pub units: u64,
    /// The metric among these.
    pub value: Option<f64>,
    /// Its standard error.
    pub stderr: Option<f64>,
    /// The exact interval of a quantile, if each unit has at most one value.
    pub exact_ci: Option<[f64; 2]>,
    /// The metric among all units, also those whose window is open. No test uses it.
    pub so_far: Option<f64>,
}

/// The reading of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentStatus")]
pub enum Status {
    /// There is too little data, or a test with one look has not reached its end.
    TooEarly,
    /// Chance can explain the difference.
    Unclear,
    /// The metric has moved in its good direction.
    Better,
    /// It has moved in the other.
    Worse,
    /// The effect of one factor depends on another.
    Interacts,
    /// A guardrail's harm is within its margin.
    Holds,
    /// A guardrail's harm is beyond its margin.
    Broken,
}

/// A variant against the control, a main effect, or an interaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentComparison")]
pub struct Comparison {
    /// The variant, `factor=level` for a main effect, or two of these with ` × ` for an interaction.
    pub name: String,
    /// The reading, by the plan's method and after its correction.
    pub status: Status,
    /// The same in words.
    pub words: String,
    /// The p-value of the plan's method, after its correction. Group-sequential tests and guardrails have none.
    pub adjusted_p: Option<f64>,
    /// The difference by Welch's test, as if this were the only look.
    pub absolute: Option<Test>,
    /// The same as a share of the control's value, by the delta method.
    pub relative: Option<Test>,
    /// Welch's p-value after Holm's correction.
    pub holm_p: Option<f64>,
    /// Welch's p-value after Benjamini and Hochberg's correction.
    pub benjamini_hochberg_p: Option<f64>,
    /// The p-value of the score test of two proportions.
    pub proportion_p: Option<f64>,
    /// The difference by the confidence sequence at this look.
    pub sequential: Option<Test>,
    /// The lowest p-value of the confidence sequence at any look.
    pub lowest_sequential_p: Option<f64>,
    /// The p-value of the mixture test (mSPRT), if the metric has `baseline` and `effect`.
    pub mixture_p: Option<f64>,
    /// The bound of the group-sequential test at this look, in standard deviations.
    pub bound: Option<f64>,
    /// The Bayesian view of the relative effect.
    pub bayes: Option<Posterior>,
    /// The difference at each look, with the interval of the plan's method. The last one decides.
    pub looks: Vec<Point>,
}

/// A difference at one look.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentLook")]
pub struct Point {
    /// The time of the look.
    pub time: String,
    /// The number of units in all variants.
    pub units: u64,
    /// The difference.
    pub effect: f64,
    /// Its interval.
    pub ci: [f64; 2],
}
