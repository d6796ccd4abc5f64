//! Replicated log commands, their outcomes and their errors.

use crate::{
    fact::Fact,
    rails::{Leaving, Timetable},
    types::{FileVerdict, ImportedResponse, Outcome, Payee, Speed},
};
use bytes::Bytes;
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, de::DeserializeOwned, ser};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The data version from which a mismatched debit does not undo [`Order::Resolve`].
pub const OVERRULES_SINCE: u32 = 27;

/// An operation, with the time and the timetable of the node that proposed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Unix time in seconds.
    pub now: i64,
    /// The API key of the client.
    pub actor: String,
    /// The next departures of the rails.
    #[serde(with = "as_json")]
    pub timetable: Timetable,
    /// The operation.
    #[serde(with = "as_json")]
    pub order: Order,
    /// The content of [`Order::Written`].
    pub bytes: Bytes,
}

/// Serializes a field as a JSON string, so that it can gain new fields with defaults.
mod as_json {
    use super::{Deserialize, DeserializeOwned, Deserializer, Serialize, Serializer, de, ser};

    pub fn serialize<S: Serializer>(value: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(value).map_err(ser::Error::custom)?)
    }

    pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// A payout as requested by a client, with validated fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutSpec {
    /// The id that the client has chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The amount, in minor units.
    pub amount: i64,
    /// The currency.
    pub currency: Currency,
    /// The id of a stored recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
    /// The bank details. Empty in a command if `recipient` is set.
    pub payee: Payee,
    /// The text for the recipient.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The ledger account that pays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The rail, if the client has chosen one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rail: Option<String>,
    /// The requested speed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<Speed>,
    /// The day on which to send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Date>,
    /// The latest day of arrival.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrive_by: Option<Date>,
    /// The name of the payment run that created the payout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

/// A mutation of the tables. Clients identify payouts and files by id, and the worker by row id.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Sets fields of a record. A new record also gets `defaults`.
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
    /// Creates payouts. For a chunk of a list, `list` holds the list id and the number of remaining rows.
    Create {
        /// The payouts.
        #[serde(rename = "wishes")]
        specs: Vec<PayoutSpec>,
        /// The list id and the number of remaining rows.
        list: Option<(String, usize)>,
    },
    /// Approves payouts.
    Approve(Targets),
    /// Cancels payouts.
    Cancel(Targets),
    /// Makes another attempt for a payout.
    Retry {
        /// The payout id.
        payout: String,
        /// The rail, if the client has chosen one.
        rail: Option<String>,
    },
    /// Asks the bank to recall a payout.
    Recall {
        /// The payout id.
        payout: String,
        /// The reason code.
        reason: String,
    },
    /// Records the outcome that an operator has confirmed with the bank.
    Resolve {
        /// The payout id.
        payout: String,
        /// The outcome.
        outcome: Outcome,
        /// The operator's note.
        note: String,
        /// Whether the decision also holds against the mismatched debits imported so far. Unset in commands from
        /// before data version [`OVERRULES_SINCE`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        overrules_debits: bool,
    },
    /// Puts the approved payouts of a rail that are due by `until` into files.
    Cut {
        /// The rail id.
        rail: String,
        /// The latest departure time, in seconds since the Unix epoch.
        until: i64,
        /// The dates of the files.
        leaving: Leaving,
        /// The state of the attempts' reservations.
        #[serde(default)]
        reservations: Reservations,
    },
    /// Stores the content of a file. The first such command wins.
    Written {
        /// The row id of the file.
        file: i64,
        /// The file name.
        name: String,
    },
    /// Records that a copy of a file is staged under `token`. The first such command of a round wins.
    Staged {
        /// The row id of the file.
        file: i64,
        /// The number of the delivery.
        round: u32,
        /// The token of the staged copy.
        token: String,
        /// The file's attempts whose reservations were closed.
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    /// Records that the copy staged under `token` is in the outbox.
    HandedOver {
        /// The row id of the file.
        file: i64,
        /// The token of the staged copy.
        token: String,
    },
    /// Hands a file to a client for manual upload.
    Take {
        /// The file id.
        file: String,
        /// The file's attempts whose reservations were closed.
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    /// Records the outcome of a file that an operator has confirmed with the bank.
    ResolveFile {
        /// The file id.
        file: String,
        /// The outcome.
        verdict: FileVerdict,
    },
    /// Records the ledger's results for the entries after `after`, up to `through`. `rejected` holds the statuses of
    /// rejected entries.
    Booked {
        /// The sequence number before the first entry.
        after: i64,
        /// The sequence number of the last entry.
        through: i64,
        /// The sequence number and the status of each rejected entry.
        #[serde(rename = "refused")]
        rejected: Vec<(i64, String)>,
    },
    /// Rebooks all entries, because the ledger has lost some.
    BookAgain,
    /// Applies a chunk of facts from the named bank response file.
    Facts {
        /// The file name.
        name: String,
        /// The facts.
        facts: Vec<Fact>,
        /// The hash of the file's content. Ignored before the [upgrade](crate::upgrade).
        #[serde(default)]
        id: String,
    },
    /// Records that all facts of a bank response file are in the log.
    #[serde(rename = "answered")]
    ResponseImported(ImportedResponse),
    /// Matches a line to attempts or a file, or books it to a ledger account.
    Assign {
        /// The line id.
        line: String,
        /// The attempts, or a file.
        to: Vec<String>,
        /// The ledger account.
        ledger_account: Option<String>,
    },
    /// Closes one finding, or all of them.
    Dismiss {
        /// The finding's number, or `None` for all.
        finding: Option<i64>,
    },
    /// Records that all events up to `through` were delivered to a webhook.
    Delivered {
        /// The webhook id.
        webhook: String,
        /// The sequence number of the last event.
        through: i64,
    },
    /// Records the time, and settles ACH payouts whose settlement day has passed.
    Tick,
    /// Pauses payouts.
    Pause,
    /// Pauses as a restore does, after a recovery that may have lost commands.
    Recovered,
    /// Ends a pause.
    Resume,
    /// Enables the [check](crate::check) for later commands. Until then, all replicas
    /// ignore the fields that the check adds to other commands.
    EnableChecks,
}

/// Attempt ids, grouped by the state of their ledger reservations as seen by the proposer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reservations {
    /// The attempts whose reservations are open.
    pub open: BTreeSet<i64>,
    /// The attempts whose reservations are closed.
    pub closed: BTreeSet<i64>,
}

/// One payout, or a chunk of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Targets {
    /// The payout with this id.
    Payout(String),
    /// The next chunk of the list's payouts, after the row id `after`.
    List {
        /// The list id.
        list: String,
        /// The row id before the chunk.
        after: i64,
    },
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Done {
    /// The row id of the last payout or file processed.
    pub row_id: i64,
    /// The number of items changed, or 0 for a repeated command.
    pub count: u32,
    /// The number of items that could not be processed.
    pub left: u32,
}

impl Done {
    pub(crate) fn counted(count: usize) -> Done {
        Done {
            count: count as u32,
            ..Done::default()
        }
    }
}
