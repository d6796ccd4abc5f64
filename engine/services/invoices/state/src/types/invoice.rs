//! An invoice's current state, payments and events.

use super::{Draft, Money};
use holdfast_invoice::{Document, Kind};
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The status of an invoice or a credit note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceStatus")]
pub enum Status {
    /// A draft, which has no number and can be changed or deleted.
    Draft,
    /// Finalised and awaiting payment.
    Open,
    /// Finalised, sent, and awaiting payment.
    Sent,
    /// Partly paid; the remainder is not due yet.
    PartlyPaid,
    /// An amount is outstanding after the due date.
    Overdue,
    /// No amount is outstanding.
    Paid,
    /// Fully credited by credit notes.
    Credited,
    /// Voided. The invoice keeps its number.
    Void,
    /// The outstanding amount was written off.
    Uncollectible,
    /// An issued credit note.
    Issued,
}

/// An invoice or a credit note without its document. Amounts are in minor units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceSummary")]
pub struct Summary {
    /// The id.
    pub id: String,
    /// The document number, assigned at finalisation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<String>,
    /// The document type: invoice or credit note.
    pub kind: Kind,
    /// The status.
    pub status: Status,
    /// The version: the number of events so far.
    pub version: u32,
    /// The customer id.
    pub customer: String,
    /// The customer name shown on the document.
    pub customer_name: String,
    /// The issue date.
    pub issue_date: Date,
    /// The due date.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_date: Option<Date>,
    /// The currency.
    pub currency: Currency,
    /// The number of decimals of the currency.
    pub decimals: u32,
    /// The total including VAT.
    pub total: i64,
    /// The amount billed. It is 0 for a draft, a void invoice and a credit note.
    pub payable: i64,
    /// The sum of payments.
    pub paid: i64,
    /// The sum of refunds.
    pub refunded: i64,
    /// The sum of credit notes.
    pub credited: i64,
    /// The amount written off.
    pub written_off: i64,
    /// The outstanding amount.
    pub open: i64,
    /// The overpaid amount, which is owed to the customer.
    pub overpaid: i64,
    /// The date on which the document was first sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_on: Option<Date>,
    /// The addresses to which the document was last emailed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sent_to: Vec<String>,
    /// The number of reminders so far.
    pub reminders: u32,
    /// The date of the last reminder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminded_on: Option<Date>,
    /// The id of the invoice that a credit note corrects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub corrects: Option<String>,
    /// The subscription that this invoice bills.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<String>,
}

impl Summary {
    /// Returns the number, or the id if there is no number yet.
    pub fn name(&self) -> &str {
        self.number.as_deref().unwrap_or(&self.id)
    }
}

/// An invoice or a credit note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Invoice {
    /// The status and amounts.
    #[serde(flatten)]
    pub summary: Summary,
    /// The document. For a draft, it is recomputed at finalisation.
    pub document: Document,
    /// For a draft, the request that created it, which can be edited and submitted as a replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<Draft>,
}

/// The payment method. Each method has its own ledger account.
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
    /// A card payment, at a terminal or through another provider.
    Card,
    /// Stripe.
    Stripe,
    /// Any other method.
    Other,
}

/// A payment or a refund to record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "InvoicePayRequest")]
pub struct PayRequest {
    /// The invoice id or number.
    pub invoice: String,
    /// A client-chosen id. A payment with the same id is recorded only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The amount, such as "119.00". A JSON number is in minor units, and is rejected if it looks like an amount of
    /// the invoice in major units. Defaults to the outstanding amount, or for a refund to the overpaid amount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Money>,
    /// The payment date. Defaults to today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub date: Option<Date>,
    /// The payment method. Defaults to bank.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<Method>,
    /// A note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Accepts a payment that exceeds the outstanding amount. The excess is owed to the customer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_overpayment: bool,
}

/// A payment, or a refund if the amount is negative.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoicePayment")]
pub struct Payment {
    /// The payment id. It starts with `bank:` for a bank statement line and with `stripe:` for a Stripe payment.
    pub id: String,
    /// The amount in minor units.
    pub amount: i64,
    /// The payment date.
    pub date: Date,
    /// The payment method.
    pub method: Method,
    /// A note.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The event type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEventKind")]
pub enum EventKind {
    /// A draft was created.
    #[serde(rename = "invoice.drafted")]
    Drafted,
    /// The invoice was finalised and assigned its number.
    #[serde(rename = "invoice.finalized")]
    Finalized,
    /// The mail server accepted the invoice, or it was marked as sent.
    #[serde(rename = "invoice.sent")]
    Sent,
    /// The invoice could not be emailed.
    #[serde(rename = "invoice.send_failed")]
    SendFailed,
    /// A partial payment was recorded.
    #[serde(rename = "invoice.partly_paid")]
    PartlyPaid,
    /// The invoice was paid in full.
    #[serde(rename = "invoice.paid")]
    Paid,
    /// The payment provider declined a charge.
    #[serde(rename = "invoice.payment_failed")]
    PaymentFailed,
    /// A refund was recorded.
    #[serde(rename = "invoice.refunded")]
    Refunded,
    /// The due date has passed.
    #[serde(rename = "invoice.overdue")]
    Overdue,
    /// A reminder was queued for sending.
    #[serde(rename = "invoice.reminded")]
    Reminded,
    /// A credit note was issued for the invoice.
    #[serde(rename = "invoice.credited")]
    Credited,
    /// The invoice was voided.
    #[serde(rename = "invoice.voided")]
    Voided,
    /// The invoice was written off.
    #[serde(rename = "invoice.uncollectible")]
    Uncollectible,
    /// This credit note was issued.
    #[serde(rename = "credit_note.issued")]
    Issued,
}

/// An event in the history of an invoice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEvent")]
pub struct Event {
    /// The event type.
    #[serde(rename = "type")]
    pub kind: EventKind,
    /// The time of the event.
    #[schemars(extend("format" = "date-time"))]
    pub timestamp: String,
    /// The invoice id.
    pub invoice: String,
    /// The version of the invoice after the event.
    pub version: u32,
    /// An amount, an address or a reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}
