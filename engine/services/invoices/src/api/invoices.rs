//! The life of an invoice.

use super::{Need, OF_CHANGES, OF_READS, READS, WRITES, propose, read, read_back, require, show};
use crate::{
    command::{Applied, Order, not_found},
    store::{self, Placed},
    types::{CreditRequest, Draft, Invoice, PayRequest, check_mail, check_own_id},
};
use holdfast_api::{
    Answer, Asked, Carrying, Consistency, Problem, Typed,
    table::{Operation, Reply},
};
use holdfast_tables::Reader;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most addresses of one mail.
const MAX_ADDRESSES: usize = 20;

fn whole(tables: Reader<'_>, Placed { place, summary }: Placed) -> Applied<Invoice> {
    Ok(Invoice {
        summary,
        document: store::document(tables, place)?,
        draft: store::draft(tables, place)?,
    })
}

/// Proposes an order, and answers with the invoice that it has made or changed.
async fn change(asked: &Asked<'_>, order: Order) -> Result<Answer<Invoice>, Problem> {
    let (outcome, is_replayed) = propose(asked, order).await?;
    let invoice = read_back(asked.backend, move |tables| {
        whole(
            tables,
            store::at(tables, outcome.place)?
                .ok_or_else(|| not_found("the draft has been deleted since"))?,
        )
    });
    Ok(Answer::from(invoice.await?).replayed(is_replayed))
}

/// Declares an operation that answers with an invoice. The closure checks the request and makes the order.
macro_rules! action {
    ($name:ident, $method:ident $path:literal, $id:literal, $summary:literal, $request:ty, $($adapt:ident $(::<$own:ty>)? ($($with:expr),*)).*,
     $order:expr) => {
        #[doc = concat!($summary, ".")]
        pub struct $name;

        impl Typed for $name {
            type Request = $request;
            type Reply = Invoice;

            const PATH: &'static str = concat!("/v1/invoices", $path);
            const OPERATION: Operation =
                Operation::change::<Self>(Method::$method, $id, WRITES, $summary, Reply::json::<Invoice>("The document and its state."))
                    .refusing(OF_CHANGES)
                    $(.$adapt $(::<$own>)? ($($with),*))*;

            fn show(reply: &Invoice) -> String {
                show::row(&reply.summary)
            }

            fn carry_out(asked: Asked<'_>, request: $request) -> Carrying<'_, Invoice> {
                let order: fn(&Asked<'_>, $request) -> Result<Order, Problem> = $order;
                Box::pin(async move { change(&asked, order(&asked, request)?).await })
            }
        }
    };
}

/// Names an invoice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InvoiceName {
    /// Its id or its number.
    pub invoice: String,
}

/// Names an invoice to read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InvoiceRequest {
    /// Its id or its number.
    pub invoice: String,
    /// `linearizable` sees every write that was acknowledged before the read began; `stale` sees what the node asked has.
    #[serde(default)]
    pub consistency: Consistency,
}

/// Another draft in the place of one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceReplacement")]
pub struct ReplaceRequest {
    /// The id of the draft.
    pub invoice: String,
    /// All that it is to say.
    pub draft: Draft,
}

/// An invoice to send.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceSendRequest")]
pub struct SendRequest {
    /// Its id or its number.
    pub invoice: String,
    /// The addresses; the customer's without one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// Sends no mail, and notes that the invoice has reached the customer on another way.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_hand: bool,
}

