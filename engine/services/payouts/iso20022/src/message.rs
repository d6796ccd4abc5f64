//! The contents of messages that were read.

use crate::{Money, Party};
use holdfast_money::{Currency, Date};

/// The reason why a message is refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("line {line}{}{path}: {rule}", if path.is_empty() { "" } else { ", " })]
pub struct Fault {
    /// The line, counted from 1.
    pub line: usize,
    /// The element, such as `Stmt/Ntry[3]/Amt`. It is empty for a fault of the whole file.
    pub path: String,
    /// The rule that is broken.
    pub rule: String,
}

/// A message that passed all checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Its name without a version, such as `camt.053`.
    pub name: String,
    /// The id that its sender gave it.
    pub id: String,
    /// Its contents.
    pub body: Body,
}

/// The contents of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// The transfers of pain.001 or pacs.008.
    Payments(Vec<Payment>),
    /// The statuses of pain.002 or pacs.002: first those of transactions, then of batches, then of groups.
    Statuses(Vec<Status>),
    /// The returns of pacs.004.
    Returns(Vec<Return>),
    /// The requests of camt.056.
    Recalls(Vec<Recalled>),
    /// The answers of camt.029.
    Resolutions(Vec<Resolution>),
    /// The statements of camt.053, the notifications of camt.054 or the reports of camt.052.
    Statements(Vec<Statement>),
}

/// The references of the original payment. Placeholders such as `NOTPROVIDED` are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refs {
    /// The id of its message (`MsgId`).
    pub message: Option<String>,
    /// The id of its batch (`PmtInfId`).
    pub batch: Option<String>,
    /// The id between two neighbours on its way (`InstrId`).
    pub instruction: Option<String>,
    /// The payer's id (`EndToEndId`).
    pub end_to_end: Option<String>,
    /// The first bank's id (`TxId`).
    pub transaction: Option<String>,
    /// The unique end-to-end transaction reference, in lower case.
    pub uetr: Option<String>,
}

/// The reason for a status, a return, a recall or its rejection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reason {
    /// The first code, of ISO or of the bank. [`reason`](crate::reason) explains the usual ones.
    pub code: Option<String>,
    /// The sender's own words.
    pub text: Option<String>,
}

/// A credit transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    /// Its references.
    pub refs: Refs,
    /// The instructed amount, or the settled amount between banks.
    pub money: Money,
    /// The requested day, or the day of settlement between banks.
    pub date: Option<Date>,
    /// The payer.
    pub debtor: Party,
    /// The payee.
    pub creditor: Party,
    /// The text and the structured references for the payee, joined by spaces.
    pub text: String,
    /// The payment method, such as `TRF` or `CHK`.
    pub method: Option<String>,
    /// The service level, such as `SEPA` or `URGP`.
    pub service_level: Option<String>,
    /// The local instrument, such as `INST`.
    pub instrument: Option<String>,
    /// The category of its purpose, such as `SALA`.
    pub category: Option<String>,
    /// Its purpose, such as `GDDS`.
    pub purpose: Option<String>,
    /// The bearer of the charges, such as `SLEV` or `SHAR`.
    pub charge_bearer: Option<String>,
    /// The payer's wish for one statement entry for the batch.
    pub batch_booking: Option<bool>,
}

/// The part of the original message that a status is about.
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
    /// The part that it is about.
    pub level: Level,
    /// The references, with those of the levels above.
    pub refs: Refs,
    /// The name of the original message, such as `pain.001.001.09`.
    pub original_name: Option<String>,
    /// The status code, such as `ACSP`, `RJCT` or `PART`.
    pub code: String,
    /// The reason. A rejection without one has that of the rejection above it.
    pub reason: Reason,
    /// The amount of the original payment.
    pub money: Option<Money>,
}

/// A payment that came back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Return {
    /// The return's own id.
    pub id: Option<String>,
    /// The references of the original payment.
    pub refs: Refs,
    /// The amount that came back.
    pub returned: Money,
    /// The amount that was paid.
    pub original: Option<Money>,
    /// The day on which the return is settled.
    pub date: Option<Date>,
    /// The reason.
    pub reason: Reason,
}

/// A request to cancel a payment, or a whole message if the references name no payment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recalled {
    /// The references of the original payment.
    pub refs: Refs,
    /// The amount that was paid.
    pub money: Option<Money>,
    /// The reason.
    pub reason: Reason,
}

/// The outcome of a recall.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The payment is cancelled, or will come back.
    Accepted,
    /// The payment stands.
    Refused,
    /// Nothing is decided yet.
    #[default]
    Pending,
}

/// The answer to a recall.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolution {
    /// The references of the original payment.
    pub refs: Refs,
    /// The id of the case that is answered (`RslvdCase/Id`): the [`Recall::id`](crate::Recall::id).
    pub case: Option<String>,
    /// The outcome.
    pub verdict: Verdict,
    /// The reason for a rejection.
    pub reason: Reason,
}

/// The entries of one account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statement {
    /// The bank's id of the statement.
    pub id: String,
    /// Its electronic sequence number, or else the legal one.
    pub sequence: Option<u64>,
    /// The page, if the statement comes in several messages.
    pub page: Option<u32>,
    /// The IBAN or another id of the account.
    pub account: String,
    /// The currency of the account, or else of its balances.
    pub currency: Option<Currency>,
    /// The booked balance at the start (`OPBD` or `PRCD`), unless it is an intermediate one.
    pub opening: Option<Balance>,
    /// The booked balance at the end (`CLBD`), unless it is an intermediate one.
    pub closing: Option<Balance>,
    /// The entries, booked or not.
    pub entries: Vec<Entry>,
}

/// The balance of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Balance {
    /// The amount in minor units, negative if the account is overdrawn.
    pub amount: i64,
    /// Its day.
    pub date: Date,
}

/// One movement on an account, which may stand for many payments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The amount: positive for a credit, negative for a debit.
    pub money: Money,
    /// The entry is final, not pending or for information.
    pub is_booked: bool,
    /// The entry undoes an earlier one. Its amount has its own sign all the same.
    pub is_reversal: bool,
    /// The bank transaction code says that this is a return, or all details do.
    pub is_return: bool,
    /// The bank transaction code says that this is a fee.
    pub is_charge: bool,
    /// The booking date, or else the value date. A booked entry has one.
    pub date: Option<Date>,
    /// The bank's reference (`AcctSvcrRef`).
    pub reference: Option<String>,
    /// The references of the batch that it books.
    pub refs: Refs,
    /// The number of payments in that batch.
    pub count: Option<u64>,
    /// The bank's text (`AddtlNtryInf`).
    pub text: String,
    /// The payments that the bank lists for it.
    pub details: Vec<Detail>,
}

/// One payment of an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// Its references.
    pub refs: Refs,
    /// The bank's reference (`AcctSvcrRef`).
    pub reference: Option<String>,
    /// The signed amount, if the bank gives it in the entry's currency.
    pub amount: Option<i64>,
    /// The name of the other party. In the return of a credit transfer, that is the first creditor.
    pub name: Option<String>,
    /// The account of the other party.
    pub account: Option<String>,
    /// The remittance information and the bank's text, joined by spaces.
    pub text: String,
    /// The reason, if the payment is a return.
    pub returned: Option<Reason>,
}
