//! Queries on the stored versions of flag sets.

use holdfast_tables::{Reader, Row, SqlError, params};

/// Maximum number of sets.
pub const MAX_SETS: usize = 100;

/// A definition as it was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The version number.
    pub version: u64,
    /// The flag file.
    pub definition: String,
    /// The description of the change.
    pub note: String,
    /// The client that made the change.
    pub author: String,
    /// Nanoseconds since the epoch.
    pub at: u64,
}

impl Applied {
    fn read(row: &Row<'_>) -> Result<Applied, SqlError> {
        Ok(Applied {
            version: row.get::<_, i64>(0)?.cast_unsigned(),
            definition: row.get(1)?,
            note: row.get(2)?,
            author: row.get(3)?,
            at: row.get::<_, i64>(4)?.cast_unsigned(),
        })
    }
}

/// Returns the definition of a set at `version`, or the latest.
pub fn definition_of(
    reader: Reader<'_>,
    set: &str,
    version: Option<u64>,
) -> Result<Option<Applied>, SqlError> {
    reader.first(
        "SELECT version, definition, note, author, applied_at FROM flag_definitions
         WHERE set_name = ?1 AND (?2 IS NULL OR version = ?2) ORDER BY version DESC LIMIT 1",
        params![set, version.map(u64::cast_signed)],
        Applied::read,
    )
}

/// Returns the versions of a set below `before`, newest first.
pub fn history(
    reader: Reader<'_>,
    set: &str,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<Applied>, SqlError> {
    reader.all(
        "SELECT version, '', note, author, applied_at FROM flag_definitions
         WHERE set_name = ?1 AND (?2 IS NULL OR version < ?2) ORDER BY version DESC LIMIT ?3",
        params![set, before.map(u64::cast_signed), limit as i64],
        Applied::read,
    )
}

/// Returns the name and current version of each set.
pub fn sets(reader: Reader<'_>) -> Result<Vec<(String, u64)>, SqlError> {
    reader.all(
        "SELECT set_name, max(version) FROM flag_definitions GROUP BY set_name",
        [],
        |row| Ok((row.get(0)?, row.get::<_, i64>(1)?.cast_unsigned())),
    )
}

/// Returns the total number of changes to all sets.
pub fn changes(reader: Reader<'_>) -> Result<u64, SqlError> {
    let last = reader.first("SELECT last FROM flag_changes", [], |row| {
        row.get::<_, i64>(0)
    })?;
    Ok(last.unwrap_or(0).cast_unsigned())
}
