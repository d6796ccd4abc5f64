//! The commands of the log, their errors, and the results of tasks.

use crate::types::{BankLine, ChangeRequest, CreditRequest, Draft, PayRequest, SubscribeRequest};
use holdfast_invoice::{Currency, Date};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Map, Value};

pub use holdfast_tables::rejection::CommandError;
pub(crate) use holdfast_tables::rejection::{Applied, conflict, invalid, not_found, separated};

/// An order with the time at the node that proposed it. The log's own time would stay ahead after one wrong clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Nanoseconds since 1970.
    pub now: u64,
    #[serde(with = "as_json")]
    pub order: Order,
}

/// Writes a member as a text of JSON, since postcard cannot leave members out.
mod as_json {
    use super::{Deserialize, Deserializer, Order, Serializer, de, ser};

    pub fn serialize<S: Serializer>(order: &Order, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(order).map_err(ser::Error::custom)?)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Order, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// A change of the tables. Invoices are named by id or number.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Sets members of a record. `defaults` are set where it has none.
    Put {
        kind: String,
        id: String,
        members: Map<String, Value>,
        defaults: Map<String, Value>,
    },
    /// Deletes a record.
    Remove {
        kind: String,
        id: String,
    },
    /// Sets the logo, in Base64, or removes it.
    Logo(Option<String>),
    Create(Draft),
    Replace {
        invoice: String,
        draft: Draft,
    },
    Delete {
        invoice: String,
    },
    Finalize {
        invoice: String,
    },
    Send {
        invoice: String,
        to: Vec<String>,
    },
    MarkSent {
        invoice: String,
    },
    Remind {
        invoice: String,
    },
    Pay(PayRequest),
    Refund(PayRequest),
    Credit(CreditRequest),
    Void {
        invoice: String,
        reason: Option<String>,
    },
    WriteOff {
        invoice: String,
        reason: Option<String>,
    },
    Collect {
        invoice: String,
    },
    /// The provider reports that it has received money.
    Collected {
        invoice: String,
        intent: String,
        amount: i64,
        currency: Currency,
    },
    Subscribe(SubscribeRequest),
    Change(ChangeRequest),
    /// Ends a subscription before a day, or with its period.
    Cancel {
        id: String,
        from: Option<Date>,
    },
    Statement(Vec<BankLine>),
    /// Assigns a bank line to invoices, or to none.
    Assign {
        line: String,
        invoices: Vec<String>,
    },
    /// Tries the waiting and failed tasks of an invoice again, or those of all.
    Retry {
        invoice: Option<String>,
    },
    /// Drops the waiting and failed tasks of an invoice that can be dropped.
    DropTasks {
        invoice: String,
    },
    /// Makes all waiting tasks due.
    Wake,
    Pause,
    /// Pauses as a restore does, after a recovery that may have lost commands.
    Recovered,
    /// Lets billing go on, and believes the clock.
    Resume,
    /// Does a bounded part of what has come due.
    Tick,
    /// Puts some held entries back into the outbox.
    Release,
    /// Books the entries again that were booked after so many others.
    BookAgain {
        after: i64,
    },
}

impl Order {
    /// Returns true if it dates something by the proposer's clock.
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
    /// The place of the invoice that it has made or changed.
    pub place: i64,
    /// The number of things that it did, or 0 if it was a repetition.
    pub done: u32,
}

/// The result of a task's turn in the outbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Report {
    Done,
    /// It has not worked, or its result is unknown. It is to be tried again.
    Later(String),
    /// It cannot work.
    Failed(String),
    /// It was not tried, since billing stands still.
    Braked(String),
    /// The node keeps no ledger.
    NoLedger,
    /// The provider has made a charge with this id, and not moved money yet.
    Prepared(String),
    /// The provider has moved the money of the charge with this id.
    Charged(String),
}
