//! Renders the report as a self-contained HTML page without scripts.

use crate::{
    Report,
    format::{count, number, percent, signed},
    plan::{Correction, Direction, Method, Role},
    report::{Comparison, Decision, MetricResult, Point, Status},
};
use askama::Template;
use holdfast_statistics::Test;

const STYLE: &str = include_str!("page.css");

/// The size of a plot, and the left and bottom margins for its labels.
const WIDTH: f64 = 560.0;
const HEIGHT: f64 = 170.0;
const LEFT: f64 = 64.0;
const BELOW: f64 = 22.0;

#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    report: &'a Report,
}

/// A table with a row for each variant.
struct Table {
    header: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

/// The elements of a plot, in plot coordinates.
struct Plot {
    /// The latest confidence interval, as text.
    interval: String,
    band: String,
    effect: String,
    /// The y coordinates of zero and of the latest effect.
    zero: f64,
    last: f64,
    /// The labels of the vertical axis, with their y coordinates.
    ticks: Vec<(f64, String)>,
    /// The labels at both ends of the time axis.
    dates: [String; 2],
}

/// Plots the effect and its confidence interval over time. Early intervals can be very wide, and are clipped.
fn plot(metric: &MetricResult, comparison: &Comparison) -> Option<Plot> {
    let [first, .., last] = &comparison.looks[..] else {
        return None;
    };
    let reach = 1.5 * (last.ci[1] - last.ci[0]);
    let ends = comparison
        .looks
        .iter()
        .flat_map(|look| look.ci)
        .map(|end| end.clamp(last.effect - reach, last.effect + reach));
    let (low, high) = ends.fold((0.0_f64, 0.0_f64), |(low, high), end| {
        (low.min(end), high.max(end))
    });
    let y = |value: f64| {
        8.0 + (high - value.clamp(low, high)) / (high - low).max(f64::MIN_POSITIVE)
            * (HEIGHT - BELOW - 16.0)
    };
    let time =
        |text: &str| holdfast_events::parse_time(text, &Default::default()).unwrap_or(0) as f64;
    let begin = time(&first.time);
    let length = (time(&last.time) - time(&first.time)).max(1.0);
    let xs: Vec<f64> = comparison
        .looks
        .iter()
        .map(|look| LEFT + (time(&look.time) - begin) / length * (WIDTH - LEFT - 6.0))
        .collect();
    let line = |value: fn(&Point) -> f64| -> Vec<String> {
        xs.iter()
            .zip(&comparison.looks)
            .map(|(x, look)| format!("{x:.1},{:.1}", y(value(look))))
            .collect()
    };
    let band: Vec<String> = line(|look| look.ci[1])
        .into_iter()
        .chain(line(|look| look.ci[0]).into_iter().rev())
        .collect();

    let ticks = [low, 0.0, high]
        .into_iter()
        .filter(|value| *value == 0.0 || (y(*value) - y(0.0)).abs() > 14.0)
        .map(|value| (y(value) + 4.0, signed(value * metric.scale().0)));
    // The length is in microseconds. Below three days, the labels show the time of day.
    let shown = if length < 3.0 * 86_400e6 { 19 } else { 10 };
    Some(Plot {
        interval: metric.interval(last.ci),
        band: band.join(" "),
        effect: line(|look| look.effect).join(" "),
        zero: y(0.0),
        last: y(last.effect),
        ticks: ticks.collect(),
        dates: [first, last]
            .map(|look| look.time.get(..shown).unwrap_or_default().replace('T', " ")),
    })
}

/// Returns the detailed statistics for analysts.
fn figures(metric: &MetricResult, comparison: &Comparison) -> Vec<(&'static str, String)> {
    let welch = |test: Test| format!("{}, p = {}", metric.interval(test.ci), number(test.p_value));
    let lift = |test: Test| {
        format!(
            "{} % ({} to {})",
            signed(100.0 * test.effect),
            signed(100.0 * test.ci[0]),
            signed(100.0 * test.ci[1])
        )
    };
    let is_up = metric.better == Direction::Higher;
    let rows = [
        (
            "Adjusted p (used for the decision)",
            comparison.adjusted_p.map(number),
        ),
        ("Welch, single look", comparison.absolute.map(welch)),
        ("Relative, single look", comparison.relative.map(lift)),
        ("Proportion test, p", comparison.proportion_p.map(number)),
        ("Welch p, Holm-adjusted", comparison.holm_p.map(number)),
        (
            "After Benjamini-Hochberg",
            comparison.benjamini_hochberg_p.map(number),
        ),
        ("Confidence sequence", comparison.sequential.map(welch)),
        ("Mixture test, p", comparison.mixture_p.map(number)),
        ("Group-sequential bound", comparison.bound.map(number)),
        (
            "Bayes: probability of being better",
            comparison.bayes.map(|view| {
                percent(
                    (1e3 * if is_up {
                        view.chance_higher
                    } else {
                        1.0 - view.chance_higher
                    })
                    .round()
                    .clamp(1.0, 999.0)
                        / 1e3,
                )
            }),
        ),
        (
            "Bayes: expected loss",
            comparison.bayes.map(|view| {
                percent(
                    (1e4 * if is_up {
                        view.loss_if_lower
                    } else {
                        view.loss_if_higher
                    })
                    .round()
                        / 1e4,
                )
            }),
        ),
        (
            "Variance removed by CUPED",
            metric.variance_reduction.map(percent),
        ),
    ];
    rows.into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

fn role(metric: &MetricResult) -> &'static str {
    match metric.role {
        Role::Primary => "primary",
        Role::Secondary => "secondary",
        Role::Guardrail => "guardrail",
    }
}

fn values(metric: &MetricResult) -> Table {
    let variants = metric.variants.iter();
    if metric.is_waiting() {
        let rows =
            variants.map(|variant| vec![variant.variant.clone(), metric.value(variant.so_far)]);
        return Table {
            header: &["Variant", "Interim, including open windows"],
            rows: rows.collect(),
        };
    }
    let rows = variants.map(|variant| {
        vec![
            variant.variant.clone(),
            metric.value(variant.value),
            count(variant.units),
        ]
    });
    Table {
        header: &["Variant", "Value", "Units"],
        rows: rows.collect(),
    }
}

fn tone(comparison: &Comparison) -> &'static str {
    match comparison.status {
        Status::Better | Status::Holds => "good",
        Status::Worse | Status::Broken => "bad",
        _ => "open",
    }
}

