//! Connects the keys to their journal, and reads them together with its pending writes.

use crate::{
    SERVICE_NAME, Values, extended,
    merge::{self, Write, replace, values_with_tombstones},
};
use holdfast_journal::{Entry, Merge, Pending, merged};
use holdfast_tables::{Change, Reader, Schema, SqlError};

pub(crate) struct JournalWrites;

impl Merge for JournalWrites {
    const SERVICE: &'static str = SERVICE_NAME;
    const SCHEMA: Schema = merge::SCHEMA;

    fn merge(change: &mut Change<'_>, entries: Vec<Entry>) -> Result<(), SqlError> {
        merge::merge(change, entries)
    }
}

/// Returns the pending writes that the tables lack and that can be shown. A context that covered a write after a gap would also cover
/// those in the gap, which its client has not seen.
fn visible<'a>(
    reader: Reader<'_>,
    pending: &'a [Pending],
) -> Result<Vec<(&'a Entry, Write)>, SqlError> {
    let mut visible = Vec::new();
    for pending in pending {
        if pending.follows(merged(reader, SERVICE_NAME, pending.entry.actor)?) {
            visible.push((&pending.entry, Write::of(&pending.entry)));
        }
    }
    Ok(visible)
}

/// Reads a key's values, including its pending writes.
pub(crate) fn values(
    reader: Reader<'_>,
    key: &str,
    pending: &[Pending],
) -> Result<Values, SqlError> {
    let mut values = values_with_tombstones(reader, key)?;
    for (entry, write) in visible(reader, pending)? {
        if let Write::Replace { context, value } = write {
            replace(&mut values, entry, &context, value);
        }
    }
    Ok(values)
}

/// Reads a counter, including its pending increments.
pub(crate) fn counter(
    reader: Reader<'_>,
    key: &str,
    pending: &[Pending],
) -> Result<Option<i64>, SqlError> {
    let mut counter = extended::counter(reader, key)?;
    for (_, write) in visible(reader, pending)? {
        if let Write::Count(increment) = write {
            counter = Some(counter.unwrap_or(0).saturating_add(increment));
        }
    }
    Ok(counter)
}
