//! Makes a report from the results of the queries that [`Report::sql`] prints, after another engine has run them.

use crate::{Design, Exposed, Horizon, Report, plan::Kind};
use holdfast_statistics::Comoments;
use holdfast_tabular::{Layout, Mark, Rows, number};
use std::sync::Arc;

const COLUMNS: [&str; 6] = ["n", "sum_y", "sum_yy", "sum_x", "sum_xx", "sum_xy"];

/// The reason why sums cannot be analysed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SumsError(String);

/// The reason why the result of one metric's query is unusable.
#[derive(Debug, thiserror::Error)]
enum MetricError {
    #[error("the result of its query is missing")]
    MissingResult,
    #[error("the file is empty")]
    Empty,
    #[error("there is no column `{name}`; the file needs a header")]
    MissingColumn { name: &'static str },
    #[error("line {line}: `{name}` is missing")]
    MissingCell { line: u64, name: &'static str },
    #[error("line {line}: `{name}` is not a number")]
    NotANumber { line: u64, name: &'static str },
    #[error("line {line}: no values have these sums")]
    ImpossibleSums { line: u64 },
    #[error("line {line}: the plan has no variant `{variant}`")]
    UnknownVariant { line: u64, variant: String },
    #[error("line {line}: `{variant}` occurs twice")]
    DuplicateVariant { line: u64, variant: String },
}

/// The sums of one metric in one arm.
#[derive(Clone, Copy, Default)]
pub(crate) struct Aggregate {
    /// One pair for each unit, or for each cluster.
    pub moments: Comoments,
    pub units: u64,
}

/// The sums by metric and arm.
pub(crate) struct Aggregates(pub Vec<Vec<Aggregate>>);

impl Aggregates {
    /// Returns the units of each arm, and its units or clusters, by the metric that has the most.
    pub fn counts(&self) -> (Vec<u64>, Vec<u64>) {
        let units = |arms: &&Vec<Aggregate>| arms.iter().map(|arm| arm.units).sum::<u64>();
        let arms = self.0.iter().max_by_key(units).into_iter().flatten();
        arms.map(|arm| (arm.units, arm.moments.count())).unzip()
    }
}

fn read(design: &Design, kind: Kind, text: &str) -> Result<Vec<Aggregate>, MetricError> {
    let layout = Layout::detect(text, None);
    let rows = Rows::new(text, layout.separator);
    let mut rows = rows.filter(|row| row.line >= layout.header && !row.is_empty());
    let header = rows.next().ok_or(MetricError::Empty)?;
    let position = |name: &'static str| {
        let mut names = header.cells.iter().map(|cell| cell.unescaped());
        let found = names.position(|header| header.trim().eq_ignore_ascii_case(name));
        found.ok_or(MetricError::MissingColumn { name })
    };

    let mut arms = vec![None; design.arms.len()];
    for row in rows {
        let cell = |name| {
            let cell = row.cells.get(position(name)?).map(|cell| cell.unescaped());
            cell.ok_or(MetricError::MissingCell {
                line: row.line,
                name,
            })
        };
        let mut sums = [0.0; COLUMNS.len()];
        for (sum, name) in sums.iter_mut().zip(COLUMNS) {
            let text = cell(name)?;
            let parsed = number(&text, Mark::customary(layout.separator));
            let parsed = parsed.and_then(|digits| digits.parse::<f64>().ok());
            let parsed = parsed.filter(|sum| sum.is_finite());
            *sum = parsed.ok_or(MetricError::NotANumber {
                line: row.line,
                name,
            })?;
        }
        let [n, y, yy, x, xx, xy] = sums;
        let is_possible = |sum: f64, squares: f64| sum * sum <= n * squares * (1.0 + 1e-6);
        if n < 1.0 || n.fract() != 0.0 || !is_possible(y, yy) || !is_possible(x, xx) {
            return Err(MetricError::ImpossibleSums { line: row.line });
        }

        let variant = cell("variant")?;
        let arm = design.variants().position(|name| name == variant.trim());
        let arm = arm.ok_or_else(|| MetricError::UnknownVariant {
            line: row.line,
            variant: variant.to_string(),
        })?;
        // For a clustered mean, x is the number of units in each cluster.
        let counts_units = design.plan.cluster.is_some() && kind != Kind::Ratio;
        let aggregate = Aggregate {
            moments: Comoments::from_sums(n as u64, (y, yy), (x, xx), xy),
            units: if counts_units { x } else { n } as u64,
        };
        if arms[arm].replace(aggregate).is_some() {
            return Err(MetricError::DuplicateVariant {
                line: row.line,
                variant: variant.to_string(),
            });
        }
    }
    Ok(arms.into_iter().map(Option::unwrap_or_default).collect())
}

/// Analyses one look at an experiment. `result_of` returns the CSV of a metric's query, given the metric's name.
///
/// # Errors
/// If a result is missing or invalid, or the plan needs more than sums.
pub fn analyse_sums(
    design: Arc<Design>,
    horizon: Horizon,
    result_of: impl Fn(&str) -> Option<String>,
) -> Result<Report, SumsError> {
    if horizon != Horizon::Whole && design.start.is_none() {
        return Err(SumsError("--as-of needs the plan's `start`".to_owned()));
    }
    let mut join = Exposed::new(design.clone(), horizon).join();
    if join.phases.count() > 1 {
        return Err(SumsError(
            "an experiment with a ramp cannot be analysed from sums".to_owned(),
        ));
    }

    let mut warnings = vec![
        "This report is made from sums, so it has one look, no segments, and no checks of the events.".to_owned(),
    ];
    let mut aggregates = Vec::new();
    for metric in &design.plan.metrics {
        let name = &metric.name;
        aggregates.push(if metric.quantile.is_some() {
            warnings.push(format!("`{name}` is a quantile, which sums cannot test."));
            vec![Aggregate::default(); design.arms.len()]
        } else {
            let text = result_of(name).ok_or(MetricError::MissingResult);
            let arms = text.and_then(|text| read(&design, metric.kind, &text));
            arms.map_err(|reason| SumsError(format!("metric `{name}`: {reason}")))?
        });
    }
    join.aggregates = Some(Aggregates(aggregates));

    let mut report = join.report();
    report.warnings.splice(..0, warnings);
    Ok(report)
}