impl Page<'_> {
    fn shares(&self) -> Table {
        let variants = self.report.split.variants.iter();
        let rows = variants.map(|variant| {
            vec![
                variant.variant.clone(),
                count(variant.units),
                percent(variant.share),
                percent(variant.planned),
            ]
        });
        Table {
            header: &["Variant", "Units", "Share", "Planned"],
            rows: rows.collect(),
        }
    }

    fn tone(&self) -> &'static str {
        match self.report.decision {
            Decision::Ship => "good",
            Decision::Distrust | Decision::Stop => "bad",
            Decision::Inconclusive | Decision::Wait => "open",
        }
    }

    fn method(&self) -> &'static str {
        match self.report.method {
            Method::Sequential => "a confidence sequence, which is valid at any time",
            Method::GroupSequential => "a group-sequential test, which is valid at every look",
            Method::Fixed => "Welch's test, which is valid only once, at the planned end",
        }
    }

    fn correction(&self) -> &'static str {
        match self.report.correction {
            Correction::None => "no correction",
            _ if self.report.method == Method::GroupSequential => "the Bonferroni correction",
            Correction::Holm => "the Holm correction",
            Correction::BenjaminiHochberg => "the Benjamini-Hochberg correction",
        }
    }
}

impl Report {
    /// Renders the report as HTML. On a sample ratio mismatch, the results are collapsed below the warning.
    pub fn html(&self) -> String {
        format!("{}\n", Page { report: self })
    }
}
