//! The charts of a comparison. Each selects its data, axes and labels.

use crate::comparison::{Measure, Words, count, first_results, messages_by_copies};
use crate::html::chart::{Axis, Group, Line, Lines, Picture, Row, Rows, Scale, Stroke};
use crate::table::grouped;
use holdfast_record::comparison::{Comparison, Way};

/// Draws the message count against the number of matching copies.
pub fn messages(comparison: &Comparison) -> Picture {
    let lines = lines(comparison, messages_by_copies);
    let points = || lines.iter().flat_map(|line| &line.points);
    let target = f64::from(comparison.target_results);
    let chart = Lines {
        title: "The cost of a search, from rare words to common ones",
        subtitle: &subtitle(comparison),
        x: Axis {
            scale: Scale::log(points().map(|point| point.0).chain([target])),
            label: "copies that match the question",
        },
        y: Axis {
            scale: Scale::log(points().map(|point| point.1)),
            label: "mean messages per question",
        },
        divide: Some((target, ["rare", "common"])),
        stroke: Stroke::Straight,
        lines: &lines,
    };
    chart.draw()
}

/// Draws the distribution of the time to the first result.
pub fn waiting(comparison: &Comparison) -> Picture {
    let lines = lines(comparison, first_results);
    let times = lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.0);
    let chart = Lines {
        title: "The wait for the first result",
        subtitle: &subtitle(comparison),
        x: Axis {
            scale: Scale::log(times),
            label: "seconds since the question",
        },
        y: Axis {
            scale: Scale::PERCENT,
            label: "questions with a result, in %",
        },
        divide: None,
        stroke: Stroke::Steps,
        lines: &lines,
    };
    chart.draw()
}

/// Draws one measure for rare and for common words, on one axis.
pub fn measure(comparison: &Comparison, measure: Measure) -> Picture {
    let groups = [Words::Rare, Words::Common].map(|words| {
        let rows = comparison.ways.iter().map(|strategy| {
            let figures = words.figures(comparison, strategy);
            Row {
                name: &strategy.name,
                value: measure.value(&figures),
                text: measure.text(&figures),
            }
        });
        Group {
            title: words.title(comparison),
            rows: rows.collect(),
        }
    });
    let values = groups
        .iter()
        .flat_map(|group| &group.rows)
        .filter_map(|row| row.value);
    let (title, label, scale) = match measure {
        Measure::Messages => ("Messages", "mean messages per question", Scale::log(values)),
        Measure::Hops => (
            "Hops",
            "mean hops of the first result",
            Scale::linear(values),
        ),
        Measure::First => (
            "Time to the first result",
            "median seconds",
            Scale::linear(values),
        ),
        Measure::Enough => (
            "Time to enough results",
            "median seconds",
            Scale::linear(values),
        ),
        Measure::Found => (
            "Files found",
            "mean share of the matching copies, in %",
            Scale::PERCENT,
        ),
        Measure::Satisfied => (
            "Satisfied questions",
            "share of the questions, in %",
            Scale::PERCENT,
        ),
    };
    Rows {
        title,
        axis: Axis { scale, label },
        groups: &groups,
    }
    .draw()
}

/// Draws the maintenance traffic of each strategy.
pub fn maintenance(comparison: &Comparison) -> Picture {
    let rows = comparison.ways.iter().map(|strategy| Row {
        name: &strategy.name,
        value: Some(strategy.maintenance),
        text: count(strategy.maintenance),
    });
    let chart = Rows {
        title: "Maintenance",
        axis: Axis {
            scale: Scale::linear(comparison.ways.iter().map(|strategy| strategy.maintenance)),
            label: "messages per node and hour",
        },
        groups: &[Group {
            title: "Messages that keep the index fresh".to_owned(),
            rows: rows.collect(),
        }],
    };
    chart.draw()
}

fn lines(
    comparison: &Comparison,
    points: impl Fn(&Comparison, &Way) -> Vec<(f64, f64)>,
) -> Vec<Line<'_>> {
    let ways = comparison.ways.iter();
    ways.map(|strategy| Line {
        name: &strategy.name,
        points: points(comparison, strategy),
    })
    .collect()
}

fn subtitle(comparison: &Comparison) -> String {
    format!(
        "{} simulated nodes, {} questions, {} results wanted, seed {}",
        grouped(comparison.nodes.into()),
        grouped(Words::All.flooded(comparison).questions as u64),
        comparison.target_results,
        comparison.seed
    )
}
