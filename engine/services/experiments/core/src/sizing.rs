//! Sample size planning: the number of units and days that an experiment needs.

use crate::{
    Design,
    contrast::family,
    format::{count, percent, unit_count},
    plan::{Correction, Kind, Method, Metric, Role},
    quantity::DAY,
};
use holdfast_statistics::{
    group_sequential_bounds, normal_quantile, power, sample_size, sequential_sample_size, spending,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

/// The exponent of the alpha-spending function of a group-sequential test.
pub(crate) const SPENDING: f64 = 2.0;

/// The sample size of an experiment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentSizing")]
pub struct Sizing {
    /// The planned number of units across all variants: the plan's `units`, or else the largest number that a primary
    /// metric requires.
    pub units: Option<u64>,
    /// The number of units expected within the plan's duration.
    pub expected_units: Option<u64>,
    /// The sample size requirements of the metrics that have `baseline` and `effect`.
    pub needs: Vec<Need>,
    /// Whether the plan randomizes by cluster. If so, the requirements are too low, because they assume independent
    /// units.
    pub is_clustered: bool,
}

/// The sample size that one metric requires.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentNeed")]
pub struct Need {
    /// The metric.
    pub metric: String,
    /// The relative effect to detect.
    pub effect: f64,
    /// The number of units required across all variants with the plan's method. Sequential tests often decide sooner.
    pub units: u64,
    /// The number of units that a fixed-horizon test would require.
    pub fixed_units: u64,
    /// The number of days until enough units are enrolled and their windows have closed.
    pub days: Option<u64>,
    /// The power of a fixed-horizon test at the planned or expected number of units.
    pub fixed_power: Option<f64>,
}

/// Returns the effect in standard deviations.
fn standardised(
    metric: &Metric,
    (control, other): (f64, f64),
) -> Result<Option<f64>, &'static str> {
    let (baseline, effect) = match (metric.baseline, metric.effect) {
        (None, None) => return Ok(None),
        (Some(baseline), Some(effect)) if baseline != 0.0 && effect.0 > 0.0 => (baseline, effect.0),
        _ => {
            return Err(
                "sample size planning requires both `baseline` and `effect`, and neither may be 0",
            );
        }
    };
    let change = baseline.abs() * effect;
    let changed = baseline + metric.sign() * change;
    let deviation = match metric.deviation {
        _ if metric.kind == Kind::Quantile => {
            return Err(
                "the sample size of a quantile metric cannot be planned: set `units` in the plan",
            );
        }
        Some(deviation) if deviation > 0.0 => deviation,
        None if metric.kind.is_binary() && baseline > 0.0 && baseline.max(changed) < 1.0 => {
            // Unequally allocated variants are tested with the larger of Welch's variance and the pooled variance.
            let baseline_variance = baseline * (1.0 - baseline);
            let changed_variance = changed * (1.0 - changed);
            let larger_share = control.max(other) / (control + other);
            (larger_share * baseline_variance.max(changed_variance)
                + (1.0 - larger_share) * baseline_variance.min(changed_variance))
            .sqrt()
        }
        None if metric.kind.is_binary() => {
            return Err(
                "the `baseline` of a proportion must be between 0 and 1, both with and without the effect",
            );
        }
        _ => {
            return Err(
                "sample size planning requires a `deviation` (standard deviation across units) above 0",
            );
        }
    };
    Ok(Some(change / deviation))
}

/// Returns the sample size inflation factor of a group-sequential test over a single look, assuming that only its last
/// look counts.
fn inflation(alpha: f64, power: f64) -> f64 {
    let fractions: Vec<f64> = (1..=20).map(|look| f64::from(look) / 20.0).collect();
    let spent: Vec<f64> = fractions
        .iter()
        .map(|part| spending(alpha, *part, SPENDING))
        .collect();
    let last = group_sequential_bounds(&fractions, &spent)[19];
    let beyond = normal_quantile(power);
    let ratio = (last + beyond) / (beyond - normal_quantile(alpha / 2.0));
    ratio * ratio
}

