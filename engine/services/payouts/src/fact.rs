//! The things that banks say, whatever the format. Each may come twice, late, or before an earlier one.

use crate::types::{Payee, Reason, RecallState};
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Serialize};

/// One thing that a bank says.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// News of one attempt.
    Attempt {
        about: About,
        news: News,
    },
    /// News of all attempts in the file with this id that have no end yet.
    File {
        id: String,
        news: News,
    },
    /// The recipient's bank wants other details. `other` is a change that cannot be made here.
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
    /// The balances of a statement, behind its lines.
    Balances(Balances),
    /// Something for a person to read.
    Odd(String),
}

impl Fact {
    /// Returns the first end-to-end id that it names.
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

/// The references by which a bank names an attempt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct About {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_to_end: Option<String>,
    /// The id of its file, which is enough for a file with one payout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ach: Option<AchEntry>,
    /// The attempt's amount, if the bank repeats it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount: Option<i64>,
    /// The amount that a return brings back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned: Option<(i64, Currency)>,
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
pub enum News {
    /// The bank has the order.
    Received,
    Accepted,
    /// Our account was debited.
    Settled,
    /// The recipient's account was credited.
    Credited,
    Rejected(Refused),
    Returned(Refused),
}

/// The reason for a rejection or a return, and its consequence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    pub reason: Reason,
    pub cause: Cause,
}

impl Refused {
    /// One without a code or a consequence.
    pub fn words(text: impl Into<String>) -> Refused {
        Refused {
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
    /// Another rail may do it.
    Rail,
    /// The same rail may do it later.
    Timing,
    /// The bank has had the order before, and may pay that one.
    Duplicate,
    #[default]
    Other,
}

/// A booking in a statement or a notification.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Line {
    /// A hash that is the same whenever the booking comes.
    pub id: String,
    /// Our account, as the bank names it.
    pub account: String,
    pub date: Date,
    /// Negative if money went out.
    pub amount: i64,
    pub currency: Currency,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_notification: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_charge: bool,
    /// The reason, if the bank calls it a return.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<Refused>,
    /// The end-to-end ids that it names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<String>,
    /// The id of the file that it names.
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

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Balance {
    pub amount: i64,
    /// The statement's day and number, by which statements are put in order.
    pub date: Date,
    pub sequence: Option<u64>,
}
