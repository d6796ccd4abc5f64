use crate::{
    Command, DocumentsError, Mutant, Outcome,
    command::{MAX_DOCUMENT_BYTES, MAX_NAME_BYTES, MAX_STORED_BYTES},
    versions,
};
use holdfast_crdt::{Document, StateVector, authors};
use holdfast_planted::planted;
use holdfast_tables::{Change, Fault, Migration, Reader, Schema, Service, SqlError, params};

/// Unmerged updates are merged once they exceed both this many bytes and half the size of the merged state.
const MAX_REST: usize = 64 << 10;
/// A deletion's tombstone is dropped after this many updates across all documents. By then all nodes have seen it, and
/// old copies are rare.
const REMEMBERED: i64 = 10_000_000;

/// The state machine that applies commands to the document tables.
pub struct Documents;

/// Document metadata, available without loading the document.
#[derive(Default)]
struct Stored {
    /// The size of the merged state, in bytes.
    bytes: usize,
    merged: i64,
    rest: usize,
}

impl Service for Documents {
    type Command = Command;
    type Outcome = Outcome;
    type Refusal = DocumentsError;

    const SCHEMA: Schema = Schema {
        name: "documents",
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
    ) -> Result<Outcome, Fault<DocumentsError>> {
        match command {
            Command::Append { name, updates } => append(change, &name, &updates),
            Command::Delete { name } => delete(change, &name),
            Command::Keep { name, version } => versions::keep(change, &name, &version),
            Command::Forget { name, version } => versions::forget(change, &name, &version),
        }
    }
}

fn stored(reader: Reader<'_>, name: &str) -> Result<Option<Stored>, SqlError> {
    let sql = "SELECT length(state), merged, rest FROM documents WHERE name = ?1";
    reader.first(sql, [name], |row| {
        Ok(Stored {
            bytes: row.get::<_, i64>(0)? as usize,
            merged: row.get(1)?,
            rest: row.get::<_, i64>(2)? as usize,
        })
    })
}

fn append(
    change: &mut Change<'_>,
    name: &str,
    updates: &[Vec<u8>],
) -> Result<Outcome, Fault<DocumentsError>> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES {
        return Err(Fault::Refused(DocumentsError::Name));
    }
    let dead = grave(**change, name)?;
    let mut inserts = false;
    for update in updates {
        let authors = authors(update)
            .map_err(|error| Fault::Refused(DocumentsError::Malformed(error.to_string())))?;
        if authors.iter().any(|author| dead.0.contains_key(author)) {
            return Err(Fault::Refused(DocumentsError::Deleted));
        }
        inserts |= !authors.is_empty();
    }
    let mut known = stored(**change, name)?.unwrap_or_default();
    let new = updates.iter().map(Vec::len).sum::<usize>();
    if known.bytes + known.rest + new > MAX_DOCUMENT_BYTES && known.rest > MAX_REST {
        // Merging may reduce the size.
        merge(change, name, known.merged)?;
        known = stored(**change, name)?.unwrap_or_default();
    }
    let rest = known.rest + new;
    let size = known.bytes + rest;
    if size > MAX_STORED_BYTES && inserts {
        return Err(Fault::Refused(DocumentsError::TooLarge));
    }
    let time = change.time().as_nanos() as i64;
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
    let makes_room = !inserts && size > MAX_DOCUMENT_BYTES / 4 * 3;
    if rest > MAX_REST.max(known.bytes / 2) || makes_room {
        merge(change, name, known.merged)?;
    }
    change.concerns(name);
    Ok(Outcome)
}

/// Returns the authors of deleted documents with this name.
pub fn grave(reader: Reader<'_>, name: &str) -> Result<StateVector, SqlError> {
    let sql = "SELECT authors FROM document_graves WHERE name = ?1";
    let authors = reader.first(sql, [name], |row| row.get::<_, Vec<u8>>(0))?;
    let authors =
        authors.map(|authors| StateVector::decode(&authors).expect("it was written here"));
    Ok(authors.unwrap_or_default())
}

