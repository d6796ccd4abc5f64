//! Operations that list payments at Stripe, and resolve those that raise the alarm.

use super::{
    AtRow, PAGE, READ_ERRORS, READS, WRITE_ERRORS, WRITES, invoices::change, propose, show,
};
use crate::upgrader;
use holdfast_api::{
    HandlerResult, Problem, RequestContext, TypedResponse, list_request, operations,
    page::Page,
    table::{Operation, Reply},
};
use holdfast_invoices_state::{command::Order, store, stripe::Tracked, types::Invoice};
use holdfast_money::{Currency, Number};
use holdfast_tables::{Reader, Row, SqlError};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

list_request! {
    /// A request to list payments at Stripe.
    pub struct StripePaymentsRequest {
        /// Lists only payments that an operator must resolve.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unresolved: bool,
    }
}

/// A payment as Stripe has reported it. Amounts are in major units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceStripePayment")]
pub struct StripePayment {
    /// The id of the payment intent, or of a charge that has none.
    pub id: String,
    /// The number of the invoice that it pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invoice: Option<String>,
    /// The currency.
    pub currency: Currency,
    /// The amount received.
    pub received: Number,
    /// The sum of the refunds that have not failed.
    pub refunded: Number,
    /// The sum that disputes have withdrawn and not reinstated.
    pub disputed: Number,
    /// The known fees with their currencies, such as `2.04 EUR`.
    pub fees: Vec<String>,
    /// Whether all fees have been read from Stripe.
    pub has_all_fees: bool,
    /// The problem that an operator must resolve, with its remedy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A Stripe payment and the invoice that it pays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceStripeAssignRequest")]
pub struct StripeAssignRequest {
    /// The id of the payment intent or the charge.
    pub payment: String,
    /// The invoice id or number.
    pub invoice: String,
}

/// The Stripe payments to dismiss.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoiceStripeDismissRequest")]
pub struct StripeDismissRequest {
    /// The id of the payment intent or the charge.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment: Option<String>,
    /// Dismisses all payments that raise the alarm, up to 1,000.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
}

/// The result of dismissing Stripe payments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceStripeDismissal")]
pub struct StripeDismissal {
    /// The number of payments that were dismissed.
    pub dismissed: u32,
}

operations! {
    /// Lists payments at Stripe.
    StripePayments: StripePaymentsRequest => Page<StripePayment>, at "/v1/invoices/billing/stripe-payments", by list,
        Operation::read::<Self>(
            "invoicesStripePayments",
            READS,
            "List Stripe payments with their refunds, disputes and fees",
            "A page of payments, oldest first.",
        )
        .with_errors(READ_ERRORS)
        .verb("stripe-payments", &[]),
        header: "ID  INVOICE  RECEIVED  DETAILS",
        show: |page| page.items.iter().map(show_payment).collect();

    /// Assigns a Stripe payment to an invoice.
    AssignStripePayment: StripeAssignRequest => Invoice, at "/v1/invoices/billing/stripe-assign", by assign,
        Operation::change::<Self>(
            Method::POST,
            "invoicesStripeAssign",
            WRITES,
            "Assign a Stripe payment to an invoice, and book it with its refunds, disputes and fees",
            Reply::json::<Invoice>("The document and its state."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The payment and the invoice.")
        .verb("stripe-assign", &[("payment", "")]),
        show: |invoice| show::row(&invoice.summary);

    /// Ends the alarm for Stripe payments.
    DismissStripePayments: StripeDismissRequest => StripeDismissal, at "/v1/invoices/billing/stripe-dismiss", by dismiss,
        Operation::change::<Self>(
            Method::POST,
            "invoicesStripeDismiss",
            WRITES,
            "End the alarm for Stripe payments that you book yourself",
            Reply::json::<StripeDismissal>("The number of dismissed payments."),
        )
        .with_errors(WRITE_ERRORS)
        .with_body::<Self>("The payments.")
        .verb("stripe-dismiss", &[]);
}

/// Decodes a row of `sequence, body, number`.
fn listed(row: &Row<'_>) -> Result<(i64, StripePayment), SqlError> {
    let tracked: Tracked = store::column(row, 1)?;
    let facts = &tracked.facts;
    let currency = facts.currency;
    let fees = facts
        .transactions
        .values()
        .filter(|transaction| transaction.fee != 0);
    let is_known = |(id, _): (&String, i64)| facts.transactions.contains_key(id);

    let payment = StripePayment {
        id: tracked.id.clone(),
        invoice: row.get(2)?,
        currency,
        received: currency.major(facts.received),
        refunded: currency.major(facts.refunded() - facts.failed_refunds()),
        disputed: currency.major(facts.disputed()),
        fees: fees
            .map(|transaction| transaction.currency.show(transaction.fee))
            .collect(),
        has_all_fees: !tracked.predates_fees
            && facts.charge_transaction.is_some()
            && tracked.transactions().all(is_known),
        problem: tracked.problem(),
    };
    Ok((row.get(0)?, payment))
}

async fn list(
    context: RequestContext<'_>,
    request: StripePaymentsRequest,
) -> HandlerResult<Page<StripePayment>> {
    let sql = if request.unresolved {
        "SELECT sequence, body, (SELECT number FROM invoices WHERE invoices.place = invoices_stripe.place)
         FROM invoices_stripe INDEXED BY invoices_stripe_by_alarm
         WHERE alarm_at IS NOT NULL AND sequence > ?1 ORDER BY sequence LIMIT ?2"
    } else {
        "SELECT sequence, body, (SELECT number FROM invoices WHERE invoices.place = invoices_stripe.place)
         FROM invoices_stripe WHERE sequence > ?1 ORDER BY sequence LIMIT ?2"
    };
    let read = move |tables: Reader<'_>, from: Option<AtRow>, limit| {
        tables.all(sql, [from.map_or(0, |from| from.0), limit as i64], listed)
    };

    let position = |(sequence, _): &(i64, StripePayment)| AtRow(*sequence);
    let (rows, next) = context.list(&request.list(), PAGE, read, position).await?;
    let payments = rows.into_iter().map(|(_, payment)| payment).collect();
    Ok(Page::response((payments, next)))
}

fn show_payment(payment: &StripePayment) -> String {
    let currency = payment.currency;
    let invoice = payment.invoice.as_deref().unwrap_or("-");
    let mut line = format!("{}  {invoice}  {} {currency}", payment.id, payment.received);

    for (name, amount) in [
        ("refunded", payment.refunded),
        ("disputed", payment.disputed),
    ] {
        if amount != Number::ZERO {
            line += &format!("  {name} {amount} {currency}");
        }
    }
    if !payment.fees.is_empty() {
        line += &format!("  fees {}", payment.fees.join(", "));
    }
    if !payment.has_all_fees {
        line += "  fees incomplete";
    }
    if let Some(problem) = &payment.problem {
        line += &format!("\n    {problem}");
    }
    line + "\n"
}

async fn assign(
    context: RequestContext<'_>,
    request: StripeAssignRequest,
) -> HandlerResult<Invoice> {
    upgrader::ensure_upgraded(context.backend).await?;
    let StripeAssignRequest { payment, invoice } = request;
    change(&context, Order::StripeAssign { payment, invoice }).await
}

async fn dismiss(
    context: RequestContext<'_>,
    request: StripeDismissRequest,
) -> HandlerResult<StripeDismissal> {
    let StripeDismissRequest { payment, all } = request;
    if all == payment.is_some() {
        return Err(Problem::bad_request("specify either `payment` or `all`"));
    }

    upgrader::ensure_upgraded(context.backend).await?;
    let (outcome, is_replayed) = propose(&context, Order::StripeDismiss { payment }).await?;
    let dismissed = outcome.done;
    Ok(TypedResponse::from(StripeDismissal { dismissed }).replayed(is_replayed))
}
