//! Merges the writes that nodes have accepted without a quorum.
//!
//! Such a write's dot is its journal entry's actor and sequence number. Writes through the log have the actor 0.

use crate::{SERVICE_NAME, Stored, Values, extended, service};
use holdfast_causality::Clock;
use holdfast_merge::{Entry, MIGRATION, merged};
use holdfast_tables::{Change, Migration, Reader, Schema, SqlError, params};
use serde::{Deserialize, Serialize};

/// The payload of a journal entry.
#[derive(Serialize, Deserialize)]
pub enum Write {
    /// Replaces the values that `context` covers, with `value` or with nothing.
    Replace {
        context: Clock<u64>,
        value: Option<Stored>,
    },
    /// Adds to the counter of this name.
    Count(i64),
}

impl Write {
    pub fn of(entry: &Entry) -> Write {
        postcard::from_bytes(&entry.payload).expect("a journal has checksums")
    }
}

/// Applies a write to a key. A value that a later write has already replaced stays replaced.
pub fn replace(values: &mut Values, entry: &Entry, context: &Clock<u64>, value: Option<Stored>) {
    let dot = (entry.actor, entry.sequence);
    match value {
        Some(value) if !values.context().covers(&dot) => values.put(dot, context, value),
        _ => values.delete(context),
    }
}

/// Reads a key's committed values. Their context also covers the replaced writes that are still in journals.
pub fn values_with_tombstones(reader: Reader<'_>, key: &str) -> Result<Values, SqlError> {
    let sql = "SELECT actor, number FROM clock_replaced WHERE name = ?1";
    let replaced = reader.all(sql, [key], |row| {
        Ok((
            row.get(0).map(i64::cast_unsigned)?,
            row.get(1).map(i64::cast_unsigned)?,
        ))
    })?;
    let mut values = service::values(reader, key)?;
    values.delete(&replaced.into_iter().collect());
    Ok(values)
}

/// Keeps a tombstone for the writes in `context` that have not been merged yet. All others are below the stable cut: every node gets
/// them from the log, in order.
pub(crate) fn note_replaced(
    change: &Change<'_>,
    key: &str,
    context: &Clock<u64>,
) -> Result<(), SqlError> {
    for (actor, number) in context.iter().filter(|(actor, _)| **actor != 0) {
        if number > merged(**change, SERVICE_NAME, *actor)? {
            change.execute(
                "INSERT INTO clock_replaced (actor, name, number) VALUES (?1, ?2, ?3)
                 ON CONFLICT (name, actor) DO UPDATE SET number = max(number, ?3)",
                params![
                    actor.cast_signed(),
                    key,
                    i64::try_from(number).unwrap_or(i64::MAX)
                ],
            )?;
        }
    }
    Ok(())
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

/// Applies the writes that the tables lack.
pub fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError> {
    for entry in &entries {
        let key = &entry.key;
        match Write::of(entry) {
            Write::Replace { context, value } => {
                let mut values = values_with_tombstones(**change, key)?;
                replace(&mut values, entry, &context, value);
                note_replaced(change, key, &context)?;
                service::store(change, key, &mut values)?;
            }
            Write::Count(increment) => {
                let sum = extended::counter(**change, key)?
                    .unwrap_or(0)
                    .saturating_add(increment);
                extended::set_counter(change, key, sum)?;
            }
        }
    }

    for entry in &entries {
        let sql = "DELETE FROM clock_replaced WHERE actor = ?1 AND number <= ?2";
        change.execute(
            sql,
            [entry.actor.cast_signed(), entry.sequence.cast_signed()],
        )?;
    }
    Ok(())
}
