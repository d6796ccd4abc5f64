//! Closes an accounting period, after a check for unfinished work.

use super::{
    AccountName, WRITE_ERRORS, WRITES,
    account_name::id,
    accounts::unknown,
    booking::{self, Side, date, description_problem, number_of, sum, transfer_problem},
    dated::accounts_on,
    day, first_code, money, read,
    reports::{Books, Line, books},
    status::transfer_exists,
    tables,
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, operations,
    table::{Operation, Reply},
};
use holdfast_host::BoxFuture;
use holdfast_ledger::{Account, TransferStatus};
use holdfast_ledger_state::{
    Class, Command, DAY, Description, Journal, JournalError, chart, closed_until, names,
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// Maximum number of attempts to book a period's closing entry.
const MAX_ENDINGS: u32 = 100;
/// The time for which a request that closes the books in any case waits for the checks. Clients give up after 8 seconds.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(3);
/// The accounts that hold money which has left one place and has not arrived at the other.
const TRANSIT_PREFIX: &str = "assets:in-transit:";

/// Describes, in one sentence each, the work that other services have not finished for the days up to the given one.
pub struct PeriodChecks(pub Box<Check>);

type Check = dyn Fn(u32) -> BoxFuture<'static, Result<Vec<String>, Problem>> + Send + Sync;

/// A request to close the books.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseRequest {
    /// The last day of the period, such as 2026-12-31.
    pub date: String,
    /// The equity account that receives the income and expenses of the period, such as `equity:retained earnings`. If
    /// omitted, no closing entry is booked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub into: Option<AccountName>,
}

/// A closed period.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CloseReply {
    /// The last closed day.
    #[schemars(extend("format" = "date"))]
    pub closed_until: String,
    /// The closing entry. Absent if the income and expense accounts were already closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<String>,
}

/// A request to close the books if nothing in the period is unfinished.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClosePeriodRequest {
    /// The last day of the period, such as 2026-12-31.
    date: String,
    /// The equity account that receives the income and expenses of the period, such as `equity:retained earnings`. If
    /// omitted, no closing entry is booked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    into: Option<AccountName>,
    /// Close the books although the checks list unfinished work.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    force: bool,
}

/// A closed period.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CloseReply")]
pub struct ClosedPeriod {
    #[serde(flatten)]
    period: CloseReply,
    /// The work that was unfinished when the period was closed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

operations! {
    /// Closes the books through a date, unless the checks list unfinished work.
    ClosePeriod: ClosePeriodRequest => ClosedPeriod, at "/v1/ledger/periods/{date}/close", by close_period,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerClosePeriod",
            WRITES,
            "Check a period for unfinished work, and permanently close the books through its last day",
            Reply::json::<ClosedPeriod>("The books are closed."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The equity account that receives the net income, and whether to ignore the checks.")
        .verb("close-period", &[]);

    /// Closes the books through a date, and returns unfinished work as warnings.
    CloseAndWarn: CloseRequest => ClosedPeriod, at "/v1/ledger/periods/{date}", by close_and_warn,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerClose",
            WRITES,
            "Permanently close the books through a date, and list unfinished work as warnings",
            Reply::json::<ClosedPeriod>("The books are closed."),
        )
        .taking(&[])
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The equity account that receives the net income of the period.")
        .verb("close", &[]);
}

/// A valid request to close the books.
struct Period {
    last: u32,
    /// The account that receives the income and expenses.
    equity: Option<Account>,
}

impl Period {
    async fn of(
        context: &RequestContext<'_>,
        last_day: &str,
        into: Option<&AccountName>,
    ) -> Result<Period, Problem> {
        let last = day("date", Some(last_day))?.expect("a date was given");
        let equity = match into {
            Some(name) => Some(equity_account(context, name).await?),
            None => None,
        };
        let today = context.backend.host.unix_time().as_nanos() / DAY;
        if u64::from(last) >= today {
            return Err(description_problem(last_day, &JournalError::NotOver));
        }
        Ok(Period { last, equity })
    }

    /// Describes the unfinished work of the period.
    async fn check(&self, context: &RequestContext<'_>) -> Result<Vec<String>, Problem> {
        // The other services first wait until the ledger has their entries.
        let mut findings = match context.parts.get::<PeriodChecks>() {
            Some(checks) => checks.0(self.last).await?,
            None => Vec::new(),
        };

        let accounts = accounts_on(context, 0, Some(self.last), true).await?;
        let names = tables(context, Consistency::Linearizable, |reader| {
            chart(reader, usize::MAX >> 1)
        });
        let names = names.await?;
        for account in accounts {
            let debits = account.debits_posted;
            let credits = account.credits_posted;
            if let Some(named) = names.get(&account.id)
                && named.name.starts_with(TRANSIT_PREFIX)
                && debits != credits
            {
                let amount = debits.wrapping_sub(credits).cast_signed();
                let amount = money::format(money::currency(account.ledger), amount);
                findings.push(format!("{amount} are in transit on {}", named.name));
            }
        }
        Ok(findings)
    }

    /// Like [`check`](Self::check), but a check that fails or takes long is only a warning itself.
    async fn warnings(&self, context: &RequestContext<'_>) -> Vec<String> {
        let host = &context.backend.host;
        let reason = match host
            .timeout(WARNINGS_TIMEOUT, Box::pin(self.check(context)))
            .await
        {
            Ok(Ok(findings)) => return findings,
            Ok(Err(problem)) => problem.detail,
            Err(_) => "they timed out".to_owned(),
        };
        vec![format!("the checks did not finish: {reason}")]
    }

