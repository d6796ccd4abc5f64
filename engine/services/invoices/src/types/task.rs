//! Work outside the tables that follows from a change of an invoice.

use holdfast_invoice::{Currency, Date};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A piece of work for an invoice. Those of one kind and address are done in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceTask")]
pub struct Task {
    /// The id that the other side sees in every attempt.
    pub id: String,
    /// Its state.
    pub state: TaskState,
    /// The work.
    pub work: Work,
    /// The number of times that it was put off.
    pub delays: u32,
    /// The time at which it was last put into the outbox, or made.
    #[serde(with = "holdfast_api::time::instant")]
    #[schemars(with = "String", extend("format" = "date-time"))]
    pub since: u64,
    /// The reason why it waits, has failed, or has ended without its effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The state of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceTaskState")]
pub enum TaskState {
    /// It is behind an earlier one.
    Queued,
    /// It is in the outbox.
    Running,
    /// It has not worked, and will be tried again.
    Waiting,
    /// It is an entry, and waits until the cluster has a ledger.
    Held,
    /// It is done. If it has a reason, it was declined or dropped.
    Done,
    /// It was given up, and is kept for `retry` or `drop-tasks`.
    Failed,
}

impl TaskState {
    /// Returns true if nothing more will happen by itself.
    pub fn has_ended(self) -> bool {
        matches!(self, TaskState::Done | TaskState::Failed)
    }
}

/// The work of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "InvoiceWork")]
pub enum Work {
    /// Books an entry in the ledger.
    Entry(Entry),
    /// Mails the invoice or a reminder.
    Mail(Mail),
    /// Posts an event to a webhook.
    Webhook {
        /// The id of the webhook.
        webhook: String,
        /// The JSON to post. It is dropped once it is delivered.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        body: String,
    },
    /// Charges the customer at the payment provider.
    Charge(Charge),
}

impl Work {
    /// Says in a few words what it is.
    pub fn name(&self) -> String {
        match self {
            Work::Entry(_) => "entry in the ledger".to_owned(),
            Work::Mail(Mail { to, reminder: None }) => format!("mail to {}", to.join(", ")),
            Work::Mail(Mail { to, .. }) => format!("reminder to {}", to.join(", ")),
            Work::Webhook { webhook, .. } => format!("call of webhook `{webhook}`"),
            Work::Charge(charge) => format!("charge of {}", charge.currency.show(charge.amount)),
        }
    }
}

/// A balanced transaction for the ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceEntry")]
pub struct Entry {
    /// Its day in the books.
    pub date: Date,
    /// A text that says what happened.
    pub description: String,
    /// The id of the customer.
    pub customer: String,
    /// The currency. Its number is that of the accounts' ledger.
    pub currency: Currency,
    /// The amounts by account: debits are positive and credits negative.
    pub postings: BTreeMap<String, i64>,
}

/// A mail to the customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceMail")]
pub struct Mail {
    /// The addresses.
    pub to: Vec<String>,
    /// The number of the reminder, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminder: Option<u32>,
}

/// A charge at the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InvoiceCharge")]
pub struct Charge {
    /// The amount in minor units.
    pub amount: i64,
    /// The currency.
    pub currency: Currency,
    /// The provider's id of the customer.
    pub customer: String,
    /// The provider's id of the payment method.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The provider's id of the charge. No money moves before it stands here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intent: Option<String>,
}
