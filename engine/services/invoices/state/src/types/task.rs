//! External side effects triggered by changes to an invoice.

use holdfast_money::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A background task for an invoice. Tasks with the same kind and destination run in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTask")]
pub struct Task {
    /// The id that the receiver sees, which is the same for every attempt.
    pub id: String,
    /// The state.
    pub state: TaskState,
    /// The action to perform.
    pub work: Work,
    /// The number of times the task was postponed.
    pub delays: u32,
    /// The time at which the task was created or last added to the outbox.
    #[serde(with = "holdfast_units::time::instant")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub since: u64,
    /// The reason why the task is waiting, has failed, or ended without effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The state of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceTaskState")]
pub enum TaskState {
    /// Queued behind an earlier task.
    Queued,
    /// In the outbox.
    Running,
    /// Waiting for a retry after a failed attempt.
    Waiting,
    /// A ledger entry that is held until the cluster has a ledger.
    #[serde(rename = "held")]
    AwaitingLedger,
    /// Finished. If it has a reason, it was declined or dropped.
    Done,
    /// No longer retried automatically; kept for `retry` or `drop-tasks`.
    Failed,
}

impl TaskState {
    /// Returns whether the task is finished, with no further automatic attempts.
    pub fn has_ended(self) -> bool {
        matches!(self, TaskState::Done | TaskState::Failed)
    }
}

/// The action that a task performs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceWork")]
pub enum Work {
    /// Books an entry in the ledger.
    Entry(Entry),
    /// Emails the invoice or a reminder.
    Mail(Mail),
    /// Posts an event to a webhook.
    Webhook {
        /// The webhook id.
        webhook: String,
        /// The JSON body to post. It is removed after delivery.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        body: String,
    },
    /// Charges the customer through the payment provider.
    Charge(Charge),
}

impl Work {
    /// Returns a short description.
    pub fn name(&self) -> String {
        match self {
            Work::Entry(_) => "ledger entry".to_owned(),
            Work::Mail(Mail { to, reminder: None }) => format!("mail to {}", to.join(", ")),
            Work::Mail(Mail { to, .. }) => format!("reminder to {}", to.join(", ")),
            Work::Webhook { webhook, .. } => format!("call to webhook `{webhook}`"),
            Work::Charge(charge) => format!("charge of {}", charge.currency.show(charge.amount)),
        }
    }
}

/// A balanced transaction for the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEntry")]
pub struct Entry {
    /// The accounting date.
    pub date: Date,
    /// The description.
    pub description: String,
    /// The customer id.
    pub customer: String,
    /// The currency. Its numeric code is the ledger number of the accounts.
    pub currency: Currency,
    /// The amounts by account: debits are positive and credits negative.
    pub postings: BTreeMap<String, i64>,
}

/// An email to the customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceMail")]
pub struct Mail {
    /// The recipient addresses.
    pub to: Vec<String>,
    /// The reminder number, if the email is a reminder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminder: Option<u32>,
}

/// A charge through the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceCharge")]
pub struct Charge {
    /// The amount in minor units.
    pub amount: i64,
    /// The currency.
    pub currency: Currency,
    /// The provider's customer id.
    pub customer: String,
    /// The provider's payment method id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The provider's charge id. The customer is not charged until it is recorded here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
}
