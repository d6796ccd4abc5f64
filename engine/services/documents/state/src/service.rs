//! Applies commands to the document tables.

use crate::{
    Command, DocumentsError, Outcome, SERVICE_NAME,
    command::{MAX_DOCUMENT_BYTES, MAX_STORED_BYTES, check_name},
    store::{self, Stored, Tombstone, has_generations},
    versions,
};
use holdfast_crdt::{StateVector, authors};
use holdfast_tables::merge::is_active;
use holdfast_tables::{ApplyError, Change, Migration, Schema, SqlError, TableService, params};

/// Unmerged updates are merged once they exceed both this many bytes and half the size of the merged state.
const MAX_REST: usize = 64 << 10;
/// The minimum time between two merges that only free space, in nanoseconds.
const RECLAIM_INTERVAL: i64 = 600_000_000_000;
/// A deletion's tombstone is dropped after this many updates across all documents. By then all nodes have seen it, and
/// old copies are rare.
const REMEMBERED: i64 = 10_000_000;

/// The state machine that applies commands to the document tables.
pub struct Documents;

impl TableService for Documents {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = DocumentsError;

    const SCHEMA: Schema = Schema {
        name: SERVICE_NAME,
        migrations: &[
            Migration {
                number: 1,
                name: "documents",
                sql: include_str!("schema/001-documents.sql"),
            },
            Migration {
                number: 2,
                name: "versions",
                sql: include_str!("schema/002-versions.sql"),
            },
        ],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Outcome, ApplyError<DocumentsError>> {
        match command {
            Command::Append { name, updates } => {
                let tombstone = store::tombstone(**change, &name)?;
                append(change, &name, &updates, &tombstone)
            }
            Command::Delete { name } => delete(change, &name),
            Command::Keep { name, version } => versions::keep(change, &name, &version),
            Command::Forget { name, version } => versions::forget(change, &name, &version),
        }
    }

    fn reset_time(&self, change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError> {
        let now = [change.time().as_nanos().cast_signed()];
        let sql = "UPDATE documents SET changed_at = ?1 WHERE changed_at > ?1";
        let documents = change.execute(sql, now)?;
        if is_active(**change, SERVICE_NAME)? {
            let sql = "UPDATE document_states SET merged_at = ?1 WHERE merged_at > ?1";
            change.execute(sql, now)?;
        }
        // Versions keep their order, which decides which automatic ones are deleted first.
        let versions = change.execute(
            "UPDATE document_versions SET kept_at = ?1 - future.age FROM (
                 SELECT name, version, row_number() OVER (PARTITION BY name ORDER BY kept_at DESC, version DESC) AS age
                 FROM document_versions WHERE kept_at > ?1) AS future
             WHERE document_versions.name = future.name AND document_versions.version = future.version",
            now,
        )?;
        Ok(vec![
            ("documents", documents),
            ("document versions", versions),
        ])
    }
}

/// Validates and stores updates, unless they have an author of `tombstone`.
pub(crate) fn append(
    change: &mut Change<'_>,
    name: &str,
    updates: &[Vec<u8>],
    tombstone: &Tombstone,
) -> Result<Outcome, ApplyError<DocumentsError>> {
    check_name(name).map_err(ApplyError::Rejected)?;
    let mut inserts = false;
    for update in updates {
        inserts |= tombstone.check(update).map_err(ApplyError::Rejected)?;
    }

    let new = updates.iter().map(Vec::len).sum::<usize>();
    let known = make_room(change, name, new)?;
    if known.bytes + known.rest + new > MAX_STORED_BYTES && inserts {
        return Err(ApplyError::Rejected(DocumentsError::TooLarge));
    }
    insert(change, name, known, updates)?;
    change.concerns(name);
    Ok(Outcome)
}

/// Merges the updates of a document that seems to be full, which may reduce its size. Returns its metadata.
pub(crate) fn make_room(change: &Change<'_>, name: &str, bytes: usize) -> Result<Stored, SqlError> {
    let known = store::stored(**change, name)?.unwrap_or_default();
    if known.bytes + known.rest + bytes <= MAX_DOCUMENT_BYTES || known.rest <= MAX_REST {
        return Ok(known);
    }
    merge(change, name, known.merged)?;
    Ok(store::stored(**change, name)?.unwrap_or_default())
}

/// Stores valid updates, and merges them if they have grown large.
pub(crate) fn insert(
    change: &Change<'_>,
    name: &str,
    known: Stored,
    updates: &[Vec<u8>],
) -> Result<(), SqlError> {
    let time = change.time().as_nanos() as i64;
    if known.is_inline && is_active(**change, SERVICE_NAME)? {
        set_state(change, name, &store::state(**change, name)?)?;
    }
    let rest = known.rest + updates.iter().map(Vec::len).sum::<usize>();
    change.execute(
        "INSERT INTO documents (name, state, merged, dropped, rest, changed_at) VALUES (?1, x'', 0, 0, ?2, ?3)
         ON CONFLICT (name) DO UPDATE SET rest = ?2, changed_at = ?3",
        params![name, rest as i64, time],
    )?;
    for update in updates {
        let sql = "INSERT INTO document_updates (name, bytes) VALUES (?1, ?2)";
        change.insert(sql, params![name, update])?;
    }

    // Merging a deletion frees space in a nearly full document.
    let frees_space = known.bytes + rest > MAX_DOCUMENT_BYTES / 4 * 3
        && known
            .merged_at
            .is_none_or(|merged_at| time - merged_at > RECLAIM_INTERVAL)
        && updates
            .iter()
            .all(|update| authors(update).is_ok_and(|authors| authors.is_empty()));
    if rest > MAX_REST.max(known.bytes / 2) || frees_space {
        merge(change, name, known.merged)?;
    }
    Ok(())
}

/// Merges all updates into the stored state, and drops those covered by the previous merge. Nodes that follow the
/// updates have either read them or will read the whole state.
fn merge(change: &Change<'_>, name: &str, merged: i64) -> Result<(), SqlError> {
    let updates = store::updates(**change, name, merged)?;
    let last = updates.last().map_or(merged, |update| update.0);
    let state = store::state(**change, name)?;
    let (document, overflow) = store::decode(&state, &updates);
    let mut waiting = Vec::from_iter(document.waiting());
    if is_active(**change, SERVICE_NAME)? {
        // Their dependencies may be in the journal of a node that is still partitioned.
        waiting.extend(overflow);
    }
    change.execute(
        "DELETE FROM document_updates WHERE name = ?1 AND number <= ?2",
        params![name, merged],
    )?;

    // Updates with missing dependencies are kept unmerged.
    for update in &waiting {
        let sql = "INSERT INTO document_updates (name, bytes) VALUES (?1, ?2)";
        change.insert(sql, params![name, update])?;
    }
    // If they counted towards the next merge, a large one would make every later update start one.
    let rest: usize = if has_generations(**change)? {
        0
    } else {
        waiting.iter().map(|update| update.len()).sum()
    };
    change.execute(
        "UPDATE documents SET state = x'', merged = ?2, dropped = ?3, rest = ?4 WHERE name = ?1",
        params![name, last, merged, rest as i64],
    )?;
    set_state(change, name, &document.encode(&StateVector::default()))
}

fn set_state(change: &Change<'_>, name: &str, mut state: &[u8]) -> Result<(), SqlError> {
    if is_active(**change, SERVICE_NAME)? {
        change.execute(
            "INSERT OR REPLACE INTO document_states (name, merged_at, state) VALUES (?1, ?2, ?3)",
            params![name, change.time().as_nanos() as i64, state],
        )?;
        state = &[];
    }
    change
        .execute(
            "UPDATE documents SET state = ?2 WHERE name = ?1",
            params![name, state],
        )
        .map(drop)
}

/// Records that a user has made the latest update.
pub(crate) fn note_author(change: &Change<'_>, name: &str, user: &str) -> Result<(), SqlError> {
    let sql = "INSERT OR REPLACE INTO document_authors (name, user, number) VALUES (?1, ?2, ?3)";
    change
        .execute(sql, params![name, user, store::last(**change)?])
        .map(drop)
}

fn delete(change: &mut Change<'_>, name: &str) -> Result<Outcome, ApplyError<DocumentsError>> {
    let Some(encoded) = store::read(**change, name)? else {
        return Err(ApplyError::Rejected(DocumentsError::NotFound));
    };
    let mut units = store::tombstone(**change, name)?.units;
    units.0.extend(encoded.decode().state_vector().0);
    for sql in [
        "DELETE FROM documents WHERE name = ?1",
        "DELETE FROM document_states WHERE name = ?1",
        "DELETE FROM document_updates WHERE name = ?1",
        "DELETE FROM document_authors WHERE name = ?1",
        "DELETE FROM document_versions WHERE name = ?1",
        "DELETE FROM document_history WHERE name = ?1",
    ] {
        change.execute(sql, [name])?;
    }

    let number = change.insert(
        "INSERT INTO document_updates (name, bytes) VALUES (?1, x'')",
        [name],
    )?;
    change.execute(
        "INSERT OR REPLACE INTO document_graves (name, authors, number) VALUES (?1, ?2, ?3)",
        params![name, units.encode(), number],
    )?;
    for sql in [
        "DELETE FROM document_updates WHERE number <= ?1 AND length(bytes) = 0",
        "DELETE FROM document_graves WHERE number <= ?1",
    ] {
        change.execute(sql, [number - REMEMBERED])?;
    }
    change.concerns(name);
    Ok(Outcome)
}
