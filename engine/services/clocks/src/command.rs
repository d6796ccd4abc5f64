use holdfast_causality::{Clock, Siblings};
use serde::{Deserialize, Serialize};

/// Longest name of a key, log or host, bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// Most values of one key.
pub const MAX_SIBLINGS: usize = 100;
/// Most bytes of a key's values together: each write rewrites them all.
pub const MAX_KEY_BYTES: usize = 4 << 20;
/// Longest text of an event, bytes.
pub const MAX_TEXT_BYTES: usize = 16 << 10;
/// Most hosts in the clock of an event.
pub const MAX_HOSTS: usize = 1000;

/// The values of a key. The cluster is one server, whose name is 0.
pub type Values = Siblings<u64, Stored>;

/// A change of keys or events.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Writes a value.
    Put {
        /// The key.
        key: String,
        /// What the author has read.
        context: Clock<u64>,
        /// The value.
        value: Stored,
        /// Only if the key has no value.
        is_new: bool,
    },
    /// Deletes the values that the author has read.
    Delete {
        /// The key.
        key: String,
        /// What the author has read.
        context: Clock<u64>,
    },
    /// Adds events to a log.
    Record {
        /// The log's name.
        log: String,
        /// The events.
        events: Vec<Event>,
    },
}

/// A value as it was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// Its bytes.
    pub bytes: Vec<u8>,
    /// Its media type.
    pub content_type: String,
    /// Headers that are kept with it.
    pub headers: Vec<(String, Vec<u8>)>,
    /// When it was written, nanoseconds since the epoch.
    pub written_at: u64,
}

/// An event from another system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The process in which the event occurred.
    pub host: String,
    /// The vector clock: for each host, the number of the latest event known from that host. The entry for `host` is
    /// this event's number.
    #[schemars(with = "std::collections::BTreeMap<String, u64>")]
    pub clock: Clock<String>,
    /// A one-line description of the event.
    pub text: String,
}

/// The result of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The key's values are now these many, and this is the context of the next write.
    Key {
        /// How many there are.
        values: u64,
        /// The context.
        context: Clock<u64>,
    },
    /// So many events are new.
    Recorded(u64),
}

/// Why a [`Command`] was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ClocksError {
    /// A part of the request is not acceptable.
    #[error("{field}: {reason}")]
    Invalid {
        /// Which part.
        field: String,
        /// Why.
        reason: String,
    },
    /// The key has a value.
    #[error("the key already has a value")]
    Exists,
    /// Nobody resolves the values of the key.
    #[error(
        "the key would have more than {MAX_SIBLINGS} values or {MAX_KEY_BYTES} bytes of values: write with the context \
         of a read, or resolve the key"
    )]
    TooManyValues,
    /// The log has another event with this host and number.
    #[error("`{host}` already has a different event {number}")]
    OtherEvent {
        /// The host.
        host: String,
        /// The number.
        number: u64,
    },
}
