//! Ledger transfers and ledger accounts.

use crate::{ids, types::day};
use holdfast_money::{Currency, Date};
use holdfast_tables::{Reader, Row, SqlError, params};

/// An account that the service opens in the ledger.
#[derive(Clone, Copy, Debug)]
pub enum Book {
    /// Our bank account, as its statements show it.
    Bank,
    /// Funds that have moved but are not yet on a statement.
    Transit,
    /// Unmatched statement lines.
    Suspense,
    /// The default source account for payouts.
    Owed,
    /// The fees that payouts earn.
    Fees,
    /// The bank's charges.
    BankFees,
    /// The opening balances.
    Opening,
}

impl Book {
    const PREFIXES: [&str; 7] = [
        "assets:bank:",
        "assets:in-transit:",
        "assets:suspense:",
        "liabilities:payouts:",
        "income:payout-fees:",
        "expenses:bank-fees:",
        "equity:opening-balances:",
    ];

    /// Returns the account name. `owner` is our bank account's id for the first three variants, and the currency
    /// otherwise.
    pub fn of(self, owner: &str) -> String {
        [Book::PREFIXES[self as usize], owner].concat()
    }

    /// Returns true for the accounts that mirror our bank accounts. Only the service may use them.
    pub fn is_of_a_bank(name: &str) -> bool {
        Book::PREFIXES[..3]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    }

    /// Returns true if the service opens the account with this name.
    pub fn is_own(name: &str, currency: Currency) -> bool {
        Book::is_of_a_bank(name)
            || Book::PREFIXES
                .iter()
                .any(|prefix| name.strip_prefix(prefix) == Some(currency.code()))
    }
}

/// The purpose of an entry. It is stored as its number, and the transfer id is derived from its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Reserves the amount.
    Reserve = 0,
    /// Posts the reservation.
    Post = 1,
    /// Voids the reservation.
    Void = 2,
    /// Charges the fee.
    Fee = 3,
    /// Refunds the fee.
    FeeBack = 4,
    /// The funds have come back.
    Return = 5,
    /// Reverses a payout that counted as settled but whose file was withdrawn.
    Withdrawal = 6,
    /// The bank paid an attempt that had already been ended locally.
    Late = 7,
    /// Books a statement line.
    Line = 8,
    /// Moves a line out of suspense.
    Assignment = 9,
    /// The bank deducted charges from a line.
    Charge = 10,
    /// Books an opening balance.
    Opening = 11,
    /// Reverses an entry on its date, because a statement shows another date.
    Unbook = 12,
    /// Repeats that entry on the statement's date.
    Rebook = 13,
}

impl Step {
    const ALL: [(Step, &str); 14] = [
        (Step::Reserve, "reserve"),
        (Step::Post, "post"),
        (Step::Void, "void"),
        (Step::Fee, "fee"),
        (Step::FeeBack, "fee-back"),
        (Step::Return, "return"),
        (Step::Withdrawal, "withdrawal"),
        (Step::Late, "late"),
        (Step::Line, "line"),
        (Step::Assignment, "assignment"),
        (Step::Charge, "charge"),
        (Step::Opening, "opening"),
        (Step::Unbook, "unbook"),
        (Step::Rebook, "rebook"),
    ];

    /// Returns the name from which transfer ids are derived.
    pub fn name(self) -> &'static str {
        Step::ALL[self as usize].1
    }

    /// Returns the id of this step's transfer for an attempt's end-to-end id, or a line's id.
    pub fn transfer(self, subject: &str) -> u128 {
        ids::transfer(subject, self.name())
    }
}

/// A transfer for the ledger.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The position in the order of booking.
    pub sequence: i64,
    /// The time, in seconds since the Unix epoch.
    pub time: i64,
    /// The end-to-end id of its attempt, or the id of its line.
    pub subject: String,
    /// The purpose.
    pub step: Step,
    /// The ledger account to debit.
    pub debit: String,
    /// The ledger account to credit.
    pub credit: String,
    /// The amount, in minor units.
    pub amount: i64,
    /// The currency.
    pub currency: Currency,
    /// The id of its attempt.
    pub attempt: Option<i64>,
    /// Whether the ledger has rejected it.
    pub is_rejected: bool,
}

impl Entry {
    /// Reads the accounting date. Reservations, their releases and entries from before data version 30 have none.
    pub fn date(&self, tables: Reader<'_>) -> Result<Option<Date>, SqlError> {
        let sql = "SELECT day FROM payouts_dates WHERE attempt = ?1 AND sequence = ?2";
        tables.first(sql, params![self.attempt, self.sequence], |row| {
            row.get(0).map(day)
        })
    }

    pub(crate) fn from_row(row: &Row<'_>) -> Result<Entry, SqlError> {
        let step: u8 = row.get(3)?;
        Ok(Entry {
            sequence: row.get(0)?,
            time: row.get(1)?,
            subject: row.get(2)?,
            step: Step::ALL
                .get(usize::from(step))
                .ok_or(SqlError::IntegralValueOutOfRange(3, step.into()))?
                .0,
            debit: row.get(4)?,
            credit: row.get(5)?,
            amount: row.get(6)?,
            currency: row
                .get::<_, String>(7)?
                .parse()
                .map_err(SqlError::InvalidColumnName)?,
            attempt: row.get(8)?,
            is_rejected: row.get(9)?,
        })
    }
}

/// Reads the entries after sequence number `after`.
pub fn entries(tables: Reader<'_>, after: i64, limit: i64) -> Result<Vec<Entry>, SqlError> {
    tables.all(
        "SELECT * FROM payouts_entries WHERE sequence > ?1 ORDER BY sequence LIMIT ?2",
        params![after, limit],
        Entry::from_row,
    )
}
