//! The experiment report. [`Report::text`] and [`Report::html`] render it in human-readable form.

use crate::{
    Sizing,
    plan::{Correction, Direction, Kind, Method, Role},
};
use holdfast_statistics::{Posterior, Test};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The analysis of an experiment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentReport")]
pub struct Report {
    /// The experiment ID.
    pub experiment: String,
    /// The hypothesis.
    pub hypothesis: String,
    /// The sample ratio check. Review it before the results.
    pub split: Split,
    /// The recommended decision.
    pub decision: Decision,
    /// A one-sentence summary of the result.
    pub headline: String,
    /// The recommended next step.
    pub next: String,
    /// Data quality warnings.
    pub warnings: Vec<String>,
    /// The metrics in the plan's order, followed by the primary ones in each segment, such as `revenue [country = NL]`.
    pub metrics: Vec<MetricResult>,
    /// The cutoff time of the data. Absent when complete files are analysed.
    pub as_of: Option<String>,
    /// The statistical test used for the decision.
    pub method: Method,
    /// The multiple-comparison correction.
    pub correction: Correction,
    /// The significance level (false positive rate).
    pub alpha: f64,
    /// The planned sample size.
    pub sizing: Sizing,
    /// The number of exposures read.
    pub exposure_rows: u64,
    /// The number of events read.
    pub event_rows: u64,
    /// The number of duplicate events (same ID), which were counted once.
    pub repeated_events: u64,
}

/// The decision that a report recommends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentDecision")]
pub enum Decision {
    /// The sample ratio check failed, so the results cannot be trusted.
    Distrust,
    /// A guardrail is broken, or all variants are worse than the control.
    Stop,
    /// A variant is better.
    Ship,
    /// The experiment ended without a winner.
    Inconclusive,
    /// There is not enough data to decide yet.
    Wait,
}

/// The sample ratio check, which tests whether units are split among the variants as planned.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentSplit")]
pub struct Split {
    /// Whether the observed split is consistent with the plan.
    pub is_healthy: bool,
    /// A human-readable summary of the check.
    pub words: String,
    /// The p-value of the chi-square test. A value below 0.001 indicates a sample ratio mismatch.
    pub p_value: Option<f64>,
    /// The variants.
    pub variants: Vec<VariantShare>,
    /// The number of units excluded because they or their clusters appeared in more than one variant.
    pub units_in_two_variants: u64,
}

/// The units assigned to a variant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentVariantShare")]
pub struct VariantShare {
    /// The variant.
    pub variant: String,
    /// The number of units.
    pub units: u64,
    /// The number of clusters, if the experiment randomizes by cluster.
    pub clusters: Option<u64>,
    /// The observed fraction of all assignments.
    pub share: f64,
    /// The planned fraction.
    pub planned: f64,
}

/// The results of a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentMetricResult")]
pub struct MetricResult {
    /// The metric name.
    pub name: String,
    /// The kind of metric.
    pub kind: Kind,
    /// The metric's role in the decision.
    pub role: Role,
    /// The direction of improvement.
    pub better: Direction,
    /// A human-readable definition of the metric.
    pub about: String,
    /// Whether the planned end has been reached, so that later looks do not count.
    pub is_final: bool,
    /// The metric's value in each variant.
    pub variants: Vec<VariantValue>,
    /// The CUPED coefficient.
    pub theta: Option<f64>,
    /// The fraction of the variance removed by CUPED.
    pub variance_reduction: Option<f64>,
    /// The comparisons.
    pub comparisons: Vec<Comparison>,
    /// A Spark or Trino query that computes each variant's value and sums from the published tables.
    pub sql: String,
}

/// The value of a metric in one variant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentVariantValue")]
pub struct VariantValue {
    /// The variant.
    pub variant: String,
    /// The number of units whose window has closed.
    pub units: u64,
    /// The metric's value over those units.
    pub value: Option<f64>,
    /// The standard error of the value.
    pub stderr: Option<f64>,
    /// The exact confidence interval of a quantile, if each unit has at most one value.
    pub exact_ci: Option<[f64; 2]>,
    /// The interim value over all units, including those whose window is still open. Not used in any test.
    pub so_far: Option<f64>,
}

/// The outcome of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ExperimentStatus")]
pub enum Status {
    /// There is not enough data, or a fixed-horizon test has not reached its planned end.
    TooEarly,
    /// The difference is not statistically significant.
    Unclear,
    /// The metric improved significantly.
    Better,
    /// The metric worsened significantly.
    Worse,
    /// The effect of one factor depends on another.
    Interacts,
    /// The guardrail's degradation is within its margin.
    Holds,
    /// The guardrail's degradation exceeds its margin.
    Broken,
}

/// A comparison of a variant with the control, a main effect, or an interaction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentComparison")]
pub struct Comparison {
    /// The variant name, `factor=level` for a main effect, or two main effects joined by ` × ` for an interaction.
    pub name: String,
    /// The outcome under the plan's method and correction.
    pub status: Status,
    /// A human-readable summary of the outcome.
    pub words: String,
    /// The corrected p-value of the plan's method. Absent for group-sequential tests and guardrails.
    pub adjusted_p: Option<f64>,
    /// The absolute difference by Welch's test, treating this as the only look.
    pub absolute: Option<Test>,
    /// The difference relative to the control's value, by the delta method.
    pub relative: Option<Test>,
    /// The Welch p-value with the Holm correction.
    pub holm_p: Option<f64>,
    /// The Welch p-value with the Benjamini-Hochberg correction.
    pub benjamini_hochberg_p: Option<f64>,
    /// The p-value of the two-proportion score test.
    pub proportion_p: Option<f64>,
    /// The difference according to the confidence sequence at this look.
    pub sequential: Option<Test>,
    /// The lowest p-value of the confidence sequence at any look.
    pub lowest_sequential_p: Option<f64>,
    /// The p-value of the mixture test (mSPRT), if the metric has `baseline` and `effect`.
    pub mixture_p: Option<f64>,
    /// The boundary of the group-sequential test at this look, in standard deviations.
    pub bound: Option<f64>,
    /// The Bayesian posterior of the relative effect.
    pub bayes: Option<Posterior>,
    /// The difference at each look, with the confidence interval of the plan's method. The last look determines the
    /// outcome.
    pub looks: Vec<Point>,
}

/// The estimated difference at one look.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentLook")]
pub struct Point {
    /// The time of the look.
    pub time: String,
    /// The number of units across all variants.
    pub units: u64,
    /// The difference.
    pub effect: f64,
    /// The confidence interval of the difference.
    pub ci: [f64; 2],
}
