//! Applies journal entries to the tables, each exactly once.
//!
//! This is the part of a journal that state machines need. `holdfast-journal` stores and exchanges the entries.

mod entry;

pub use entry::{Entry, Fragment};

use crate::{Change, Migration, Reader, SqlError, params};
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The data version that introduced journals.
pub const SINCE: u32 = 19;

/// The first migration in the schema of every service with a journal.
pub const MIGRATION: Migration = Migration {
    number: 1,
    name: "journal",
    sql: include_str!("001-journal.sql"),
};

/// A merge command. An empty one only activates the journal.
#[derive(Default, Serialize, Deserialize)]
pub struct Batch(pub Vec<Fragment>);

/// Passes the complete entries of a batch that the tables lack to `merge`. Returns the last merged write of each actor in the batch.
pub fn apply(
    change: &mut Change<'_>,
    service: &str,
    Batch(fragments): Batch,
    merge: fn(&mut Change<'_>, Vec<Entry>) -> Result<(), SqlError>,
) -> Result<BTreeMap<u64, u64>, SqlError> {
    if fragments.is_empty() {
        set_merged(change, service, 0, 0)?;
    }

    let mut last = BTreeMap::new();
    let mut entries = Vec::new();
    for fragment in fragments {
        let Entry {
            actor, sequence, ..
        } = fragment.part;
        let known = match last.get(&actor) {
            Some(known) => *known,
            None => merged(**change, service, actor)?,
        };
        last.insert(actor, known);
        // A gap is not an error: the proposer has seen the missing writes committed, and a recovery has lost them.
        if sequence <= known && !planted!("merged-twice") {
            continue;
        }
        if let Some(entry) = assemble(change, service, fragment)? {
            last.insert(actor, sequence.max(known));
            entries.push(entry);
        }
    }

    merge(change, entries)?;
    for (actor, sequence) in &last {
        set_merged(change, service, *actor, *sequence)?;
    }
    Ok(last)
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

    let actor = fragment.part.actor.cast_signed();
    let sequence = fragment.part.sequence.cast_signed();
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

/// Returns whether a merge command of the service has been applied. The service's
/// older commands then use its newer tables.
pub fn is_active(reader: Reader<'_>, service: &str) -> Result<bool, SqlError> {
    Ok(find(reader, service, 0)?.is_some())
}

/// Returns the number of merged writes, which only grows along the log.
pub fn total(reader: Reader<'_>, service: &str) -> Result<u64, SqlError> {
    let sql = "SELECT coalesce(sum(sequence), 0) FROM journal_merged WHERE service = ?1";
    reader.one(sql, [service], |row| row.get(0).map(i64::cast_unsigned))
}
