//! Formats comparison results and the terminal report.

use crate::{
    Join, Report, Span,
    design::MIN_UNITS,
    format::{count, number, percent, signed},
    plan::{Direction, Kind, Method, Metric, Role, Term},
    report::{Comparison, MetricResult, Status},
};
use std::fmt::Write;

/// The relative effect below which a report prints 0 %.
const NEGLIGIBLE: f64 = 1e-5;

/// Formats a relative effect. All parts of a report round it once, to the same digits.
fn relative(effect: f64) -> String {
    percent(if effect.abs() < NEGLIGIBLE {
        0.0
    } else {
        effect
    })
}

impl MetricResult {
    pub(crate) fn value(&self, value: Option<f64>) -> String {
        value.map_or(
            "none".to_owned(),
            if self.kind.is_binary() {
                percent
            } else {
                number
            },
        )
    }

    /// Returns the scale factor and the unit for displaying differences.
    pub(crate) fn scale(&self) -> (f64, &'static str) {
        if self.kind.is_binary() {
            (100.0, " points")
        } else {
            (1.0, "")
        }
    }

    pub(crate) fn interval(&self, [low, high]: [f64; 2]) -> String {
        let (factor, unit) = self.scale();
        format!(
            "{} to {}{unit}",
            signed(factor * low),
            signed(factor * high)
        )
    }

    /// Returns whether no unit's window has closed yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.variants.iter().all(|variant| variant.units == 0)
    }
}

/// Describes the change in a metric, as the rest of a sentence that begins with the metric's name.
pub(crate) fn change(metric: &MetricResult, comparison: &Comparison) -> String {
    let (factor, unit) = metric.scale();
    let effect = comparison.absolute.map_or(0.0, |test| test.effect);
    let size = comparison.relative.map_or_else(
        || format!("{}{unit}", number(factor * effect.abs())),
        |test| relative(test.effect.abs()),
    );
    format!(
        "is {size} {}",
        if effect > 0.0 { "higher" } else { "lower" }
    )
}

/// Describes a metric's cap, as part of its definition.
pub(crate) fn capping(join: &Join, index: usize) -> String {
    let percentile = join
        .design
        .percentile_cap(index)
        .map(|share| format!("the {} quantile of the values above 0", percent(share)));
    match (join.caps[index].map(number), percentile) {
        (Some(cap), Some(percentile)) => format!(", capped at {cap} per unit ({percentile})"),
        (Some(cap), None) => format!(", capped at {cap} per unit"),
        (None, Some(percentile)) => format!(", capped at {percentile}"),
        (None, None) => String::new(),
    }
}

/// Returns a human-readable definition of a metric.
pub(crate) fn about(join: &Join, index: usize) -> String {
    let design = &join.design;
    let metric = &design.plan.metrics[index];
    let event = metric.event.as_deref().unwrap_or_default();
    let term = |term: &Option<Term>| match term {
        Some(Term::Sum(event)) => format!("the sum of `{event}`"),
        Some(Term::Count(event)) => format!("the number of `{event}` events"),
        None => String::new(),
    };
    let mut words = match metric.kind {
        Kind::Proportion | Kind::Retention => format!("The fraction of units with `{event}`"),
        Kind::Count => format!("The number of `{event}` events per unit"),
        Kind::Mean => format!("The sum of `{event}` per unit"),
        Kind::Ratio => format!(
            "The ratio of {} to {}",
            term(&metric.numerator),
            term(&metric.denominator)
        ),
        Kind::Quantile => format!(
            "The {} quantile of `{event}`",
            percent(metric.quantile.unwrap_or_default().0)
        ),
    };
    let window = Span(design.window(metric));
    let _ = match metric.after {
        Some(after) => write!(words, ", from {after} to {window} after the first exposure"),
        None => write!(words, ", within {window} of the first exposure"),
    };
    words += &capping(join, index);
    words.extend(
        metric
            .cuped
            .map(|before| format!(", adjusted using the {before} before exposure")),
    );
    words
        + if metric.better == Some(Direction::Lower) {
            ". Lower is better."
        } else {
            "."
        }
}

