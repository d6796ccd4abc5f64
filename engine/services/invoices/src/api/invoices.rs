//! Operations for the invoice lifecycle.

use super::{
    Dependency, READ_ERRORS, READS, WRITE_ERRORS, WRITES, propose, read, read_back, require, show,
};
use holdfast_api::{
    Consistency, HandlerFuture, HandlerResult, Problem, RequestContext, Typed, TypedResponse,
    operations,
    table::{Operation, Reply},
};
use holdfast_invoices_state::{
    apply::{Settlement, SettlementCommand, Settlements},
    command::{Order, Outcome},
    store::{self, InvoiceRow},
    types::{CreditRequest, Draft, Invoice, PayRequest, check_mail, check_own_id},
};
use holdfast_tables::{
    Reader,
    rejection::{Applied, not_found},
};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The maximum number of recipients per email.
const MAX_ADDRESSES: usize = 20;

fn load_invoice(
    tables: Reader<'_>,
    InvoiceRow { row_id, summary }: InvoiceRow,
) -> Applied<Invoice> {
    Ok(Invoice {
        summary,
        document: store::document(tables, row_id)?,
        draft: store::draft(tables, row_id)?,
    })
}

/// Proposes a command, and responds with the invoice that it created or changed.
pub(super) async fn change(
    context: &RequestContext<'_>,
    order: Order,
) -> Result<TypedResponse<Invoice>, Problem> {
    let (outcome, is_replayed) = propose(context, order).await?;
    respond(context, outcome, is_replayed).await
}

pub(super) async fn settle(
    context: &RequestContext<'_>,
    settlement: Settlement,
) -> HandlerResult<Invoice> {
    let command = SettlementCommand {
        now: context.backend.host.unix_time().as_nanos(),
        settlement,
    };
    let applied = context.propose::<Settlements>(&command).await?;
    let outcome = applied.outcome?;
    respond(context, outcome, applied.replayed || outcome.done == 0).await
}

/// Responds with the invoice that a command created or changed.
async fn respond(
    context: &RequestContext<'_>,
    outcome: Outcome,
    is_replayed: bool,
) -> Result<TypedResponse<Invoice>, Problem> {
    let invoice = read_back(context.backend, move |tables| {
        load_invoice(
            tables,
            store::at(tables, outcome.row_id)?
                .ok_or_else(|| not_found("the draft has since been deleted"))?,
        )
    });
    Ok(TypedResponse::from(invoice.await?).replayed(is_replayed))
}

