//! The entries of the log. They are stored with postcard, so variants are only added at the end.

use crate::{Ids, Schema};
use holdfast_sql::{FileName, Name, Value};
use serde::{Deserialize, Serialize};

/// A change of a store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Carries out a transaction, whole or not at all.
    Commit(Transaction),
    /// Carries out the transaction whose bytes are the unfinished file of this upload.
    CommitUploaded(u128),
    /// Adds bytes to an upload, which holds what is too large for one command. No query sees them before a transaction names them.
    Upload {
        /// A random number that names the upload.
        upload: u128,
        /// The number of bytes that the upload had before. A piece that comes again is ignored.
        offset: u64,
        /// The next bytes of a file.
        bytes: Vec<u8>,
        /// True if they are the last of a Parquet file.
        ends_file: bool,
    },
    /// Drops uploads.
    Abandon(Vec<u128>),
    /// Lets time pass, so that old versions and uploads end.
    Tick,
}

/// Changes that belong together.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Transaction {
    /// Names it, so that it is carried out once however often it is sent.
    pub key: Option<Key>,
    /// The tables that it changes, as it has seen them.
    pub seen: Vec<Seen>,
    /// The changes, in their order.
    pub steps: Vec<Step>,
    /// The uploads with its files. They end with it.
    pub uploads: Vec<u128>,
    /// The number of rows that its client is told of.
    pub rows: u64,
}

impl Transaction {
    /// Tells which tables it changes in which way, such as `create a, insert a`.
    pub fn summary(&self) -> String {
        let told = |step: &Step| match step {
            Step::Create(name, _) => format!("create {name}"),
            Step::Drop(name) => format!("drop {name}"),
            Step::Rename(old, new) => format!("rename {old} to {new}"),
            Step::Redefine(name, _) => format!("alter {name}"),
            Step::Insert(name, _) => format!("insert {name}"),
            Step::Delete(name, _) => format!("delete {name}"),
        };
        let mut steps: Vec<String> = self.steps.iter().map(told).collect();
        steps.dedup();
        steps.join(", ")
    }
}

/// An idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The client's name for the request.
    pub name: String,
    /// A hash of the request.
    pub fingerprint: u128,
}

/// A name, and the table that had it when a transaction first used it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The name.
    pub name: Name,
    /// The table's id, its version and the number of its next row.
    pub table: Option<(u64, u64, u64)>,
}

/// One change of a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Creates it.
    Create(Name, Schema),
    /// Drops it with all its versions.
    Drop(Name),
    /// Renames it.
    Rename(Name, Name),
    /// Gives it other columns or another history.
    Redefine(Name, Schema),
    /// Adds rows.
    Insert(Name, Inserted),
    /// Deletes rows that it has.
    Delete(Name, Ids),
}

/// New rows, with a value for each column of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Inserted {
    /// A few, row by row.
    Rows(Vec<Vec<Value>>),
    /// A file of one of the transaction's uploads.
    File(FileName),
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The new version of the table that was changed last.
    pub version: u64,
    /// See [`Transaction::rows`].
    pub rows: u64,
    /// True if the key was known, so that this is the result of an earlier request.
    pub is_replayed: bool,
}

impl Step {
    /// The names that it uses.
    pub(crate) fn names(&self) -> Vec<&Name> {
        match self {
            Step::Rename(old, new) => vec![old, new],
            Step::Create(name, _)
            | Step::Drop(name)
            | Step::Redefine(name, _)
            | Step::Insert(name, _)
            | Step::Delete(name, _) => vec![name],
        }
    }
}
