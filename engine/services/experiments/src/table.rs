//! The tables of exposures and events in the column store.

use holdfast_experiment::{EVENTS, EXPOSURES};

/// A table of the column store.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    /// The table name.
    pub name: &'static str,
    /// The columns, in the order used by appended rows.
    pub columns: &'static [&'static str],
    /// The statement that creates the table.
    pub create: &'static str,
}

impl Table {
    pub(crate) const EXPOSURES: Table = Table {
        name: EXPOSURES,
        columns: &["experiment", "occurred_at", "unit", "variant", "cluster_id"],
        create: "CREATE TABLE IF NOT EXISTS experiment_exposures (experiment text NOT NULL, occurred_at timestamptz NOT NULL, \
                 unit text NOT NULL, variant text NOT NULL, cluster_id text) ORDER BY (experiment, occurred_at)",
    };
    /// The events, without the optional columns.
    pub const EVENTS: Table = Table {
        name: EVENTS,
        columns: &["event", "occurred_at", "unit", "value", "id"],
        create: "CREATE TABLE IF NOT EXISTS experiment_events (event text NOT NULL, occurred_at timestamptz NOT NULL, \
                 unit text NOT NULL, value double precision, id text) ORDER BY (event, occurred_at)",
    };

    /// The same tables with the columns for attributes, which are added when a row first needs them.
    pub(crate) const WIDE_EXPOSURES: Table = Table {
        columns: &[
            "experiment",
            "occurred_at",
            "unit",
            "variant",
            "cluster_id",
            "attributes",
        ],
        ..Table::EXPOSURES
    };
    /// The events, with the optional columns.
    pub const WIDE_EVENTS: Table = Table {
        columns: &[
            "event",
            "occurred_at",
            "unit",
            "value",
            "id",
            "currency",
            "attributes",
        ],
        ..Table::EVENTS
    };

    /// Returns the columns that its `create` statement lacks.
    pub(crate) fn added_columns(&self) -> &'static [&'static str] {
        &self.columns[Table::EVENTS.columns.len()..]
    }
}
