//! Queries on the document tables. A document is a merged state and the updates since, which are numbered across all documents.

use crate::DocumentsError;
use holdfast_crdt::{ApplyError, Document, StateVector, authors};
use holdfast_tables::{Reader, SqlError, params};

/// Document metadata, available without loading the document.
#[derive(Clone, Copy, Default)]
pub struct Stored {
    /// The size of the merged state.
    pub bytes: usize,
    /// The last update in the merged state.
    pub merged: i64,
    /// The updates up to this one exist only in the merged state.
    pub dropped: i64,
    /// The size of the unmerged updates.
    pub rest: usize,
    /// Whether the merged state is in the table `documents`, where data versions up to 18 keep it.
    pub is_inline: bool,
    /// The time of the last merge into the table `document_states`.
    pub merged_at: Option<i64>,
}

/// Reads a document's sizes and positions, if it exists.
pub fn stored(reader: Reader<'_>, name: &str) -> Result<Option<Stored>, SqlError> {
    let sql = "SELECT length(documents.state), merged, dropped, rest, length(document_states.state), merged_at
               FROM documents LEFT JOIN document_states USING (name) WHERE name = ?1";
    reader.first(sql, [name], |row| {
        let inline_bytes: i64 = row.get(0)?;
        Ok(Stored {
            bytes: row.get::<_, Option<i64>>(4)?.unwrap_or(inline_bytes) as usize,
            merged: row.get(1)?,
            dropped: row.get(2)?,
            rest: row.get::<_, i64>(3)? as usize,
            is_inline: inline_bytes > 0,
            merged_at: row.get(5)?,
        })
    })
}

/// Returns the stored size of a document, or 0 if it does not exist.
pub fn size(reader: Reader<'_>, name: &str) -> Result<usize, SqlError> {
    Ok(stored(reader, name)?.map_or(0, |known| known.bytes + known.rest))
}

/// The tombstone of the deleted documents with one name.
#[derive(Clone, Default)]
pub struct Tombstone {
    /// The current generation: the number of the last deletion, or 0.
    pub generation: i64,
    /// The units that the deleted documents had. Their clients' copies are recognised by them.
    pub units: StateVector,
}

impl Tombstone {
    /// Returns whether a generation has not been deleted. Old tombstones are dropped, so it may be a later one than this.
    pub fn is_current(&self, generation: i64) -> bool {
        generation >= self.generation
    }

    /// Checks that an update is valid, and has no author of a deleted document. Returns whether it inserts anything. This is
    /// the rule for commands that name no generation.
    pub fn check(&self, update: &[u8]) -> Result<bool, DocumentsError> {
        let authors =
            authors(update).map_err(|error| DocumentsError::Malformed(error.to_string()))?;
        if authors
            .iter()
            .any(|author| self.units.0.contains_key(author))
        {
            return Err(DocumentsError::Deleted);
        }
        Ok(!authors.is_empty())
    }
}

/// Reads what remains of the deleted generations of a document.
pub fn tombstone(reader: Reader<'_>, name: &str) -> Result<Tombstone, SqlError> {
    let sql = "SELECT number, authors FROM document_graves WHERE name = ?1";
    let tombstone = reader.first(sql, [name], |row| {
        let units = StateVector::decode(&row.get::<_, Vec<u8>>(1)?).expect("it was written here");
        Ok(Tombstone {
            generation: row.get(0)?,
            units,
        })
    });
    Ok(tombstone?.unwrap_or_default())
}

/// Returns the merged state, which is empty if there is none.
pub fn state(reader: Reader<'_>, name: &str) -> Result<Vec<u8>, SqlError> {
    let sql = "SELECT coalesce(document_states.state, documents.state)
               FROM documents LEFT JOIN document_states USING (name) WHERE name = ?1";
    Ok(reader
        .first(sql, [name], |row| row.get(0))?
        .unwrap_or_default())
}

/// Reads a document's updates after update number `after`, with their numbers.
pub fn updates(
    reader: Reader<'_>,
    name: &str,
    after: i64,
) -> Result<Vec<(i64, Vec<u8>)>, SqlError> {
    let sql = "SELECT number, bytes FROM document_updates
               WHERE name = ?1 AND number > ?2 AND length(bytes) > 0 ORDER BY number";
    reader.all(sql, params![name, after], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })
}

/// Builds a document. Also returns the updates that did not fit into its buffer for updates with missing dependencies.
pub fn decode<'a>(state: &'a [u8], updates: &'a [(i64, Vec<u8>)]) -> (Document, Vec<&'a [u8]>) {
    let mut document = Document::default();
    let state = [state].into_iter().filter(|state| !state.is_empty());
    let mut all = Vec::from_iter(state.chain(updates.iter().map(|update| &update.1[..])));
    all.retain(|update| document.apply(update) == Err(ApplyError::TooMuchWaits));
    (document, all)
}

/// A document as it is stored. Decoding it takes far longer than reading it, so requests do that without the tables.
#[derive(Default)]
pub struct Encoded {
    /// The merged state.
    pub state: Vec<u8>,
    /// The later updates, with their numbers.
    pub updates: Vec<(i64, Vec<u8>)>,
}

impl Encoded {
    /// Builds the document.
    pub fn decode(self) -> Document {
        decode(&self.state, &self.updates).0
    }
}

/// Reads a document, if it exists.
pub fn read(reader: Reader<'_>, name: &str) -> Result<Option<Encoded>, SqlError> {
    read_after(reader, name, -1)
}

