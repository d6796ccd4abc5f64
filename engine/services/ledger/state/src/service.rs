//! The journal as a table service, and its queries.

use crate::{Class, Command, Description, JournalError};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Row, Schema, SqlError, TableService, params,
};
use std::collections::BTreeMap;

/// Nanoseconds per day.
pub const DAY: u64 = 86_400_000_000_000;

/// The tables of names and descriptions.
pub struct Journal;

impl TableService for Journal {
    type Command = Command;
    /// The last closed day. Returned by a close, and for a previously described transaction whose date is in a closed
    /// period.
    type Outcome = Option<u32>;
    type Rejection = JournalError;

    const SINCE: u32 = 4;
    const SCHEMA: Schema = Schema {
        name: "journal",
        migrations: &[Migration {
            number: 1,
            name: "journal",
            sql: include_str!("schema/001-journal.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Option<u32>, ApplyError<JournalError>> {
        match command {
            Command::Name { id, name, class } => {
                name_account(change, id, &name, class).map(|()| None)
            }
            Command::Describe(description) => describe(change, &description),
            Command::Close { day } => close(change, day),
        }
    }

    fn reset_time(&self, change: &mut Change<'_>) -> Result<Vec<(&'static str, usize)>, SqlError> {
        let now = change.time().as_nanos();
        // Reports find new transactions by this time, so it must not be ahead of later ones.
        let sql = "UPDATE ledger_transactions SET described_at = ?1 WHERE described_at > ?1";
        let described = change.execute(sql, [now.cast_signed()])?;
        // Only days that are over can be closed.
        let sql = "UPDATE ledger_closed SET day = ?1 - 1 WHERE day >= ?1";
        let closed = change.execute(sql, [(now / DAY).cast_signed()])?;
        Ok(vec![
            ("ledger transaction descriptions", described),
            ("ledger closing date (now yesterday)", closed),
        ])
    }
}

fn key(id: u128) -> [u8; 16] {
    id.to_be_bytes()
}

/// The effect of naming an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// The account already has this name and type.
    Nothing,
    /// Sets the type.
    Type,
    /// Sets the name, and the type if one is given.
    Name,
}

/// Returns the effect that naming an account would have.
pub fn naming(
    reader: Reader<'_>,
    id: u128,
    name: &str,
    class: Option<Class>,
) -> Result<Result<Naming, JournalError>, SqlError> {
    if let Some(other) = id_of(reader, name)?.filter(|other| *other != id) {
        return Ok(Err(JournalError::NameTaken(other)));
    }
    let known = names(reader, [id])?.remove(&id);
    Ok(match known {
        None => Ok(Naming::Name),
        Some(known) if known.name != name => Err(JournalError::OtherName(known.name)),
        Some(Named { class: None, .. }) if class.is_some() => Ok(Naming::Type),
        Some(Named {
            class: Some(old), ..
        }) if class.is_some_and(|class| class != old) => Err(JournalError::OtherType(old)),
        Some(_) => Ok(Naming::Nothing),
    })
}

fn name_account(
    change: &mut Change<'_>,
    id: u128,
    name: &str,
    class: Option<Class>,
) -> Result<(), ApplyError<JournalError>> {
    change.concerns(format!("account {name}"));
    let number = class.map(|class| class as u8);
    match naming(**change, id, name, class)?.map_err(ApplyError::Rejected)? {
        Naming::Nothing => {}
        Naming::Type => {
            let sql = "UPDATE ledger_accounts SET class = ?2 WHERE id = ?1";
            change.execute(sql, params![key(id), number])?;
        }
        Naming::Name => {
            let sql = "INSERT INTO ledger_accounts (id, name, class) VALUES (?1, ?2, ?3)";
            change.execute(sql, params![key(id), name, number])?;
        }
    }
    Ok(())
}

fn describe(
    change: &mut Change<'_>,
    new: &Description,
) -> Result<Option<u32>, ApplyError<JournalError>> {
    change.concerns(format!("transaction {}", new.name));
    let closed = match new.day {
        Some(day) if !new.ends_period => closed_until(**change)?.filter(|closed| day <= *closed),
        _ => None,
    };
    if let Some(old) = described(**change, [new.id])?.remove(&new.id) {
        let booked_on = |at: i64| (at.cast_unsigned() / DAY) as u32;
        let day = match old.day {
            Some(day) => day,
            None => change.one(
                "SELECT described_at FROM ledger_transactions WHERE id = ?1",
                [key(new.id)],
                |row| Ok(booked_on(row.get(0)?)),
            )?,
        };
        let different = match () {
            () if old.name != new.name => "id",
            () if old.text != new.text => "description",
            () if old.notes != new.notes => "notes",
            () if new.day.is_some_and(|new| new != day) => "date",
            () => return Ok(closed),
        };
        return Err(ApplyError::Rejected(JournalError::OtherTransaction(
            different.into(),
        )));
    }
    if let Some(day) = closed {
        return Err(ApplyError::Rejected(JournalError::Closed(day)));
    }
    change.execute(
        "INSERT INTO ledger_transactions (id, name, day, description, notes, ends_period, described_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            key(new.id),
            new.name,
            new.day,
            new.text,
            serde_json::to_string(&new.notes).expect("texts encode"),
            new.ends_period,
            change.time().as_nanos().cast_signed(),
        ],
    )?;
    Ok(None)
}

fn close(change: &mut Change<'_>, day: u32) -> Result<Option<u32>, ApplyError<JournalError>> {
    change.concerns("periods");
    if u64::from(day) >= change.time().as_nanos() / DAY {
        return Err(ApplyError::Rejected(JournalError::NotOver));
    }
    change.execute(
        "INSERT INTO ledger_closed (id, day) VALUES (1, ?1)
         ON CONFLICT (id) DO UPDATE SET day = max(day, excluded.day)",
        [day],
    )?;
    Ok(closed_until(**change)?)
}

/// The name of an account, and its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// The name.
    pub name: String,
    /// The type, such as asset or income.
    pub class: Option<Class>,
}

