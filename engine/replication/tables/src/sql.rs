//! SQL access for services: static statements with bound parameters.

use holdfast_sqlite::rusqlite::{self, Connection, OptionalExtension, Params, Row};

/// An error from SQLite.
pub type SqlError = rusqlite::Error;

/// Read access to the tables.
///
/// Statements must be static strings (`&'static str`), and values can only be bound as parameters, so client input is
/// never interpreted as SQL.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    connection: &'a Connection,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(connection: &'a Connection) -> Self {
        Reader { connection }
    }

    /// Returns the first row, if there is one.
    pub fn first<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<Option<T>, SqlError> {
        self.connection
            .prepare_cached(sql)?
            .query_row(values, read)
            .optional()
    }

    /// Returns the row of a statement that always has exactly one, such as an aggregate.
    pub fn one<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.connection.prepare_cached(sql)?.query_row(values, read)
    }

    /// Returns all rows. The caller must bound the result, with a `LIMIT` or by the size of the tables.
    pub fn all<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnMut(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<Vec<T>, SqlError> {
        self.connection
            .prepare_cached(sql)?
            .query_map(values, read)?
            .collect()
    }

    /// Calls `visit` for each row, without collecting the rows.
    pub fn each(
        &self,
        sql: &'static str,
        values: impl Params,
        mut visit: impl FnMut(&Row<'_>) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let mut statement = self.connection.prepare_cached(sql)?;
        let mut rows = statement.query(values)?;
        while let Some(row) = rows.next()? {
            visit(row)?;
        }
        Ok(())
    }

    pub(crate) fn execute(
        &self,
        sql: &'static str,
        values: impl Params,
    ) -> Result<usize, SqlError> {
        debug_assert!(
            is_deterministic(sql),
            "statement is not deterministic: {sql}"
        );
        self.connection.prepare_cached(sql)?.execute(values)
    }

    /// Returns the highest data version that any applied command required, or 0 if none required a version above 3.
    pub(crate) fn version(&self) -> Result<u32, SqlError> {
        self.connection
            .pragma_query_value(None, "user_version", |row| row.get(0))
    }

    /// Records that a command required this data version, which implies that all members have supported it.
    pub(crate) fn need_version(&self, version: u32) -> Result<(), SqlError> {
        if self.version()? < version {
            self.connection
                .pragma_update(None, "user_version", version)?;
        }
        Ok(())
    }

    pub(crate) fn last_insert_rowid(&self) -> i64 {
        self.connection.last_insert_rowid()
    }
}

/// Returns whether a statement appears deterministic, based on a check for banned keywords.
fn is_deterministic(sql: &str) -> bool {
    const BANNED: [&str; 6] = [
        "random",
        "'now'",
        "current_time",
        "current_date",
        "unixepoch()",
        "julianday()",
    ];
    let sql = sql.to_ascii_lowercase();
    !BANNED.iter().any(|word| sql.contains(word))
}

/// Returns whether an error is a local disk, memory or file failure, which other replicas would not reproduce.
pub(crate) fn is_of_this_machine(error: &SqlError) -> bool {
    use rusqlite::ErrorCode::*;
    matches!(
        error.sqlite_error_code(),
        Some(
            SystemIoFailure
                | DiskFull
                | CannotOpen
                | OutOfMemory
                | DatabaseCorrupt
                | NotADatabase
                | ReadOnly
                | PermissionDenied
                | DatabaseBusy
                | OperationInterrupted
        )
    )
}

#[cfg(test)]
mod tests {
    use super::is_deterministic;

    #[test]
    fn chance_and_clocks_are_seen_in_a_statement() {
        assert!(is_deterministic(
            "UPDATE jobs SET status = ?1 WHERE id = ?2"
        ));
        assert!(!is_deterministic(
            "UPDATE jobs SET started = datetime('now')"
        ));
        assert!(!is_deterministic("INSERT INTO jobs VALUES (Random())"));
        assert!(!is_deterministic(
            "INSERT INTO jobs VALUES (CURRENT_TIMESTAMP)"
        ));
    }
}
