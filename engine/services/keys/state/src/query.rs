//! Queries on the API key table.

use crate::{KeyHash, KeyId, KeyRecord};
use holdfast_tables::{Reader, Row, SqlError, params};

/// The maximum number of keys per page. A caller may request one more, to detect whether another page follows.
pub const MAX_PAGE: usize = 1_000;

/// Builds a `SELECT` with the column list that [`record`] reads.
macro_rules! select_key {
    ($rest:literal) => {
        concat!(
            "SELECT number, id, name, scopes, created_at, created_by, expires_at, revoked_at, hash
             FROM api_keys ",
            $rest
        )
    };
}

fn optional_u64(row: &Row<'_>, column: usize) -> Result<Option<u64>, SqlError> {
    Ok(row.get::<_, Option<i64>>(column)?.map(i64::cast_unsigned))
}

fn record(row: &Row<'_>) -> Result<KeyRecord, SqlError> {
    let id: String = row.get(1)?;
    let scopes: String = row.get(3)?;
    Ok(KeyRecord {
        number: row.get::<_, i64>(0)?.cast_unsigned(),
        id: id.parse().expect("written as an id"),
        name: row.get(2)?,
        scopes: scopes.split(' ').map(str::to_owned).collect(),
        created_at: row.get::<_, i64>(4)?.cast_unsigned(),
        created_by: row.get(5)?,
        expires_at: optional_u64(row, 6)?,
        revoked_at: optional_u64(row, 7)?,
    })
}

/// Looks up a key.
pub fn find(reader: Reader<'_>, id: KeyId) -> Result<Option<KeyRecord>, SqlError> {
    reader.first(select_key!("WHERE id = ?1"), [id.as_str()], record)
}

/// Looks up a key and the hash of its secret. For authentication only, not for client responses.
pub fn credentials(
    reader: Reader<'_>,
    id: KeyId,
) -> Result<Option<(KeyRecord, KeyHash)>, SqlError> {
    reader.first(select_key!("WHERE id = ?1"), [id.as_str()], |row| {
        let hash: String = row.get(8)?;
        Ok((record(row)?, hash.parse().expect("written as a hash")))
    })
}

/// Lists keys numbered below `before`, newest first, including revoked and expired ones.
pub fn list(
    reader: Reader<'_>,
    before: Option<u64>,
    limit: usize,
) -> Result<Vec<KeyRecord>, SqlError> {
    let before = before.map_or(i64::MAX, |number| i64::try_from(number).unwrap_or(i64::MAX));
    let limit = limit.min(MAX_PAGE + 1) as i64;
    reader.all(
        select_key!("WHERE number < ?1 ORDER BY number DESC LIMIT ?2"),
        params![before, limit],
        record,
    )
}
