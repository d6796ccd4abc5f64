//! Commands that modify a store. They are logged in postcard encoding, so new variants must be appended.

use crate::Error;
use serde::{Deserialize, Serialize};

/// A command that modifies a store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Creates the index of this name, from a JSON object with `settings`, `mappings` and `aliases`.
    Create(String, String),
    /// Extends the definition of the named indexes, from a JSON object with `settings` and `mappings`.
    Define(String, String),
    /// Deletes indexes.
    Drop(Vec<String>),
    /// Changes aliases atomically.
    Alias(Vec<AliasChange>),
    /// Writes documents. Each write succeeds or fails independently.
    Write(Vec<Write>),
    /// Pins the current versions of the named indexes for this many milliseconds.
    Pin(String, i64),
    /// Extends a pin to this many milliseconds from now, and replaces its owner's note.
    Renew(u64, i64, String),
    /// Releases these pins, or all pins.
    Unpin(Option<Vec<u64>>),
    /// Only advances the time, which expires pins and old versions.
    Tick,
}

/// A command that requires data version 17 on all replicas. A [`Command`] keeps its meaning, so that old logs replay
/// identically.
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
    /// The value of `_routing`. An update without one keeps the document's current value.
    pub routing: Option<String>,
    /// Whether an update writes the document even if nothing changed.
    pub writes_unchanged: bool,
}

/// Adds or removes an index alias.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AliasChange {
    /// The indexes.
    pub indexes: String,
    /// The alias. It may contain `*` when removing.
    pub alias: String,
    /// Whether to add the alias rather than remove it.
    pub adds: bool,
    /// Whether this is the alias's write index. If unset, it is the write index only if the alias has no other index.
    pub takes_writes: Option<bool>,
}

/// A write to one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The index or alias. A missing index is created by its first document.
    pub index: String,
    /// The document id. If absent, one is generated.
    pub id: Option<String>,
    /// The change.
    pub action: Action,
    /// The index version in which the document must have been last written.
    pub if_version: Option<u64>,
}

/// A write action on a document. Documents are JSON objects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Adds or replaces the document.
    Put(String),
    /// Adds the document, unless the id already exists.
    Create(String),
    /// Merges the first object into the document. If the document does not exist, inserts the second.
    Update(String, Option<String>),
    /// Deletes the document.
    Delete,
}

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// The result of each write.
    pub written: Vec<Result<Written, Error>>,
    /// The pins that were created or released.
    pub pins: Vec<u64>,
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The index.
    pub index: String,
    /// The document id.
    pub id: String,
    /// The effect of the write.
    pub effect: Effect,
    /// The number of writes to the document since it was created.
    pub revision: u64,
    /// The index version that contains the result.
    pub version: u64,
}

/// The effect of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Effect {
    /// The document is new.
    Created,
    /// The document was replaced.
    Updated,
    /// The update was a no-op.
    Unchanged,
    /// The document was deleted.
    Deleted,
    /// There was nothing to delete.
    NotFound,
}