/// Merges all updates into the stored state, and drops those covered by the previous merge. Nodes that follow the
/// updates have either read them or will read the whole state.
fn merge(change: &Change<'_>, name: &str, merged: i64) -> Result<(), SqlError> {
    let updates = updates(**change, name, merged)?;
    let last = updates.last().map_or(merged, |update| update.0);
    let document = load(&state(**change, name)?, &updates);
    let waiting: Vec<Vec<u8>> = document.waiting().map(<[u8]>::to_vec).collect();
    change.execute(
        "DELETE FROM document_updates WHERE name = ?1 AND number <= ?2",
        params![name, merged],
    )?;
    // Updates with missing dependencies are kept unmerged.
    for update in &waiting {
        let sql = "INSERT INTO document_updates (name, bytes) VALUES (?1, ?2)";
        change.insert(sql, params![name, update])?;
    }
    let rest: usize = waiting.iter().map(Vec::len).sum();
    change.execute(
        "UPDATE documents SET state = ?2, merged = ?3, dropped = ?4, rest = ?5 WHERE name = ?1",
        params![
            name,
            document.encode(&StateVector::default()),
            last,
            merged,
            rest as i64
        ],
    )?;
    Ok(())
}

fn state(reader: Reader<'_>, name: &str) -> Result<Vec<u8>, SqlError> {
    let sql = "SELECT state FROM documents WHERE name = ?1";
    Ok(reader
        .first(sql, [name], |row| row.get(0))?
        .unwrap_or_default())
}

pub(crate) fn load(state: &[u8], updates: &[(i64, Vec<u8>)]) -> Document {
    let mut document = Document::default();
    let updates = updates.iter().map(|update| &update.1[..]);
    let all = [state].into_iter().filter(|state| !state.is_empty());
    for update in all.chain(updates) {
        // All updates were validated. One can still fail if too many dependencies are missing; its author then resends
        // it with them.
        let _ = document.apply(update);
    }
    document
}

fn updates(reader: Reader<'_>, name: &str, after: i64) -> Result<Vec<(i64, Vec<u8>)>, SqlError> {
    let sql = "SELECT number, bytes FROM document_updates
               WHERE name = ?1 AND number > ?2 AND length(bytes) > 0 ORDER BY number";
    reader.all(sql, params![name, after], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })
}

