//! Turns the cells of a table into one value per unit and metric.

use super::{
    Aggregation,
    error::TableError,
    survey::{Reading, Table},
};
use crate::{Design, Join, format::count};
use holdfast_events::Row;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_128;

/// The rows of a unit that has several.
struct Unit {
    /// The time of its earliest row, which is its exposure.
    time: i64,
    variant: String,
    first: Vec<Option<f64>>,
    /// For each metric, the values that are not missing.
    totals: Vec<Total>,
    /// The line of the first row whose values differ from the first row's.
    differing: Option<u64>,
    is_in_two_variants: bool,
}

#[derive(Clone, Copy, Default)]
struct Total {
    count: u64,
    sum: f64,
    max: Option<f64>,
}

impl Unit {
    fn new(row: &Row<'_>, values: &[Option<f64>]) -> Unit {
        Unit {
            time: row.time,
            variant: row.name.to_owned(),
            first: values.to_vec(),
            totals: vec![Total::default(); values.len()],
            differing: None,
            is_in_two_variants: false,
        }
    }

    fn add(&mut self, row: &Row<'_>, values: &[Option<f64>]) {
        self.time = self.time.min(row.time);
        self.is_in_two_variants |= row.name != self.variant;
        self.differing = self
            .differing
            .or((values != self.first).then_some(row.line));
        for (total, value) in self.totals.iter_mut().zip(values) {
            if let Some(value) = *value {
                total.count += 1;
                total.sum += value;
                total.max = Some(total.max.map_or(value, |max| max.max(value)));
            }
        }
    }

    fn values(&self, aggregation: Option<Aggregation>) -> Vec<Option<f64>> {
        let values = self
            .totals
            .iter()
            .zip(&self.first)
            .map(|(total, first)| match aggregation {
                Some(Aggregation::Sum) => (total.count > 0).then_some(total.sum),
                Some(Aggregation::Mean) => {
                    (total.count > 0).then(|| total.sum / total.count as f64)
                }
                Some(Aggregation::Max) => total.max,
                Some(Aggregation::First | Aggregation::Rows) | None => *first,
            });
        values.collect()
    }
}

/// Adds the values of each unit as events. Returns notes on what was combined or left out.
pub(super) fn add_values(
    table: &Table<'_>,
    design: &Design,
    join: &mut Join,
) -> Result<Vec<String>, TableError> {
    let mut missing = vec![0; table.metrics.len()];
    let mut add = |unit: &str, time: i64, values: &[Option<f64>]| {
        for (metric, ((_, is_binary), value)) in table.metrics.iter().zip(values).enumerate() {
            let event = match value {
                Some(0.0) if *is_binary => continue,
                Some(_) => metric,
                None => table.metrics.len() + metric,
            };
            missing[metric] += u64::from(value.is_none());
            join.take(&Row {
                line: 0,
                time,
                unit,
                name: &design.events[event],
                value: *value,
                id: None,
                experiment: None,
                cluster: None,
            });
        }
    };

    let mut repeated: BTreeMap<String, Unit> = BTreeMap::new();
    table.for_each_row(|row, cells| {
        let values =
            table
                .metrics
                .iter()
                .map(|(column, _)| match table.read(*column, &cells[*column]) {
                    Reading::Number(value) => Some(value),
                    Reading::Missing | Reading::Text => None,
                });
        let values = Vec::from_iter(values);
        if table.repeated.contains(&xxh3_128(row.unit.as_bytes())) {
            let unit = repeated.entry(row.unit.to_owned());
            unit.or_insert_with(|| Unit::new(row, &values))
                .add(row, &values);
        } else {
            add(row.unit, row.time, &values);
        }
        Ok(())
    })?;

    // The join excludes these units, and the report counts them.
    repeated.retain(|_, unit| !unit.is_in_two_variants);
    let mut notes = Vec::from_iter(describe_repeats(table, &repeated)?);
    for (name, unit) in &repeated {
        add(name, unit.time, &unit.values(table.options.aggregation));
    }

    let missing = design.plan.metrics.iter().zip(missing);
    notes.extend(
        missing
            .filter(|(_, units)| *units > 0)
            .map(|(metric, units)| {
                format!(
                    "{} units have no `{}`, and are left out of it.",
                    count(units),
                    metric.name
                )
            }),
    );
    Ok(notes)
}

/// Returns a note on the units with several rows, or an error if it is unclear how to combine them.
fn describe_repeats(
    table: &Table<'_>,
    repeated: &BTreeMap<String, Unit>,
) -> Result<Option<String>, TableError> {
    let Some(column) = table.unit.filter(|_| !repeated.is_empty()) else {
        return Ok(None);
    };

    let column = &table.names[column];
    let differing = repeated.values().filter_map(|unit| unit.differing).min();
    let explanation = match (table.options.aggregation, differing) {
        (None, Some(line)) => {
            return Err(TableError::RepeatedUnit {
                line,
                column: column.clone(),
            });
        }
        (None, None) => "They have the same values, and count once",
        (Some(Aggregation::Sum), _) => "Their sum counts",
        (Some(Aggregation::Mean), _) => "Their mean counts",
        (Some(Aggregation::Max), _) => "Their maximum counts",
        (Some(Aggregation::First | Aggregation::Rows), _) => "Only the first counts",
    };
    Ok(Some(format!(
        "{} values of `{column}` have several rows. {explanation}.",
        count(repeated.len() as u64)
    )))
}
