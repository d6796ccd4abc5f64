//! Replicated log commands, their errors, and task results.

use crate::{
    stripe::{Lookup, Notice},
    types::{BankLine, ChangeRequest, CreditRequest, Draft, PayRequest, SubscribeRequest},
};
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Map, Value};

/// An operation with the proposing node's timestamp. The log's own time is not used, because one wrong clock would
/// leave it permanently ahead.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Nanoseconds since the Unix epoch.
    pub now: u64,
    /// The operation.
    #[serde(with = "as_json")]
    pub order: Order,
}

/// Serialises a field as a JSON string, because postcard cannot omit fields.
pub(crate) mod as_json {
    use super::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

    pub fn serialize<T: Serialize, S: Serializer>(order: &T, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(order).map_err(ser::Error::custom)?)
    }

    pub fn deserialize<'de, T: de::DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// A change to the tables. Invoices are identified by id or number.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Sets fields of a record. `defaults` apply to fields that are not set.
    Put {
        /// The kind of record.
        kind: String,
        /// The id.
        id: String,
        /// The fields to set.
        members: Map<String, Value>,
        /// The values of fields that are not set.
        defaults: Map<String, Value>,
    },
    /// Deletes a record.
    Remove {
        /// The kind of record.
        kind: String,
        /// The id.
        id: String,
    },
    /// Sets the Base64-encoded logo, or removes it.
    Logo(Option<String>),
    /// Creates an invoice.
    Create(Draft),
    /// Replaces a draft.
    Replace {
        /// The invoice id or number.
        invoice: String,
        /// The new draft.
        draft: Draft,
    },
    /// Deletes a draft.
    Delete {
        /// The invoice id or number.
        invoice: String,
    },
    /// Numbers and books a draft.
    Finalize {
        /// The invoice id or number.
        invoice: String,
    },
    /// Emails an invoice. A draft is finalised first.
    Send {
        /// The invoice id or number.
        invoice: String,
        /// The recipients' addresses.
        to: Vec<String>,
    },
    /// Marks an invoice as sent, without an email.
    MarkSent {
        /// The invoice id or number.
        invoice: String,
    },
    /// Emails a reminder.
    Remind {
        /// The invoice id or number.
        invoice: String,
    },
    /// Records a payment.
    Pay(PayRequest),
    /// Records a refund.
    Refund(PayRequest),
    /// Issues a credit note without limiting its lines, as before data version 30.
    Credit(CreditRequest),
    /// Voids an invoice.
    Void {
        /// The invoice id or number.
        invoice: String,
        /// The reason.
        reason: Option<String>,
    },
    /// Writes off the outstanding amount.
    WriteOff {
        /// The invoice id or number.
        invoice: String,
        /// The reason.
        reason: Option<String>,
    },
    /// Charges the outstanding amount through the payment provider.
    Collect {
        /// The invoice id or number.
        invoice: String,
    },
    /// Records a payment reported by the provider.
    Collected {
        /// The invoice id or number.
        invoice: String,
        /// The id of the payment intent.
        intent: String,
        /// The amount, in minor units.
        amount: i64,
        /// The currency.
        currency: Currency,
    },
    /// Records what an event reports about a payment at Stripe.
    StripeEvent(Notice),
    /// Records the balance transactions that were read from Stripe.
    StripeLookup(Lookup),
    /// Assigns a Stripe payment that has no invoice.
    StripeAssign {
        /// The id of the payment at Stripe.
        payment: String,
        /// The invoice id or number.
        invoice: String,
    },
    /// Ends the alarm for one Stripe payment, or for a batch of all.
    StripeDismiss {
        /// The id of the payment at Stripe.
        payment: Option<String>,
    },
    /// Pays an invoice with its customer's credit.
    ApplyCredit {
        /// The invoice id or number.
        invoice: String,
    },
    /// Sets whether finalisation applies the customer's credit.
    AutomaticCredit(bool),
    /// Creates a subscription.
    Subscribe(SubscribeRequest),
    /// Changes the lines of a subscription.
    Change(ChangeRequest),
    /// Cancels a subscription effective on a date, or at the end of its period.
    Cancel {
        /// The subscription id.
        id: String,
        /// The date on which it takes effect.
        from: Option<Date>,
    },
    /// Imports bank lines, as before data version 20.
    Statement(Vec<BankLine>),
    /// Assigns a bank line to invoices, or dismisses it if there are none.
    Assign {
        /// The line id.
        line: String,
        /// The invoice ids or numbers.
        invoices: Vec<String>,
    },
    /// Retries the waiting and failed tasks of one invoice, or of all invoices.
    Retry {
        /// The invoice id or number.
        invoice: Option<String>,
    },
    /// Drops an invoice's waiting and failed tasks where that is safe.
    DropTasks {
        /// The invoice id or number.
        invoice: String,
    },
    /// Makes all waiting tasks due.
    Wake,
    /// Pauses billing.
    Pause,
    /// Pauses billing as a restore does, after a recovery that may have lost commands.
    Recovered,
    /// Resumes billing, and accepts the proposer's clock as correct.
    Resume,
    /// Runs a bounded batch of due work.
    Tick,
    /// Moves a batch of held entries back into the outbox.
    Release,
    /// Rebooks the entries with a booking sequence number above `after`.
    BookAgain {
        /// The last sequence number that is not rebooked.
        after: i64,
    },
}

impl Order {
    /// Returns whether the command derives a date from the proposer's clock.
    pub(crate) fn is_dated(&self) -> bool {
        use Order::*;
        !matches!(
            self,
            Put { .. }
                | Remove { .. }
                | Logo(_)
                | Delete { .. }
                | Retry { .. }
                | DropTasks { .. }
                | StripeEvent(_)
                | StripeLookup(_)
                | StripeDismiss { .. }
                | AutomaticCredit(_)
                | Wake
                | Pause
                | Recovered
                | Resume
                | Tick
                | Release
                | BookAgain { .. }
        )
    }
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// The row id of the invoice that was created or changed.
    pub row_id: i64,
    /// The number of items processed, or 0 for a duplicate command.
    pub done: u32,
}

/// The result of running a task in the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Report {
    /// The task has succeeded.
    Done,
    /// The task failed or its outcome is unknown, and it should be retried.
    Later(String),
    /// The task failed permanently.
    Failed(String),
    /// The task was not attempted because billing is paused.
    Braked(String),
    /// The node has no ledger.
    NoLedger,
    /// The provider has created a charge with this id, but has not moved money yet.
    Prepared(String),
    /// The provider has collected the charge with this id.
    Charged(String),
}
