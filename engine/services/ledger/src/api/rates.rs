//! The home currency and its exchange rates.

use super::{READ_ERRORS, READS, WRITE_ERRORS, WRITES, ledger, tables};
use holdfast_api::{
    Consistency, HandlerResult, Problem, RequestContext, TypedResponse, list_request, operations,
    page::{Page, Position},
    table::{Operation, Reply},
};
use holdfast_ledger_state::{
    Periods,
    rates::{self, RateCommand, Rates},
};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::Reader;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The default and maximum page size.
const PAGE: usize = 1_000;

/// The currency in which the company reports.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LedgerHomeCurrency")]
pub struct HomeCurrency {
    /// The currency, if it is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    currency: Option<Currency>,
}

/// A request to read the home currency.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "LedgerHomeCurrencyRequest")]
pub struct HomeCurrencyRequest {
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    consistency: Consistency,
}

/// A request to set the home currency.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "LedgerSetHomeCurrencyRequest")]
pub struct SetHomeCurrencyRequest {
    /// The currency, such as EUR.
    currency: Currency,
}

/// An exchange rate. It applies from its date until the next rate, for at most 31 further days.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LedgerRate")]
pub struct RateReply {
    /// The foreign currency.
    currency: Currency,
    /// The first day of the rate.
    date: Date,
    /// The units of the home currency for one unit of the foreign currency.
    rate: Number,
}

/// A request to set an exchange rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "LedgerSetRateRequest")]
pub struct SetRateRequest {
    /// The foreign currency, such as USD.
    currency: Currency,
    /// The first day of the rate.
    date: Date,
    /// The units of the home currency for one unit of the foreign currency, such as 0.92.
    rate: Number,
    /// Accepts a rate that changes the reports of a closed period.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    restate: bool,
}

/// A request to delete an exchange rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "LedgerDeleteRateRequest")]
pub struct DeleteRateRequest {
    /// The foreign currency, such as USD.
    currency: Currency,
    /// The first day of the rate.
    date: Date,
    /// Accepts that the reports of a closed period change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    restate: bool,
}

list_request! {
    /// A request to list exchange rates.
    pub struct RatesRequest {
        /// The foreign currency to filter by.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub currency: Option<Currency>,
    }
}

/// A cursor: the last rate of a page.
#[derive(Serialize, Deserialize)]
struct After(Currency, Date);

impl Position for After {
    const LIST: u8 = 55;
}

operations! {
    /// Reads the home currency.
    GetHomeCurrency: HomeCurrencyRequest => HomeCurrency, at "/v1/ledger/home-currency", by get_home,
        Operation::read::<Self>("ledgerHomeCurrency", READS, "Show the home currency", "The home currency.")
            .with_errors(READ_ERRORS)
            .verb("home-currency", &[]),
        show: show_home;

    /// Sets the home currency.
    SetHomeCurrency: SetHomeCurrencyRequest => HomeCurrency, at GetHomeCurrency::PATH, by set_home,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerSetHomeCurrency",
            WRITES,
            "Set the currency of exchange differences and of reports with `home`",
            Reply::json::<HomeCurrency>("The home currency."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The currency.")
        .verb("set-home-currency", &[("currency", "")]),
        show: show_home;

    /// Lists exchange rates.
    ListRates: RatesRequest => Page<RateReply>, at "/v1/ledger/rates", by list,
        Operation::read::<Self>("ledgerRates", READS, "List the exchange rates", "A page of rates, by currency and date.")
            .with_errors(READ_ERRORS)
            .verb("rates", &[]),
        header: "CURRENCY\tDATE\tRATE",
        show: |page| page.items.iter().map(show_rate).collect();

    /// Sets an exchange rate.
    SetRate: SetRateRequest => RateReply, at "/v1/ledger/rates/{currency}/{date}", by set_rate,
        Operation::change::<Self>(
            Method::PUT,
            "ledgerSetRate",
            WRITES,
            "Set the value of a currency in the home currency, from a date",
            Reply::json::<RateReply>("The rate."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The rate.")
        .verb("set-rate", &[]),
        show: show_rate;

    /// Deletes an exchange rate.
    DeleteRate: DeleteRateRequest => (), at SetRate::PATH, by delete_rate,
        Operation::change::<Self>(
            Method::DELETE,
            "ledgerDeleteRate",
            WRITES,
            "Delete an exchange rate",
            Reply::nothing("The rate was deleted."),
        )
        .with_errors(WRITE_ERRORS)
        .verb("delete-rate", &[]),
        show: |()| "deleted\n".to_owned();
}

fn show_home(reply: &HomeCurrency) -> String {
    format!("{}\n", reply.currency.map_or("none", Currency::code))
}

fn show_rate(reply: &RateReply) -> String {
    format!("{}\t{}\t{}\n", reply.currency, reply.date, reply.rate)
}

async fn propose<T>(
    context: &RequestContext<'_>,
    command: RateCommand,
    reply: T,
) -> HandlerResult<T> {
    ledger(context)?;
    let applied = context.propose::<Rates>(&command).await?;
    applied.outcome?;
    Ok(TypedResponse::from(reply).replayed(applied.replayed))
}

async fn get_home(
    context: RequestContext<'_>,
    request: HomeCurrencyRequest,
) -> HandlerResult<HomeCurrency> {
    ledger(&context)?;
    let currency = tables(&context, request.consistency, rates::home_currency).await?;
    Ok(TypedResponse::from(HomeCurrency { currency }))
}

async fn set_home(
    context: RequestContext<'_>,
    SetHomeCurrencyRequest { currency }: SetHomeCurrencyRequest,
) -> HandlerResult<HomeCurrency> {
    let reply = HomeCurrency {
        currency: Some(currency),
    };
    propose(&context, RateCommand::SetHome(currency), reply).await
}

async fn list(
    context: RequestContext<'_>,
    request: RatesRequest,
) -> HandlerResult<Page<RateReply>> {
    ledger(&context)?;
    let currency = request.currency;
    let read = move |reader: Reader<'_>, after: Option<After>, limit| {
        let after = after.map(|After(currency, date)| (currency, date));
        rates::list(reader, currency, after, limit)
    };
    let position = |last: &rates::Rate| After(last.currency, last.date);
    let (rates, next) = context.list(&request.list(), PAGE, read, position).await?;
    let rates = rates.into_iter().map(|rate| RateReply {
        currency: rate.currency,
        date: rate.date,
        rate: rate.rate,
    });
    Ok(Page::response((rates.collect(), next)))
}

async fn closed_until(context: &RequestContext<'_>) -> Result<Option<Date>, Problem> {
    let read = |reader: Reader<'_>| Ok(Periods::read(reader)?.closed_until);
    tables(context, Consistency::Linearizable, read).await
}

async fn set_rate(
    context: RequestContext<'_>,
    request: SetRateRequest,
) -> HandlerResult<RateReply> {
    let reply = RateReply {
        currency: request.currency,
        date: request.date,
        rate: request.rate.trimmed(),
    };
    let command = RateCommand::SetRate {
        currency: reply.currency,
        date: reply.date,
        rate: Some(reply.rate.to_string()),
        frozen_until: closed_until(&context).await?.filter(|_| !request.restate),
    };
    propose(&context, command, reply).await
}

async fn delete_rate(context: RequestContext<'_>, request: DeleteRateRequest) -> HandlerResult<()> {
    let command = RateCommand::SetRate {
        currency: request.currency,
        date: request.date,
        rate: None,
        frozen_until: closed_until(&context).await?.filter(|_| !request.restate),
    };
    propose(&context, command, ()).await
}
