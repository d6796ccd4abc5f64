//! Accounting reports: the trial balance, the balance sheet and the income statement.

use super::{
    Number,
    booking::{date, shown},
    dated::accounts_on,
    day,
    home_reports::PeriodRequest,
    money::{self, WithCurrency},
    sign::balance,
    tables,
};
use holdfast_api::{Consistency, HandlerResult, Problem, RequestContext, TypedResponse};
use holdfast_ledger_state::{Class, chart, closed_until};
use iso_currency::Currency;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// An account in a report, with its debits and credits up to the report date.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub id: u128,
    pub name: String,
    pub class: Option<Class>,
    pub debits: u128,
    pub credits: u128,
}

/// The accounts of a ledger at a date.
pub(super) struct Books {
    pub lines: Vec<Line>,
    pub ledger: Option<u32>,
    pub closed_until: Option<u32>,
}

/// Reads a ledger's accounts as of the end of a day, by accounting date. Includes closing entries only if
/// `with_closings` is true.
pub(super) async fn books(
    context: &RequestContext<'_>,
    ledger: Option<u32>,
    until: Option<u32>,
    with_closings: bool,
) -> Result<Books, Problem> {
    let accounts = accounts_on(context, ledger.unwrap_or(0), until, with_closings).await?;
    let ledgers: BTreeSet<u32> = accounts.iter().map(|item| item.ledger).collect();
    if ledger.is_none() && ledgers.len() > 1 {
        let reason = format!("`ledger` is required because there are several: {ledgers:?}");
        return Err(Problem::bad_request(reason));
    }
    let metadata = tables(context, Consistency::Linearizable, move |reader| {
        Ok((chart(reader, usize::MAX >> 1)?, closed_until(reader)?))
    });
    let (names, closed_until) = metadata.await?;
    let lines = accounts.iter().map(|account| Line {
        id: account.id,
        name: shown(&names, account.id),
        class: names.get(&account.id).and_then(|named| named.class),
        debits: account.debits_posted,
        credits: account.credits_posted,
    });
    let mut lines: Vec<Line> = lines.collect();
    lines.sort_by(|item, other| (item.class, &item.name).cmp(&(other.class, &other.name)));
    Ok(Books {
        lines,
        ledger: ledger.or(ledgers.first().copied()),
        closed_until,
    })
}

/// A trial balance: all accounts with their balances. Total debits equal total credits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct TrialBalanceReply {
    /// The accounts.
    pub accounts: Vec<TrialBalanceLine>,
    /// The total of all debit balances.
    pub debit: Number,
    /// The total of all credit balances.
    pub credit: Number,
    /// The last day of the most recently closed period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_until: Option<String>,
}

/// An account in a trial balance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrialBalanceLine {
    /// The account name or number.
    pub account: String,
    /// The account type.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub class: Option<Class>,
    /// The debit balance, if debits exceed credits.
    pub debit: Number,
    /// The credit balance, if credits exceed debits.
    pub credit: Number,
}

/// Formats rows as a table with a header. The first column is text, the others are amounts.
fn table<const N: usize>(rows: &[[String; N]]) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..N).map(|column| width(column).unwrap_or(0)).collect();
    let mut text = String::new();
    for row in rows {
        let mut line = format!("{:width$}", row[0], width = widths[0]);
        for (cell, width) in row.iter().zip(&widths).skip(1) {
            write!(line, "  {cell:>width$}").expect("a string takes what is written");
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

pub(super) fn trial_balance_of(books: &Books) -> WithCurrency<TrialBalanceReply> {
    let lines = books
        .lines
        .iter()
        .filter(|line| line.debits != line.credits);
    let accounts = lines.map(|line| TrialBalanceLine {
        account: line.name.clone(),
        class: line.class,
        debit: Number(line.debits.saturating_sub(line.credits)),
        credit: Number(line.credits.saturating_sub(line.debits)),
    });
    let accounts: Vec<TrialBalanceLine> = accounts.collect();
    let sum = |side: fn(&TrialBalanceLine) -> Number| {
        let amounts = accounts.iter().map(|line| side(line).0);
        Number(amounts.fold(0, u128::saturating_add))
    };
    let reply = TrialBalanceReply {
        debit: sum(|line| line.debit),
        credit: sum(|line| line.credit),
        accounts,
        closed_until: books.closed_until.map(date),
    };
    WithCurrency::new(reply, books.ledger)
}

pub(super) fn show_trial_balance(reply: &WithCurrency<TrialBalanceReply>) -> String {
    let currency = reply.unit();
    let reply = &reply.report;
    let mut rows = vec![["account", "debit", "credit"].map(str::to_owned)];
    let amount = |number: Number| {
        if number.is_zero() {
            String::new()
        } else {
            money::format(currency, number)
        }
    };
    rows.extend(reply.accounts.iter().map(|line| {
        [
            line.account.clone(),
            amount(line.debit),
            amount(line.credit),
        ]
    }));
    rows.push([
        "total".to_owned(),
        money::format(currency, reply.debit),
        money::format(currency, reply.credit),
    ]);
    table(&rows)
}

/// The accounts of one type and their total.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Section {
    /// The accounts.
    pub accounts: Vec<SectionLine>,
    /// The total of their amounts.
    pub total: String,
}

/// An account in a section.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SectionLine {
    /// The account name or number.
    pub account: String,
    /// The amount. Negative if the balance is opposite to the normal balance of the account type.
    pub amount: String,
}

