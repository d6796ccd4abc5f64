//! The page that compares the values of a sweep.

use super::chart::{self, Axis, Line, Lines, Scale, Stroke};
use crate::{
    table::{grouped, three_digits},
    what_if::{PERCENTILES, Series, Statistics},
};
use askama::Template;
use holdfast_record::what_if::Sweep;

/// The headings of [`what_if_cells`].
pub const WHAT_IF_COLUMNS: [&str; 7] = [
    "seeds",
    "requests",
    "availability %",
    "failover s (median)",
    "failover s (max)",
    "latency ms (p50)",
    "latency ms (p99)",
];

#[derive(Template)]
#[template(path = "what_if.html")]
struct WhatIfPage<'a> {
    sweep: &'a Sweep,
    series: &'a [Series],
}

/// Renders the page of a sweep. It has no scripts, and all text is escaped.
pub fn what_if(sweep: &Sweep, series: &[Series]) -> String {
    WhatIfPage { sweep, series }.to_string()
}

/// Returns the table row of one value.
pub fn what_if_cells(series: &Series) -> Vec<String> {
    let overall = &series.overall;
    let failovers = &series.failovers;
    let figure = |value: Option<f64>| value.map_or("-".to_owned(), three_digits);
    vec![
        grouped(failovers.len() as u64),
        grouped(overall.requests),
        format!("{:.2}", overall.availability),
        figure(
            failovers
                .get(failovers.len().saturating_sub(1) / 2)
                .copied(),
        ),
        figure(failovers.last().copied()),
        figure(latency(overall, 50.0)),
        figure(latency(overall, 99.0)),
    ]
}

fn latency(statistics: &Statistics, percentile: f64) -> Option<f64> {
    let index = PERCENTILES.iter().position(|other| *other == percentile)?;
    statistics.latencies_ms.get(index).copied()
}

/// The content of a chart with one line per value.
struct Chart {
    title: &'static str,
    /// The labels of the horizontal and the vertical axis.
    labels: [&'static str; 2],
    stroke: Stroke,
    points: fn(&Series) -> Vec<(f64, f64)>,
}

const TIME: &str = "simulated time (s)";
const LATENCY: &str = "latency (ms)";
const CHARTS: [Chart; 4] = [
    Chart {
        title: "Availability",
        labels: [TIME, "requests that succeeded (%)"],
        stroke: Stroke::Straight,
        points: |series| {
            series
                .over_time
                .iter()
                .map(|(at, statistics)| (*at, statistics.availability))
                .collect()
        },
    },
    Chart {
        title: "Failover time",
        labels: [
            "longest time without an acknowledged write (s)",
            "seeds (%)",
        ],
        stroke: Stroke::Steps,
        points: |series| {
            let share = |rank: u32| 100.0 * f64::from(rank) / series.failovers.len() as f64;
            series
                .failovers
                .iter()
                .zip(1..)
                .map(|(seconds, rank)| (*seconds, share(rank)))
                .collect()
        },
    },
    Chart {
        title: "Latency, 99th percentile",
        labels: [TIME, LATENCY],
        stroke: Stroke::Straight,
        points: |series| {
            series
                .over_time
                .iter()
                .filter_map(|(at, statistics)| Some((*at, latency(statistics, 99.0)?)))
                .collect()
        },
    },
    Chart {
        title: "Latency percentiles",
        labels: ["percentile (%)", LATENCY],
        stroke: Stroke::Straight,
        points: |series| {
            PERCENTILES
                .into_iter()
                .zip(series.overall.latencies_ms.iter().copied())
                .collect()
        },
    },
];

impl WhatIfPage<'_> {
    fn charts(&self) -> Vec<String> {
        CHARTS.iter().map(|chart| self.draw(chart)).collect()
    }

    fn draw(&self, chart: &Chart) -> String {
        let line = |series| Line {
            points: (chart.points)(series),
            name: &series.value,
        };
        let lines = Vec::from_iter(self.series.iter().map(line));
        let axis = |label: &'static str, value: fn(&(f64, f64)) -> f64| {
            let values = lines.iter().flat_map(|line| &line.points).map(value);
            let scale = match label {
                LATENCY => Scale::log(values),
                _ if label.ends_with("(%)") => Scale::PERCENT,
                _ => Scale::linear(values),
            };
            Axis { scale, label }
        };

        let faults = self.sweep.faults.iter().filter(|_| chart.labels[0] == TIME);
        let bands = faults.map(|fault| {
            (
                fault.at_ns as f64 / 1e9..fault.until_ns as f64 / 1e9,
                fault.name.as_str(),
            )
        });
        let lines = Lines {
            title: chart.title,
            subtitle: &format!("by {}", self.sweep.setting),
            x: axis(chart.labels[0], |point| point.0),
            y: axis(chart.labels[1], |point| point.1),
            divide: None,
            stroke: chart.stroke,
            lines: &lines,
        };
        lines.draw_with_bands(bands).inline()
    }
}
