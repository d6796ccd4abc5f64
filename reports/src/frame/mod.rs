//! Records in columnar form: a Parquet file or a polars data frame.
//!
//! There is one row per seed. Each fault kind and mark has its own column, `fault.<kind>` or `mark.<name>`. A mark is
//! null if the lane does not declare it, and 0 if it is declared but was not reached.
//!
//! Polars takes longer to compile than everything else here combined, so it is behind a feature, and writing does not
//! need it.

mod parquet;

use crate::ReportError;
use holdfast_record::SeedRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

#[cfg(feature = "polars")]
pub use frames::{long, read_parquet, wide};

/// The column of the scenario's name.
pub const SCENARIO: &str = "scenario";
/// The column of the lane's name.
pub const LANE: &str = "lane";
/// The column of the seed.
pub const SEED: &str = "seed";
/// The column of the violated property, which is null if there was no violation.
pub const PROPERTY: &str = "failure_property";
/// The prefix of the fault kind columns.
pub const FAULT_PREFIX: &str = "fault.";
/// The prefix of the mark columns.
pub const MARK_PREFIX: &str = "mark.";

/// The cells of a column, one per row.
pub(crate) enum Cells {
    Text(Vec<Option<String>>),
    Numbers(Vec<Option<u64>>),
}

/// A column with its name.
type Named = (String, Cells);

/// Builds the columns, with one row per record in the given order.
fn columns(records: &[SeedRecord]) -> Vec<Named> {
    let mut columns = vec![
        text(SCENARIO, records, |r| Some(r.scenario.clone())),
        text(LANE, records, |r| Some(r.lane.to_string())),
        number(SEED, records, |r| Some(r.seed)),
        number("nodes", records, |r| Some(u64::from(r.nodes))),
        number("simulated_ns", records, |r| Some(r.simulated_ns)),
        number("cpu_ns", records, |r| Some(r.cpu_ns)),
        number("messages", records, |r| Some(r.messages)),
        number("operations", records, |r| Some(r.operations)),
        number("unknown", records, |r| Some(r.unknown)),
        text("trace_hash", records, |r| Some(r.trace_hash.clone())),
        text(PROPERTY, records, |r| {
            r.failure.as_ref().map(|f| f.property.clone())
        }),
        text("failure_message", records, |r| {
            r.failure.as_ref().map(|f| f.message.clone())
        }),
        number("failure_at_ns", records, |r| {
            r.failure.as_ref().map(|f| f.at_ns)
        }),
        number("failure_node", records, |r| {
            r.failure.as_ref()?.node.map(u64::from)
        }),
    ];
    for kind in names(records, |r| &r.faults) {
        let column = format!("{FAULT_PREFIX}{kind}");
        // A fault kind that a seed never selected has the count 0.
        columns.push(number(&column, records, |r| {
            Some(r.faults.get(&kind).copied().unwrap_or(0))
        }));
    }
    for mark in names(records, |r| &r.marks) {
        let column = format!("{MARK_PREFIX}{mark}");
        columns.push(number(&column, records, |r| r.marks.get(&mark).copied()));
    }
    columns
}

fn names(
    records: &[SeedRecord],
    counts: impl Fn(&SeedRecord) -> &BTreeMap<String, u64>,
) -> BTreeSet<String> {
    records
        .iter()
        .flat_map(|r| counts(r).keys().cloned())
        .collect()
}

pub(crate) fn number<T>(name: &str, rows: &[T], value: impl Fn(&T) -> Option<u64>) -> Named {
    (
        name.into(),
        Cells::Numbers(rows.iter().map(value).collect()),
    )
}

pub(crate) fn text<T>(name: &str, rows: &[T], value: impl Fn(&T) -> Option<String>) -> Named {
    (name.into(), Cells::Text(rows.iter().map(value).collect()))
}

/// Writes the records to `path` as Parquet, replacing any existing file. Returns the file's size in bytes.
pub fn write_parquet(records: &[SeedRecord], path: &Path) -> Result<u64, ReportError> {
    write_columns(&columns(records), path)
}

pub(crate) fn write_columns(columns: &[Named], path: &Path) -> Result<u64, ReportError> {
    let bytes = parquet::encode(columns)?;
    std::fs::write(path, &bytes)?;
    Ok(bytes.len() as u64)
}

#[cfg(feature = "polars")]
mod frames {
    use super::{BTreeMap, Cells, LANE, Named, Path, ReportError, SCENARIO, SeedRecord};
    use super::{columns, number, text};
    use polars::prelude::{Column, DataFrame, ParquetReader, SerReader};
    use std::fs::File;

    /// Builds a data frame with one row per record, in the given order.
    pub fn wide(records: &[SeedRecord]) -> Result<DataFrame, ReportError> {
        frame(records.len(), columns(records))
    }

    /// Builds a data frame with one row per record and name, and the columns `scenario`, `lane`, `name`, `count` and
    /// `hit` (1 if `count` is not 0).
    pub fn long(
        records: &[SeedRecord],
        counts: impl Fn(&SeedRecord) -> &BTreeMap<String, u64>,
    ) -> Result<DataFrame, ReportError> {
        let rows: Vec<(&SeedRecord, &String, u64)> = records
            .iter()
            .flat_map(|r| counts(r).iter().map(move |(name, count)| (r, name, *count)))
            .collect();
        let columns = vec![
            text(SCENARIO, &rows, |(r, ..)| Some(r.scenario.clone())),
            text(LANE, &rows, |(r, ..)| Some(r.lane.to_string())),
            text("name", &rows, |(_, name, _)| Some((*name).clone())),
            number("count", &rows, |(.., count)| Some(*count)),
            number("hit", &rows, |(.., count)| Some(u64::from(*count > 0))),
        ];
        frame(rows.len(), columns)
    }

    /// Reads a file that [`write_parquet`](super::write_parquet) wrote.
    pub fn read_parquet(path: &Path) -> Result<DataFrame, ReportError> {
        Ok(ParquetReader::new(File::open(path)?).finish()?)
    }

    fn frame(height: usize, columns: Vec<Named>) -> Result<DataFrame, ReportError> {
        let columns = columns.into_iter().map(|(name, cells)| match cells {
            Cells::Text(cells) => Column::new(name.into(), cells),
            Cells::Numbers(cells) => Column::new(name.into(), cells),
        });
        Ok(DataFrame::new(height, columns.collect())?)
    }
}
