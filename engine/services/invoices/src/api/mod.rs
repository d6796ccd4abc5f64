//! The client API.

mod bank;
mod catalog;
mod control;
mod customer_credit;
mod dates;
mod files;
mod invoices;
mod lists;
mod payments;
mod proof;
mod receivables;
mod report;
mod show;
mod stripe;
mod stripe_account;
mod stripe_payments;
mod subscriptions;
mod taxes;

pub use bank::{
    Assign, AssignRequest, BankLines, BankLinesRequest, Dismiss, ImportStatement, StatementReply,
};
pub use catalog::{
    Customers, DeleteCustomer, DeleteExchangeRate, DeleteProduct, DeleteRate, DeleteWebhook,
    ExchangeRates, GetCustomer, GetProduct, GetSeller, Products, Rates, SeriesList, SetCustomer,
    SetExchangeRate, SetProduct, SetRate, SetSeller, SetSeries, SetWebhook, Webhooks,
};
pub use control::{NoMembers, Pause, Resume, RetryAll};
pub use customer_credit::{
    ApplyCredit, CreditMode, CreditPolicy, CreditPolicyRequest, GetCreditPolicy, SetCreditPolicy,
};
pub use files::{LOGO_PATH, MAX_LOGO_BYTES};
pub use invoices::{
    Collect, Create, Credit, Delete, DropTasks, Finalize, GetInvoice, InvoiceName, InvoiceRequest,
    ReasonRequest, Remind, Replace, ReplaceRequest, Retry, SendInvoice, SendRequest, Void,
    WriteOff,
};
pub use lists::{Events, List, ListInvoices, OpenTask, Tasks, TasksRequest};
pub use proof::{Proof, Prove, ProvenEntry};
pub use receivables::{
    AgedAmounts, Receivables, ReceivablesReport, ReceivablesRequest, positions, stripe_positions,
};
pub use stripe_account::{
    CollectionMethod, GetCollection, ReadStripe, SetCollection, StripeReadRequest, StripeStatus,
    StripeTransaction, StripeTransactions, StripeTransactionsRequest,
};
pub use stripe_payments::{
    AssignStripePayment, DismissStripePayments, StripeAssignRequest, StripeDismissRequest,
    StripeDismissal, StripePayment, StripePayments, StripePaymentsRequest,
};
pub use subscriptions::{Cancel, CancelRequest, Change, GetSubscription, Subscribe, Subscriptions};
pub use taxes::{TaxAccount, TaxReport, TaxRow, Taxes, TaxesRequest, tax_values};

use crate::Outside;
use holdfast_api::{
    Backend, Consistency, Parts, Problem, ProblemKind as P, RequestContext, Scope,
    backend::{COMMAND, CommandResult, READ},
    page::Position,
    table::{Path, Routes, joined},
    typed_paths,
};
use holdfast_invoices_state::{
    apply::{Invoices, Settlements, StripeAccount},
    command::{Command, Order, Outcome},
    upgrade::Upgrade,
};
use holdfast_tables::{
    Reader,
    rejection::{Applied, separated},
};
use payments::{Pay, Refund};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "invoices",
    about: "Invoicing from draft to payment, compliant with EN 16931 and booked in the ledger. Amounts in responses are \
     integers in minor units, such as cents. Amounts in a draft are written as they appear on the invoice.",
    paths: &joined::<{ TYPED.len() + files::PATHS.len() }>(TYPED, files::PATHS),
    foreign: stripe::STRIPE,
    tables: Some(|services| {
        services
            .with(Settlements)
            .with(StripeAccount)
            .with(Upgrade)
            .with(Invoices)
    }),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TYPED: &[Path] = typed_paths!("invoices":
    List, Create;
    GetInvoice, Replace, Delete;
    Finalize;
    SendInvoice;
    Remind;
    Pay;
    Refund;
    Collect;
    GetCollection, SetCollection;
    Credit;
    Void;
    WriteOff;
    Prove;
    Retry;
    DropTasks;
    RetryAll;
    Pause;
    Resume;
    ApplyCredit;
    GetCreditPolicy, SetCreditPolicy;
    Receivables;
    Taxes;
    StripePayments;
    AssignStripePayment;
    DismissStripePayments;
    ReadStripe;
    StripeTransactions;
    Events;
    Tasks;
    GetSeller, SetSeller;
    Customers;
    GetCustomer, SetCustomer, DeleteCustomer;
    Products;
    GetProduct, SetProduct, DeleteProduct;
    Rates;
    SetRate, DeleteRate;
    ExchangeRates;
    SetExchangeRate, DeleteExchangeRate;
    SeriesList;
    SetSeries;
    Webhooks;
    SetWebhook, DeleteWebhook;
    Subscriptions;
    GetSubscription, Subscribe;
    Change;
    Cancel;
    BankLines;
    Assign;
    Dismiss;
);

