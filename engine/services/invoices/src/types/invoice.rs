//! An invoice as it stands, its payments, and its events.

use super::{Draft, Money};
use holdfast_invoice::{Currency, Date, Document, Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of an invoice or a credit note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceStatus")]
pub enum Status {
    /// It can be changed or deleted, and has no number.
    Draft,
    /// It is final, and waits for payment.
    Open,
    /// The same, and it has been sent.
    Sent,
    /// A part of it is paid, and the rest is not due yet.
    PartlyPaid,
    /// Something is open after its due date.
    Overdue,
    /// Nothing is open.
    Paid,
    /// Credit notes have taken all of it back.
    Credited,
    /// It was cancelled, and keeps its number.
    Void,
    /// The open amount was written off.
    Uncollectible,
    /// It is a credit note.
    Issued,
}

/// An invoice or a credit note without its document. Amounts are minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceSummary")]
pub struct Summary {
    /// Its id.
    pub id: String,
    /// Its number, once it is final.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    /// An invoice or a credit note.
    pub kind: Kind,
    /// Its state.
    pub status: Status,
    /// The number of its events so far.
    pub version: u32,
    /// The id of the customer.
    pub customer: String,
    /// The customer's name on it.
    pub customer_name: String,
    /// Its date.
    pub issue_date: Date,
    /// The day by which it must be paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// Its currency.
    pub currency: Currency,
    /// The number of decimals of that currency.
    pub decimals: u32,
    /// Its total with VAT.
    pub total: i64,
    /// The amount that it asks for. It is 0 for a draft, a void invoice and a credit note.
    pub payable: i64,
    /// The sum of its payments.
    pub paid: i64,
    /// The sum of its refunds.
    pub refunded: i64,
    /// The sum of its credit notes.
    pub credited: i64,
    /// The amount that was given up.
    pub written_off: i64,
    /// The amount that the customer still owes.
    pub open: i64,
    /// The amount that the customer is owed.
    pub overpaid: i64,
    /// The day on which it was first sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_on: Option<Date>,
    /// The addresses to which it was last mailed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent_to: Vec<String>,
    /// The number of reminders so far.
    pub reminders: u32,
    /// The day of the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminded_on: Option<Date>,
    /// The id of the invoice that a credit note corrects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrects: Option<String>,
    /// The subscription that it bills.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<String>,
}

impl Summary {
    /// Its number, or its id while it has none.
    pub fn name(&self) -> &str {
        self.number.as_deref().unwrap_or(&self.id)
    }
}

/// An invoice or a credit note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Invoice {
    /// Its state.
    #[serde(flatten)]
    pub summary: Summary,
    /// Its document. That of a draft is computed again when it is finalised.
    pub document: Document,
    /// The request of a draft, which can be changed and put in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<Draft>,
}

/// The way by which money came or went. Each has an account in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[derive(Default)]
#[schemars(rename = "PaymentMethod")]
pub enum Method {
    /// A bank transfer.
    #[default]
    Bank,
    /// Cash.
    Cash,
    /// A card, at a terminal or with another provider.
    Card,
    /// Stripe.
    Stripe,
    /// Anything else.
    Other,
}

/// A payment or a refund to record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoicePayRequest")]
pub struct PayRequest {
    /// The id or the number of the invoice.
    pub invoice: String,
    /// An id of the client's choice. A payment with the same id is recorded once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The amount, such as "119.00". A JSON number is minor units. Without it, all that is open, or for a refund all that is overpaid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The day on which the money moved; today without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<Date>,
    /// The way by which it moved; bank without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<Method>,
    /// A note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Takes a payment that is more than what is open. The rest is owed to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_overpayment: bool,
}

/// A payment, or with a negative amount a refund.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoicePayment")]
pub struct Payment {
    /// Its id. It begins with `bank:` if it is from a statement, and with `stripe:` if it is from Stripe.
    pub id: String,
    /// The amount in minor units.
    pub amount: i64,
    /// The day on which the money moved.
    pub date: Date,
    /// The way by which it moved.
    pub method: Method,
    /// A note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEventKind")]
pub enum EventKind {
    /// A draft was made.
    #[serde(rename = "invoice.drafted")]
    Drafted,
    /// It got its number.
    #[serde(rename = "invoice.finalized")]
    Finalized,
    /// The mail server has taken it, or it was marked as sent.
    #[serde(rename = "invoice.sent")]
    Sent,
    /// It could not be mailed.
    #[serde(rename = "invoice.send_failed")]
    SendFailed,
    /// A payment has left something open.
    #[serde(rename = "invoice.partly_paid")]
    PartlyPaid,
    /// A payment has left nothing open.
    #[serde(rename = "invoice.paid")]
    Paid,
    /// The provider has declined a charge.
    #[serde(rename = "invoice.payment_failed")]
    PaymentFailed,
    /// Money went back.
    #[serde(rename = "invoice.refunded")]
    Refunded,
    /// Its due date has passed.
    #[serde(rename = "invoice.overdue")]
    Overdue,
    /// A reminder is on its way.
    #[serde(rename = "invoice.reminded")]
    Reminded,
    /// A credit note was issued for it.
    #[serde(rename = "invoice.credited")]
    Credited,
    /// It was cancelled.
    #[serde(rename = "invoice.voided")]
    Voided,
    /// It was written off.
    #[serde(rename = "invoice.uncollectible")]
    Uncollectible,
    /// It is a new credit note.
    #[serde(rename = "credit_note.issued")]
    Issued,
}

/// Something that has happened to an invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEvent")]
pub struct Event {
    /// Its kind.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// Its time.
    #[schemars(extend("format" = "date-time"))]
    pub timestamp: String,
    /// The id of the invoice.
    pub invoice: String,
    /// The version that the invoice got by it.
    pub version: u32,
    /// An amount, an address or a reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}
