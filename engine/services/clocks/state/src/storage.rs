//! The rows that the [rules](crate::rules) read and write. Production has them in SQL tables, and the simulator's fast lane in memory.

use crate::{SERVICE_NAME, Values};
use holdfast_causality::Clock;
use holdfast_tables::{Change, Reader, SqlError, params};

/// Reads committed state.
pub trait Storage {
    /// Returns a key's row, which is empty if there is none.
    fn values(&self, key: &str) -> Result<Values, SqlError>;
    /// Returns the writes to a key that were replaced before they were merged.
    fn tombstones(&self, key: &str) -> Result<Clock<u64>, SqlError>;
    /// Returns a key's counter, if it has one.
    fn counter(&self, key: &str) -> Result<Option<i64>, SqlError>;
    /// Returns the sequence number of the actor's last merged write, or 0.
    fn merged(&self, actor: u64) -> Result<u64, SqlError>;
    /// Returns whether the journal is active, and so tombstones are stored.
    fn has_journals(&self) -> Result<bool, SqlError>;
}

/// Changes committed state. `None` deletes a row.
pub trait StorageMut: Storage {
    /// Replaces a key's values.
    fn set_values(&mut self, key: &str, values: Option<&Values>) -> Result<(), SqlError>;
    /// Replaces a key's counter.
    fn set_counter(&mut self, key: &str, value: Option<i64>) -> Result<(), SqlError>;
    /// Raises the key's tombstone for an actor to at least `number`.
    fn raise_tombstone(&mut self, key: &str, actor: u64, number: u64) -> Result<(), SqlError>;
    /// Drops an actor's tombstones up to `number`, in all keys.
    fn drop_tombstones(&mut self, actor: u64, number: u64) -> Result<(), SqlError>;
}

/// A transaction on the SQL tables.
pub trait Sql {
    /// Returns the reader of the tables.
    fn reader(&self) -> Reader<'_>;
}

impl Sql for Reader<'_> {
    fn reader(&self) -> Reader<'_> {
        *self
    }
}

impl Sql for Change<'_> {
    fn reader(&self) -> Reader<'_> {
        **self
    }
}

impl<T: Sql> Storage for T {
    fn values(&self, key: &str) -> Result<Values, SqlError> {
        values(self.reader(), key)
    }

    fn tombstones(&self, key: &str) -> Result<Clock<u64>, SqlError> {
        let sql = "SELECT actor, number FROM clock_replaced WHERE name = ?1";
        let replaced = self.reader().all(sql, [key], |row| {
            Ok((
                row.get(0).map(i64::cast_unsigned)?,
                row.get(1).map(i64::cast_unsigned)?,
            ))
        })?;
        Ok(replaced.into_iter().collect())
    }

    fn counter(&self, key: &str) -> Result<Option<i64>, SqlError> {
        counter(self.reader(), key)
    }

    fn merged(&self, actor: u64) -> Result<u64, SqlError> {
        holdfast_tables::merge::merged(self.reader(), SERVICE_NAME, actor)
    }

    fn has_journals(&self) -> Result<bool, SqlError> {
        holdfast_tables::merge::is_active(self.reader(), SERVICE_NAME)
    }
}

impl StorageMut for Change<'_> {
    fn set_values(&mut self, key: &str, values: Option<&Values>) -> Result<(), SqlError> {
        let Some(values) = values else {
            let sql = "DELETE FROM clock_keys WHERE name = ?1";
            return self.execute(sql, [key]).map(drop);
        };
        let sql = "INSERT INTO clock_keys (name, siblings) VALUES (?1, ?2)
               ON CONFLICT (name) DO UPDATE SET siblings = excluded.siblings";
        let siblings = postcard::to_vec(values).expect("values encode");
        self.execute(sql, params![key, siblings]).map(drop)
    }

    fn set_counter(&mut self, key: &str, value: Option<i64>) -> Result<(), SqlError> {
        let Some(value) = value else {
            let sql = "DELETE FROM clock_counters WHERE name = ?1";
            return self.execute(sql, [key]).map(drop);
        };
        let sql = "INSERT OR REPLACE INTO clock_counters (name, value) VALUES (?1, ?2)";
        self.execute(sql, params![key, value]).map(drop)
    }

    fn raise_tombstone(&mut self, key: &str, actor: u64, number: u64) -> Result<(), SqlError> {
        let sql = "INSERT INTO clock_replaced (actor, name, number) VALUES (?1, ?2, ?3)
                 ON CONFLICT (name, actor) DO UPDATE SET number = max(number, ?3)";
        let number = i64::try_from(number).unwrap_or(i64::MAX);
        self.execute(sql, params![actor.cast_signed(), key, number])
            .map(drop)
    }

    fn drop_tombstones(&mut self, actor: u64, number: u64) -> Result<(), SqlError> {
        let sql = "DELETE FROM clock_replaced WHERE actor = ?1 AND number <= ?2";
        self.execute(sql, [actor.cast_signed(), number.cast_signed()])
            .map(drop)
    }
}

/// Reads the values of a key.
pub fn values(reader: Reader<'_>, key: &str) -> Result<Values, SqlError> {
    let sql = "SELECT siblings FROM clock_keys WHERE name = ?1";
    let found = reader.first(sql, [key], |row| row.get::<_, Vec<u8>>(0))?;
    Ok(found.map_or_else(Values::default, |bytes| {
        postcard::from_bytes(&bytes).expect("written as values")
    }))
}

/// Reads a key's counter, if it has one.
pub fn counter(reader: Reader<'_>, key: &str) -> Result<Option<i64>, SqlError> {
    reader.first(
        "SELECT value FROM clock_counters WHERE name = ?1",
        [key],
        |row| row.get(0),
    )
}
