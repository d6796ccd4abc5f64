//! The report that ties the statements, the ledger, invoices and payouts together.

use super::{EmptyRequest, Parts, READ_ERRORS, READS};
use crate::Books;
use holdfast_api::{
    Backend, Consistency, HandlerResult, Problem, RequestContext, operations, show::counted,
    table::Operation,
};
use holdfast_bank_state::{
    account::{self, Account, Totals},
    entries::has_pending_entries,
    line::State,
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{Reader, SqlError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time for which a report waits for the ledger to catch up.
const BOOKING_TIMEOUT: Duration = Duration::from_secs(10);

/// The comparison of the ledger with the records that it must agree with.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BankReconciliation {
    /// Whether all comparisons agree, no statement is missing, and no line may be a duplicate.
    pub agrees: bool,
    /// The statements of each bank account.
    pub accounts: Vec<BankStatements>,
    /// The comparisons.
    pub balances: Vec<BankComparison>,
}

/// A summary of a bank account's statements.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BankStatements {
    /// The account's id.
    pub account: String,
    /// The currency.
    pub currency: Currency,
    /// The date of the latest closing balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<Date>,
    /// The latest closing balance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closing: Option<Number>,
    /// The change in the balance that no line explains. It is 0 unless a statement is missing or a line is counted twice.
    pub gap: Number,
    /// The number of lines that wait for review.
    pub open_lines: u32,
    /// The number of those lines that may be duplicates, and are not booked.
    pub possible_duplicates: u32,
}

/// The balance of a ledger account, and the balance that other records imply. Both are debits minus credits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BankComparison {
    /// The ledger account.
    pub ledger_account: String,
    /// The currency.
    pub currency: Currency,
    /// The balance in the ledger.
    pub ledger: Number,
    /// The records that it is compared with.
    pub source: String,
    /// The balance according to those records.
    pub expected: Number,
    /// Whether those records could not all be read. The balance then does not count as agreeing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_incomplete: bool,
}

impl BankComparison {
    pub(super) fn agrees(&self) -> bool {
        self.ledger == self.expected && !self.is_incomplete
    }
}

/// The balances of an account according to the tables.
struct Summary {
    account: Account,
    totals: Totals,
    /// The latest closing balance plus the later lines.
    balance: i64,
    suspense: i64,
    open_lines: u32,
    possible_duplicates: u32,
}

fn summarise(tables: Reader<'_>, account: Account) -> Result<Summary, SqlError> {
    let totals = account.covered_totals(tables)?;
    let balance = match totals.closing {
        Some(closing) => {
            let later = account.sum(tables, closing.date.number() + 1, i64::MAX)?;
            closing.amount.saturating_add(later)
        }
        None => totals.lines + account.booked_opening.map_or(0, |(_, amount)| amount),
    };
    let sql = "SELECT ifnull(-sum(amount * is_booked), 0), count(*), ifnull(sum(state = ?4), 0)
               FROM bank_lines INDEXED BY bank_lines_by_state WHERE state IN (?2, ?3, ?4) AND account = ?1";
    let values = [
        account.row_id,
        State::Unmatched as i64,
        State::Contradictory as i64,
        State::PossibleDuplicate as i64,
    ];
    let (suspense, open_lines, possible_duplicates) =
        tables.one(sql, values, |row| row.try_into())?;
    Ok(Summary {
        account,
        totals,
        balance,
        suspense,
        open_lines,
        possible_duplicates,
    })
}

/// Waits until the ledger has seen all entries. A timeout is not an error: the balances then differ.
pub async fn wait_until_booked(backend: &Backend) -> Result<(), Problem> {
    let wait = async {
        let mut changed = backend.tables.changed();
        let mut consistency = Consistency::Linearizable;
        while backend
            .read_tables(consistency, has_pending_entries)
            .await?
            && changed.changed().await.is_ok()
        {
            consistency = Consistency::Stale;
        }
        Ok(())
    };
    let waited = backend.host.timeout(BOOKING_TIMEOUT, wait).await;
    waited.unwrap_or(Ok(()))
}

async fn compare(
    books: &dyn Books,
    position: crate::Position,
    is_incomplete: bool,
) -> Result<BankComparison, Problem> {
    let currency = position.currency;
    Ok(BankComparison {
        ledger: currency.major(books.balance(&position.account).await?),
        ledger_account: position.account,
        currency,
        source: position.source.to_owned(),
        expected: currency.major(position.amount),
        is_incomplete,
    })
}

