//! The operations of the reports, which cover one ledger or, in the home currency, all.

use super::{
    READ_ERRORS, READS, day,
    money::WithCurrency,
    reports::{
        BalanceSheetReply, BalanceSheetReport, Books, IncomeReply, IncomeReport, IncomeRequest,
        ReportRequest, TrialBalanceReply, TrialBalanceReport, balance_sheet_of, income_of,
        income_period, trial_balance_of,
    },
    translation::home_books,
};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind, RequestContext, Typed, TypedResponse, operations,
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
    from: Option<String>,
    /// The last date to include, such as 2027-01-31.
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
    /// The ledger, such as a currency. Optional if there is only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    ledger: Option<u32>,
    /// Reports all currencies together, in the home currency.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    home: bool,
}

operations! {
    /// [`TrialBalanceReport`], or the same in the home currency.
    AnyTrialBalance: BalancesRequest => WithCurrency<TrialBalanceReply>, at TrialBalanceReport::PATH,
        by |context, request| balances::<TrialBalanceReport>(context, request, trial_balance_of),
        Operation::read::<Self>("ledgerTrialBalance", READS, "Show the trial balance", "The trial balance.")
            .with_errors(ERRORS)
            .verb("trial-balance", &[]),
        show: TrialBalanceReport::show;

    /// [`BalanceSheetReport`], or the same in the home currency.
    AnyBalanceSheet: BalancesRequest => WithCurrency<BalanceSheetReply>, at BalanceSheetReport::PATH,
        by |context, request| balances::<BalanceSheetReport>(context, request, balance_sheet_of),
        Operation::read::<Self>("ledgerBalanceSheet", READS, "Show the balance sheet", "The balance sheet.")
            .with_errors(ERRORS)
            .verb("balance-sheet", &[]),
        show: BalanceSheetReport::show;

    /// [`IncomeReport`], or the same in the home currency.
    AnyIncome: PeriodRequest => WithCurrency<IncomeReply>, at IncomeReport::PATH, by income,
        Operation::read::<Self>("ledgerIncomeStatement", READS, "Show the income statement for a period", "The income statement.")
            .with_errors(ERRORS)
            .verb("income-statement", &[]),
        show: IncomeReport::show;
}

fn check_no_ledger(ledger: Option<u32>) -> Result<(), Problem> {
    ledger.map_or(Ok(()), |_| {
        let detail = "`home` covers all ledgers, so it cannot be combined with `ledger`";
        Err(Problem::bad_request(detail))
    })
}

async fn balances<T: Typed<Request = ReportRequest>>(
    context: RequestContext<'_>,
    BalancesRequest { date, ledger, home }: BalancesRequest,
    report: fn(&Books) -> T::Reply,
) -> HandlerResult<T::Reply> {
    if !home {
        return T::carry_out(context, ReportRequest { date, ledger }).await;
    }
    check_no_ledger(ledger)?;
    let books = home_books(&context, day("date", date.as_deref())?, true).await?;
    Ok(TypedResponse::from(report(&books)))
}

async fn income(
    context: RequestContext<'_>,
    request: PeriodRequest,
) -> HandlerResult<WithCurrency<IncomeReply>> {
    let period = IncomeRequest {
        from: request.from,
        until: request.until,
        ledger: request.ledger,
    };
    if !request.home {
        return IncomeReport::carry_out(context, period).await;
    }
    check_no_ledger(period.ledger)?;

    let (before, until) = income_period(&period)?;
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