/// Reads the part of a document that a copy with the updates up to `after` lacks.
pub fn read_after(reader: Reader<'_>, name: &str, after: i64) -> Result<Option<Encoded>, SqlError> {
    let Some(known) = stored(reader, name)? else {
        return Ok(None);
    };
    Ok(Some(if known.dropped > after {
        Encoded {
            state: state(reader, name)?,
            updates: updates(reader, name, known.merged)?,
        }
    } else {
        Encoded {
            state: Vec::new(),
            updates: updates(reader, name, after)?,
        }
    }))
}

/// Returns whether [`read_after`] reads only a few small rows.
pub fn is_little_after(reader: Reader<'_>, name: &str, after: i64) -> Result<bool, SqlError> {
    const MAX_UPDATES: usize = 16;
    const MAX_UPDATE_BYTES: i64 = 4 << 10;

    let sql = "SELECT length(bytes) FROM document_updates WHERE name = ?1 AND number > ?2 LIMIT ?3";
    let limit = MAX_UPDATES as i64 + 1;
    let sizes: Vec<i64> = reader.all(sql, params![name, after, limit], |row| row.get(0))?;
    Ok(sizes.len() <= MAX_UPDATES
        && sizes.iter().all(|bytes| *bytes <= MAX_UPDATE_BYTES)
        && stored(reader, name)?.is_none_or(|known| known.dropped <= after))
}

/// Returns the number of the latest update across all documents.
pub fn last(reader: Reader<'_>) -> Result<i64, SqlError> {
    let sql = "SELECT seq FROM sqlite_sequence WHERE name = 'document_updates'";
    Ok(reader.first(sql, [], |row| row.get(0))?.unwrap_or(0))
}

/// Returns the users who have edited a document since update `after`.
pub fn authors_since(reader: Reader<'_>, name: &str, after: i64) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT user FROM document_authors WHERE name = ?1 AND number > ?2 ORDER BY user LIMIT 1000";
    reader.all(sql, params![name, after], |row| row.get(0))
}

/// A change to a stored document, for its room.
pub enum DocumentChange {
    /// An update with its number.
    Update(i64, Vec<u8>),
    /// The room must read the document itself: it was deleted, or updates were large or dropped before they were delivered.
    Stale,
}

/// The maximum number of updates per read, and the size of each.
const MAX_CHANGES: i64 = 256;
const MAX_CHANGE_BYTES: i64 = 64 << 10;

/// Returns the updates since `after`, and the last number that they cover.
pub fn changes_after(
    reader: Reader<'_>,
    after: i64,
) -> Result<(Vec<(String, DocumentChange)>, i64), SqlError> {
    let sql = "SELECT number, name, CASE WHEN length(bytes) BETWEEN 1 AND ?3 THEN bytes END FROM document_updates
               WHERE number > ?1 ORDER BY number LIMIT ?2";
    let mut end = after;
    let changes = reader.all(sql, [after, MAX_CHANGES, MAX_CHANGE_BYTES], |row| {
        end = row.get(0)?;
        let update: Option<Vec<u8>> = row.get(2)?;
        Ok((
            row.get(1)?,
            update.map_or(DocumentChange::Stale, |update| {
                DocumentChange::Update(end, update)
            }),
        ))
    })?;
    Ok((changes, end))
}

/// Returns the documents of which some update after this one has been dropped.
pub fn dropped_after(reader: Reader<'_>, after: i64) -> Result<Vec<String>, SqlError> {
    reader.all(
        "SELECT name FROM documents WHERE dropped > ?1",
        [after],
        |row| row.get(0),
    )
}

/// The maximum number of documents per page.
pub const MAX_DOCUMENTS: usize = 1_000;

/// A document in a list.
pub struct Listed {
    /// The name.
    pub name: String,
    /// The approximate size.
    pub bytes: u64,
    /// The time of the last change, in nanoseconds since the epoch.
    pub changed_at: u64,
}

/// Lists the documents after `after`, in byte order of their names.
pub fn list(reader: Reader<'_>, after: &str, limit: usize) -> Result<Vec<Listed>, SqlError> {
    list_from(reader, (after, ""), limit)
}

/// Like [`list`], for the names that have one of these prefixes.
pub fn list_within(
    reader: Reader<'_>,
    prefixes: &[String],
    after: &str,
    limit: usize,
) -> Result<Vec<Listed>, SqlError> {
    let mut all = Vec::new();
    for prefix in prefixes {
        let found = list_from(reader, (after, prefix), limit)?;
        all.extend(
            found
                .into_iter()
                .filter(|entry| entry.name.starts_with(prefix)),
        );
    }
    all.sort_by(|entry, other| entry.name.cmp(&other.name));
    all.dedup_by(|entry, other| entry.name == other.name);
    all.truncate(limit);
    Ok(all)
}

fn list_from(
    reader: Reader<'_>,
    (after, first): (&str, &str),
    limit: usize,
) -> Result<Vec<Listed>, SqlError> {
    let sql = "SELECT name, length(documents.state) + coalesce(length(document_states.state), 0) + rest, changed_at
               FROM documents LEFT JOIN document_states USING (name)
               WHERE name >= max(?1, ?3) AND name <> ?1 ORDER BY name LIMIT ?2";
    reader.all(sql, params![after, limit as i64, first], |row| {
        Ok(Listed {
            name: row.get(0)?,
            bytes: row.get::<_, i64>(1)? as u64,
            changed_at: row.get::<_, i64>(2)? as u64,
        })
    })
}

/// Returns whether journals are merged by generation. Entries before that are replayed by the rule without them.
pub fn has_generations(reader: Reader<'_>) -> Result<bool, SqlError> {
    let sql = "SELECT count(*) FROM document_generations";
    reader.one(sql, [], |row| row.get(0))
}
