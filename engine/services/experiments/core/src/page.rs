//! The report as one page of HTML, without scripts and without anything to fetch.

use crate::{
    Report,
    plan::{Correction, Direction, Method, Role},
    report::{Comparison, Decision, MetricResult, Point, Status, Test},
    text::{count, number, percent, signed},
};
use std::fmt::Write;

/// The size of a plot, and the room for its labels on the left and below.
const WIDTH: f64 = 560.0;
const HEIGHT: f64 = 170.0;
const LEFT: f64 = 64.0;
const BELOW: f64 = 22.0;

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

/// Escapes a sentence, and sets the names between its backticks in italics.
fn sentence(text: &str) -> String {
    let parts = text.split('`').enumerate();
    parts
        .map(|(at, part)| {
            if at % 2 == 0 {
                escaped(part)
            } else {
                format!("<i>{}</i>", escaped(part))
            }
        })
        .collect()
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut html = "<div class=\"wide\"><table><tr>".to_owned();
    html.extend(header.iter().map(|name| format!("<th>{name}</th>")));
    for row in rows {
        html.push_str("</tr><tr>");
        html.extend(row.iter().map(|cell| format!("<td>{}</td>", escaped(cell))));
    }
    html + "</tr></table></div>"
}

/// Draws the effect and its interval over time. The first intervals can be very wide, and are cut off.
fn plot(metric: &MetricResult, one: &Comparison) -> String {
    let [first, .., last] = &one.looks[..] else {
        return String::new();
    };
    let reach = 1.5 * (last.ci[1] - last.ci[0]);
    let ends = one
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
    let (begin, length) = (
        time(&first.time),
        (time(&last.time) - time(&first.time)).max(1.0),
    );
    let xs: Vec<f64> = one
        .looks
        .iter()
        .map(|look| LEFT + (time(&look.time) - begin) / length * (WIDTH - LEFT - 6.0))
        .collect();
    let line = |value: fn(&Point) -> f64| -> Vec<String> {
        xs.iter()
            .zip(&one.looks)
            .map(|(x, look)| format!("{x:.1},{:.1}", y(value(look))))
            .collect()
    };
    let band: Vec<String> = line(|look| look.ci[1])
        .into_iter()
        .chain(line(|look| look.ci[0]).into_iter().rev())
        .collect();
    let mut svg = format!(
        "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"The difference and its interval over time. Now {}.\">\
         <polygon class=\"band\" points=\"{}\"/><line class=\"zero\" x1=\"{LEFT}\" x2=\"{WIDTH}\" y1=\"{zero:.1}\" y2=\"{zero:.1}\"/>\
         <polyline class=\"effect\" points=\"{}\"/><circle class=\"dot\" r=\"4\" cx=\"{:.1}\" cy=\"{:.1}\"/>",
        metric.interval(last.ci),
        band.join(" "),
        line(|look| look.effect).join(" "),
        WIDTH - 6.0,
        y(last.effect),
        zero = y(0.0),
    );
    for value in [low, 0.0, high]
        .into_iter()
        .filter(|value| *value == 0.0 || (y(*value) - y(0.0)).abs() > 14.0)
    {
        let _ = write!(
            svg,
            "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            LEFT - 6.0,
            y(value) + 4.0,
            signed(value * metric.scale().0)
        );
    }
    svg + &dates(first, last, length)
        + "</svg><p class=\"soft\">The difference at each look, and where it likely is. The dashed line is no difference.</p>"
}

/// Labels the ends of a plot's axis of time, which is so many microseconds long.
fn dates(first: &Point, last: &Point, length: f64) -> String {
    let mut svg = String::new();
    let shown = if length < 3.0 * 86_400e6 { 19 } else { 10 };
    for (look, x, anchor) in [(first, LEFT, "start"), (last, WIDTH, "end")] {
        let label = look.time.get(..shown).unwrap_or_default().replace('T', " ");
        let _ = write!(
            svg,
            "<text x=\"{x}\" y=\"{}\" text-anchor=\"{anchor}\">{label}</text>",
            HEIGHT - 6.0
        );
    }
    svg
}

