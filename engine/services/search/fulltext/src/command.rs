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
pub enum ExtendedCommand {
    /// Like [`Command::Create`], and the fields are indexed with the options that earlier versions ignored.
    Create(String, String),
    /// Like [`Command::Define`], and fields added from now on are indexed with those options.
    Define(String, String),
    /// Like [`Command::Write`], with options.
    Write(Vec<(Write, WriteOptions)>),
    /// Enables the options of data version 22 for all later commands. It and the variants after it require that version on
    /// all replicas.
    Upgrade,
    /// Like [`Write`](Self::Write), with conditions.
    ConditionalWrite(Vec<ConditionalWrite>),
    /// Changes aliases atomically.
    Alias(Vec<AliasAction>),
    /// Creates the index of this name from a definition, and changes aliases, atomically.
    Rollover(String, String, Vec<AliasAction>),
    /// Closes the named indexes.
    Close(String),
    /// Opens the named indexes.
    Open(String),
    /// Adds or replaces the template of this name. The body is a JSON object.
    PutTemplate(TemplateKind, String, String),
    /// Like [`PutTemplate`](Self::PutTemplate), but fails if the name is in use.
    CreateTemplate(TemplateKind, String, String),
    /// Deletes the templates whose names match a pattern.
    DeleteTemplates(TemplateKind, String),
    /// Like [`Upgrade`](Self::Upgrade), and also enables the options of data version 29. It and the variants after it require
    /// that version on all replicas.
    UpgradeTo29,
    /// Creates the data stream of this name from the index template that matches it.
    CreateDataStream(String),
    /// Creates the next backing index of a data stream, provided that the second name is still that of its write index.
    RollOverDataStream(String, String),
    /// Deletes the data streams that match a list of patterns, with their backing indexes.
    DeleteDataStreams(String),
}

/// The kinds of stored templates. Each has its own names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TemplateKind {
    /// The definition of new indexes with matching names. The one with the highest `priority` applies.
    Index,
    /// A part of a definition, which index templates list in `composed_of`.
    Component,
    /// The older form of index templates. All matching ones apply, in ascending `order`.
    Legacy,
    /// A search template or a script, which the store does not interpret.
    Script,
}

/// One step of an atomic change of aliases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AliasAction {
    /// Adds to the named indexes the alias of this name, with its options as a JSON object.
    Add(String, String, String),
    /// Removes from the named indexes the aliases that match a pattern.
    Remove(String, String),
    /// Deletes an index, so that an alias can take its name.
    RemoveIndex(String),
}

/// A version number that the client maintains, typically in another database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExternalVersion {
    /// The document's current version must be lower.
    Newer(u64),
    /// The document's current version must not be higher.
    NotOlder(u64),
}

/// A write with its options and conditions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConditionalWrite {
    /// The write.
    pub write: Write,
    /// Its options.
    pub options: WriteOptions,
    /// The version that the document gets, instead of a count of its writes.
    pub external_version: Option<ExternalVersion>,
    /// Whether the write fails unless it names an alias.
    pub requires_alias: bool,
}

impl From<Write> for ConditionalWrite {
    fn from(write: Write) -> ConditionalWrite {
        ConditionalWrite {
            write,
            options: WriteOptions::default(),
            external_version: None,
            requires_alias: false,
        }
    }
}

/// The options of a [`Write`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
