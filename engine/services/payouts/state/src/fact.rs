//! Format-independent facts from bank responses. Each may arrive twice, late or out of order.

use crate::types::{Payee, Reason, RecallState};
pub use holdfast_bank_state::Balance;
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Serialize};

/// One fact reported by a bank.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// A status for one attempt.
    Attempt {
        about: About,
        news: BankStatus,
    },
    /// A status for all unfinished attempts in the file with this id.
    File {
        id: String,
        news: BankStatus,
    },
    /// The recipient's bank requests corrected details. `other` is a change that cannot be applied automatically.
    Corrected {
        about: About,
        corrected: Payee,
        other: Option<String>,
    },
    Recall {
        about: About,
        state: RecallState,
        reason: Reason,
    },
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_to_end: Option<String>,
    /// The file id, which is sufficient if the file has a single payout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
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

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AchEntry {
    pub trace: u64,
    pub id: String,
    pub account: String,
}

/// The state of an attempt at the bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BankStatus {
    /// The bank has received the order.
    Received,
    Accepted,
    /// Our account was debited.
    Settled,
    /// The recipient's account was credited.
    Credited,
    Rejected(Rejection),
    Returned(Rejection),
}

/// The reason for a rejection or a return, and its classification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    pub reason: Reason,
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
    pub date: Date,
    /// Negative for a debit.
    pub amount: i64,
    pub currency: Currency,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_notification: bool,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_account: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
}

/// The balances of one statement, or those of the earliest and the latest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Balances {
    pub account: String,
    pub currency: Option<Currency>,
    pub opening: Option<Balance>,
    pub closing: Option<Balance>,
}
