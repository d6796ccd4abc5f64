//! Applies journal entries to the tables, each exactly once.

use crate::{Entry, Mutant, SINCE, queue::Fragment};
use holdfast_api::{Backend, Problem};
use holdfast_host::BoxFuture;
use holdfast_planted::planted;
use holdfast_tables::{Change, Fault, Migration, Reader, Schema, Service, SqlError, params};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, marker::PhantomData};

/// The first migration in the schema of every [`Merge`].
pub const MIGRATION: Migration = Migration {
    number: 1,
    name: "journal",
    sql: include_str!("001-journal.sql"),
};

/// A service with a journal.
pub trait Merge: Send + Sync + 'static {
    /// The service's name.
    const SERVICE: &'static str;
    /// The name of its merge commands and its tasks, and the tables that they need.
    const SCHEMA: Schema;

    /// Applies writes that the tables lack. They have been acknowledged, so it cannot reject any for exceeding a limit. Each actor's
    /// writes arrive in order, but those of different actors in any order.
    fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError>;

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

/// The command of a [`Merger`]. An empty one only activates the journal.
#[derive(Default, Serialize, Deserialize)]
pub struct Batch(pub(crate) Vec<Fragment>);

impl<M: Merge> Service for Merger<M> {
    type Command = Batch;
    /// The last merged write of each actor in the command.
    type Outcome = BTreeMap<u64, u64>;
    type Refusal = ();

    const SCHEMA: Schema = M::SCHEMA;
    const SINCE: u32 = SINCE;

    fn apply(
        &self,
        change: &mut Change<'_>,
        Batch(fragments): Batch,
    ) -> Result<Self::Outcome, Fault<()>> {
        if fragments.is_empty() {
            set_merged(change, M::SERVICE, 0, 0)?;
        }

        let mut last = BTreeMap::new();
        let mut entries = Vec::new();
        for fragment in fragments {
            let Entry {
                actor, sequence, ..
            } = fragment.part;
            let known = match last.get(&actor) {
                Some(known) => *known,
                None => merged(**change, M::SERVICE, actor)?,
            };
            last.insert(actor, known);
            // A gap is not an error: the proposer has seen the missing writes committed, and a recovery has lost them.
            if sequence <= known && !planted!(self.mutant, MergedTwice) {
                continue;
            }
            if let Some(entry) = assemble(change, M::SERVICE, fragment)? {
                last.insert(actor, sequence.max(known));
                entries.push(entry);
            }
        }

        M::merge(change, entries)?;
        for (actor, sequence) in &last {
            set_merged(change, M::SERVICE, *actor, *sequence)?;
        }
        Ok(last)
    }
}

/// Stores a fragment. Returns its entry once that is complete.
fn assemble(
    change: &Change<'_>,
    service: &str,
    fragment: Fragment,
) -> Result<Option<Entry>, SqlError> {
    if fragment.start == 0 && fragment.is_last() {
        return Ok(Some(fragment.part));
    }

    let (actor, sequence) = (
        fragment.part.actor.cast_signed(),
        fragment.part.sequence.cast_signed(),
    );
    change.execute(
        "INSERT OR IGNORE INTO journal_fragments (service, actor, sequence, start, bytes) VALUES (?1, ?2, ?3, ?4, ?5)",
        params![service, actor, sequence, fragment.start as i64, &fragment.part.payload[..]],
    )?;
    if !fragment.is_last() {
        return Ok(None);
    }

    let mut payload = Vec::new();
    change.each(
        "SELECT bytes FROM journal_fragments WHERE service = ?1 AND actor = ?2 AND sequence = ?3 ORDER BY start",
        params![service, actor, sequence],
        |row| row.get(0).map(|bytes: Vec<u8>| payload.extend(bytes)),
    )?;
    change.execute(
        "DELETE FROM journal_fragments WHERE service = ?1 AND actor = ?2 AND sequence <= ?3",
        params![service, actor, sequence],
    )?;
    let is_complete = payload.len() == fragment.total;
    Ok(is_complete.then(|| Entry {
        payload: payload.into(),
        ..fragment.part
    }))
}

fn set_merged(
    change: &Change<'_>,
    service: &str,
    actor: u64,
    sequence: u64,
) -> Result<(), SqlError> {
    let sql =
        "INSERT OR REPLACE INTO journal_merged (service, actor, sequence) VALUES (?1, ?2, ?3)";
    change
        .execute(
            sql,
            params![service, actor.cast_signed(), sequence.cast_signed()],
        )
        .map(drop)
}

fn find(reader: Reader<'_>, service: &str, actor: u64) -> Result<Option<u64>, SqlError> {
    let sql = "SELECT sequence FROM journal_merged WHERE service = ?1 AND actor = ?2";
    reader.first(sql, params![service, actor.cast_signed()], |row| {
        row.get(0).map(i64::cast_unsigned)
    })
}

/// Returns the sequence number of the actor's last write that the tables reflect, or 0.
pub fn merged(reader: Reader<'_>, service: &str, actor: u64) -> Result<u64, SqlError> {
    Ok(find(reader, service, actor)?.unwrap_or(0))
}

/// Returns whether a merge command of the service has been applied. All members then have [this data version](SINCE), so the
/// service's older commands may use its newer tables.
pub fn is_active(reader: Reader<'_>, service: &str) -> Result<bool, SqlError> {
    Ok(find(reader, service, 0)?.is_some())
}

/// Returns the number of merged writes, which only grows along the log.
pub(crate) fn total(reader: Reader<'_>, service: &str) -> Result<u64, SqlError> {
    let sql = "SELECT coalesce(sum(sequence), 0) FROM journal_merged WHERE service = ?1";
    reader.one(sql, [service], |row| row.get(0).map(i64::cast_unsigned))
}
