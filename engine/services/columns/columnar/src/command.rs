//! The log entries. They are encoded with postcard, so new variants must be added at the end.

use crate::{Ids, Schema};
use holdfast_sql::{FileName, Name, Value};
use serde::{Deserialize, Serialize};

/// A command that changes a store.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Applies a transaction atomically.
    Commit(Transaction),
    /// Applies the serialized transaction that this upload holds as its unfinished file.
    CommitUploaded(u128),
    /// Appends a chunk to an upload, which holds data too large for one command. The data is invisible to queries until
    /// a transaction references it.
    Upload {
        /// The random id of the upload.
        upload: u128,
        /// The offset of this chunk in the upload. A duplicate chunk is ignored.
        offset: u64,
        /// The next bytes of a file.
        bytes: Vec<u8>,
        /// Whether this is the last chunk of a Parquet file.
        ends_file: bool,
    },
    /// Discards uploads.
    Abandon(Vec<u128>),
    /// Advances time, so that old versions and uploads expire.
    Tick,
}

/// A set of changes that are applied atomically.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Transaction {
    /// The idempotency key, which ensures that a retried transaction is applied only once.
    pub key: Option<Key>,
    /// The tables that it changes, as they were in its snapshot.
    pub seen: Vec<Seen>,
    /// The changes, in order.
    pub steps: Vec<Step>,
    /// The uploads that hold its files. They are removed when it is applied.
    pub uploads: Vec<u128>,
    /// The row count to report to the client.
    pub rows: u64,
}

impl Transaction {
    /// Returns a summary of the changes to each table, such as `create a, insert a`.
    pub fn summary(&self) -> String {
        let describe = |step: &Step| match step {
            Step::Create(name, _) => format!("create {name}"),
            Step::Drop(name) => format!("drop {name}"),
            Step::Rename(old, new) => format!("rename {old} to {new}"),
            Step::Redefine(name, _) => format!("alter {name}"),
            Step::Insert(name, _) => format!("insert {name}"),
            Step::Delete(name, _) => format!("delete {name}"),
        };
        let mut steps: Vec<String> = self.steps.iter().map(describe).collect();
        steps.dedup();
        steps.join(", ")
    }
}

/// An idempotency key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The key that the client chose.
    pub name: String,
    /// A hash of the request.
    pub fingerprint: u128,
}

/// A table name, and the table it referred to when a transaction first used it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The table name.
    pub name: Name,
    /// The table's id, version and next row id, or `None` if the table did not exist.
    pub table: Option<(u64, u64, u64)>,
}

/// One change to a table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    /// Creates the table.
    Create(Name, Schema),
    /// Drops the table and all its versions.
    Drop(Name),
    /// Renames the table.
    Rename(Name, Name),
    /// Replaces the table's schema: its columns or its history retention.
    Redefine(Name, Schema),
    /// Inserts rows.
    Insert(Name, Inserted),
    /// Deletes existing rows.
    Delete(Name, Ids),
}

/// New rows, with a value for each column of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Inserted {
    /// A small number of rows, stored inline.
    Rows(Vec<Vec<Value>>),
    /// A file in one of the transaction's uploads.
    File(FileName),
}

/// The result of a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The new version of the table that was changed last.
    pub version: u64,
    /// See [`Transaction::rows`].
    pub rows: u64,
    /// Whether the idempotency key was already used, so that this is the result of an earlier request.
    pub is_replayed: bool,
}

impl Step {
    /// Returns the table names that the step uses.
    pub fn names(&self) -> Vec<&Name> {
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
