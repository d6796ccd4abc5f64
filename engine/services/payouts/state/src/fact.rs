//! Format-independent facts from bank responses. Each may arrive twice, late or out of order.

use crate::types::{Payee, Reason, RecallState};
use holdfast_bank_state::account::Balance;
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Serialize};

/// One fact reported by a bank.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// A status for one attempt.
    Attempt {
        /// The attempt.
        about: About,
        /// The status.
        #[serde(rename = "news")]
        status: BankStatus,
    },
    /// A status for all unfinished attempts in the file with this id.
    File {
        /// The file id.
        id: String,
        /// The status.
        #[serde(rename = "news")]
        status: BankStatus,
    },
    /// The recipient's bank requests corrected details. `other` is a change that cannot be applied automatically.
    Corrected {
        /// The attempt.
        about: About,
        /// The corrected details.
        corrected: Payee,
        /// A change that needs an operator.
        other: Option<String>,
    },
    /// A response to a recall.
    Recall {
        /// The attempt.
        about: About,
        /// The new state of the recall.
        state: RecallState,
        /// The reason.
        reason: Reason,
    },
    /// A statement line, as before data version 20.
    Line(Line),
    /// The balances of a statement. They follow its lines.
    Balances(Balances),
    /// A message that needs manual review.
    Odd(String),
}

impl Fact {
    /// Returns the first end-to-end id that the fact refers to.
    pub fn end_to_end(&self) -> Option<&str> {
        match self {
            Fact::Attempt { about, .. }
            | Fact::Corrected { about, .. }
            | Fact::Recall { about, .. } => about.end_to_end.as_deref(),
            Fact::Line(line) => line.ends.first().map(String::as_str),
            _ => None,
        }
    }
}

/// The references by which a bank identifies an attempt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct About {
    /// The end-to-end id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_to_end: Option<String>,
    /// The file id, which is sufficient if the file has a single payout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The fields of an ACH entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ach: Option<AchEntry>,
    /// The attempt's amount, if the bank echoes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<i64>,
    /// The returned amount.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned: Option<(i64, Currency)>,
    /// The settlement date of a return.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_on: Option<Date>,
}

/// The fields that identify an ACH entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AchEntry {
    /// The trace number.
    pub trace: u64,
    /// The identification number.
    pub id: String,
    /// The recipient's account number.
    pub account: String,
}

/// The state of an attempt at the bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BankStatus {
    /// The bank has received the order.
    Received,
    /// The bank has accepted the order.
    Accepted,
    /// Our account was debited.
    Settled,
    /// The recipient's account was credited.
    Credited,
    /// The bank has rejected the order.
    Rejected(Rejection),
    /// The funds have come back.
    Returned(Rejection),
}

/// The reason for a rejection or a return, and its classification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// The reason.
    pub reason: Reason,
    /// Its classification.
    pub cause: Cause,
}

impl Rejection {
    /// Creates a reason with no code and no specific cause.
    pub fn words(text: impl Into<String>) -> Rejection {
        Rejection {
            reason: Reason::words(text),
            cause: Cause::Other,
        }
    }
}

/// The class of a rejection, which determines whether and how a payout is retried.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The account cannot be paid.
    Account,
    /// The payment may succeed on another rail.
    Rail,
    /// The payment may succeed later on the same rail.
    Timing,
    /// The bank already received the order, and may pay the original.
    Duplicate,
    /// Any other cause.
    #[default]
    Other,
}

/// A booking in a statement or a notification.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Line {
    /// A hash that stays the same each time the booking is reported.
    pub id: String,
    /// Our account, as identified by the bank.
    pub account: String,
    /// The booking date.
    pub date: Date,
    /// Negative for a debit.
    pub amount: i64,
    /// The currency.
    pub currency: Currency,
    /// Whether it is from a notification rather than a statement.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_notification: bool,
    /// Whether the bank marks it as a charge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_charge: bool,
    /// The reason, if the bank marks the line as a return.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<Rejection>,
    /// The end-to-end ids that the line refers to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<String>,
    /// The id of the file that the line refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The counterparty's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The counterparty's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_account: Option<String>,
    /// The remittance information.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

/// The balances of one statement, or those of the earliest and the latest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Balances {
    /// Our account, as identified by the bank.
    pub account: String,
    /// The currency.
    pub currency: Option<Currency>,
    /// The opening balance.
    pub opening: Option<Balance>,
    /// The closing balance.
    pub closing: Option<Balance>,
}
