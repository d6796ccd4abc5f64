//! Analyses a table with one row per unit, without a plan.
//!
//! The table is turned into a plan, exposures and events, so it gets the same tests and the same report as any experiment.

mod error;
mod repeats;
mod survey;
mod values;

use crate::{
    Design, Exposed, Horizon, Join, Report,
    design::{Fold, Measure},
    format::percent,
    plan::Direction,
    report::Decision,
    rollout::Source,
    text::capping,
};
use error::{RowError, TableError};
use holdfast_events::{Attributes, Options};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use survey::Table;
use values::add_values;

/// The maximum number of variants.
const MAX_VARIANTS: usize = 32;

/// The usual names of a control, in order of preference.
const CONTROLS: [&str; 11] = [
    "control", "ctrl", "baseline", "original", "old", "off", "false", "no", "a", "0", "holdout",
];
/// The relative distance from an even split beyond which the split is taken to be intended.
const UNEVEN: f64 = 0.15;

/// The way in which the rows of one unit are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aggregation {
    /// The sum of the unit's values.
    Sum,
    /// Their mean.
    Mean,
    /// The largest, such as whether the unit ever converted.
    Max,
    /// The value in the unit's first row.
    First,
    /// Each row is an independent unit.
    Rows,
}

/// The choices for a table with one row per unit. All have defaults.
#[derive(Clone, Debug, Default)]
pub struct TableOptions {
    /// The experiment's name in the report.
    pub name: String,
    /// The control variant.
    pub control: Option<String>,
    /// The planned weight of each variant.
    pub weights: Vec<(String, f64)>,
    /// The columns to test. Without them, all that hold numbers or booleans are compared, and no decision is recommended.
    pub metrics: Vec<String>,
    /// The way to combine the rows of a unit. Without it, they must have the same values.
    pub aggregation: Option<Aggregation>,
    /// The cap of all metrics that are not binary: a number, or a percentile such as `99%`.
    pub cap: Option<String>,
    /// The metrics for which lower values are better.
    pub lower: Vec<String>,
    /// The columns by which results are broken down.
    pub segments: Vec<String>,
    /// The delimiter. It is detected by default.
    pub delimiter: Option<u8>,
    /// The options for columns, numbers and times.
    pub files: Options,
}

/// Analyses a CSV text with one row per unit, with a fixed-horizon test of each metric.
///
/// ```
/// let rows = (0..200).map(|user| format!("{},{}\n", ["a", "b"][user % 2], user % 4 == 0));
/// let table = format!("group,converted\n{}", rows.collect::<String>());
/// let report = holdfast_experiment::analyse_table(&table, &Default::default()).unwrap();
/// let rate = report.metrics[0].variants[0].value.unwrap();
/// assert!((rate - 0.5).abs() < 1e-12);
/// ```
///
/// # Errors
/// Returns the reason if a row is invalid, or the variant or the metrics cannot be found.
pub fn analyse_table(text: &str, options: &TableOptions) -> Result<Report, String> {
    analyse(text, options).map_err(|error| error.to_string())
}

fn analyse(text: &str, options: &TableOptions) -> Result<Report, TableError> {
    let mut table = Table::survey(text, options)?;
    let mut notes = std::mem::take(&mut table.notes);
    let cluster = repeats::find_cluster(&table)?;
    let (weights, is_assumed) = weights(&table, options, &mut notes)?;
    let design = Arc::new(design(&table, options, &weights)?);

    let mut exposed = Exposed::new(design.clone(), Horizon::Whole);
    table.for_each_row(|row, cells| {
        let segments = table
            .segments
            .iter()
            .map(|column| (table.names[*column].clone(), Value::from(&*cells[*column])));
        let segments = (!table.segments.is_empty()).then(|| {
            Value::Object(
                segments
                    .filter(|(_, value)| value != "")
                    .collect::<Map<_, _>>(),
            )
            .to_string()
        });
        exposed
            .take_with(row, &Attributes::stored(None, segments.as_deref()))
            .map_err(RowError::Exposure)
    })?;
    let mut join = exposed.join();
    notes.extend(add_values(&table, &design, &mut join)?);
    join.end_pass();

    let mut report = join.report();
    if is_assumed {
        let shares = report
            .split
            .variants
            .iter()
            .map(|variant| format!("`{}` {}", variant.variant, percent(variant.share)));
        report.split.p_value = None;
        report.split.words = format!(
            "The split was not checked: it is {}. Pass the planned weights to check it.",
            Vec::from_iter(shares).join(", ")
        );
    }
    describe_metrics(&mut report, &join, options);

    if let Some(cluster) = &cluster {
        notes.push(format!("{cluster}. If so, the intervals are too narrow."));
        let next = format!(
            "Name the unit with --columns unit=COLUMN. For `{}`, also pass --aggregate.",
            cluster.column
        );
        withhold(&mut report, "The unit is unclear", next);
    }
    if options.metrics.is_empty() {
        let names = table
            .metrics
            .iter()
            .map(|(column, _)| table.names[*column].as_str());
        let next = format!(
            "Name the outcome with --metrics (available: {}). If lower values are better, also pass --lower-is-better.",
            Vec::from_iter(names).join(", ")
        );
        withhold(&mut report, "No metric was named", next);
    }
    report.warnings.extend(notes);
    Ok(report)
}

/// Replaces the recommendation with a request for an input. A broken split is still reported.
fn withhold(report: &mut Report, reason: &str, next: String) {
    if report.decision != Decision::Distrust {
        report.decision = Decision::Inconclusive;
        report.headline = format!("{reason}, so there is no recommendation.");
        report.next = next;
    }
}