/// Returns the fractions of all units on the two sides of the comparison with the fewest units.
fn sides(design: &Design) -> (f64, f64) {
    let pairs = design.factors.iter().flat_map(|factor| {
        let total: f64 = factor.variants.iter().map(|level| level.weight).sum();
        let others = factor.variants[1..].iter();
        others.map(move |level| (factor.variants[0].weight / total, level.weight / total))
    });
    let noise = |(control, other): &(f64, f64)| 1.0 / control + 1.0 / other;
    pairs
        .max_by(|a, b| noise(a).total_cmp(&noise(b)))
        .expect("there are two variants")
}

impl Sizing {
    /// Computes the sample size of a design.
    ///
    /// # Errors
    /// Returns the metric whose planning parameters are incomplete, and the reason.
    pub fn of(design: &Design) -> Result<Sizing, String> {
        let plan = &design.plan;
        let eligible = 1.0 - plan.holdout.as_ref().map_or(0.0, |holdout| holdout.share.0);
        let daily = plan
            .units_per_day
            .map(|units| units as f64 * design.final_traffic().0 * eligible);
        let expected = daily
            .zip(plan.duration)
            .map(|(daily, span)| (daily * span.0 as f64 / DAY as f64) as u64);
        let (control, other) = sides(design);
        let mut needs = Vec::new();
        let mut max_units = None;
        for metric in &plan.metrics {
            let failure = |reason| format!("metric `{}`: {reason}", metric.name);
            let Some(effect) = standardised(metric, (control, other)).map_err(failure)? else {
                continue;
            };
            let tests = if plan.correction == Correction::None {
                1
            } else {
                family(design, metric.role)
            };
            let alpha = plan.alpha.0 / tests as f64;
            let ratio = other / control;
            let fixed = sample_size(effect, alpha, plan.power.0, ratio);
            let required = match metric.method(plan) {
                Method::Fixed => fixed,
                Method::GroupSequential => {
                    fixed.map(|units| units * inflation(alpha, plan.power.0))
                }
                Method::Sequential => sequential_sample_size(effect, alpha, plan.power.0, ratio),
            };
            let (required, fixed) = required
                .zip(fixed)
                .ok_or_else(|| failure("the effect is too small to detect"))?;
            let units = (required / control).ceil();
            if metric.role == Role::Primary {
                max_units = max_units.max(Some(units as u64));
            }
            needs.push(Need {
                metric: metric.name.clone(),
                effect: metric.effect.unwrap_or_default().0,
                units: units as u64,
                fixed_units: (fixed / control).ceil() as u64,
                days: daily.map(|daily| {
                    (units / daily + design.window(metric) as f64 / DAY as f64).ceil() as u64
                }),
                fixed_power: plan
                    .units
                    .or(expected)
                    .map(|units| power(effect, alpha, units as f64 * control, ratio)),
            });
        }
        Ok(Sizing {
            units: plan.units.or(max_units),
            expected_units: expected,
            needs,
            is_clustered: plan.cluster.is_some(),
        })
    }

    /// Formats the sample size as human-readable text.
    pub fn text(&self) -> String {
        let mut text = String::new();
        for need in &self.needs {
            let _ = write!(
                text,
                "{}: detecting a change of {} requires {} units",
                need.metric,
                percent(need.effect),
                count(need.units)
            );
            if let Some(days) = need.days {
                let _ = write!(
                    text,
                    ", which takes {} days including the last window",
                    count(days)
                );
            }
            if need.units > need.fixed_units {
                let _ = write!(
                    text,
                    " (the single-look method `fixed` requires {})",
                    count(need.fixed_units)
                );
            }
            text.push('\n');
            if let Some(expected) = self
                .expected_units
                .filter(|expected| *expected < need.units)
            {
                let _ = writeln!(
                    text,
                    "warning: only {} units are expected within the planned duration",
                    count(expected)
                );
            }
        }
        let max_units = self.needs.iter().map(|need| need.units).max();
        if let Some(planned) = self.units.filter(|planned| Some(*planned) < max_units) {
            let _ = writeln!(text, "warning: the plan has only {}", unit_count(planned));
        }
        if self.is_clustered && max_units.is_some() {
            text.push_str("warning: this estimate assumes independent units; if units within a cluster are correlated, many times \
             more are required\n");
        }
        if self.needs.is_empty() {
            text.push_str("cannot estimate the sample size: set `baseline` and `effect` on a metric, and `units_per_day` in the plan\n");
        }
        text
    }
}
