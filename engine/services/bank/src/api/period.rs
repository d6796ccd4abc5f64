//! Lists the work that should be finished before an accounting period is closed.

use super::reconcile::reconciliation;
use crate::Books;
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_bank_state::{
    account::{self, Account},
    line::State,
};
use holdfast_money::Number;
use holdfast_tables::{Reader, SqlError};

/// The number of waiting lines that are listed for each account.
const MAX_LINES: usize = 20;

/// Describes the lines in review and the missing statements up to a day, and every difference that `reconcile` finds.
pub async fn unfinished(
    backend: &Backend,
    books: &dyn Books,
    last_day: u32,
) -> Result<Vec<String>, Problem> {
    let comparison = reconciliation(backend, books).await?;
    let findings = backend.read_tables(Consistency::Stale, move |tables| {
        let mut findings = Vec::new();
        for account in account::all(tables)? {
            findings.extend(waiting_lines(tables, &account, last_day.into())?);
            findings.extend(missing_statement(tables, &account, last_day.into())?);
        }
        Ok(findings)
    });
    let mut findings = findings.await?;

    let gaps = comparison
        .accounts
        .iter()
        .filter(|row| row.gap != Number::ZERO);
    findings.extend(gaps.map(|row| {
        format!(
            "the statements of bank account `{}` have a gap of {} {}",
            row.account, row.gap, row.currency
        )
    }));
    let differences = comparison.balances.iter().filter(|row| !row.agrees());
    findings.extend(differences.map(|row| {
        if row.is_incomplete {
            return format!(
                "{} cannot be compared with {}",
                row.ledger_account, row.source
            );
        }
        format!(
            "{} has {} {}, and differs from {}: {}",
            row.ledger_account, row.ledger, row.currency, row.source, row.expected
        )
    }));
    Ok(findings)
}

fn waiting_lines(
    tables: Reader<'_>,
    account: &Account,
    last_day: i64,
) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT id, date(day * 86400, 'unixepoch'), amount, count(*) OVER ()
               FROM bank_lines INDEXED BY bank_lines_by_state
               WHERE state IN (?4, ?5, ?6) AND account = ?1 AND day <= ?2 ORDER BY day, place LIMIT ?3";
    let values = [
        account.row_id,
        last_day,
        MAX_LINES as i64,
        State::Unmatched as i64,
        State::Contradictory as i64,
        State::PossibleDuplicate as i64,
    ];
    let lines: Vec<(String, String, i64, i64)> = tables.all(sql, values, |row| row.try_into())?;
    let omitted = lines
        .first()
        .map_or(0, |(.., count)| count - lines.len() as i64);

    let name = &account.id;
    let currency = account.currency;
    let mut findings = Vec::from_iter(lines.iter().map(|(id, date, amount, _)| {
        let amount = currency.major(*amount);
        format!(
            "line {id} of bank account `{name}` waits for review: {amount} {currency} on {date}"
        )
    }));
    if omitted > 0 {
        findings.push(format!(
            "{omitted} more lines of bank account `{name}` wait for review"
        ));
    }
    Ok(findings)
}

/// A statement without balances shows only that the days up to its last line are known.
fn missing_statement(
    tables: Reader<'_>,
    account: &Account,
    last_day: i64,
) -> Result<Option<String>, SqlError> {
    let sql = "SELECT max(day) FROM bank_lines WHERE account = ?1 AND is_booked";
    let last_line: Option<i64> = tables.one(sql, [account.row_id], |row| row.get(0))?;
    let last_balance = account.totals.closing.map(|closing| closing.date.number());

    let name = &account.id;
    Ok(match last_line.max(last_balance) {
        None => Some(format!("bank account `{name}` has no statement")),
        Some(day) if day < last_day => Some(format!(
            "no statement of bank account `{name}` covers the last {} days of the period",
            last_day - day
        )),
        Some(_) => None,
    })
}