async fn reconcile(
    context: RequestContext<'_>,
    _: EmptyRequest,
) -> HandlerResult<BankReconciliation> {
    let books = Parts::of(context.parts).books()?;
    Ok(reconciliation(context.backend, books).await?.into())
}

pub(super) async fn reconciliation(
    backend: &Backend,
    books: &dyn Books,
) -> Result<BankReconciliation, Problem> {
    wait_until_booked(backend).await?;
    let summaries = backend.read_tables(Consistency::Stale, |tables| {
        let accounts = account::all(tables)?.into_iter();
        accounts.map(|account| summarise(tables, account)).collect()
    });
    let summaries: Vec<Summary> = summaries.await?;

    let mut accounts = Vec::new();
    let mut positions = Vec::new();
    for summary in summaries {
        let currency = summary.account.currency;
        let position = |account, source, amount| crate::Position {
            account,
            source,
            currency,
            amount,
        };
        positions.extend([
            position(
                summary.account.ledger_account(),
                "statements",
                summary.balance,
            ),
            position(
                summary.account.suspense_account(),
                "lines in review",
                summary.suspense,
            ),
        ]);
        let closing = summary.totals.closing;
        accounts.push(BankStatements {
            account: summary.account.id,
            currency,
            date: closing.map(|closing| closing.date),
            closing: closing.map(|closing| currency.major(closing.amount)),
            gap: currency.major(summary.totals.gap()),
            open_lines: summary.open_lines,
            possible_duplicates: summary.possible_duplicates,
        });
    }

    // Reading the provider may pay invoices, so it comes before their positions.
    let provider = books.provider_positions().await?;
    // Several records may share a ledger account.
    for position in books.positions().await? {
        match positions
            .iter_mut()
            .find(|known| known.account == position.account)
        {
            Some(known) => known.amount = known.amount.saturating_add(position.amount),
            None => positions.push(position),
        }
    }
    let mut balances = Vec::new();
    for position in positions {
        balances.push(compare(books, position, false).await?);
    }
    for position in provider.positions {
        balances.push(compare(books, position, provider.is_incomplete).await?);
    }

    let is_complete =
        |account: &BankStatements| account.gap == Number::ZERO && account.possible_duplicates == 0;
    let agrees = accounts.iter().all(is_complete) && balances.iter().all(BankComparison::agrees);
    Ok(BankReconciliation {
        agrees,
        accounts,
        balances,
    })
}

impl BankReconciliation {
    fn show(&self) -> String {
        let mut lines = Vec::new();
        for account in &self.accounts {
            let id = &account.account;
            let currency = account.currency;
            let mut line = match account.closing.zip(account.date) {
                Some((closing, date)) => format!("{id}: {closing} {currency} on {date}"),
                None => format!("{id}: no statement has given a balance"),
            };
            line += &format!(", {} to review", counted(account.open_lines, "line"));
            if account.possible_duplicates > 0 {
                line += &format!(
                    ", {} of them possible duplicates",
                    account.possible_duplicates
                );
            }
            if account.gap != Number::ZERO {
                line += &format!(
                    ", a gap of {} {currency} between the statements",
                    account.gap
                );
            }
            lines.push(line);
        }

        let names = self.balances.iter().map(|row| row.ledger_account.len());
        let width = names.max().unwrap_or(0);
        for row in &self.balances {
            let verdict = if row.is_incomplete {
                format!("cannot be compared with {}", row.source)
            } else if row.agrees() {
                format!("agrees with {}", row.source)
            } else {
                format!("differs from {}: {}", row.source, row.expected)
            };
            let name = &row.ledger_account;
            let ledger = row.ledger.to_string();
            lines.push(format!(
                "{name:width$}  {ledger:>15} {}  {verdict}",
                row.currency
            ));
        }
        lines.iter().map(|line| format!("{line}\n")).collect()
    }
}

operations! {
    /// Reconciles the ledger.
    Reconcile: EmptyRequest => BankReconciliation, at "/v1/bank/reconciliation", by reconcile,
        Operation::read::<Self>(
            "bankReconcile",
            READS,
            "Compare the ledger with statements, invoices and payouts; the command fails if they differ",
            "The comparison.",
        )
        .with_errors(READ_ERRORS)
        .verb("reconcile", &[]),
        show: BankReconciliation::show,
        fault: |reply| (!reply.agrees).then(|| "the books do not agree".to_owned());
}
