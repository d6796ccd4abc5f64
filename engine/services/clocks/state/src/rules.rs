//! The rules by which writes change a key, through the log or from a journal.
//!
//! A journaled write's dot is its entry's actor and sequence number. Writes through the log have the actor 0.

use crate::{
    Stored, Values,
    merge::Write,
    storage::{Storage, StorageMut},
};
use holdfast_causality::Clock;
use holdfast_planted::planted;
use holdfast_tables::SqlError;
use holdfast_tables::merge::Entry;

/// The number of actors beyond which a key's clock is pruned. Until then, its contexts also replace the values of lagging nodes.
const MAX_ACTORS: usize = 16;

/// Applies a journaled write to a key. A value that a later write has already replaced stays replaced.
pub fn replace(values: &mut Values, entry: &Entry, context: &Clock<u64>, value: Option<Stored>) {
    let dot = (entry.actor, entry.sequence);
    let known = values.context();
    let Some(value) = value.filter(|_| !known.covers(&dot)) else {
        return values.delete(context);
    };

    if planted!("last-write-wins") {
        values.delete(&known);
    }
    if planted!("no-dots") && known.partial_cmp(context).is_none() {
        return values.put(dot, &Clock::default(), value);
    }
    values.put(dot, context, value);
}

/// Applies a journaled increment. It has been acknowledged, so it cannot be rejected for an overflow.
pub fn count(counter: Option<i64>, increment: i64) -> i64 {
    counter.unwrap_or(0).saturating_add(increment)
}

/// Reads a key's committed values. Their context also covers the replaced writes that are still in journals.
pub fn values_with_tombstones(storage: &impl Storage, key: &str) -> Result<Values, SqlError> {
    let mut values = storage.values(key)?;
    values.delete(&storage.tombstones(key)?);
    Ok(values)
}

/// Stores the result of a write that has replaced the values in `context`.
pub fn store(
    storage: &mut impl StorageMut,
    key: &str,
    context: &Clock<u64>,
    values: &mut Values,
) -> Result<(), SqlError> {
    if !(planted!("deleted-forgotten") && values.values().is_empty()) {
        add_tombstones(storage, key, context)?;
    }

    // Write numbers are never reused, so a key without values needs no clock.
    if values.values().is_empty() {
        return storage.set_values(key, None);
    }

    let clock = values.context();
    if clock.iter().count() > MAX_ACTORS {
        let stable = clock
            .iter()
            .map(|(actor, _)| Ok((*actor, storage.merged(*actor)?)));
        values.prune(&stable.collect::<Result<_, SqlError>>()?);
    }
    storage.set_values(key, Some(values))
}

/// Stores the result of a command in the log. Until all members support journals, it must not leave tombstones.
pub fn store_command(
    storage: &mut impl StorageMut,
    key: &str,
    context: &Clock<u64>,
    values: &mut Values,
) -> Result<(), SqlError> {
    if context.iter().any(|(actor, _)| *actor != 0) && storage.has_journals()? {
        store(storage, key, context, values)
    } else {
        store(storage, key, &Clock::default(), values)
    }
}

/// Keeps a tombstone for the writes in `context` that have not been merged yet. All others are below the stable cut: every node gets
/// them from the log, in order.
fn add_tombstones(
    storage: &mut impl StorageMut,
    key: &str,
    context: &Clock<u64>,
) -> Result<(), SqlError> {
    let mut dots = Vec::from_iter(context.iter().filter(|(actor, _)| **actor != 0));
    if planted!("clocks-pruned") {
        dots.sort_by_key(|(_, number)| std::cmp::Reverse(*number));
        dots.truncate(2);
    }
    for (actor, number) in dots {
        if number > storage.merged(*actor)? {
            storage.raise_tombstone(key, *actor, number)?;
        }
    }
    Ok(())
}

/// Applies journaled writes that the storage lacks. The caller then records them as merged.
pub fn merge(storage: &mut impl StorageMut, entries: &[Entry]) -> Result<(), SqlError> {
    for entry in entries {
        let key = &entry.key;
        match Write::of(entry) {
            Write::Replace { context, value } => {
                let mut values = values_with_tombstones(storage, key)?;
                replace(&mut values, entry, &context, value);
                store(storage, key, &context, &mut values)?;
            }
            Write::Count(increment) => {
                let sum = count(storage.counter(key)?, increment);
                storage.set_counter(key, Some(sum))?;
            }
        }
    }

    for entry in entries {
        let cut = if planted!("slowest-left-out") {
            u64::MAX
        } else {
            entry.sequence
        };
        storage.drop_tombstones(entry.actor, cut)?;
    }
    Ok(())
}
