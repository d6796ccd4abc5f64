//! The client API: accounts, transfers, transactions, statements and reports.

mod account_name;
mod accounts;
mod batch;
mod booking;
mod changes;
mod dated;
mod export;
mod home_reports;
mod journal;
mod limits;
mod money;
mod number;
mod periods;
mod rates;
mod reports;
mod reservations;
mod sign;
mod statement;
mod status;
mod sums;
mod transactions;
mod transfers;
mod translation;

pub use account_name::{AccountName, account_ids};

pub use accounts::{
    AccountReply, AccountRequest, Accounts, AccountsReply, AccountsRequest, BalanceRule,
    GetAccount, Open, OpenRequest,
};
pub use batch::first_open_day;
pub use batch::{are_booked, book_all, describe_dated_transfers, describe_transfers, open_all};
pub use booking::is_of_closed_period;
pub use changes::{ChangeReply, Changes, ChangesReply, ChangesRequest};
pub(crate) use dated::DatedTotals;
pub use export::ExportFormat;
pub use journal::{
    ExportJournal, ExportReply, ExportRequest, Journal, JournalReply, JournalRequest,
};
pub use limits::{Limit, LimitRequest};
pub use money::{Amount, WithCurrency};
pub use number::{Number, Signed};
pub use periods::PeriodChecks;
pub use periods::{CloseReply, CloseRequest};
pub use reports::{
    BalanceSheetReply, IncomeReply, Section, SectionLine, TrialBalanceLine, TrialBalanceReply,
};
pub use reservations::{Reservations, ReservationsReply};
pub use statement::{Statement, StatementEntry, StatementReply, StatementRequest};
pub use transactions::{
    Book, BookAmountsRequest, BookRequest, GetTransaction, PostingReply, Reverse, ReverseRequest,
    TransactionReply, TransactionRequest,
};
pub use transfers::{
    GetTransfer, ReservationState, TransferKind, Transferred, Transfers, TransfersReply,
    TransfersRequest, Write, WriteRequest,
};
pub use translation::FixedValues;

use crate::LedgerHandle;
use bytes::Bytes;
use holdfast_api::{
    Consistency, Problem, ProblemKind as P, RequestContext, Scope,
    backend::{READ, unread},
    parse_rfc3339,
    table::Routes,
    typed_paths,
};
use holdfast_host::Execution;
use holdfast_ledger::Ledger;
use holdfast_ledger_books::{Change, Whole};
use holdfast_ledger_state::DAY;
use holdfast_tables::{Reader, SqlError};
use home_reports::{BalanceSheet, Income, TrialBalance};
use periods::{CloseAndWarn, ClosePeriod};
use rates::{DeleteRate, GetHomeCurrency, ListRates, SetHomeCurrency, SetRate};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "ledger",
    about: "Double-entry bookkeeping: accounts, and immutable transfers between them. Amounts are integers in minor units, \
     such as cents. The client chooses the ids, so requests are idempotent.",
    paths: typed_paths!("ledger":
        Accounts;
        GetAccount, Open;
        Limit;
        Reservations;
        Statement;
        Changes, Transfers;
        GetTransfer, Write;
        GetTransaction, Book;
        Reverse;
        Journal;
        TrialBalance;
        BalanceSheet;
        Income;
        CloseAndWarn;
        ClosePeriod;
        ExportJournal;
        GetHomeCurrency, SetHomeCurrency;
        ListRates;
        SetRate, DeleteRate;
    ),
    tables: Some(|services| {
        services
            .with(holdfast_ledger_state::rates::Rates)
            .with(holdfast_ledger_state::Journal)
            .with(holdfast_ledger_state::Batches)
            .with(holdfast_ledger_state::Dates)
            .coupled(&["journal", "journal-batches"])
    }),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const READS: Scope = Scope::new("ledger:read");
const WRITES: Scope = Scope::new("ledger:write");
/// Problem kinds of reads and of changes.
const READ_ERRORS: &[&[P]] = &[&[P::BadRequest, P::NotFound, P::InvalidCursor], READ];
const WRITE_ERRORS: &[&[P]] = &[&[
    P::BadRequest,
    P::NotFound,
    P::WrongStatus,
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::OutcomeUnknown,
    P::ReadTimeout,
    P::TooLarge,
    P::Internal,
]];

