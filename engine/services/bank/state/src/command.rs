//! The commands of the replicated log.

use crate::{Balance, json};
use holdfast_money::Currency;
use holdfast_statement::{Format, Line};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::collections::BTreeMap;

/// An operation, with what its proposer knew.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// The proposer's clock, in nanoseconds since the Unix epoch.
    pub now: u64,
    /// The [data](crate::participant::Participant::command_data) of each participant, and the
    /// [`Extension`] under the bank book's own name.
    pub data: BTreeMap<String, String>,
    /// The change. It is encoded as JSON, so that it can gain fields with defaults.
    #[serde(serialize_with = "encode", deserialize_with = "decode")]
    pub operation: Operation,
}

fn encode<S: Serializer>(operation: &Operation, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&json(operation))
}

fn decode<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Operation, D::Error> {
    serde_json::from_str(&String::deserialize(deserializer)?).map_err(de::Error::custom)
}

/// A change to the bank book.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Operation {
    /// Creates an account or changes the given settings. An empty value clears an option of the layout.
    SetAccount {
        id: String,
        number: Option<String>,
        currency: Option<Currency>,
        layout: BTreeMap<String, String>,
    },
    /// Checks the accounts of a file, and does one step of their migration. Repeated until there is no result.
    Prepare(Vec<AccountRef>),
    /// Imports a part of a file. `balances` are the opening and closing balances of statements whose lines are complete.
    Import {
        account: AccountRef,
        file: i64,
        lines: Vec<(u32, Report)>,
        balances: Vec<[Option<Balance>; 2]>,
    },
    /// Matches a line by hand.
    Assign { line: String, target: Target },
    /// Returns a matched line to the review queue.
    Unmatch { line: String },
    /// Removes a line from one participant's own queue.
    Dismiss { line: String, service: String },
    /// Removes a line that the bank has not booked, or not a second time.
    Discard { line: String },
    /// Accepts a line that is not matched, and tries to match it again.
    Rematch { line: String },
    /// Offers the latest open lines to one participant again.
    RematchRecent { service: String },
    /// Records the ledger's results: the sequence number of each entry, and the error if it was rejected.
    Booked(Vec<(i64, Option<String>)>),
    /// Books all entries again, because the ledger has lost some.
    BookAgain,
}

/// A command extension of data version 30. It is stored in [`Command::data`], because [`Operation`] is exhaustive and
/// cannot gain variants. All but `Matching` replace the command's operation.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Extension {
    /// Applies the command's operation with the matching of data version 30.
    Matching,
    /// Divides a line by hand.
    Split { line: String, split: Split },
    /// Matches the lines with these row ids again, if they still wait and no operator has decided about them.
    RematchWaiting(Vec<i64>),
    /// Records which lines of an imported file are the parts of one booking.
    Batches {
        account: AccountRef,
        file: i64,
        batches: Vec<FileBatch>,
    },
}

/// The division of a line. Amounts have the sign that a line of their own would have.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Split {
    /// The participant of the items.
    pub service: String,
    /// Items with their amounts.
    pub item_amounts: Vec<(String, i64)>,
    /// Ledger accounts with their amounts.
    pub ledger_amounts: Vec<(String, i64)>,
    /// Items that are paid in full if there is a `ledger_account`, and otherwise share the remainder.
    pub items: Vec<String>,
    /// The ledger account of the remainder.
    pub ledger_account: Option<String>,
}

/// A booking that a file itemises.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileBatch {
    /// The bank's reference for the whole booking.
    pub reference: Option<String>,
    /// The positions of its parts in the file.
    pub positions: Vec<u32>,
}

/// The account of a statement, as the file and the client identify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRef {
    /// The account id that the client has given.
    pub id: Option<String>,
    /// The IBAN or account number in the file.
    pub number: Option<String>,
    /// The currency.
    pub currency: Currency,
    /// Whether the format can identify an account by its IBAN.
    pub may_be_iban: bool,
    /// Whether to reject a number even if the user has given none to compare it with.
    pub must_be_known: bool,
    /// Whether the client lacks the permission to report on an account that a participant owns.
    pub is_restricted: bool,
}

/// A line as one file reports it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Report {
    /// The format, unless the line predates the bank book.
    pub format: Option<Format>,
    /// The booking.
    #[serde(flatten)]
    pub line: Line,
    /// Whether a statement must still confirm the line.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_provisional: bool,
    /// Whether the account's owner must ignore the report, because its source is not trusted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restricted: bool,
    /// The balances around the line, if the file states them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balances: Option<RunningBalances>,
}

/// The balances around a line, computed from those of its statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningBalances {
    /// The balance before the statement's first line of the same day.
    pub start: i64,
    /// The balance before the line.
    pub before: i64,
    /// The balance after the statement's last line of the same day.
    pub end: i64,
}

/// The target of a manual match.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// A participant, and the names of its items.
    Items(String, Vec<String>),
    /// A ledger account.
    LedgerAccount(String),
}

/// A line that a command has processed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Imported {
    /// The row id, or 0 for a balance or a step of a migration.
    pub row_id: i64,
    /// Whether the bank book did not have the line.
    pub is_new: bool,
    /// Whether the command has created, confirmed or matched it.
    pub is_changed: bool,
    /// Whether it waits for review.
    pub is_open: bool,
}

impl Imported {
    /// A change that concerns no line.
    pub(crate) const CHANGE: Imported = Imported {
        row_id: 0,
        is_new: false,
        is_changed: true,
        is_open: false,
    };
}
