//! A payout, its attempts and its events.

use super::{Amount, Payee, with_payee};
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The status of an attempt, and so of its payout. The tables have its number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutStatus")]
pub enum Status {
    /// The ledger has not confirmed the reservation yet.
    Created = 0,
    /// It is reserved, and lacks an approval.
    AwaitingApproval = 1,
    /// It waits for its rail's next file.
    Approved = 2,
    /// It is in a file that the bank does not have yet.
    Batched = 3,
    /// The file was handed over.
    Sent = 4,
    /// The bank has accepted it.
    Accepted = 5,
    /// The money has left. It can still be returned.
    Settled = 6,
    /// The money has left and come back.
    Returned = 7,
    /// The ledger or the bank has refused it.
    Failed = 8,
    /// It was cancelled before it was sent.
    Cancelled = 9,
    /// The attempt has failed for a reason of its rail, and another has begun. A payout never has this status.
    Rerouted = 10,
}

impl Status {
    /// All, in the order of their numbers.
    pub const ALL: [Status; 11] = [
        Status::Created,
        Status::AwaitingApproval,
        Status::Approved,
        Status::Batched,
        Status::Sent,
        Status::Accepted,
        Status::Settled,
        Status::Returned,
        Status::Failed,
        Status::Cancelled,
        Status::Rerouted,
    ];

    /// Returns true if it is known that the recipient does not have the money.
    pub fn is_unpaid(self) -> bool {
        self > Status::Settled
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&super::word(self))
    }
}

/// The aim by which a rail is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutSpeed")]
pub enum Speed {
    /// The lowest cost.
    #[default]
    Cheapest,
    /// The earliest arrival.
    Fastest,
}

with_payee! {
    /// Orders a payout, to a stored `recipient` or to the bank details given here.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutRequest")]
    pub struct CreateRequest {
        /// An id of your own. A request that comes again with it has no second effect, however late. Two ids must differ in more than letter case.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub id: Option<String>,
        /// The amount in the main unit, such as 1250.00.
        pub amount: Amount,
        /// The currency. It may be left out if all accounts have the same.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub currency: Option<Currency>,
        /// The id of a stored recipient.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub recipient: Option<String>,
        /// The text that the recipient sees.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reference: Option<String>,
        /// The ledger's account that pays; liabilities:payouts:<currency> without it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub source: Option<String>,
        /// The only rail that may be used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub rail: Option<String>,
        /// The aim by which a rail is chosen; cheapest without it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub speed: Option<Speed>,
        /// The first day on which the bank may pay it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub on: Option<Date>,
        /// Only a rail is chosen that arrives by this day.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub arrive_by: Option<Date>,
    }
}

/// The reason why an attempt has failed or come back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutReason")]
pub struct Reason {
    /// The bank's code, such as AC04 or R03.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Its meaning, and the bank's own words.
    pub text: String,
}

impl Reason {
    /// A reason without a code.
    pub(crate) fn words(text: impl Into<String>) -> Reason {
        Reason {
            code: None,
            text: text.into(),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.code {
            Some(code) => write!(f, "{code}: {}", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// The state of a recall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutRecallState")]
pub enum RecallState {
    /// The bank is asked.
    Requested,
    /// The other bank agrees. The payout counts as returned once the money is back.
    Accepted,
    /// The other bank refuses.
    Refused,
}

/// The end of an attempt, as an operator has learned it from the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutOutcome")]
pub enum Outcome {
    /// The money has left.
    Settled,
    /// The bank has not paid it, and never will.
    Failed,
    /// The money has come back.
    Returned,
}

/// A payout, with the state of the attempt that counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Payout {
    /// Its id.
    pub id: String,
    /// Its status.
    pub status: Status,
    /// The amount that the recipient gets.
    pub amount: Amount,
    /// The currency.
    pub currency: Currency,
    /// The holder and the bank details.
    pub payee: Payee,
    /// The stored recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
    /// The text that the recipient sees.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The ledger's account that pays.
    pub source: String,
    /// The list that it was imported with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list: Option<String>,
    /// The API key that has made it.
    pub maker: String,
    /// The attempts, the first one first. A list of payouts has only the one that counts.
    pub attempts: Vec<AttemptView>,
}

/// One try to pay a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutAttempt")]
pub struct AttemptView {
    /// The id by which banks know it.
    pub end_to_end: String,
    /// Its status.
    pub status: Status,
    /// Its rail.
    pub rail: String,
    /// The fee that the source pays on top.
    pub fee: Amount,
    /// The number of approvals that it lacks.
    pub approvals_missing: u32,
    /// The API keys that have approved it.
    pub approved_by: Vec<String>,
    /// The time at which its file is to be written, until it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departs: Option<String>,
    /// The day on which the money is expected at the recipient's bank.
    pub arrives: Date,
    /// The id of its file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The last seven digits of its ACH trace number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    /// The reason why it has failed or come back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// The state of its recall.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recall: Option<RecallState>,
    /// A statement shows that the money has left.
    pub is_debited: bool,
    /// A statement shows that the money has come back.
    pub is_credited: bool,
    /// The id of its reservation in the ledger.
    pub reservation: String,
    /// Its changes of status. A list of payouts leaves them out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<Step>,
}

/// A change of status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutStep")]
pub struct Step {
    /// Its time.
    pub time: String,
    /// The new status.
    pub status: Status,
}

/// A change of a payout's status, as lists and webhooks tell it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutEvent")]
pub struct Event {
    /// Its number, which rises with each event.
    pub sequence: i64,
    /// Its time.
    pub time: String,
    /// The payout's id.
    pub payout: String,
    /// The attempt's end-to-end id.
    pub end_to_end: String,
    /// The attempt's new status.
    pub status: Status,
    /// The amount.
    pub amount: Amount,
    /// The currency.
    pub currency: Currency,
    /// The attempt's rail.
    pub rail: String,
    /// The reason why it has failed or come back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
}
