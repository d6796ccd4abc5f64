//! The table service that merges a journal's entries.

use holdfast_tables::{
    ApplyError, Change, Schema, SqlError, TableService,
    merge::{Batch, Entry, SINCE},
};
use std::{collections::BTreeMap, marker::PhantomData};

/// A service with a journal.
pub trait Merge: Send + Sync + 'static {
    /// The service's name.
    const SERVICE: &'static str;
    /// The name of its merge commands and its tasks, and the tables that they need.
    const SCHEMA: Schema;

    /// Applies writes that the tables lack. They have been acknowledged, so it cannot reject any for exceeding a limit. Each actor's
    /// writes arrive in order, but those of different actors in any order.
    fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError>;

    /// Returns whether a write only frees space, so that it is committed even if a disk has reached its reserve.
    fn only_deletes(_entry: &Entry) -> bool {
        false
    }
}

/// The table service that merges the entries of `M`.
pub struct Merger<M> {
    service: PhantomData<M>,
}

impl<M> Merger<M> {
    /// Creates the service.
    pub fn new() -> Self {
        Merger {
            service: PhantomData,
        }
    }
}

impl<M> Default for Merger<M> {
    fn default() -> Self {
        Merger::new()
    }
}

impl<M: Merge> TableService for Merger<M> {
    type Command = Batch;
    /// The last merged write of each actor in the command.
    type Outcome = BTreeMap<u64, u64>;
    type Rejection = ();

    const SCHEMA: Schema = M::SCHEMA;
    const SINCE: u32 = SINCE;

    fn apply(
        &self,
        change: &mut Change<'_>,
        batch: Batch,
    ) -> Result<Self::Outcome, ApplyError<()>> {
        Ok(holdfast_tables::merge::apply(
            change,
            M::SERVICE,
            batch,
            M::merge,
        )?)
    }
}
