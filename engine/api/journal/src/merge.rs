//! The table service that merges a journal's entries.

use crate::{Entry, Mutant, SINCE};
use holdfast_api::{Backend, Problem};
use holdfast_host::BoxFuture;
use holdfast_merge::Batch;
use holdfast_tables::{Change, Fault, Schema, Service, SqlError};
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
    #[doc(hidden)]
    fn only_deletes(_entry: &Entry) -> bool {
        false
    }

    /// Commits entries with older commands, while some member may not support journals. Returns `None` if the entries must wait.
    fn commit_legacy<'a>(
        _backend: &'a Backend,
        _entries: &'a [Entry],
    ) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        None
    }
}

/// The table service that merges the entries of `M`.
pub struct Merger<M> {
    mutant: Option<Mutant>,
    service: PhantomData<M>,
}

impl<M> Merger<M> {
    /// Creates the service, with an optional planted bug.
    pub fn new(mutant: Option<Mutant>) -> Self {
        Merger {
            mutant,
            service: PhantomData,
        }
    }
}

impl<M: Merge> Service for Merger<M> {
    type Command = Batch;
    /// The last merged write of each actor in the command.
    type Outcome = BTreeMap<u64, u64>;
    type Refusal = ();

    const SCHEMA: Schema = M::SCHEMA;
    const SINCE: u32 = SINCE;

    fn apply(&self, change: &mut Change<'_>, batch: Batch) -> Result<Self::Outcome, Fault<()>> {
        Ok(holdfast_merge::apply(
            change,
            M::SERVICE,
            batch,
            M::merge,
            self.mutant,
        )?)
    }
}
