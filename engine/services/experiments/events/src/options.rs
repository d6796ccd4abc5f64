//! The settings for reading a file.

use crate::{columns::SETTABLE, zones};
use holdfast_tabular::{DateOrder, Mark};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Parsing options for properties that cannot be inferred from a file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "EventFileOptions")]
pub struct Options {
    /// The time zone for timestamps without one: an IANA name such as `Europe/Paris`, or an offset such as `+01:00`.
    /// Defaults to UTC.
    pub time_zone: Option<String>,
    /// The order of day and month in dates such as 03/02/2026. By default it is inferred from the other dates in the
    /// file.
    pub dates: Option<Dates>,
    /// The decimal mark in numbers such as 1,234. By default it is inferred from the other numbers in the file.
    pub decimal: Option<Decimal>,
    /// The file's column names for `time`, `unit`, `variant`, `experiment`, `cluster`, `event`, `value` and `id`. If
    /// the file lacks the named column, the column is inferred.
    pub columns: BTreeMap<String, String>,
    /// The action to take on invalid rows.
    pub on_error: OnError,
}

impl Options {
    /// Returns these options with the date order, decimal mark and columns that the shared options set.
    #[must_use]
    pub fn merged(&self, table: &holdfast_tabular::Options) -> Options {
        let dates = table.dates.map(|order| match order {
            DateOrder::DayFirst => Dates::Dmy,
            DateOrder::MonthFirst => Dates::Mdy,
        });
        let decimal = table.decimal.map(|mark| match mark {
            Mark::Point => Decimal::Point,
            Mark::Comma => Decimal::Comma,
        });

        let mut merged = self.clone();
        merged.dates = dates.or(self.dates);
        merged.decimal = decimal.or(self.decimal);
        merged.columns.extend(table.columns.iter().cloned());
        merged
    }

    /// Validates the time zone and the field names.
    pub fn check(&self) -> Result<(), String> {
        zones::of_options(self).map_err(|error| error.to_string())?;
        for (field, name) in &self.columns {
            if !SETTABLE.contains(&field.as_str()) {
                let known = SETTABLE.join(", ");
                return Err(format!(
                    "unknown field `{field}` in `columns`: expected one of {known}"
                ));
            }
            if name.trim().is_empty() {
                return Err(format!("`columns.{field}` is empty: specify a column name"));
            }
        }
        Ok(())
    }
}

/// The order of day and month in a date that ends with the year.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileDates")]
pub enum Dates {
    /// Day first, as in 31/01/2026.
    Dmy,
    /// Month first, as in 01/31/2026.
    Mdy,
}

/// A decimal mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileDecimal")]
pub enum Decimal {
    /// A decimal point, as in 1,234.50.
    Point,
    /// A decimal comma, as in 1.234,50.
    Comma,
}

/// The action to take on invalid rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileOnError")]
pub enum OnError {
    /// Stops with an error at the first invalid row.
    #[default]
    #[serde(rename = "refuse")]
    Reject,
    /// Skips and counts invalid rows.
    Skip,
}
