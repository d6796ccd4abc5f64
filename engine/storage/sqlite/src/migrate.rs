use crate::{Error, hash::Fnv};
use rusqlite::{Connection, OptionalExtension, Transaction, params};

/// The number of a marker row in `migrations` that is not a real migration. While it exists, programs older than data
/// version 17 reject the database as too new.
pub const TEMPORARY_MIGRATION: u32 = u32::MAX;

/// A numbered step from one schema version to the next. A migration must never change once it has been applied
/// anywhere: its checksum is recorded, and opening the database fails if the SQL differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// The sequence number, starting at 1.
    pub number: u32,
    /// A short descriptive name.
    pub name: &'static str,
    /// The SQL statements.
    pub sql: &'static str,
}

/// The migrations for one owner's tables. Several owners share a database, each with its own sequence of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schema {
    /// The owner's name, which must never change.
    pub name: &'static str,
    /// The migrations, numbered from 1.
    pub migrations: &'static [Migration],
}

impl Migration {
    fn checksum(&self) -> i64 {
        let mut hash = Fnv::default();
        hash.bytes(self.sql.as_bytes());
        hash.sum().cast_signed()
    }
}

/// Applies the missing migrations, all in one transaction.
pub(crate) fn migrate(connection: &mut Connection, schemas: &[Schema]) -> Result<(), Error> {
    let transaction = connection.transaction()?;
    transaction.execute_batch(
        "CREATE TABLE IF NOT EXISTS migrations (
            owner TEXT NOT NULL,
            number INTEGER NOT NULL,
            name TEXT NOT NULL,
            checksum INTEGER NOT NULL,
            PRIMARY KEY (owner, number)
        ) STRICT, WITHOUT ROWID",
    )?;
    for schema in schemas {
        let newest: u32 = transaction.query_row(
            "SELECT coalesce(max(number), 0) FROM migrations WHERE owner = ?1 AND number < ?2",
            params![schema.name, TEMPORARY_MIGRATION],
            |row| row.get(0),
        )?;
        if newest as usize > schema.migrations.len() {
            return Err(Error::NewerSchema {
                owner: schema.name,
                found: newest,
                known: schema.migrations.len() as u32,
            });
        }
        for (index, step) in schema.migrations.iter().enumerate() {
            assert_eq!(
                step.number as usize,
                index + 1,
                "migrations are numbered from 1"
            );
            apply(&transaction, schema.name, step)?;
        }
    }
    Ok(transaction.commit()?)
}

fn apply(
    transaction: &Transaction<'_>,
    owner: &'static str,
    step: &Migration,
) -> Result<(), Error> {
    let known: Option<i64> = transaction
        .prepare_cached("SELECT checksum FROM migrations WHERE owner = ?1 AND number = ?2")?
        .query_row(params![owner, step.number], |row| row.get(0))
        .optional()?;
    match known {
        Some(checksum) if checksum == step.checksum() => Ok(()),
        Some(_) => Err(Error::ChangedMigration {
            owner,
            number: step.number,
            name: step.name,
        }),
        None => {
            transaction.execute_batch(step.sql)?;
            transaction
                .prepare_cached(
                    "INSERT INTO migrations (owner, number, name, checksum) VALUES (?1, ?2, ?3, ?4)",
                )?
                .execute(params![owner, step.number, step.name, step.checksum()])?;
            Ok(())
        }
    }
}
