//! Versions: saved snapshots of a document.

use crate::{
    DocumentsError, Outcome, SERVICE_NAME,
    command::{MAX_VERSION_BYTES, MAX_VERSIONS},
    store::{self, Encoded},
};
use holdfast_crdt::{StateVector, merge_updates};
use holdfast_tables::merge::is_active;
use holdfast_tables::{ApplyError, Change, Reader, SqlError, params};
use holdfast_units::time;

/// A version in a list.
pub struct Version {
    /// The name.
    pub version: String,
    /// The time it was saved, in nanoseconds since the epoch.
    pub saved_at: u64,
    /// The stored size.
    pub bytes: u64,
    /// What caused it to be saved.
    pub origin: Origin,
    /// The users who had edited the document since the previous version.
    pub authors: Vec<String>,
}

/// The cause of a saved version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A client requested it.
    Request,
    /// The service saved it on its schedule.
    Automatic,
}

pub(crate) fn keep(
    change: &mut Change<'_>,
    name: &str,
    version: &str,
) -> Result<Outcome, ApplyError<DocumentsError>> {
    let reject = |rejection| Err(ApplyError::Rejected(rejection));
    if version.is_empty() || version.len() > MAX_VERSION_BYTES {
        return reject(DocumentsError::VersionName);
    }
    let known = list(**change, name)?;
    if known.iter().any(|known| known.version == version) {
        return reject(DocumentsError::VersionExists);
    }
    if known
        .iter()
        .filter(|known| known.origin == Origin::Request)
        .count()
        >= MAX_VERSIONS
    {
        return reject(DocumentsError::TooManyVersions);
    }
    let Some(document) = store::read(**change, name)? else {
        return reject(DocumentsError::NotFound);
    };

    insert(change, name, version, Origin::Request, document)?;
    change.concerns(name);
    Ok(Outcome)
}

pub(crate) fn save_automatic_version(
    change: &Change<'_>,
    name: &str,
    max_versions: u32,
) -> Result<(), SqlError> {
    let version = format!("auto {}", time::format(change.time().as_nanos()));
    let known = list(**change, name)?;
    let sql = "SELECT coalesce(max(number), 0) FROM document_updates WHERE name = ?1";
    let changed: i64 = change.one(sql, [name], |row| row.get(0))?;
    if changed <= last_saved(**change, name)? || known.iter().any(|known| known.version == version)
    {
        return Ok(());
    }
    let Some(document) = store::read(**change, name)? else {
        return Ok(());
    };

    insert(change, name, &version, Origin::Automatic, document)?;
    let automatic = known
        .iter()
        .rev()
        .filter(|known| known.origin == Origin::Automatic);
    for old in automatic.skip(max_versions.saturating_sub(1) as usize) {
        remove(change, name, &old.version)?;
    }
    Ok(())
}

/// Adds edits that arrived after their generation was deleted to a version, from which a user can recover them.
pub(crate) fn keep_unmerged(
    change: &Change<'_>,
    name: &str,
    generation: i64,
    updates: &[&[u8]],
) -> Result<(), SqlError> {
    let version = format!("unmerged/{generation}");
    let earlier = read(**change, name, &version)?.map(|encoded| encoded.state);
    let all = earlier
        .as_deref()
        .into_iter()
        .chain(updates.iter().copied());
    let state = merge_updates(all).expect("the accepting node has decoded each update");
    change.execute(
        "INSERT OR REPLACE INTO document_versions (name, version, kept_at, state) VALUES (?1, ?2, ?3, ?4)",
        params![name, version, change.time().as_nanos().cast_signed(), state],
    )?;
    tracing::warn!(
        document = name,
        version,
        "edits of a deleted document were saved as a version instead of being merged"
    );
    Ok(())
}

/// Returns the number of the last update in any version of a document.
fn last_saved(reader: Reader<'_>, name: &str) -> Result<i64, SqlError> {
    let sql = "SELECT coalesce(max(number), 0) FROM document_history WHERE name = ?1";
    reader.one(sql, [name], |row| row.get(0))
}

fn insert(
    change: &Change<'_>,
    name: &str,
    version: &str,
    origin: Origin,
    document: Encoded,
) -> Result<(), SqlError> {
    let state = document.decode().encode(&StateVector::default());
    change.execute(
        "INSERT INTO document_versions (name, version, kept_at, state) VALUES (?1, ?2, ?3, ?4)",
        params![name, version, change.time().as_nanos() as i64, state],
    )?;
    if is_active(**change, SERVICE_NAME)? {
        let authors = store::authors_since(**change, name, last_saved(**change, name)?)?;
        let authors = serde_json::Value::from(authors).to_string();
        change.execute(
            "INSERT INTO document_history (name, version, number, is_automatic, authors) VALUES (?1, ?2, ?3, ?4, ?5)",
            params![name, version, store::last(**change)?, origin == Origin::Automatic, authors],
        )?;
    }
    Ok(())
}

/// Deletes a version. Returns whether it existed.
fn remove(change: &Change<'_>, name: &str, version: &str) -> Result<bool, SqlError> {
    change.execute(
        "DELETE FROM document_history WHERE name = ?1 AND version = ?2",
        [name, version],
    )?;
    Ok(change.execute(
        "DELETE FROM document_versions WHERE name = ?1 AND version = ?2",
        [name, version],
    )? > 0)
}

pub(crate) fn forget(
    change: &mut Change<'_>,
    name: &str,
    version: &str,
) -> Result<Outcome, ApplyError<DocumentsError>> {
    if !remove(change, name, version)? {
        return Err(ApplyError::Rejected(DocumentsError::NoVersion));
    }
    change.concerns(name);
    Ok(Outcome)
}

/// Lists the versions of a document, oldest first.
pub fn list(reader: Reader<'_>, name: &str) -> Result<Vec<Version>, SqlError> {
    let sql =
        "SELECT version, kept_at, length(state), coalesce(is_automatic, 0), coalesce(authors, '[]')
               FROM document_versions LEFT JOIN document_history USING (name, version)
               WHERE name = ?1 ORDER BY kept_at, version";
    reader.all(sql, [name], |row| {
        Ok(Version {
            version: row.get(0)?,
            saved_at: row.get::<_, i64>(1)? as u64,
            bytes: row.get::<_, i64>(2)? as u64,
            origin: if row.get(3)? {
                Origin::Automatic
            } else {
                Origin::Request
            },
            authors: serde_json::from_str(&row.get::<_, String>(4)?).expect("it was written here"),
        })
    })
}

/// Reads a version.
pub fn read(reader: Reader<'_>, name: &str, version: &str) -> Result<Option<Encoded>, SqlError> {
    let sql = "SELECT state FROM document_versions WHERE name = ?1 AND version = ?2";
    let state = reader.first(sql, [name, version], |row| row.get::<_, Vec<u8>>(0))?;
    Ok(state.map(|state| Encoded {
        state,
        updates: Vec::new(),
    }))
}

/// Returns the stored size of a version, or 0 if it does not exist.
pub fn size(reader: Reader<'_>, name: &str, version: &str) -> Result<usize, SqlError> {
    let sql = "SELECT length(state) FROM document_versions WHERE name = ?1 AND version = ?2";
    let size = reader.first(sql, [name, version], |row| row.get::<_, i64>(0))?;
    Ok(size.unwrap_or(0) as usize)
}
