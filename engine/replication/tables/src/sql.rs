//! SQL access for services: static statements with bound parameters.

use crate::monitor::Monitor;
use holdfast_sqlite::rusqlite::{
    self, CachedStatement, Connection, OptionalExtension, Params, Row,
};

/// An error from SQLite.
pub type SqlError = rusqlite::Error;

/// Read access to the tables.
///
/// Statements must be static strings (`&'static str`), and values can only be bound as parameters, so client input is
/// never interpreted as SQL.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    connection: &'a Connection,
    monitor: Option<&'a Monitor<'a>>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(connection: &'a Connection) -> Self {
        Reader {
            connection,
            monitor: None,
        }
    }

    pub(crate) fn monitored_by(self, monitor: &'a Monitor<'a>) -> Self {
        Reader {
            monitor: Some(monitor),
            ..self
        }
    }

    fn run<T>(
        &self,
        sql: &'static str,
        run: impl FnOnce(&mut CachedStatement<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let result = run(&mut self.prepare(sql)?);
        result.map_err(|error| self.record(sql, error))
    }

    fn prepare(&self, sql: &'static str) -> Result<CachedStatement<'a>, SqlError> {
        if let Some(monitor) = self.monitor {
            monitor.admit(sql)?;
        }
        let statement = self.connection.prepare_cached(sql);
        statement.map_err(|error| self.record(sql, error))
    }

    fn record(&self, sql: &'static str, error: SqlError) -> SqlError {
        if let Some(monitor) = self.monitor {
            monitor.record(sql, &error);
        }
        error
    }

    /// Returns the first row, if there is one.
    pub fn first<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<Option<T>, SqlError> {
        self.one(sql, values, read).optional()
    }

    /// Returns the row of a statement that always has exactly one, such as an aggregate.
    pub fn one<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.run(sql, |statement| statement.query_row(values, read))
    }

    /// Returns all rows. The caller must bound the result, with a `LIMIT` or by the size of the tables.
    pub fn all<T>(
        &self,
        sql: &'static str,
        values: impl Params,
        read: impl FnMut(&Row<'_>) -> Result<T, SqlError>,
    ) -> Result<Vec<T>, SqlError> {
        self.run(sql, |statement| {
            statement.query_map(values, read)?.collect()
        })
    }

    /// Calls `visit` for each row, without collecting the rows.
    pub fn each(
        &self,
        sql: &'static str,
        values: impl Params,
        mut visit: impl FnMut(&Row<'_>) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.run(sql, |statement| {
            let mut rows = statement.query(values)?;
            while let Some(row) = rows.next()? {
                visit(row)?;
            }
            Ok(())
        })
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
        self.run(sql, |statement| statement.execute(values))
    }

    /// Returns the highest data version that any applied command required, or 0 if none required a version above 3.
    pub fn version(&self) -> Result<u32, SqlError> {
        self.connection
            .prepare_cached("PRAGMA user_version")?
            .query_row([], |row| row.get(0))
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

#[cfg(test)]
mod tests {
    use super::is_deterministic;

    #[test]
    fn random_and_time_functions_are_detected_as_nondeterministic() {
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