/// Builds a handler from a function that validates a request and returns its command.
fn proposing<'a, Q: Send + 'a>(
    order: fn(&RequestContext<'_>, Q) -> Result<Order, Problem>,
) -> impl FnOnce(RequestContext<'a>, Q) -> HandlerFuture<'a, Invoice> {
    move |context, request| {
        Box::pin(async move { change(&context, order(&context, request)?).await })
    }
}

/// Describes a write operation whose response is an invoice.
pub(super) const fn changing<T: Typed>(
    method: Method,
    id: &'static str,
    summary: &'static str,
) -> Operation {
    let reply = Reply::json::<T::Reply>("The document and its state.");
    Operation::change::<T>(method, id, WRITES, summary, reply).with_errors(WRITE_ERRORS)
}

pub(super) fn row(invoice: &Invoice) -> String {
    show::row(&invoice.summary)
}

/// Identifies an invoice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InvoiceName {
    /// The invoice id or number.
    pub invoice: String,
}

/// A request to read an invoice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InvoiceRequest {
    /// The invoice id or number.
    pub invoice: String,
    /// `linearizable` sees every write acknowledged before the read began; `stale` reads the node's local state.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A request to replace a draft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceReplacement")]
pub struct ReplaceRequest {
    /// The draft id.
    pub invoice: String,
    /// The complete new content.
    pub draft: Draft,
}

/// An invoice to send.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceSendRequest")]
pub struct SendRequest {
    /// The invoice id or number.
    pub invoice: String,
    /// The recipient addresses. Defaults to the customer's address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// Marks the invoice as sent by other means, without sending an email.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_hand: bool,
}

/// An invoice to void or write off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceReason")]
pub struct ReasonRequest {
    /// The invoice id or number.
    pub invoice: String,
    /// The reason, recorded in the invoice's history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

fn checked(context: &RequestContext<'_>, mut draft: Draft) -> Result<Draft, Problem> {
    draft.normalize().map_err(Problem::bad_request)?;
    require(context, &[(draft.send, Dependency::Mail)]).map(|()| draft)
}

pub(super) fn payment(request: PayRequest) -> Result<PayRequest, Problem> {
    request
        .id
        .as_deref()
        .map(check_own_id)
        .transpose()
        .map_err(Problem::bad_request)?;
    Ok(request)
}

fn sending(
    context: &RequestContext<'_>,
    SendRequest {
        invoice,
        to,
        by_hand,
    }: SendRequest,
) -> Result<Order, Problem> {
    let to = to
        .iter()
        .flat_map(|list| list.split([',', ';']))
        .map(|address| check_mail("to", address));
    let to: Vec<String> = to.collect::<Result<_, _>>().map_err(Problem::bad_request)?;
    if by_hand {
        if !to.is_empty() {
            return Err(Problem::bad_request(
                "`by_hand` sends no email, so it cannot be combined with `to`",
            ));
        }
        return Ok(Order::MarkSent { invoice });
    }
    if to.len() > MAX_ADDRESSES {
        return Err(Problem::bad_request(format!(
            "`to` must have at most {MAX_ADDRESSES} addresses"
        )));
    }
    require(context, &[(true, Dependency::Mail)])?;
    Ok(Order::Send { invoice, to })
}

/// Issues a credit note.
async fn credit(context: RequestContext<'_>, request: CreditRequest) -> HandlerResult<Invoice> {
    request.check().map_err(Problem::bad_request)?;
    require(&context, &[(request.send, Dependency::Mail)])?;
    settle(&context, Settlement::Credit(request)).await
}

operations! {
    Create: Draft => Invoice, at "/v1/invoices", by proposing(|context, draft| checked(context, draft).map(Order::Create)),
        changing::<Self>(Method::POST, "invoicesCreate", "Create a draft or a finalised invoice")
            .with_body::<Self>("The invoice."), show: row;

    Replace: ReplaceRequest => Invoice, at "/v1/invoices/{invoice}",
        by proposing(|context, ReplaceRequest { invoice, draft }| checked(context, draft).map(|draft| Order::Replace { invoice, draft })),
        changing::<Self>(Method::PUT, "invoicesReplace", "Replace a draft").with_body::<Self>("The new draft."), show: row;

    Finalize: InvoiceName => Invoice, at "/v1/invoices/{invoice}/finalize",
        by proposing(|_, InvoiceName { invoice }| Ok(Order::Finalize { invoice })),
        changing::<Self>(Method::POST, "invoicesFinalize", "Finalise a draft: assign its number, lock it, and book it in the ledger").verb("finalize", &[]),
        show: row;

    SendInvoice: SendRequest => Invoice, at "/v1/invoices/{invoice}/send", by proposing(sending),
        changing::<Self>(Method::POST, "invoicesSend", "Email an invoice with its PDF; a draft is finalised first")
            .with_body::<Self>("The recipient addresses.").verb("send", &[]), show: row;

    Remind: InvoiceName => Invoice, at "/v1/invoices/{invoice}/remind",
        by proposing(|context, InvoiceName { invoice }| require(context, &[(true, Dependency::Mail)]).map(|()| Order::Remind { invoice })),
        changing::<Self>(Method::POST, "invoicesRemind", "Email a reminder for an overdue invoice now").verb("remind", &[]), show: row;

    Collect: InvoiceName => Invoice, at "/v1/invoices/{invoice}/collect",
        by proposing(|context, InvoiceName { invoice }| require(context, &[(true, Dependency::Provider)]).map(|()| Order::Collect { invoice })),
        changing::<Self>(Method::POST, "invoicesCollect",
            "Charge the outstanding amount through the payment provider; `prove` and webhooks report the result")
            .verb("collect", &[]), show: row;

    Credit: CreditRequest => Invoice, at "/v1/invoices/{invoice}/credit-notes", by credit,
        changing::<Self>(Method::POST, "invoicesCredit", "Issue a full or partial credit note for an invoice")
            .with_body::<Self>("The credit note.").verb("credit", &[("lines", "line")]), show: row;

    Void: ReasonRequest => Invoice, at "/v1/invoices/{invoice}/void",
        by proposing(|_, ReasonRequest { invoice, reason }| Ok(Order::Void { invoice, reason })),
        changing::<Self>(Method::POST, "invoicesVoid", "Void an invoice that has no payments; it keeps its number")
            .with_body::<Self>("The reason.").verb("void", &[]), show: row;

    WriteOff: ReasonRequest => Invoice, at "/v1/invoices/{invoice}/write-off",
        by proposing(|_, ReasonRequest { invoice, reason }| Ok(Order::WriteOff { invoice, reason })),
        changing::<Self>(Method::POST, "invoicesWriteOff", "Write off the outstanding amount as uncollectible")
            .with_body::<Self>("The reason.").verb("write-off", &[]), show: row;

    Retry: InvoiceName => Invoice, at "/v1/invoices/{invoice}/retry",
        by proposing(|_, InvoiceName { invoice }| Ok(Order::Retry { invoice: Some(invoice) })),
        changing::<Self>(Method::POST, "invoicesRetry", "Retry an invoice's waiting and failed tasks now").verb("retry", &[]),
        show: row;

    DropTasks: InvoiceName => Invoice, at "/v1/invoices/{invoice}/drop-tasks",
        by proposing(|_, InvoiceName { invoice }| Ok(Order::DropTasks { invoice })),
        changing::<Self>(Method::POST, "invoicesDropTasks", "Drop an invoice's waiting and failed emails, webhook calls and charges")
            .verb("drop-tasks", &[]), show: row;

    /// Reads an invoice.
    GetInvoice: InvoiceRequest => Invoice, at Replace::PATH, by get_invoice,
        Operation::read::<Self>(
            "invoicesShow",
            READS,
            "Show an invoice or a credit note",
            "The document and its state.",
        )
        .with_errors(READ_ERRORS)
        .verb("show", &[]),
        show: show_get_invoice;

    /// Deletes a draft.
    Delete: InvoiceName => (), at Replace::PATH, by delete,
        Operation::change::<Self>(
            Method::DELETE,
            "invoicesDelete",
            WRITES,
            "Delete a draft",
            Reply::nothing("The draft was deleted."),
        )
        .with_errors(WRITE_ERRORS)
        .verb("delete", &[]),
        show: |()| "deleted\n".to_owned();
}

async fn get_invoice(
    context: RequestContext<'_>,
    request: InvoiceRequest,
) -> HandlerResult<Invoice> {
    let found =
        move |tables: Reader<'_>| load_invoice(tables, store::find(tables, &request.invoice)?);
    read(context.backend, request.consistency, found)
        .await
        .map(TypedResponse::from)
}

fn show_get_invoice(reply: &Invoice) -> String {
    format!(
        "{}\n{}",
        holdfast_paper::text(&reply.document),
        show::state(&reply.summary)
    )
}

async fn delete(
    context: RequestContext<'_>,
    InvoiceName { invoice }: InvoiceName,
) -> HandlerResult<()> {
    let (_, is_replayed) = propose(&context, Order::Delete { invoice }).await?;
    Ok(TypedResponse::from(()).replayed(is_replayed))
}