/// Returns the default ledger. `first_code` returns the default code.
fn first_ledger() -> u32 {
    1
}

fn first_code() -> u16 {
    1
}

/// Returns this node's ledger handle.
fn ledger<'a>(context: &'a RequestContext<'_>) -> Result<&'a LedgerHandle, Problem> {
    let ledger = context.parts.get::<LedgerHandle>().ok_or_else(|| {
        let detail = "the ledger is disabled on this node: set `ledger.enabled = true`";
        Problem::new(P::NotFound, detail)
    })?;
    match ledger.error() {
        Some(error) => Err(Problem::new(P::Unavailable, error)),
        None => Ok(ledger),
    }
}

/// Runs a read on the ledger, with access to its full history.
async fn read<T: Send + 'static>(
    context: &RequestContext<'_>,
    consistency: Consistency,
    read: impl FnOnce(&Ledger<Whole<'_>>) -> T + Send + 'static,
) -> Result<T, Problem> {
    read_as(context, Execution::Blocking, consistency, read).await
}

async fn read_as<T: Send + 'static>(
    context: &RequestContext<'_>,
    execution: Execution,
    consistency: Consistency,
    read: impl FnOnce(&Ledger<Whole<'_>>) -> T + Send + 'static,
) -> Result<T, Problem> {
    let ledger = ledger(context)?;
    let found = ledger.read_as(&context.backend.host, execution, consistency.into(), read);
    let found = found.await.map_err(unread)?;
    found.map_err(|error| Problem::new(P::Internal, error.to_string()))
}

/// Runs a read on the tables of names and descriptions.
async fn tables<T: Send + 'static>(
    context: &RequestContext<'_>,
    consistency: Consistency,
    read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
) -> Result<T, Problem> {
    context.backend.read_tables(consistency, read).await
}

/// Replicates a change and returns the ledger's response.
async fn propose(context: &RequestContext<'_>, change: Change<'_>) -> Result<Bytes, Problem> {
    context.backend.begin_proposal()?;
    let ledger = ledger(context)?;
    let response = ledger.propose(&context.backend.host, change).await;
    response.map_err(|error| context.backend.not_proposed(error))
}

/// Creates accounts or transfers. Returns a result for each.
async fn create<T>(
    context: &RequestContext<'_>,
    change: Change<'_>,
    result: impl Fn(&[u8; 16]) -> Option<T>,
) -> Result<Vec<T>, Problem> {
    let response = propose(context, change).await?;
    let results = holdfast_ledger_books::results(&response, result);
    results.ok_or_else(|| Problem::new(P::Internal, "unexpected response from the ledger"))
}

/// Parses an optional time parameter: an RFC 3339 timestamp or a date.
fn moment(name: &str, text: Option<&str>) -> Result<Option<u64>, Problem> {
    let read = |text: &str| {
        let time = parse_rfc3339(text);
        let time = time.or_else(|| parse_rfc3339(&format!("{text}T00:00:00Z")));
        let expected = || {
            let detail = format!(
                "`{name}` must be a time such as 2027-01-31T12:00:00Z, or a date, not `{text}`"
            );
            Problem::bad_request(detail)
        };
        time.map(|time| time.as_nanos()).ok_or_else(expected)
    };
    text.map(read).transpose()
}

/// Parses an optional date parameter into days since 1970-01-01.
fn day(name: &str, text: Option<&str>) -> Result<Option<u32>, Problem> {
    let read = |text: &str| {
        let time = parse_rfc3339(&format!("{text}T00:00:00Z"));
        let expected = || {
            let detail = format!(
                "`{name}` must be a date between 1970 and 2554 such as 2027-01-31, not `{text}`"
            );
            Problem::bad_request(detail)
        };
        time.map(|time| (time.as_nanos() / DAY) as u32)
            .ok_or_else(expected)
    };
    text.map(read).transpose()
}
