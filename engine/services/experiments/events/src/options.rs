//! The settings for reading a file.

use crate::{columns::SETTABLE, zones};
use holdfast_tabular::{DateOrder, Mark};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Settings for the things that a file does not tell by itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "EventFileOptions")]
pub struct Options {
    /// The zone of times that name none: an IANA name such as `Europe/Paris`, or an offset such as `+01:00`. The default is UTC.
    pub time_zone: Option<String>,
    /// The order of day and month in dates such as 03/02/2026. By default the file's other dates decide.
    pub dates: Option<Dates>,
    /// The decimal mark in numbers such as 1,234. By default the file's other numbers decide.
    pub decimal: Option<Decimal>,
    /// The file's names for `time`, `unit`, `variant`, `experiment`, `cluster`, `event`, `value` and `id`. A column is guessed if the
    /// file lacks the name.
    pub columns: BTreeMap<String, String>,
    /// The treatment of rows that cannot be read.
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

    /// Checks the time zone and the names of the fields.
    pub fn check(&self) -> Result<(), String> {
        zones::of_options(self)?;
        for (field, name) in &self.columns {
            if !SETTABLE.contains(&field.as_str()) {
                let known = SETTABLE.join(", ");
                return Err(format!("`columns` has no field `{field}`: use {known}"));
            }
            if name.trim().is_empty() {
                return Err(format!("`columns.{field}` is empty: name a column"));
            }
        }
        Ok(())
    }
}

/// The order of the parts of a date that ends with its year.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileDates")]
pub enum Dates {
    /// The day is first, as in 31/01/2026.
    Dmy,
    /// The month is first, as in 01/31/2026.
    Mdy,
}

/// A decimal mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileDecimal")]
pub enum Decimal {
    /// As in 1,234.50.
    Point,
    /// As in 1.234,50.
    Comma,
}

/// The treatment of rows that cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "EventFileOnError")]
pub enum OnError {
    /// The first such row ends the reading with a fault.
    #[default]
    Refuse,
    /// Such rows are left out and counted.
    Skip,
}
