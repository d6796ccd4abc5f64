//! The writes that nodes accept without a quorum, and the tables into which they are [merged](crate::rules::merge).

use crate::Stored;
use holdfast_causality::Clock;
use holdfast_tables::merge::{Entry, MIGRATION};
use holdfast_tables::{Migration, Schema};
use serde::{Deserialize, Serialize};

/// The payload of a journal entry.
#[derive(Serialize, Deserialize)]
pub enum Write {
    /// Replaces the values that `context` covers, with `value` or with nothing.
    Replace {
        /// The writes that the client has seen.
        context: Clock<u64>,
        /// The new value, or `None` for a delete.
        value: Option<Stored>,
    },
    /// Adds to the counter of this name.
    Count(i64),
}

impl Write {
    /// Decodes an entry's payload.
    pub fn of(entry: &Entry) -> Write {
        postcard::from_bytes(&entry.payload).expect("a journal has checksums")
    }
}

/// The name of the merge commands, and the tables that they need.
pub const SCHEMA: Schema = Schema {
    name: "clocks-journal",
    migrations: &[
        MIGRATION,
        Migration {
            number: 2,
            name: "buckets",
            sql: include_str!("schema/002-journal.sql"),
        },
    ],
};