impl Section {
    fn of(lines: &[Line], class: Option<Class>) -> Section {
        let section_lines = || {
            lines
                .iter()
                .filter(|line| line.class == class && line.debits != line.credits)
        };
        let accounts = section_lines().map(|line| SectionLine {
            account: line.name.clone(),
            amount: balance(class, line.debits, line.credits),
        });
        let (debits, credits) = totals(section_lines());
        Section {
            accounts: accounts.collect(),
            total: balance(class, debits, credits),
        }
    }

    fn rows(&self, title: &str, currency: Option<Currency>) -> Vec<[String; 2]> {
        let mut rows = vec![[title.to_owned(), String::new()]];
        let lines = self.accounts.iter();
        rows.extend(lines.map(|line| {
            [
                format!("  {}", line.account),
                money::format(currency, &line.amount),
            ]
        }));
        rows.push([
            format!("total {title}"),
            money::format(currency, &self.total),
        ]);
        rows
    }
}

/// Returns the total debits and credits.
fn totals<'l>(lines: impl Iterator<Item = &'l Line>) -> (u128, u128) {
    lines.fold((0, 0), |(debits, credits), line| {
        (
            debits.saturating_add(line.debits),
            credits.saturating_add(line.credits),
        )
    })
}

/// A balance sheet. Assets equal the sum of all other sections.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BalanceSheetReply {
    /// Assets.
    pub assets: Section,
    /// Liabilities.
    pub liabilities: Section,
    /// Equity.
    pub equity: Section,
    /// The net income of periods that have not been closed to equity.
    pub earnings: String,
    /// Accounts without a type.
    pub others: Section,
}

pub(super) fn balance_sheet_of(
    Books { lines, ledger, .. }: &Books,
) -> WithCurrency<BalanceSheetReply> {
    let is_earned = |line: &&Line| matches!(line.class, Some(Class::Income | Class::Expense));
    let (debits, credits) = totals(lines.iter().filter(is_earned));
    let reply = BalanceSheetReply {
        assets: Section::of(lines, Some(Class::Asset)),
        liabilities: Section::of(lines, Some(Class::Liability)),
        equity: Section::of(lines, Some(Class::Equity)),
        earnings: balance(None, debits, credits),
        others: Section::of(lines, None),
    };
    WithCurrency::new(reply, *ledger)
}

pub(super) fn show_balance_sheet(reply: &WithCurrency<BalanceSheetReply>) -> String {
    let currency = reply.unit();
    let reply = &reply.report;
    let mut rows = reply.assets.rows("assets", currency);
    rows.extend(reply.liabilities.rows("liabilities", currency));
    rows.extend(reply.equity.rows("equity", currency));
    rows.push([
        "earnings".to_owned(),
        money::format(currency, &reply.earnings),
    ]);
    if !reply.others.accounts.is_empty() {
        rows.extend(reply.others.rows("accounts without a type", currency));
    }
    table(&rows)
}

/// An income statement.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct IncomeReply {
    /// The income.
    pub income: Section,
    /// The expenses.
    pub expenses: Section,
    /// The net income: income minus expenses.
    pub net: String,
    /// Accounts without a type. They are excluded from the net income.
    pub others: Section,
}

/// Returns the day before the period of a request, and its last day.
pub(super) fn income_period(
    request: &PeriodRequest,
) -> Result<(Option<u32>, Option<u32>), Problem> {
    let from = day("from", request.from.as_deref())?;
    let until = day("until", request.until.as_deref())?;
    if from.zip(until).is_some_and(|(from, until)| from > until) {
        return Err(Problem::bad_request("`from` must not be after `until`"));
    }
    // Nothing can be booked before day 0.
    Ok((from.and_then(|from| from.checked_sub(1)), until))
}

/// Computes the income statement of one ledger.
pub(super) async fn ledger_income(
    context: RequestContext<'_>,
    request: PeriodRequest,
) -> HandlerResult<WithCurrency<IncomeReply>> {
    let (before, until) = income_period(&request)?;
    let mut period = books(&context, request.ledger, until, false).await?;
    if before.is_some() {
        let before = books(&context, request.ledger, before, false).await?.lines;
        let before = before.into_iter().map(|line| (line.id, line));
        let before: BTreeMap<u128, Line> = before.collect();
        for line in &mut period.lines {
            if let Some(old) = before.get(&line.id) {
                line.debits = line.debits.saturating_sub(old.debits);
                line.credits = line.credits.saturating_sub(old.credits);
            }
        }
    }
    Ok(TypedResponse::from(income_of(&period)))
}

pub(super) fn income_of(Books { lines, ledger, .. }: &Books) -> WithCurrency<IncomeReply> {
    let income = Some(Class::Income);
    let expenses = Some(Class::Expense);
    let is_earned = |line: &&Line| line.class == income || line.class == expenses;
    let (debits, credits) = totals(lines.iter().filter(is_earned));
    let reply = IncomeReply {
        income: Section::of(lines, income),
        expenses: Section::of(lines, expenses),
        net: balance(None, debits, credits),
        others: Section::of(lines, None),
    };
    WithCurrency::new(reply, *ledger)
}

pub(super) fn show_income(reply: &WithCurrency<IncomeReply>) -> String {
    let currency = reply.unit();
    let reply = &reply.report;
    let mut rows = reply.income.rows("income", currency);
    rows.extend(reply.expenses.rows("expenses", currency));
    rows.push(["net income".to_owned(), money::format(currency, &reply.net)]);
    if !reply.others.accounts.is_empty() {
        rows.extend(reply.others.rows("accounts without a type", currency));
    }
    table(&rows)
}
