//! Changes of a store. Logs hold them in postcard's encoding, so new variants go to the end.

use crate::Error;
use serde::{Deserialize, Serialize};

/// A change of a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Creates the index of this name, from a JSON object with `settings`, `mappings` and `aliases`.
    Create(String, String),
    /// Adds to the definition of the named indexes, from a JSON object with `settings` and `mappings`.
    Define(String, String),
    /// Deletes indexes.
    Drop(Vec<String>),
    /// Changes aliases, all or none.
    Alias(Vec<AliasChange>),
    /// Changes documents, each by itself.
    Write(Vec<Write>),
    /// Keeps the current versions of the named indexes for so many milliseconds.
    Pin(String, i64),
    /// Keeps a pin for so many milliseconds from now, and replaces its owner's note.
    Renew(u64, i64, String),
    /// Ends these pins, or all.
    Unpin(Option<Vec<u64>>),
    /// Only lets time pass, which ends pins and old versions.
    Tick,
}

/// A change that requires data version 17 on all replicas. A [`Command`] keeps its meaning, so that old logs replay alike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExtendedCommand {
    /// Like [`Command::Create`], and the fields are indexed with the options that earlier versions ignored.
    Create(String, String),
    /// Like [`Command::Define`], and fields added from now on are indexed with those options.
    Define(String, String),
    /// Like [`Command::Write`], with options.
    Write(Vec<(Write, WriteOptions)>),
}

/// The options of a [`Write`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WriteOptions {
    /// The value of `_routing`. An update without one keeps the document's.
    pub routing: Option<String>,
    /// An update writes the document even if it changes nothing.
    pub writes_unchanged: bool,
}

/// Adds or removes a second name of indexes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AliasChange {
    /// The indexes.
    pub indexes: String,
    /// The alias. It may have `*` if it is removed.
    pub alias: String,
    /// False to remove it.
    pub adds: bool,
    /// Tells whether writes to the alias go to this index. Otherwise they do if the alias has no other.
    pub takes_writes: Option<bool>,
}

/// A change of one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The index or alias. An index is created for its first document.
    pub index: String,
    /// The id of the document. Without one, a new id is made.
    pub id: Option<String>,
    /// The change.
    pub action: Action,
    /// Requires that the document was last written in this version of the index.
    pub if_version: Option<u64>,
}

/// The ways to change a document. Documents are JSON objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Adds or replaces it.
    Put(String),
    /// Adds it, unless the id is taken.
    Create(String),
    /// Merges the first object into it. If it is not there, adds the second.
    Update(String, Option<String>),
    /// Deletes it.
    Delete,
}

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The result of each write.
    pub written: Vec<Result<Written, Error>>,
    /// The pins that were made or ended.
    pub pins: Vec<u64>,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The index.
    pub index: String,
    /// The document.
    pub id: String,
    /// The change.
    pub effect: Effect,
    /// The number of changes of the document since it was created.
    pub revision: u64,
    /// The version of the index that has the result.
    pub version: u64,
}

/// The change that a write has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// The document is new.
    Created,
    /// It was replaced.
    Updated,
    /// An update has changed nothing.
    Unchanged,
    /// It was deleted.
    Deleted,
    /// There was nothing to delete.
    NotFound,
}