/// Describes the metrics as columns. A column that the user did not name is higher or lower, not better or worse.
fn describe_metrics(report: &mut Report, join: &Join, options: &TableOptions) {
    let planned = &join.design.plan.metrics;
    let segments = (report.metrics.len() - planned.len()) / planned.len();
    let of_segments = (0..planned.len()).flat_map(|index| std::iter::repeat_n(index, segments));

    for (metric, index) in report
        .metrics
        .iter_mut()
        .zip((0..planned.len()).chain(of_segments))
    {
        let prefix = if metric.kind.is_binary() {
            "The fraction of units with"
        } else {
            "The mean of"
        };
        metric.about = format!("{prefix} `{}`{}.", metric.name, capping(join, index));
        if metric.better == Direction::Lower {
            metric.about += " Lower is better.";
        } else if !options.metrics.is_empty() {
            metric.about += " Higher is better.";
        } else {
            for comparison in &mut metric.comparisons {
                comparison.words = comparison
                    .words
                    .replacen("Better:", "Higher:", 1)
                    .replacen("Worse:", "Lower:", 1);
            }
        }
    }
}

/// Returns the variants with their weights, the control first, and whether the weights are only the observed ones.
fn weights(
    table: &Table<'_>,
    options: &TableOptions,
    notes: &mut Vec<String>,
) -> Result<(Vec<(String, f64)>, bool), TableError> {
    let names = || table.variants.keys();
    let unknown = |name: &str| TableError::UnknownVariant {
        name: name.to_owned(),
        available: Vec::from_iter(names().cloned()).join(", "),
    };
    let usual = CONTROLS
        .iter()
        .find_map(|usual| names().find(|name| name.eq_ignore_ascii_case(usual)));
    let control = match (&options.control, usual) {
        (Some(name), _) => names()
            .find(|candidate| *candidate == name)
            .ok_or_else(|| unknown(name))?,
        (None, Some(name)) => name,
        (None, None) => {
            let first = names().next().expect("there are variants");
            notes.push(format!(
                "`{first}` is taken as the control. Use --control to choose another variant."
            ));
            first
        }
    };
    if let Some(named) =
        names().find(|name| *name != control && name.eq_ignore_ascii_case("control"))
    {
        return Err(TableError::ReservedControl {
            name: named.clone(),
        });
    }
    if let Some((name, _)) = options
        .weights
        .iter()
        .find(|(name, _)| !table.variants.contains_key(name))
    {
        return Err(unknown(name));
    }

    let even = table.variants.values().sum::<u64>() as f64 / table.variants.len() as f64;
    let sizes = Vec::from_iter(table.variants.values().copied());
    let is_chance = holdfast_statistics::sample_ratio_p(&sizes, &vec![1.0; sizes.len()])
        .is_none_or(|p| p >= 0.001);
    let is_assumed = options.weights.is_empty()
        && !is_chance
        && sizes
            .iter()
            .any(|size| (*size as f64 / even - 1.0).abs() > UNEVEN);
    let weight = |(name, size): (&String, &u64)| {
        let planned = options.weights.iter().find(|(variant, _)| variant == name);
        match planned {
            Some((_, weight)) => Ok((name.clone(), *weight)),
            None if options.weights.is_empty() => {
                Ok((name.clone(), if is_assumed { *size as f64 } else { 1.0 }))
            }
            None => Err(TableError::MissingWeight { name: name.clone() }),
        }
    };
    let mut all: Vec<_> = table
        .variants
        .iter()
        .map(weight)
        .collect::<Result<_, _>>()?;
    all.sort_by_key(|(name, _)| name != control);
    Ok((all, is_assumed))
}

fn design(
    table: &Table<'_>,
    options: &TableOptions,
    weights: &[(String, f64)],
) -> Result<Design, TableError> {
    let lower = options
        .lower
        .iter()
        .map(|name| table.column(name))
        .collect::<Result<Vec<_>, _>>()?;
    if let Some(column) = lower
        .iter()
        .find(|column| table.metrics.iter().all(|(metric, _)| metric != *column))
    {
        return Err(TableError::NotAMetric {
            column: table.names[*column].clone(),
        });
    }
    let cap = options
        .cap
        .as_deref()
        .map(|cap| cap.parse::<f64>().map_or(json!(cap), Value::from));
    if cap.is_some() && table.metrics.iter().all(|(_, is_binary)| *is_binary) {
        return Err(TableError::BinaryCap);
    }
    let metrics = table.metrics.iter().map(|(column, is_binary)| {
        json!({
            "cap": cap.as_ref().filter(|_| !is_binary),
            "name": table.names[*column], "event": format!("value-{column}"),
            "kind": if *is_binary { "proportion" } else { "mean" },
            "better": if lower.contains(column) { "lower" } else { "higher" },
        })
    });
    let plan = json!({
        "id": "table", "method": "fixed", "window": "1s", "look_every": "1d",
        "variants": weights.iter().map(|(name, weight)| json!({"name": name, "weight": weight})).collect::<Value>(),
        "metrics": metrics.collect::<Value>(),
        "segments": table.segments.iter().map(|column| table.names[*column].as_str()).collect::<Value>(),
    });

    let mut design = Design::read(&plan.to_string())?;
    design.plan.id.clone_from(&options.name);
    for (column, _) in &table.metrics {
        let name = format!("missing-{column}");
        design.omissions.push(design.measures.len());
        design.measures.push(Measure {
            event: design.events.len(),
            from: 0,
            to: 1,
            fold: Fold::Count,
        });
        design.sources.push(Source {
            name: name.clone(),
            filter: None,
            sql: None,
        });
        design.events.push(name);
    }
    Ok(design)
}
