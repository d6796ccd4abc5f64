//! Finds a column whose values are the real units of a table, such as the store in a table with a row per store and day.
//!
//! If variants were assigned per row, two rows with the same value have the same variant only by chance.

use super::{
    Aggregation,
    error::{Cluster, TableError},
    survey::{Table, is_identifier},
};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The number of values per column that are followed.
const MAX_VALUES: usize = 20_000;
/// The fraction of the way from chance to complete agreement beyond which a column determines the variant.
const MIN_AGREEMENT: f64 = 0.8;
/// The number of standard deviations by which the agreement must exceed chance.
const MIN_DEVIATIONS: f64 = 4.0;
/// The number of values per variant below which a column describes the variants, unless it is named like an identifier.
const MIN_VALUES_PER_VARIANT: usize = 4;

#[derive(Default)]
struct Repeats {
    /// The hashes of the first variant and the first unit of each value, by the hash of the value.
    firsts: BTreeMap<u64, (u64, u64)>,
    /// The rows in which another unit repeats a value, and those of them with its first variant.
    rows: u64,
    agreeing: u64,
}

impl Repeats {
    fn add(&mut self, value: &str, variant: u64, unit: u64) {
        let value = xxh3_64(value.as_bytes());
        match self.firsts.get(&value) {
            Some((_, first_unit)) if *first_unit == unit => {}
            Some((first_variant, _)) => {
                self.rows += 1;
                self.agreeing += u64::from(*first_variant == variant);
            }
            None if self.firsts.len() < MAX_VALUES => {
                self.firsts.insert(value, (variant, unit));
            }
            None => {}
        }
    }

    /// `chance` is the probability that two independent rows have the same variant.
    fn determines_variant(&self, chance: f64) -> bool {
        let rows = self.rows as f64;
        let excess = self.agreeing as f64 - chance * rows;
        let variance = rows * chance * (1.0 - chance);
        excess >= MIN_AGREEMENT * rows * (1.0 - chance) && excess > MIN_DEVIATIONS * variance.sqrt()
    }
}

/// Returns whether a column could identify a unit. A column of numbers may be an outcome until the metrics are named.
fn is_candidate(table: &Table<'_>, column: usize) -> bool {
    let is_metric = table.metrics.iter().any(|(metric, _)| *metric == column);
    !is_metric && ![table.time, table.unit, Some(table.variant)].contains(&Some(column))
}

/// Returns such a column, if the table also has a column of units. The user's choice of the unit is not checked.
///
/// # Errors
/// Fails if there is such a column, and each row would count as a unit.
pub(super) fn find_cluster(table: &Table<'_>) -> Result<Option<Cluster>, TableError> {
    let options = table.options;
    if options.files.columns.contains_key("unit") || options.aggregation == Some(Aggregation::Rows)
    {
        return Ok(None);
    }

    let columns = (0..table.names.len()).filter(|column| is_candidate(table, *column));
    let mut columns: Vec<(usize, Repeats)> =
        columns.map(|column| (column, Repeats::default())).collect();
    table.for_each_row(|row, cells| {
        let [variant, unit] = [row.name, row.unit].map(|text| xxh3_64(text.as_bytes()));
        for (column, repeats) in columns
            .iter_mut()
            .filter(|(column, _)| !cells[*column].is_empty())
        {
            repeats.add(&cells[*column], variant, unit);
        }
        Ok(())
    })?;

    let units = table.variants.values().sum::<u64>() as f64;
    let shares = table.variants.values().map(|size| *size as f64 / units);
    let chance = shares.map(|share| share * share).sum();
    let variants = table.variants.len();
    let found = columns.iter().filter(|(column, repeats)| {
        let min_values = if is_identifier(&table.names[*column]) {
            variants + 1
        } else {
            MIN_VALUES_PER_VARIANT * variants
        };
        repeats.firsts.len() >= min_values && repeats.determines_variant(chance)
    });
    let best = found.min_by_key(|(column, repeats)| {
        (!is_identifier(&table.names[*column]), repeats.firsts.len())
    });

    match best.map(|(column, _)| Cluster {
        column: table.names[*column].clone(),
    }) {
        Some(cluster) if table.unit.is_none() => Err(TableError::Clustered { cluster }),
        cluster => Ok(cluster),
    }
}
