//! The errors of analysing a table.

use super::MAX_VARIANTS;
use crate::error::PlanError;
use std::fmt;

/// The reason why a table cannot be analysed.
#[derive(Debug, thiserror::Error)]
pub(super) enum TableError {
    #[error("a file with one row per unit must be CSV, xlsx or Parquet, not JSON")]
    Json,
    #[error("the file is empty")]
    Empty,
    #[error("`columns.{field}` does not apply to a file with one row per unit")]
    InapplicableField { field: String },
    #[error("the column `{column}` names several experiments: analyse them separately")]
    SeveralExperiments { column: String },
    #[error("there is no column `{name}` (available: {available})")]
    UnknownColumn { name: String, available: String },
    #[error("--aggregate none makes each row a unit, so it excludes --columns unit")]
    ConflictingUnit,
    #[error("--aggregate needs the unit: use --columns unit=NAME")]
    MissingUnit,
    #[error("line {line}: a quote is not closed where it should be")]
    UnclosedQuote { line: u64 },
    #[error("line {line}: {reason}")]
    Row { line: u64, reason: RowError },
    #[error(
        "cannot tell which column has the variant: use --columns variant=NAME (available: {available})"
    )]
    AmbiguousVariant { available: String },
    #[error("the column `{column}` must have 2 to {MAX_VARIANTS} variants")]
    VariantCount { column: String },
    #[error(
        "line {line}, column {column}: `{text}` is not a number; see --decimal, --metrics and --on-error"
    )]
    NotANumber {
        line: u64,
        column: String,
        text: String,
    },
    #[error(
        "line {line}, column {column}: the point in `{text}` may be a decimal mark or a thousands separator; use --decimal"
    )]
    AmbiguousMark {
        line: u64,
        column: String,
        text: String,
    },
    #[error("no column holds numbers or booleans to compare")]
    NoMetrics,
    #[error("the file does not seem to have one row per unit. {cluster}. Pass --columns unit={} with --aggregate mean or sum, \
             or --aggregate none if each row was assigned on its own", .cluster.column)]
    Clustered { cluster: Cluster },
    #[error(
        "line {line} repeats a `{column}` with other values, so the file does not have one row per unit: combine a \
                 unit's rows with --aggregate sum, mean, max or first"
    )]
    RepeatedUnit { line: u64, column: String },
    #[error("there is no variant `{name}` (available: {available})")]
    UnknownVariant { name: String, available: String },
    #[error("the variant `{name}` is always the control")]
    ReservedControl { name: String },
    #[error("the variant `{name}` has no weight")]
    MissingWeight { name: String },
    #[error("`{column}` is not a metric")]
    NotAMetric { column: String },
    #[error("--cap does not apply to metrics that are 0 or 1")]
    BinaryCap,
    #[error(transparent)]
    Plan(#[from] PlanError),
}

/// The reason why a row is invalid. Such a row can be skipped.
#[derive(Debug, thiserror::Error)]
pub(super) enum RowError {
    #[error("the row has {actual} cells, but the header has {expected}")]
    CellCount { actual: usize, expected: usize },
    #[error("the variant is missing")]
    MissingVariant,
    #[error("the unit is missing")]
    MissingUnit,
    #[error("{0}")]
    Time(String),
    #[error("{0}")]
    Exposure(String),
}

/// A column whose values repeat, and keep their variant.
#[derive(Debug)]
pub(super) struct Cluster {
    pub column: String,
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let column = &self.column;
        write!(
            f,
            "Rows with the same `{column}` have the same variant, so variants may have been assigned per `{column}`"
        )
    }
}