    async fn close(&self, context: &RequestContext<'_>) -> Result<CloseReply, Problem> {
        let last = self.last;
        let closed = tables(context, Consistency::Linearizable, closed_until).await?;
        // The closing entry of a later period already covers this period's income.
        let equity = self
            .equity
            .filter(|_| closed.is_none_or(|closed| closed <= last));

        // Book the closing entry first, so that a rejection leaves the books open, and again afterwards for concurrent
        // bookings.
        let mut transaction = None;
        if let Some(equity) = equity {
            transaction = end_period(context, last, equity.id, equity.ledger).await?;
        }
        let command = Command::Close { day: last };
        let closed = context.propose_part::<Journal>(&command).await?.outcome;
        let closed = closed.map_err(|rejection| description_problem(&date(last), &rejection))?;
        if let Some(equity) = equity {
            let rest = end_period(context, last, equity.id, equity.ledger).await?;
            transaction = rest.or(transaction);
        }
        Ok(CloseReply {
            closed_until: date(closed.unwrap_or(last)),
            transaction,
        })
    }
}

async fn equity_account(
    context: &RequestContext<'_>,
    name: &AccountName,
) -> Result<Account, Problem> {
    let id = id(context, name).await?;
    let found = read(context, Consistency::Linearizable, move |ledger| {
        ledger.lookup_accounts(&[id])
    });
    let account = *found.await?.first().ok_or_else(|| unknown(name))?;

    let named = tables(context, Consistency::Linearizable, move |reader| {
        names(reader, [id])
    });
    let class = named.await?.remove(&id).and_then(|named| named.class);
    if class != Some(Class::Equity) {
        let reason = format!("`into` must be an equity account, and `{name}` is not");
        return Err(Problem::bad_request(reason));
    }
    Ok(account)
}

async fn close_period(
    context: RequestContext<'_>,
    request: ClosePeriodRequest,
) -> HandlerResult<ClosedPeriod> {
    let period = Period::of(&context, &request.date, request.into.as_ref()).await?;
    let closed = tables(&context, Consistency::Linearizable, closed_until).await?;
    // A retry of a request that has succeeded must not fail because of what has happened since.
    let is_closed = closed.is_some_and(|closed| closed >= period.last);

    let warnings = if request.force || is_closed {
        period.warnings(&context).await
    } else {
        let findings = period.check(&context).await?;
        if !findings.is_empty() {
            let detail = format!(
                "the books stay open. Resolve the following, or close them with `force`:\n- {}",
                findings.join("\n- ")
            );
            return Err(Problem::new(P::WrongStatus, detail));
        }
        findings
    };
    let period = period.close(&context).await?;
    Ok(ClosedPeriod { period, warnings }.into())
}

async fn close_and_warn(
    context: RequestContext<'_>,
    CloseRequest { date, into }: CloseRequest,
) -> HandlerResult<ClosedPeriod> {
    let force = true;
    close_period(context, ClosePeriodRequest { date, into, force }).await
}

/// Books a closing entry that moves income and expense balances to an equity account. Returns the id of the last such
/// entry, if there was anything to move.
async fn end_period(
    context: &RequestContext<'_>,
    last: u32,
    equity: u128,
    ledger: u32,
) -> Result<Option<String>, Problem> {
    let mut known = None;
    for attempt in 1..=MAX_ENDINGS {
        let Books { lines, .. } = books(context, Some(ledger), Some(last), true).await?;
        let [debits, credits] = ending(&lines, equity, ledger);
        if debits.is_empty() {
            return Ok(known);
        }
        let name = match attempt {
            1 => format!("{}/{ledger}/end", date(last)),
            attempt => format!("{}/{ledger}/end/{attempt}", date(last)),
        };
        let description = Description {
            id: number_of(&name),
            name: name.clone(),
            day: Some(last),
            text: format!("Income and expenses until {}", date(last)),
            notes: BTreeMap::new(),
            ends_period: true,
        };
        let transfers = booking::transfers(description.id, first_code(), &debits, &credits);
        let transfers = transfers.expect("the account of equity makes both sides equal");
        match booking::book(context, description, transfers).await? {
            Ok(true) => return Ok(Some(name)),
            // A concurrent request booked it, or it has since been reversed.
            Ok(false) => known = Some(name),
            // This id was rejected earlier, or was booked with different balances.
            Err(cause) if cause.status == TransferStatus::IdAlreadyFailed => {}
            Err(cause) if transfer_exists(cause.status) => {}
            Err(cause) => return Err(transfer_problem(context, &name, &cause).await),
        }
    }
    let reason = format!(
        "could not book the closing entry for {} after {MAX_ENDINGS} attempts",
        date(last)
    );
    Err(Problem::new(P::WrongStatus, reason))
}

/// Returns the debits and credits that zero the income and expense accounts. `equity` receives the difference.
fn ending(lines: &[Line], equity: u128, ledger: u32) -> [Vec<Side>; 2] {
    let side = |account, amount| Side {
        account,
        ledger,
        amount,
    };
    let is_earned = |line: &&Line| matches!(line.class, Some(Class::Income | Class::Expense));
    let earned_lines = || lines.iter().filter(is_earned);
    let debits = earned_lines().map(|line| side(line.id, line.credits.saturating_sub(line.debits)));
    let credits =
        earned_lines().map(|line| side(line.id, line.debits.saturating_sub(line.credits)));
    let mut debits: Vec<_> = debits.collect();
    let mut credits: Vec<_> = credits.collect();
    let debit = sum(&debits);
    let credit = sum(&credits);
    debits.push(side(equity, credit.saturating_sub(debit)));
    credits.push(side(equity, debit.saturating_sub(credit)));
    debits.retain(|side| side.amount > 0);
    credits.retain(|side| side.amount > 0);
    [debits, credits]
}
