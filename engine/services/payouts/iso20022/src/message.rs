//! Parsed message types.

use crate::{Money, Party};
use holdfast_money::{Currency, Date};

/// An error that causes a message to be rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("line {line}{}{path}: {rule}", if path.is_empty() { "" } else { ", " })]
pub struct Fault {
    /// The 1-based line number.
    pub line: usize,
    /// The element path, such as `Stmt/Ntry[3]/Amt`. Empty if the error concerns the whole file.
    pub path: String,
    /// The violated rule.
    pub rule: String,
}

/// A validated message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The message name without its version, such as `camt.053`.
    pub name: String,
    /// The message id assigned by the sender.
    pub id: String,
    /// The message contents.
    pub body: Body,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// The transfers of pain.001 or pacs.008.
    Payments(Vec<Payment>),
    /// The statuses of pain.002 or pacs.002, ordered by level: transaction, batch, group.
    Statuses(Vec<Status>),
    /// The returns of pacs.004.
    Returns(Vec<Return>),
    /// The recall requests of camt.056.
    Recalls(Vec<Recalled>),
    /// The recall responses of camt.029.
    Resolutions(Vec<Resolution>),
    /// The statements of camt.053, the notifications of camt.054 or the reports of camt.052.
    Statements(Vec<Statement>),
}

/// The references of the original payment. Placeholders such as `NOTPROVIDED` become `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refs {
    /// The message id (`MsgId`).
    pub message: Option<String>,
    /// The batch id (`PmtInfId`).
    pub batch: Option<String>,
    /// The point-to-point id between two adjacent parties in the payment chain (`InstrId`).
    pub instruction: Option<String>,
    /// The id assigned by the payer (`EndToEndId`).
    pub end_to_end: Option<String>,
    /// The id assigned by the first bank (`TxId`).
    pub transaction: Option<String>,
    /// The unique end-to-end transaction reference, in lower case.
    pub uetr: Option<String>,
}

/// The reason for a status, a return, a recall or its rejection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reason {
    /// The first reason code, ISO or proprietary. [`reason`](crate::reason) explains the common ones.
    pub code: Option<String>,
    /// Free text from the sender.
    pub text: Option<String>,
}

/// A credit transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    /// The payment's references.
    pub refs: Refs,
    /// The instructed amount, or the interbank settlement amount.
    pub money: Money,
    /// The requested execution date, or the interbank settlement date.
    pub date: Option<Date>,
    /// The payer.
    pub debtor: Party,
    /// The payee.
    pub creditor: Party,
    /// The unstructured and structured remittance information, joined by spaces.
    pub text: String,
    /// The payment method, such as `TRF` or `CHK`.
    pub method: Option<String>,
    /// The service level, such as `SEPA` or `URGP`.
    pub service_level: Option<String>,
    /// The local instrument, such as `INST`.
    pub instrument: Option<String>,
    /// The category purpose, such as `SALA`.
    pub category: Option<String>,
    /// The purpose code, such as `GDDS`.
    pub purpose: Option<String>,
    /// The charge bearer, such as `SLEV` or `SHAR`.
    pub charge_bearer: Option<String>,
    /// Whether the payer requests a single statement entry for the batch.
    pub batch_booking: Option<bool>,
}

/// The part of the original message to which a status applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// One payment.
    #[default]
    Transaction,
    /// The payments of one `PmtInf`.
    Batch,
    /// The whole message.
    Group,
}

/// The status of a payment, a batch or a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The level to which the status applies.
    pub level: Level,
    /// The references, including those inherited from enclosing levels.
    pub refs: Refs,
    /// The name of the original message, such as `pain.001.001.09`.
    pub original_name: Option<String>,
    /// The status code, such as `ACSP`, `RJCT` or `PART`. Empty if the bank gives only a reason.
    pub code: String,
    /// The reason. A rejection without one inherits the reason of the enclosing rejection.
    pub reason: Reason,
    /// The amount of the original payment.
    pub money: Option<Money>,
}

/// A returned payment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Return {
    /// The return id.
    pub id: Option<String>,
    /// The references of the original payment.
    pub refs: Refs,
    /// The returned amount.
    pub returned: Money,
    /// The original amount.
    pub original: Option<Money>,
    /// The settlement date of the return.
    pub date: Option<Date>,
    /// The reason.
    pub reason: Reason,
}

/// A request to cancel a payment, or a whole message if the references name no payment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recalled {
    /// The references of the original payment.
    pub refs: Refs,
    /// The original amount.
    pub money: Option<Money>,
    /// The reason.
    pub reason: Reason,
}

/// The outcome of a recall.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The payment is cancelled or will be returned.
    Accepted,
    /// The recall was rejected, so the payment remains in effect.
    Rejected,
    /// No decision has been made yet.
    #[default]
    Pending,
}

/// The response to a recall.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolution {
    /// The references of the original payment.
    pub refs: Refs,
    /// The id of the resolved case (`RslvdCase/Id`), which equals [`Recall::id`](crate::Recall::id).
    pub case: Option<String>,
    /// The outcome.
    pub verdict: Verdict,
    /// The reason for a rejection.
    pub reason: Reason,
}

/// The entries of one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statement {
    /// The statement id assigned by the bank.
    pub id: String,
    /// The electronic sequence number, or else the legal sequence number.
    pub sequence: Option<u64>,
    /// The page number, if the statement spans several messages.
    pub page: Option<u32>,
    /// The IBAN or another id of the account.
    pub account: String,
    /// The currency of the account, or else of its balances.
    pub currency: Option<Currency>,
    /// The opening booked balance (`OPBD` or `PRCD`), unless it is intermediate.
    pub opening: Option<Balance>,
    /// The closing booked balance (`CLBD`), unless it is intermediate.
    pub closing: Option<Balance>,
    /// The entries, booked or not.
    pub entries: Vec<Entry>,
}

/// The balance of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Balance {
    /// The amount in minor units, negative if the account is overdrawn.
    pub amount: i64,
    /// The balance date.
    pub date: Date,
}

/// One movement on an account, which may cover many payments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The amount: positive for a credit, negative for a debit.
    pub money: Money,
    /// Whether the entry is final, as opposed to pending or informational.
    pub is_booked: bool,
    /// Whether the entry reverses an earlier one. The amount's sign still gives this entry's own direction.
    pub is_reversal: bool,
    /// Whether the bank transaction code, or every detail, marks the entry as a return.
    pub is_return: bool,
    /// Whether the bank transaction code marks the entry as a fee.
    pub is_charge: bool,
    /// The booking date, or else the value date. Always set for a booked entry.
    pub date: Option<Date>,
    /// The bank's reference (`AcctSvcrRef`).
    pub reference: Option<String>,
    /// The references of the batch that the entry books.
    pub refs: Refs,
    /// The number of payments in that batch.
    pub count: Option<u64>,
    /// The bank's text (`AddtlNtryInf`).
    pub text: String,
    /// The individual payments that the bank lists for the entry.
    pub details: Vec<Detail>,
}

/// One payment of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// The payment's references.
    pub refs: Refs,
    /// The bank's reference (`AcctSvcrRef`).
    pub reference: Option<String>,
    /// The signed amount, if the bank gives it in the entry's currency.
    pub amount: Option<i64>,
    /// The counterparty's name. For a returned credit transfer, this is the original creditor.
    pub name: Option<String>,
    /// The counterparty's account.
    pub account: Option<String>,
    /// The remittance information and the bank's text, joined by spaces.
    pub text: String,
    /// The reason, if the payment is a return.
    pub returned: Option<Reason>,
}