const PATH: Path = Path {
    template: "",
    label: "invoices",
    parameters: &[],
    operations: &[],
};

const READS: Scope = Scope::new("invoices:read");
const WRITES: Scope = Scope::new("invoices:write");
/// The problem kinds that reads and writes can return.
const READ_ERRORS: &[&[P]] = &[&[P::NotFound, P::InvalidCursor, P::WrongStatus], READ];
const WRITE_ERRORS: &[&[P]] = &[&[P::NotFound, P::WrongStatus, P::ReadTimeout], COMMAND];
/// The default and maximum page size.
const PAGE: usize = 100;

/// A cursor for a list ordered by row id.
#[derive(Serialize, Deserialize)]
struct AtRow(i64);

impl Position for AtRow {
    const LIST: u8 = 22;
}

/// A cursor for a list ordered by id.
#[derive(Default, Serialize, Deserialize)]
struct AtId(String);

impl Position for AtId {
    const LIST: u8 = 23;
}

/// Identifies a record, a subscription or a bank line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceRecordName")]
pub struct Named {
    /// The id.
    pub id: String,
}

/// A request to read a record or a subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadRequest {
    /// The id.
    pub id: String,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

fn outside(parts: &Parts) -> &Outside {
    parts.get().expect("the node brings it")
}

fn command(backend: &Backend, order: Order) -> Command {
    Command {
        now: backend.host.unix_time().as_nanos(),
        order,
    }
}

/// Returns the outcome of a command, and whether an earlier request already applied it.
fn outcome(proposed: CommandResult<Invoices>) -> Result<(Outcome, bool), Problem> {
    let outcome = proposed.outcome?;
    Ok((outcome, proposed.replayed || outcome.done == 0))
}

async fn propose(context: &RequestContext<'_>, order: Order) -> Result<(Outcome, bool), Problem> {
    outcome(
        context
            .propose::<Invoices>(&command(context.backend, order))
            .await?,
    )
}

async fn read<T: Send + 'static>(
    backend: &Backend,
    consistency: Consistency,
    read: impl FnOnce(Reader<'_>) -> Applied<T> + Send + 'static,
) -> Result<T, Problem> {
    Ok(backend
        .read_tables(consistency, |tables| separated(read(tables)))
        .await??)
}

/// Reads what a command has just written. A failure is reported as an unknown outcome, so that the client does not
/// assume the command failed.
async fn read_back<T: Send + 'static>(
    backend: &Backend,
    read: impl FnOnce(Reader<'_>) -> Applied<T> + Send + 'static,
) -> Result<T, Problem> {
    let found = backend
        .read_tables(Consistency::Stale, |tables| separated(read(tables)))
        .await;
    Ok(found.map_err(|problem| Problem::new(P::OutcomeUnknown, problem.detail))??)
}

/// Rejects a request that needs a setting missing from this node's configuration.
fn require(context: &RequestContext<'_>, needs: &[(bool, Dependency)]) -> Result<(), Problem> {
    let section = &outside(context.parts).section;
    let mut required = needs.iter().filter(|(is_required, _)| *is_required);
    let missing = required.find_map(|(_, dependency)| match dependency {
        Dependency::Mail if section.smtp.is_none() => {
            Some("no mail server is configured: set invoices.smtp in the node's configuration, or use `by_hand` to mark an \
             invoice as sent without an email")
        }
        Dependency::Provider if section.stripe_key.is_none() => Some("no payment provider is configured: set invoices.stripe_key in the node's configuration"),
        _ => None,
    });
    missing.map_or(Ok(()), |reason| Err(Problem::new(P::WrongStatus, reason)))
}

/// An external service that a request depends on.
enum Dependency {
    Mail,
    Provider,
}
