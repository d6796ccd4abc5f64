//! Ledger entries, which wait in the tables until the worker has booked them.

use crate::{Account, Row, State, column, json};
use holdfast_money::{Currency, Date};
use holdfast_tables::{Change, Reader, SqlError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The maximum length of a description, in characters.
const MAX_DESCRIPTION: usize = 500;

/// A balanced ledger entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The id in the ledger.
    pub id: String,
    /// The accounting date.
    pub date: Date,
    /// The description.
    pub description: String,
    /// The currency.
    pub currency: Currency,
    /// The amounts by account name, with debits positive.
    pub postings: BTreeMap<String, i64>,
}

/// Adds up postings, and drops those that come to 0.
fn net(postings: impl IntoIterator<Item = (String, i64)>) -> BTreeMap<String, i64> {
    let mut sums = BTreeMap::new();
    for (name, amount) in postings {
        *sums.entry(name).or_insert(0) += amount;
    }
    sums.retain(|_, amount| *amount != 0);
    assert_eq!(
        sums.values().sum::<i64>(),
        0,
        "debits equal credits: {sums:?}"
    );
    sums
}

fn insert(change: &Change<'_>, entry: &Entry) -> Result<(), SqlError> {
    let sql = "INSERT INTO bank_entries (body) VALUES (?1)";
    change.execute(sql, [json(entry)]).map(drop)
}

/// Returns the postings of a booked line with these credits.
fn postings(account: &Account, amount: i64, credits: &[(String, i64)]) -> Vec<(String, i64)> {
    let mut postings = vec![(account.ledger_account(), amount)];
    if credits.is_empty() {
        postings.push((account.suspense_account(), -amount));
    }
    postings.extend(credits.iter().map(|(name, credit)| (name.clone(), -credit)));
    postings
}

/// Books the difference between a line's state and its earlier entries, and stores the line.
pub(crate) fn book_line(
    change: &Change<'_>,
    account: &mut Account,
    row: &mut Row,
) -> Result<(), SqlError> {
    let is_counted = !matches!(row.state, State::PossibleDuplicate | State::Discarded);
    let credits = row.matched.iter().flat_map(|matched| &matched.postings);
    let credits = credits.chain(&row.split);
    let desired = (is_counted && !row.is_provisional()).then(|| Vec::from_iter(credits.cloned()));
    if row.is_frozen || desired == row.booked {
        return row.save(change);
    }

    let amount = row.line().amount;
    let new = desired
        .iter()
        .flat_map(|new| postings(account, amount, new));
    let old = row.booked.iter();
    let old = old.flat_map(|old| postings(account, amount, old));
    let postings = net(new.chain(old.map(|(name, amount)| (name, -amount))));
    if !postings.is_empty() {
        row.entries += 1;
        let entry = Entry {
            id: format!("bank:{}:{}", row.id, row.entries),
            date: row.line().date,
            description: describe(row),
            currency: account.currency,
            postings,
        };
        insert(change, &entry)?;
    }

    let sign = i64::from(desired.is_some()) - i64::from(row.booked.is_some());
    account.totals.lines = account.totals.lines.saturating_add(sign * amount);
    row.booked = desired;
    row.save(change)
}

fn describe(row: &Row) -> String {
    let purpose = match &row.matched {
        Some(matched) => &matched.description,
        None if row.batch.is_some() => "Replaced by its parts",
        None if row.state == State::Discarded => "Discarded bank line",
        None if row.booked.is_some() => "Match undone",
        None => "",
    };
    let line = row.line();
    let parts = [purpose, line.name.as_deref().unwrap_or(""), &line.text];
    let parts = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty()));
    if parts.is_empty() {
        return "Bank line without text".to_owned();
    }
    parts.join(": ").chars().take(MAX_DESCRIPTION).collect()
}

/// Books an entry of an account that belongs to no line, unless all its amounts are 0.
pub(crate) fn book_account(
    change: &Change<'_>,
    account: &mut Account,
    date: Date,
    description: String,
    postings: impl IntoIterator<Item = (String, i64)>,
) -> Result<(), SqlError> {
    let postings = net(postings);
    if postings.is_empty() {
        return Ok(());
    }

    account.entries += 1;
    let entry = Entry {
        id: format!("bank-account:{}:{}", account.id, account.entries),
        date,
        description,
        currency: account.currency,
        postings,
    };
    insert(change, &entry)
}

/// Decodes a row of `sequence, body`.
pub fn from_row(row: &holdfast_tables::Row<'_>) -> Result<(i64, Entry), SqlError> {
    Ok((row.get(0)?, column(row, 1)?))
}

/// Reads the entries that the ledger has not seen yet, oldest first.
pub fn pending(tables: Reader<'_>, limit: i64) -> Result<Vec<(i64, Entry)>, SqlError> {
    let sql = "SELECT sequence, body FROM bank_entries WHERE NOT is_booked AND error IS NULL
               ORDER BY sequence LIMIT ?1";
    tables.all(sql, [limit], from_row)
}

/// Returns whether any entry still waits for the ledger.
pub fn has_pending_entries(tables: Reader<'_>) -> Result<bool, SqlError> {
    Ok(!pending(tables, 1)?.is_empty())
}
