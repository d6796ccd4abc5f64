//! Deletes counters, which needs data version 29.

use crate::{Clocks, ClocksError, Command, Outcome, storage::StorageMut};
use holdfast_causality::Clock;
use holdfast_tables::{ApplyError, Change, Schema, TableService};
use serde::{Deserialize, Serialize};

/// Deletes a key's counter, and the values that `context` covers. Increments that are merged later start a new counter.
#[derive(Serialize, Deserialize)]
pub struct DeleteCounter {
    /// The key.
    pub key: String,
    /// The writes that the client has seen.
    pub context: Clock<u64>,
}

/// Applies [`DeleteCounter`] to the tables of [`Clocks`]. This is a separate service because it needs a newer data version.
pub struct CounterDeletes(pub Clocks);

impl TableService for CounterDeletes {
    type Command = DeleteCounter;
    /// The same as for a delete of values, which is what a retry with the same idempotency key proposes.
    type Outcome = Outcome;
    type Rejection = ClocksError;

    const SINCE: u32 = 29;
    const SCHEMA: Schema = Schema {
        name: "clocks-counter-deletes",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        DeleteCounter { key, context }: DeleteCounter,
    ) -> Result<Outcome, ApplyError<ClocksError>> {
        change.set_counter(&key, None)?;
        self.0.apply(change, Command::Delete { key, context })
    }
}