impl Named {
    /// Reads the columns `name` and `class`, starting at column index `column`.
    fn read(row: &Row<'_>, column: usize) -> Result<Named, SqlError> {
        let class: Option<u8> = row.get(column + 1)?;
        Ok(Named {
            name: row.get(column)?,
            class: class.and_then(|class| Class::ALL.get(usize::from(class)).copied()),
        })
    }
}

/// Returns the id of the account with this name.
pub fn id_of(reader: Reader<'_>, name: &str) -> Result<Option<u128>, SqlError> {
    let sql = "SELECT id FROM ledger_accounts WHERE name = ?1";
    reader.first(sql, [name], |row| Ok(u128::from_be_bytes(row.get(0)?)))
}

/// Reads the names of the given accounts. Unnamed accounts are skipped.
pub fn names(
    reader: Reader<'_>,
    ids: impl IntoIterator<Item = u128>,
) -> Result<BTreeMap<u128, Named>, SqlError> {
    let mut known = BTreeMap::new();
    let sql = "SELECT name, class FROM ledger_accounts WHERE id = ?1";
    for id in ids {
        if let Some(named) = reader.first(sql, [key(id)], |row| Named::read(row, 0))? {
            known.insert(id, named);
        }
    }
    Ok(known)
}

/// Reads up to `limit` account names.
pub fn chart(reader: Reader<'_>, limit: usize) -> Result<BTreeMap<u128, Named>, SqlError> {
    let sql = "SELECT id, name, class FROM ledger_accounts LIMIT ?1";
    let read = |row: &Row<'_>| Ok((u128::from_be_bytes(row.get(0)?), Named::read(row, 1)?));
    Ok(reader.all(sql, [limit as i64], read)?.into_iter().collect())
}

/// Reads the descriptions of the given transactions. Those without one are skipped.
pub fn described(
    reader: Reader<'_>,
    ids: impl IntoIterator<Item = u128>,
) -> Result<BTreeMap<u128, Description>, SqlError> {
    let mut known = BTreeMap::new();
    let sql =
        "SELECT name, day, description, notes, ends_period FROM ledger_transactions WHERE id = ?1";
    for id in ids {
        let read = |row: &Row<'_>| {
            let notes: String = row.get(3)?;
            Ok(Description {
                id,
                name: row.get(0)?,
                day: row.get(1)?,
                text: row.get(2)?,
                notes: serde_json::from_str(&notes).expect("written as texts"),
                ends_period: row.get(4)?,
            })
        };
        if let Some(found) = reader.first(sql, [key(id)], read)? {
            known.insert(id, found);
        }
    }
    Ok(known)
}

/// Returns the last day of the most recently closed period, if any.
pub fn closed_until(reader: Reader<'_>) -> Result<Option<u32>, SqlError> {
    reader.first("SELECT day FROM ledger_closed", [], |row| row.get(0))
}
