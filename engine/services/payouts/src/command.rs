//! The commands of the log, their outcomes and their errors.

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
pub(crate) use holdfast_tables::rejection::{Applied, conflict, invalid, not_found, separated};

/// An order, with the time and the timetable of the node that proposed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// Seconds since 1970.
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

/// Writes a member as a text of JSON, so that it can grow behind defaults.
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

/// A payout as a client wants it, with checked members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutSpec {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    pub amount: i64,
    pub currency: Currency,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
    /// The details. In a command they are empty if there is a recipient.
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
    /// The name of the import that has ordered it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

/// A change of the tables. Clients name payouts and files by their ids, and the worker by their places.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Sets members of a record. A new one also gets `defaults`.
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
    /// Orders payouts. A part of a list names that, and the number of its rows that follow.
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
    },
    /// Puts the approved payouts of a rail that are due by `until` into files.
    Cut {
        rail: String,
        until: i64,
        leaving: Leaving,
        #[serde(default)]
        reservations: Reservations,
    },
    /// Fixes the bytes of a file. The first such command counts.
    Written {
        file: i64,
        name: String,
    },
    /// A copy of a file lies ready under this token. The first such command of a round counts.
    Staged {
        file: i64,
        round: u32,
        token: String,
        /// Its attempts whose reservations were closed.
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    HandedOver {
        file: i64,
        token: String,
    },
    /// A client takes a file to the bank.
    Take {
        file: String,
        #[serde(default)]
        unreserved: BTreeSet<i64>,
    },
    ResolveFile {
        file: String,
        verdict: FileVerdict,
    },
    /// The ledger has answered the entries behind `after`, up to `through`. `refused` has its statuses for those that it has not booked.
    Booked {
        after: i64,
        through: i64,
        refused: Vec<(i64, String)>,
    },
    /// The ledger has lost entries.
    BookAgain,
    /// Some facts of the answer with this name.
    Facts {
        name: String,
        facts: Vec<Fact>,
    },
    /// All facts of an answer are in the log.
    Answered(Answer),
    /// Matches a line to attempts or a file, or books it to an account of the ledger.
    Assign {
        line: String,
        to: Vec<String>,
        ledger_account: Option<String>,
    },
    /// Closes a finding, or all.
    Dismiss {
        finding: Option<i64>,
    },
    /// A webhook has had all events up to this one.
    Delivered {
        webhook: String,
        through: i64,
    },
    /// Notes the time, and settles ACH payouts whose day is over.
    Tick,
    Pause,
    /// Pauses as a restore does, after a recovery that may have lost commands.
    Recovered,
    Resume,
    /// Makes later commands run the [check](crate::check). It is proposed only when every member knows it. Until then, all replicas
    /// ignore the fields that the check has added to other commands.
    EnableChecks,
}

/// The ids of attempts, by the state in which the proposer has found their reservations in the ledger.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Reservations {
    pub open: BTreeSet<i64>,
    pub closed: BTreeSet<i64>,
}

/// One payout, or a part of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Targets {
    Payout(String),
    /// Some of those behind the place `after`.
    List {
        list: String,
        after: i64,
    },
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Done {
    /// The place of the last payout or file that it has looked at.
    pub place: i64,
    /// The number of things that it did, or 0 if it was a repetition.
    pub count: u32,
    /// The number of things that it could not do.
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
