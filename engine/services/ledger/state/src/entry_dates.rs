//! The dates on which the ledger has the entries of other services.

use crate::{DAY, closed_until};
use holdfast_money::Date;
use holdfast_tables::{Reader, SqlError};
use xxhash_rust::xxh3::xxh3_128;

/// The suffixes that an entry's id gets, one after the other, when the ledger rejects its date as closed.
pub const LATE_SUFFIXES: [&str; 2] = [":late", ":later"];

/// Returns the transaction number, which all its transfers carry in `user_data_128`.
pub fn number_of(transaction: &str) -> u128 {
    xxh3_128(format!("transaction {transaction}").as_bytes()).max(1)
}

/// Converts days since 1970-01-01 to a date.
pub fn date_of(day: u32) -> Date {
    let epoch = Date::new(1970, 1, 1).expect("the epoch is a valid date");
    epoch.plus(day.into())
}

/// The closed periods, which decide the accounting date of an entry.
#[derive(Clone, Copy)]
pub struct Periods<'a> {
    reader: Reader<'a>,
    /// The last closed day.
    pub closed_until: Option<Date>,
}

impl<'a> Periods<'a> {
    /// Reads the end of the closed periods.
    pub fn read(reader: Reader<'a>) -> Result<Self, SqlError> {
        Ok(Periods {
            reader,
            closed_until: closed_until(reader)?.map(date_of),
        })
    }

    /// Returns the accounting date of a booked entry that its service has dated `date`.
    pub fn booked_date(&self, id: &str, date: Date) -> Result<Date, SqlError> {
        let mut date = date;
        for suffix in LATE_SUFFIXES.iter().filter(|_| self.closed_until.is_some()) {
            match self.described_date(&format!("{id}{suffix}"))? {
                Some(late) => date = late,
                None => break,
            }
        }
        Ok(date)
    }

    /// Returns the earliest and the latest accounting date of an entry whose booking is not confirmed.
    ///
    /// They differ if the period was closed after the entry's description was stored: its transfers may exist or not.
    pub fn pending_dates(&self, id: &str, date: Date) -> Result<[Date; 2], SqlError> {
        let attempted = self.booked_date(id, date)?;
        let Some(closed) = self.closed_until.filter(|closed| attempted <= *closed) else {
            return Ok([attempted; 2]);
        };
        let first_open = closed.plus(1);
        if attempted != date || self.described_date(id)?.is_some() {
            return Ok([attempted, first_open]);
        }
        Ok([first_open; 2])
    }

    fn described_date(&self, id: &str) -> Result<Option<Date>, SqlError> {
        let sql = "SELECT ifnull(day, described_at / ?2) FROM ledger_transactions WHERE id = ?1";
        let values = holdfast_tables::params![number_of(id).to_be_bytes(), DAY.cast_signed()];
        self.reader
            .first(sql, values, |row| row.get(0).map(date_of))
    }
}
