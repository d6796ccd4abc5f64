//! The operations of the reports, which cover one ledger or, in the home currency, all.

use super::{
    READ_ERRORS, READS, day,
    money::WithCurrency,
    reports::{
        BalanceSheetReply, Books, IncomeReply, TrialBalanceReply, balance_sheet_of, books,
        income_of, income_period, ledger_income, show_balance_sheet, show_income,
        show_trial_balance, trial_balance_of,
    },
    translation::home_books,
};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind, RequestContext, TypedResponse, operations,
    table::Operation,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A missing rate is a `wrong-status` problem.
const ERRORS: &[&[ProblemKind]] = &[READ_ERRORS[0], READ_ERRORS[1], &[ProblemKind::WrongStatus]];

/// A request for a report as of a date.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BalancesRequest {
    /// The last date to include, such as 2027-01-31. By default, all booked transactions are included.
    #[serde(skip_serializing_if = "Option::is_none")]
    date: Option<String>,
    /// The ledger, such as a currency. Optional if there is only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    ledger: Option<u32>,
    /// Reports all currencies together, in the home currency.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    home: bool,
}

/// A request for the income statement of a period.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PeriodRequest {
    /// The first date to include, such as 2027-01-01.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) from: Option<String>,
    /// The last date to include, such as 2027-01-31.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<String>,
    /// The ledger, such as a currency. Optional if there is only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ledger: Option<u32>,
    /// Reports all currencies together, in the home currency.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    home: bool,
}

operations! {
    /// Reads the trial balance.
    TrialBalance: BalancesRequest => WithCurrency<TrialBalanceReply>, at "/v1/ledger/trial-balance",
        by |context, request| balances(context, request, trial_balance_of),
        Operation::read::<Self>("ledgerTrialBalance", READS, "Show the trial balance", "The trial balance.")
            .with_errors(ERRORS)
            .verb("trial-balance", &[]),
        show: show_trial_balance;

    /// Reads the balance sheet.
    BalanceSheet: BalancesRequest => WithCurrency<BalanceSheetReply>, at "/v1/ledger/balance-sheet",
        by |context, request| balances(context, request, balance_sheet_of),
        Operation::read::<Self>("ledgerBalanceSheet", READS, "Show the balance sheet", "The balance sheet.")
            .with_errors(ERRORS)
            .verb("balance-sheet", &[]),
        show: show_balance_sheet;

    /// Reads the income statement.
    Income: PeriodRequest => WithCurrency<IncomeReply>, at "/v1/ledger/income-statement", by income,
        Operation::read::<Self>("ledgerIncomeStatement", READS, "Show the income statement for a period", "The income statement.")
            .with_errors(ERRORS)
            .verb("income-statement", &[]),
        show: show_income;
}

fn check_no_ledger(ledger: Option<u32>) -> Result<(), Problem> {
    if ledger.is_some() {
        let detail = "`home` covers all ledgers, so it cannot be combined with `ledger`";
        return Err(Problem::bad_request(detail));
    }
    Ok(())
}

async fn balances<T>(
    context: RequestContext<'_>,
    BalancesRequest { date, ledger, home }: BalancesRequest,
    report: fn(&Books) -> T,
) -> HandlerResult<T> {
    if home {
        check_no_ledger(ledger)?;
    }
    let until = day("date", date.as_deref())?;
    let books = if home {
        home_books(&context, until, true).await?
    } else {
        books(&context, ledger, until, true).await?
    };
    Ok(TypedResponse::from(report(&books)))
}

async fn income(
    context: RequestContext<'_>,
    request: PeriodRequest,
) -> HandlerResult<WithCurrency<IncomeReply>> {
    if !request.home {
        return ledger_income(context, request).await;
    }
    check_no_ledger(request.ledger)?;

    let (before, until) = income_period(&request)?;
    let mut books = home_books(&context, until, false).await?;
    if before.is_some() {
        let before = home_books(&context, before, false).await?.lines;
        let before = BTreeMap::from_iter(before.into_iter().map(|line| (line.id, line)));
        for line in &mut books.lines {
            // A value can shrink, so the earlier one is added to the opposite side.
            if let Some(old) = before.get(&line.id) {
                line.debits = line.debits.saturating_add(old.credits);
                line.credits = line.credits.saturating_add(old.debits);
            }
        }
    }
    Ok(TypedResponse::from(income_of(&books)))
}
