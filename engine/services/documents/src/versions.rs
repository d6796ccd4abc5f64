//! Versions: saved snapshots of a document.

use crate::{
    DocumentsError, Outcome,
    command::{MAX_VERSION_BYTES, MAX_VERSIONS},
    service::{Encoded, read},
};
use holdfast_crdt::StateVector;
use holdfast_tables::{Change, Fault, Reader, SqlError, params};

/// A version in a list.
pub struct Version {
    /// The name.
    pub version: String,
    /// The time it was saved, in nanoseconds since the epoch.
    pub kept_at: u64,
    /// The stored size.
    pub bytes: u64,
}

pub(crate) fn keep(
    change: &mut Change<'_>,
    name: &str,
    version: &str,
) -> Result<Outcome, Fault<DocumentsError>> {
    let refused = |rejection| Err(Fault::Refused(rejection));
    if version.is_empty() || version.len() > MAX_VERSION_BYTES {
        return refused(DocumentsError::VersionName);
    }
    let known = list(**change, name)?;
    if known.iter().any(|known| known.version == version) {
        return refused(DocumentsError::VersionExists);
    }
    if known.len() >= MAX_VERSIONS {
        return refused(DocumentsError::TooManyVersions);
    }
    let Some(document) = read(**change, name)? else {
        return refused(DocumentsError::NotFound);
    };
    let time = change.time().as_nanos() as i64;
    let state = document.encode(&StateVector::default());
    change.execute(
        "INSERT INTO document_versions (name, version, kept_at, state) VALUES (?1, ?2, ?3, ?4)",
        params![name, version, time, state],
    )?;
    change.concerns(name);
    Ok(Outcome)
}

pub(crate) fn forget(
    change: &mut Change<'_>,
    name: &str,
    version: &str,
) -> Result<Outcome, Fault<DocumentsError>> {
    let sql = "DELETE FROM document_versions WHERE name = ?1 AND version = ?2";
    if change.execute(sql, params![name, version])? == 0 {
        return Err(Fault::Refused(DocumentsError::NoVersion));
    }
    change.concerns(name);
    Ok(Outcome)
}

/// Lists the versions of a document, oldest first.
pub fn list(reader: Reader<'_>, name: &str) -> Result<Vec<Version>, SqlError> {
    let sql = "SELECT version, kept_at, length(state) FROM document_versions
               WHERE name = ?1 ORDER BY kept_at, version";
    reader.all(sql, [name], |row| {
        Ok(Version {
            version: row.get(0)?,
            kept_at: row.get::<_, i64>(1)? as u64,
            bytes: row.get::<_, i64>(2)? as u64,
        })
    })
}

/// Reads a version.
pub(crate) fn read_encoded(
    reader: Reader<'_>,
    name: &str,
    version: &str,
) -> Result<Option<Encoded>, SqlError> {
    let sql = "SELECT state FROM document_versions WHERE name = ?1 AND version = ?2";
    let state = reader.first(sql, [name, version], |row| row.get::<_, Vec<u8>>(0))?;
    Ok(state.map(|state| Encoded {
        state,
        updates: Vec::new(),
    }))
}

/// Returns the stored size of a version, or 0 if it does not exist.
pub(crate) fn size(reader: Reader<'_>, name: &str, version: &str) -> Result<usize, SqlError> {
    let sql = "SELECT length(state) FROM document_versions WHERE name = ?1 AND version = ?2";
    let size = reader.first(sql, [name, version], |row| row.get::<_, i64>(0))?;
    Ok(size.unwrap_or(0) as usize)
}
