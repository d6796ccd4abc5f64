//! Replicated log commands, their outcomes and their errors.

use crate::{
    fact::Fact,
    rails::{Leaving, Timetable},
    types::{Answer, FileVerdict, Outcome, Payee, Speed},
};
use bytes::Bytes;
use holdfast_money::{Currency, Date};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, de::DeserializeOwned, ser};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

pub use holdfast_tables::rejection::CommandError;
pub use holdfast_tables::rejection::{Applied, conflict, invalid, not_found, separated};

/// The data version from which a mismatched debit does not undo [`Order::Resolve`].
pub const OVERRULES_SINCE: u32 = 27;

/// An operation, with the time and the timetable of the node that proposed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Unix time in seconds.
    pub now: i64,
    /// The API key of the client.
    pub actor: String,
    #[serde(with = "as_json")]
    pub timetable: Timetable,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub amount: i64,
    pub currency: Currency,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
    /// The bank details. Empty in a command if `recipient` is set.
    pub payee: Payee,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rail: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<Speed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Date>,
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
        kind: String,
        id: String,
        members: Map<String, Value>,
        defaults: Map<String, Value>,
    },
    Remove {
        kind: String,
        id: String,
    },
    /// Creates payouts. For a chunk of a list, `list` holds the list id and the number of remaining rows.
    Create {
        wishes: Vec<PayoutSpec>,
        list: Option<(String, usize)>,
    },
    Approve(Targets),
    Cancel(Targets),
    Retry {
        payout: String,
        rail: Option<String>,
    },
    Recall {
        payout: String,
        reason: String,
    },
    Resolve {
        payout: String,
        outcome: Outcome,
        note: String,
        /// Whether the decision also holds against the mismatched debits imported so far. Set once every member has
        /// data version [`OVERRULES_SINCE`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        overrules_debits: bool,
    },
    /// Puts the approved payouts of a rail that are due by `until` into files.
    Cut {
        rail: String,
        until: i64,
        leaving: Leaving,
        #[serde(default)]
        reservations: Reservations,
    },
    /// Stores the content of a file. The first such command wins.
    Written {
        file: i64,
        name: String,
    },
    /// Records that a copy of a file is staged under `token`. The first such command of a round wins.
    Staged {
        file: i64,
        round: u32,
        token: String,
        /// The file's attempts whose reservations were closed.
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    HandedOver {
        file: i64,
        token: String,
    },
    /// Hands a file to a client for manual upload.
    Take {
        file: String,
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    ResolveFile {
        file: String,
        verdict: FileVerdict,
    },
    /// Records the ledger's results for the entries after `after`, up to `through`. `refused` holds the statuses of
    /// rejected entries.
    Booked {
        after: i64,
        through: i64,
        refused: Vec<(i64, String)>,
    },
    /// Rebooks all entries, because the ledger has lost some.
    BookAgain,
    /// Applies a chunk of facts from the named bank response file.
    Facts {
        name: String,
        facts: Vec<Fact>,
        /// The hash of the file's content. Ignored before the [upgrade](crate::upgrade).
        #[serde(default)]
        id: String,
    },
    /// Records that all facts of a bank response file are in the log.
    Answered(Answer),
    /// Matches a line to attempts or a file, or books it to a ledger account.
    Assign {
        line: String,
        to: Vec<String>,
        ledger_account: Option<String>,
    },
    /// Closes one finding, or all of them.
    Dismiss {
        finding: Option<i64>,
    },
    /// Records that all events up to `through` were delivered to a webhook.
    Delivered {
        webhook: String,
        through: i64,
    },
    /// Records the time, and settles ACH payouts whose settlement day has passed.
    Tick,
    Pause,
    /// Pauses as a restore does, after a recovery that may have lost commands.
    Recovered,
    Resume,
    /// Enables the [check](crate::check) for later commands. Proposed only once every member supports it. Until then,
    /// all replicas ignore the fields that the check adds to other commands.
    EnableChecks,
}

/// Attempt ids, grouped by the state of their ledger reservations as seen by the proposer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reservations {
    pub open: BTreeSet<i64>,
    pub closed: BTreeSet<i64>,
}

/// One payout, or a chunk of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Targets {
    Payout(String),
    /// The next chunk of the list's payouts, after the row id `after`.
    List {
        list: String,
        after: i64,
    },
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Done {
    /// The row id of the last payout or file processed.
    pub place: i64,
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