/// Lists the numbers for analysts.
fn figures(metric: &MetricResult, one: &Comparison) -> String {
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
        ("The deciding p, adjusted", one.adjusted_p.map(number)),
        ("Welch, for one look", one.absolute.map(welch)),
        ("Relative, for one look", one.relative.map(lift)),
        ("Proportion test, p", one.proportion_p.map(number)),
        ("Welch's p after Holm", one.holm_p.map(number)),
        (
            "After Benjamini-Hochberg",
            one.benjamini_hochberg_p.map(number),
        ),
        ("Confidence sequence", one.sequential.map(welch)),
        ("Mixture test, p", one.mixture_p.map(number)),
        ("Group-sequential bound", one.bound.map(number)),
        (
            "Bayes: chance to be better",
            one.bayes.map(|view| {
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
            one.bayes.map(|view| {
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
    let rows = rows
        .into_iter()
        .filter_map(|(name, value)| Some(format!("<tr><th>{name}</th><td>{}</td></tr>", value?)));
    match rows.collect::<String>() {
        rows if rows.is_empty() => rows,
        rows => format!(
            "<table><caption>For analysts: the verdict rests on the plan's method, and other views may differ</caption>{rows}</table>"
        ),
    }
}

fn section(metric: &MetricResult) -> String {
    let role = match metric.role {
        Role::Primary => "primary",
        Role::Secondary => "secondary",
        Role::Guardrail => "guardrail",
    };
    let mut html = format!(
        "<section class=\"metric\"><h2>{} <small>{role}</small></h2><p class=\"soft\">{}</p>",
        escaped(&metric.name),
        sentence(&metric.about)
    );
    let variants = metric.variants.iter();
    html += &match metric.is_waiting() {
        true => table(
            &["Variant", "So far, with open windows"],
            variants.map(|one| vec![one.variant.clone(), metric.value(one.so_far)]),
        ),
        false => table(
            &["Variant", "Value", "Units"],
            variants.map(|one| {
                vec![
                    one.variant.clone(),
                    metric.value(one.value),
                    count(one.units),
                ]
            }),
        ),
    };
    for one in &metric.comparisons {
        let tone = match one.status {
            Status::Better | Status::Holds => "good",
            Status::Worse | Status::Broken => "bad",
            _ => "open",
        };
        let _ = write!(
            html,
            "<div class=\"pair {tone}\"><div><h3>{}</h3><p class=\"words\">{}</p>{}</div><div>{}</div></div>",
            escaped(&one.name),
            sentence(&one.words),
            plot(metric, one),
            figures(metric, one)
        );
    }
    html + &format!(
        "<details><summary>SQL for Spark or Trino</summary><pre>{}</pre></details></section>",
        escaped(&metric.sql)
    )
}

impl Report {
    fn footer(&self) -> String {
        let method = match self.method {
            Method::Sequential => "a confidence sequence, which may be read at any time",
            Method::GroupSequential => "a group-sequential test, which may be read at every look",
            Method::Fixed => "Welch's test, which may be read once, at the planned end",
        };
        let correction = match self.correction {
            Correction::None => "no correction",
            _ if self.method == Method::GroupSequential => "Bonferroni's correction",
            Correction::Holm => "Holm's correction",
            Correction::BenjaminiHochberg => "Benjamini and Hochberg's correction",
        };
        format!(
            "<h2>Method</h2><p class=\"soft\">The test is {method}, with {correction} for many comparisons. \"Likely\" is its {} interval. \
             Guardrails always use a confidence sequence. It read {} exposures and {} events{}; {} repeated events were counted once.</p>",
            percent(1.0 - self.alpha),
            count(self.exposure_rows),
            count(self.event_rows),
            self.as_of
                .as_ref()
                .map_or(String::new(), |time| format!(" until {}", escaped(time))),
            count(self.repeated_events)
        )
    }

    /// Writes the report as a page. If the split is broken, the results are folded away below that.
    pub fn html(&self) -> String {
        let (name, split) = (escaped(&self.experiment), &self.split);
        let mut html = format!(
            "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
             <title>Experiment {name}</title><style>{}</style><main><h1>{name}</h1><p>{}</p>",
            include_str!("page.css"),
            escaped(&self.hypothesis)
        );
        let shares = split.variants.iter().map(|one| {
            vec![
                one.variant.clone(),
                count(one.units),
                percent(one.share),
                percent(one.planned),
            ]
        });
        let _ = write!(
            html,
            "<section id=\"split\" class=\"card {}\"><p class=\"words\">{}</p>{}<p class=\"soft\">{} units were seen in several variants, and are left out.{}</p></section>",
            split
                .p_value
                .map_or("open", |_| if split.is_healthy { "good" } else { "bad" }),
            sentence(&split.words),
            table(&["Variant", "Units", "Share", "Planned"], shares),
            count(split.units_in_two_variants),
            split.p_value.map_or(String::new(), |p| format!(
                " Sample-ratio check: p = {}.",
                number(p)
            )),
        );
        html.extend(
            self.warnings
                .iter()
                .map(|warning| format!("<p class=\"card open warning\">{}</p>", sentence(warning))),
        );
        let tone = match self.decision {
            Decision::Ship => "good",
            Decision::Distrust | Decision::Stop => "bad",
            Decision::Inconclusive | Decision::Wait => "open",
        };
        let _ = write!(
            html,
            "<section id=\"advice\" class=\"card {tone}\"><p class=\"lead\">{}</p><p><b>Next:</b> {}</p></section>",
            sentence(&self.headline),
            sentence(&self.next)
        );
        let metrics: String = self.metrics.iter().map(section).collect();
        html += &match split.is_healthy {
            true => metrics,
            false => format!(
                "<details id=\"untrusted\"><summary>Show the results, which cannot be trusted</summary>{metrics}</details>"
            ),
        };
        html + &self.footer() + "</main></html>\n"
    }
}