fn delete(change: &mut Change<'_>, name: &str) -> Result<Outcome, Fault<DocumentsError>> {
    let Some(document) = read(**change, name)? else {
        return Err(Fault::Refused(DocumentsError::NotFound));
    };
    let mut authors = grave(**change, name)?;
    authors.0.extend(document.state_vector().0);
    change.execute("DELETE FROM documents WHERE name = ?1", [name])?;
    change.execute("DELETE FROM document_updates WHERE name = ?1", [name])?;
    change.execute("DELETE FROM document_versions WHERE name = ?1", [name])?;
    let number = change.insert(
        "INSERT INTO document_updates (name, bytes) VALUES (?1, x'')",
        [name],
    )?;
    change.execute(
        "INSERT OR REPLACE INTO document_graves (name, authors, number) VALUES (?1, ?2, ?3)",
        params![name, authors.encode(), number],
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

/// Whether a document with this name exists.
pub(crate) fn is_there(reader: Reader<'_>, name: &str) -> Result<bool, SqlError> {
    Ok(stored(reader, name)?.is_some())
}

/// A document as it is stored. Decoding it takes far longer than reading it, so requests do that without the tables.
pub(crate) struct Encoded {
    pub state: Vec<u8>,
    pub updates: Vec<(i64, Vec<u8>)>,
}

impl Encoded {
    pub fn bytes(&self) -> usize {
        self.state.len()
            + self
                .updates
                .iter()
                .map(|update| update.1.len())
                .sum::<usize>()
    }

    pub fn decode(self) -> Document {
        load(&self.state, &self.updates)
    }
}

pub(crate) fn read_encoded(reader: Reader<'_>, name: &str) -> Result<Option<Encoded>, SqlError> {
    let Some(known) = stored(reader, name)? else {
        return Ok(None);
    };
    Ok(Some(Encoded {
        updates: updates(reader, name, known.merged)?,
        state: state(reader, name)?,
    }))
}

/// Returns the stored size of a document, or 0 if it does not exist.
pub(crate) fn size(reader: Reader<'_>, name: &str) -> Result<usize, SqlError> {
    Ok(stored(reader, name)?.map_or(0, |known| known.bytes + known.rest))
}

/// Reads a document.
pub fn read(reader: Reader<'_>, name: &str) -> Result<Option<Document>, SqlError> {
    Ok(read_encoded(reader, name)?.map(Encoded::decode))
}

/// Returns the number of the latest update across all documents.
pub fn last(reader: Reader<'_>) -> Result<i64, SqlError> {
    let sql = "SELECT seq FROM sqlite_sequence WHERE name = 'document_updates'";
    Ok(reader.first(sql, [], |row| row.get(0))?.unwrap_or(0))
}

/// A change notification for a document's room.
pub enum News {
    /// An update.
    Update(Vec<u8>),
    /// The whole document, because updates were dropped before they were delivered.
    Whole(Vec<u8>),
    /// The document was deleted.
    Deleted,
}

/// Returns the full state of these documents, and the number of the latest update.
pub fn begin(reader: Reader<'_>, names: &[String]) -> Result<(Vec<(String, News)>, i64), SqlError> {
    let mut all = Vec::new();
    for name in names {
        if let Some(document) = read(reader, name)? {
            let whole = document.encode(&StateVector::default());
            all.push((name.clone(), News::Whole(whole)));
        }
    }
    Ok((all, last(reader)?))
}

/// The maximum number of updates per read.
const MAX_NEWS: i64 = 256;

/// Returns the changes since update `after`, and the last update number that they cover.
pub fn news(
    reader: Reader<'_>,
    after: i64,
    mutant: Option<Mutant>,
) -> Result<(Vec<(String, News)>, i64), SqlError> {
    let sql = "SELECT number, name, bytes FROM document_updates WHERE number > ?1 ORDER BY number LIMIT ?2";
    let rows = reader.all(sql, params![after, MAX_NEWS], |row| {
        let bytes: Vec<u8> = row.get(2)?;
        let news = match bytes.is_empty() {
            true => News::Deleted,
            false => News::Update(bytes),
        };
        Ok((row.get::<_, i64>(0)?, (row.get::<_, String>(1)?, news)))
    })?;
    let is_all = rows.len() < MAX_NEWS as usize;
    let end = match (is_all, rows.last()) {
        (false, Some(last)) => last.0,
        _ => last(reader)?,
    };
    let sql = "SELECT name, state FROM documents WHERE dropped > ?1";
    let mut all = reader.all(sql, [after], |row| {
        Ok((row.get::<_, String>(0)?, News::Whole(row.get(1)?)))
    })?;
    if planted!(mutant, MergedNotTold) {
        all.clear();
    }
    all.extend(rows.into_iter().map(|row| row.1));
    Ok((all, end))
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
pub(crate) fn list_within(
    reader: Reader<'_>,
    prefixes: &[String],
    after: &str,
    limit: usize,
) -> Result<Vec<Listed>, SqlError> {
    let mut all = Vec::new();
    for prefix in prefixes {
        let found = list_from(reader, (after, prefix), limit)?;
        all.extend(found.into_iter().filter(|one| one.name.starts_with(prefix)));
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    all.dedup_by(|one, other| one.name == other.name);
    all.truncate(limit);
    Ok(all)
}

fn list_from(
    reader: Reader<'_>,
    (after, first): (&str, &str),
    limit: usize,
) -> Result<Vec<Listed>, SqlError> {
    let sql = "SELECT name, length(state) + rest, changed_at FROM documents
               WHERE name >= max(?1, ?3) AND name <> ?1 ORDER BY name LIMIT ?2";
    reader.all(sql, params![after, limit as i64, first], |row| {
        Ok(Listed {
            name: row.get(0)?,
            bytes: row.get::<_, i64>(1)? as u64,
            changed_at: row.get::<_, i64>(2)? as u64,
        })
    })
}