/// An invoice to give up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceReason")]
pub struct ReasonRequest {
    /// Its id or its number.
    pub invoice: String,
    /// The reason, for its history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

fn checked(asked: &Asked<'_>, mut draft: Draft) -> Result<Draft, Problem> {
    draft.tidy().map_err(Problem::bad_request)?;
    require(asked, &[(draft.send, Need::Mail)]).map(|()| draft)
}

fn payment(request: PayRequest) -> Result<PayRequest, Problem> {
    request
        .id
        .as_deref()
        .map(check_own_id)
        .transpose()
        .map_err(Problem::bad_request)?;
    Ok(request)
}

fn sending(
    asked: &Asked<'_>,
    SendRequest {
        invoice,
        to,
        by_hand,
    }: SendRequest,
) -> Result<Order, Problem> {
    let to = to
        .iter()
        .flat_map(|given| given.split([',', ';']))
        .map(|address| check_mail("to", address));
    let to: Vec<String> = to.collect::<Result<_, _>>().map_err(Problem::bad_request)?;
    match to.len() {
        0 if by_hand => Ok(Order::MarkSent { invoice }),
        _ if by_hand => Err(Problem::bad_request(
            "`by_hand` sends no mail, so it takes no `to`",
        )),
        ..=MAX_ADDRESSES => {
            require(asked, &[(true, Need::Mail)]).map(|()| Order::Send { invoice, to })
        }
        _ => Err(Problem::bad_request(format!(
            "`to` has at most {MAX_ADDRESSES} addresses"
        ))),
    }
}

action!(Create, POST "", "invoicesCreate", "Make a draft, or an invoice that is final at once", Draft,
    with_body::<Self>("The invoice."),
    |asked, draft| checked(asked, draft).map(Order::Create));
action!(Replace, PUT "/{invoice}", "invoicesReplace", "Replace what a draft says", ReplaceRequest,
    with_body::<Self>("The new draft."),
    |asked, ReplaceRequest { invoice, draft }| checked(asked, draft).map(|draft| Order::Replace { invoice, draft }));
action!(Finalize, POST "/{invoice}/finalize", "invoicesFinalize", "Give a draft its number, freeze it, and book it", InvoiceName,
    verb("finalize", &[]),
    |_, InvoiceName { invoice }| Ok(Order::Finalize { invoice }));
action!(SendInvoice, POST "/{invoice}/send", "invoicesSend", "Mail an invoice with its PDF; a draft is finalised first", SendRequest,
    with_body::<Self>("The addresses.").verb("send", &[]),
    sending);
action!(Remind, POST "/{invoice}/remind", "invoicesRemind", "Mail a reminder of an overdue invoice now", InvoiceName,
    verb("remind", &[]),
    |asked, InvoiceName { invoice }| require(asked, &[(true, Need::Mail)]).map(|()| Order::Remind { invoice }));
action!(Pay, POST "/{invoice}/payments", "invoicesPay", "Record a payment, of a part or of all that is open", PayRequest,
    with_body::<Self>("The payment.").verb("pay", &[]),
    |_, request| payment(request).map(Order::Pay));
action!(Refund, POST "/{invoice}/refunds", "invoicesRefund", "Record money that went back, or take a wrong payment back", PayRequest,
    with_body::<Self>("The refund.").verb("refund", &[]),
    |_, request| payment(request).map(Order::Refund));
action!(Collect, POST "/{invoice}/collect", "invoicesCollect", "Have the payment provider charge what is open; `prove` and webhooks tell the result", InvoiceName,
    verb("collect", &[]),
    |asked, InvoiceName { invoice }| require(asked, &[(true, Need::Provider)]).map(|()| Order::Collect { invoice }));
action!(Credit, POST "/{invoice}/credit-notes", "invoicesCredit", "Issue a credit note for an invoice, or for a part of it", CreditRequest,
with_body::<Self>("The credit note.").verb("credit", &[("lines", "line")]),
|asked, request| {
        request.check().map_err(Problem::bad_request)?;
    require(asked, &[(request.send, Need::Mail)]).map(|()| Order::Credit(request))
});
action!(Void, POST "/{invoice}/void", "invoicesVoid", "Cancel an invoice without payments; it keeps its number", ReasonRequest,
    with_body::<Self>("The reason.").verb("void", &[]),
    |_, ReasonRequest { invoice, reason }| Ok(Order::Void { invoice, reason }));
action!(WriteOff, POST "/{invoice}/write-off", "invoicesWriteOff", "Give up what is open as uncollectible", ReasonRequest,
    with_body::<Self>("The reason.").verb("write-off", &[]),
    |_, ReasonRequest { invoice, reason }| Ok(Order::WriteOff { invoice, reason }));
action!(Retry, POST "/{invoice}/retry", "invoicesRetry", "Try an invoice's waiting and failed tasks again now", InvoiceName,
    verb("retry", &[]),
    |_, InvoiceName { invoice }| Ok(Order::Retry { invoice: Some(invoice) }));

action!(DropTasks, POST "/{invoice}/drop-tasks", "invoicesDropTasks", "Give up an invoice's mail, webhooks and charges that wait or have failed",
    InvoiceName,
    verb("drop-tasks", &[]),
    |_, InvoiceName { invoice }| Ok(Order::DropTasks { invoice }));

/// Reads an invoice.
pub struct GetInvoice;

impl Typed for GetInvoice {
    type Request = InvoiceRequest;
    type Reply = Invoice;

    const PATH: &'static str = Replace::PATH;
    const OPERATION: Operation = Operation::read::<Self>(
        "invoicesShow",
        READS,
        "Read an invoice or a credit note",
        "The document and its state.",
    )
    .refusing(OF_READS)
    .verb("show", &[]);

    fn show(reply: &Invoice) -> String {
        format!(
            "{}\n{}",
            holdfast_paper::text(&reply.document),
            show::state(&reply.summary)
        )
    }

    fn carry_out(asked: Asked<'_>, request: InvoiceRequest) -> Carrying<'_, Invoice> {
        let found = move |tables: Reader<'_>| whole(tables, store::find(tables, &request.invoice)?);
        Box::pin(async move {
            read(asked.backend, request.consistency, found)
                .await
                .map(Answer::from)
        })
    }
}

/// Deletes a draft.
pub struct Delete;

impl Typed for Delete {
    type Request = InvoiceName;
    type Reply = ();

    const PATH: &'static str = Replace::PATH;
    const OPERATION: Operation = Operation::change::<Self>(
        Method::DELETE,
        "invoicesDelete",
        WRITES,
        "Delete a draft",
        Reply::nothing("It is deleted."),
    )
    .refusing(OF_CHANGES)
    .verb("delete", &[]);

    fn show((): &()) -> String {
        "deleted\n".to_owned()
    }

    fn carry_out(asked: Asked<'_>, InvoiceName { invoice }: InvoiceName) -> Carrying<'_, ()> {
        Box::pin(async move {
            let (_, is_replayed) = propose(&asked, Order::Delete { invoice }).await?;
            Ok(Answer::from(()).replayed(is_replayed))
        })
    }
}
