//! A payout, its attempts and its events.

use super::{Amount, Payee, with_payee};
use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The status of an attempt, and therefore of its payout. It is stored as its number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutStatus")]
pub enum Status {
    /// The ledger has not confirmed the reservation yet.
    Created = 0,
    /// Reserved and awaiting approval.
    AwaitingApproval = 1,
    /// Waiting for the rail's next payment file.
    Approved = 2,
    /// In a payment file that has not been sent to the bank yet.
    Batched = 3,
    /// The payment file was delivered.
    Sent = 4,
    /// Accepted by the bank.
    Accepted = 5,
    /// Paid by the bank. The payout can still be returned.
    Settled = 6,
    /// Paid and then returned.
    Returned = 7,
    /// Rejected by the ledger or the bank.
    Failed = 8,
    /// Cancelled before it was sent.
    Cancelled = 9,
    /// The attempt failed for a rail-specific reason, and another attempt has started. A payout never has this status.
    Rerouted = 10,
}

impl Status {
    /// All statuses, in numeric order.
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

    /// Returns true if the recipient is known not to have the funds.
    pub fn is_unpaid(self) -> bool {
        self > Status::Settled
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&super::word(self))
    }
}

/// The criterion for choosing a rail.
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
    /// A payout to create, either to a stored `recipient` or to the given bank details.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    #[schemars(rename = "PayoutRequest")]
    pub struct CreateRequest {
        /// A client-chosen id. Repeating the request with the same id, at any later time, has no further effect. Ids
        /// must differ in more than letter case.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub id: Option<String>,
        /// The amount in major units, such as 1250.00.
        pub amount: Amount,
        /// The currency. Optional if all accounts have the same currency.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub currency: Option<Currency>,
        /// The id of a stored recipient.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub recipient: Option<String>,
        /// The remittance information shown to the recipient.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reference: Option<String>,
        /// The ledger account to pay from. Defaults to liabilities:payouts:<currency>.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub source: Option<String>,
        /// Restricts the payout to this rail.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub rail: Option<String>,
        /// The criterion for choosing a rail. Defaults to cheapest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub speed: Option<Speed>,
        /// The earliest execution date.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub on: Option<Date>,
        /// The latest arrival date. Only rails that meet it are considered.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub arrive_by: Option<Date>,
    }
}

/// The reason why an attempt failed or was returned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutReason")]
pub struct Reason {
    /// The bank's reason code, such as AC04 or R03.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// The meaning of the code, and any text from the bank.
    pub text: String,
}

impl Reason {
    /// Creates a reason without a code.
    pub fn words(text: impl Into<String>) -> Reason {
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
    /// The recall was requested.
    Requested,
    /// The recipient's bank accepted the recall. The payout counts as returned once the funds arrive.
    Accepted,
    /// The recipient's bank rejected the recall.
    #[serde(rename = "refused")]
    Rejected,
}

/// The outcome of an attempt, as confirmed by an operator with the bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PayoutOutcome")]
pub enum Outcome {
    /// The bank paid the payout.
    Settled,
    /// The bank has not paid the payout and never will.
    Failed,
    /// The funds were returned.
    Returned,
}

/// A payout, with the state of its current attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Payout {
    /// The payout id.
    pub id: String,
    /// The status.
    pub status: Status,
    /// The amount that the recipient receives.
    pub amount: Amount,
    /// The currency.
    pub currency: Currency,
    /// The account holder and bank details.
    pub payee: Payee,
    /// The stored recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
    /// The remittance information shown to the recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The ledger account that funds the payout.
    pub source: String,
    /// The list with which the payout was imported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list: Option<String>,
    /// The API key that created the payout.
    pub maker: String,
    /// The attempts, oldest first. Listings include only the current attempt.
    pub attempts: Vec<AttemptView>,
}

/// One attempt to execute a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutAttempt")]
pub struct AttemptView {
    /// The end-to-end id, which identifies the attempt to banks.
    pub end_to_end: String,
    /// The status.
    pub status: Status,
    /// The rail.
    pub rail: String,
    /// The fee charged to the source account in addition to the amount.
    pub fee: Amount,
    /// The number of approvals still required.
    pub approvals_missing: u32,
    /// The API keys that approved the attempt.
    pub approved_by: Vec<String>,
    /// The time at which its file is scheduled to be written. Absent afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub departs: Option<String>,
    /// The expected date of arrival at the recipient's bank.
    pub arrives: Date,
    /// The id of the payment file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The last seven digits of the ACH trace number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    /// The reason why the attempt failed or was returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
    /// The state of the recall.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recall: Option<RecallState>,
    /// Whether a bank statement shows the debit.
    pub is_debited: bool,
    /// Whether a bank statement shows that the funds were credited back.
    pub is_credited: bool,
    /// The id of the reservation in the ledger.
    pub reservation: String,
    /// The status history. Omitted in listings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<Step>,
}

/// A status change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutStep")]
pub struct Step {
    /// The time of the change.
    pub time: String,
    /// The new status.
    pub status: Status,
}

/// A change of a payout's status, as listed and as sent to webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutEvent")]
pub struct Event {
    /// The sequence number, which increases with each event.
    pub sequence: i64,
    /// The time of the change.
    pub time: String,
    /// The payout id.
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
    /// The reason why the attempt failed or was returned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Reason>,
}