/// Explains why a comparison has no result.
fn missing_result(
    join: &Join,
    metric: &Metric,
    result: &MetricResult,
    comparison: &Comparison,
) -> String {
    let plan = &join.design.plan;
    let noun = if plan.cluster.is_some() {
        "clusters"
    } else {
        "units"
    };
    let is_few = result
        .variants
        .iter()
        .any(|variant| variant.units < MIN_UNITS);
    let is_all_zero = result
        .variants
        .iter()
        .all(|variant| variant.value == Some(0.0));
    match () {
            () if comparison.status == Status::Unclear => {
                "No difference so far: all units have the same value.".to_owned()
            }
            () if result.is_waiting() && !result.is_final => {
                format!(
                    "No result yet: a unit is counted at the first look after its {} window closes.",
                    Span(join.design.window(metric))
                )
            }
            () if !comparison.looks.is_empty() && plan.method == Method::Fixed && !result.is_final => {
                "No result before the planned end: this test allows only one look.".to_owned()
            }
            () if join.phases.has_varying_split() && !is_few && comparison.absolute.is_none() && result.variants.iter().all(|variant| variant.stderr.is_none()) => {
            "No result: the variants were never assigned at the same time.".to_owned()
        }
        () if is_few || comparison.absolute.is_some() => {
                format!("No result: each variant needs at least {MIN_UNITS} {noun}.")
            }
            () if is_all_zero => {
                "No result: the metric is 0 in every variant. Check that its events are being sent and that their \
                 names match the plan.".to_owned()
            }
            () if matches!(metric.kind, Kind::Ratio | Kind::Quantile) || plan.cluster.is_some() => format!(
                "No result: each variant needs at least {MIN_UNITS} {noun} that contribute to the metric, with \
                 varying values and no single one dominating."
            ),
            () => "No result: too few values, or too little variance, to run a test.".to_owned(),
        }
}

/// Describes the outcome of a comparison and its uncertainty.
pub(crate) fn reading(
    join: &Join,
    metric: &Metric,
    result: &MetricResult,
    comparison: &Comparison,
) -> String {
    let margin = percent(metric.margin.unwrap_or_default().0);
    let Some(look) = comparison
        .looks
        .last()
        .filter(|_| comparison.status != Status::TooEarly)
    else {
        return missing_result(join, metric, result, comparison);
    };
    let is_apart = look.ci[0] > 0.0 || look.ci[1] < 0.0;
    let verdict = match comparison.status {
        Status::Better => "Better".to_owned(),
        Status::Worse => "Worse".to_owned(),
        Status::Interacts => "The factors interact".to_owned(),
        Status::Holds => format!("Holds, within its margin of {margin}"),
        Status::Broken => format!("Broken, beyond its margin of {margin}"),
        _ if metric.role == Role::Guardrail => {
            format!("Not broken, but a degradation of more than {margin} is not ruled out")
        }
        _ if is_apart => "Not significant after the multiple-comparison correction".to_owned(),
        _ => "No significant difference".to_owned(),
    };
    let lift = comparison.relative.map(|test| {
        format!(
            "{}{}, ",
            if test.effect >= NEGLIGIBLE { "+" } else { "" },
            relative(test.effect)
        )
    });
    let (factor, unit) = result.scale();
    format!(
        "{verdict}: {}{}{unit} (likely {}).",
        lift.unwrap_or_default(),
        signed(factor * look.effect),
        result.interval(look.ci)
    )
}

impl Report {
    /// Formats the report for a terminal. The sample ratio check comes first.
    pub fn text(&self) -> String {
        let mut text = format!("{}\n{}\n", self.experiment, self.split.words);
        let units = self
            .split
            .variants
            .iter()
            .map(|variant| format!("{} {}", variant.variant, count(variant.units)));
        let _ = write!(text, "  {}", units.collect::<Vec<_>>().join(", "));
        if self.split.units_in_two_variants > 0 {
            let _ = write!(
                text,
                "; {} excluded for appearing in more than one variant",
                count(self.split.units_in_two_variants)
            );
        }
        text.push('\n');
        text.extend(
            self.warnings
                .iter()
                .map(|warning| format!("Warning: {warning}\n")),
        );
        let _ = writeln!(text, "\n{}\nNext: {}", self.headline, self.next);
        for metric in &self.metrics {
            let role = match metric.role {
                Role::Primary => "",
                Role::Secondary => " (secondary)",
                Role::Guardrail => " (guardrail)",
            };
            let shown = |variant: &crate::report::VariantValue| {
                metric.value(if metric.is_waiting() {
                    variant.so_far
                } else {
                    variant.value
                })
            };
            let values: Vec<String> = metric
                .variants
                .iter()
                .map(|variant| format!("{} {}", variant.variant, shown(variant)))
                .collect();
            let _ = writeln!(
                text,
                "\n{}{role}{}: {}",
                metric.name,
                if metric.is_waiting() { ", so far" } else { "" },
                values.join(", ")
            );
            let doubt = if self.split.is_healthy {
                ""
            } else {
                " (unreliable)"
            };
            text.extend(
                metric
                    .comparisons
                    .iter()
                    .map(|variant| format!("  {}{doubt}: {}\n", variant.name, variant.words)),
            );
        }
        if text.contains("(likely ") {
            let level = percent(1.0 - self.alpha);
            let _ = writeln!(text, "\n\"Likely\" is the {level} confidence interval.");
        }
        text
    }

    /// Returns the SQL queries of all metrics.
    pub fn sql(&self) -> String {
        let queries = self
            .metrics
            .iter()
            .map(|metric| format!("-- {}\n{};\n", metric.name, metric.sql));
        queries.collect::<Vec<_>>().join("\n")
    }
}
