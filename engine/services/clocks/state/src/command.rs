//! The commands, outcomes and errors of the service.

use holdfast_causality::{Clock, Siblings};
use serde::{Deserialize, Serialize};

/// The maximum length of a key, log or host name, in bytes.
pub const MAX_NAME_BYTES: usize = 1024;
/// The maximum number of values per key.
pub const MAX_SIBLINGS: usize = 100;
/// The maximum total size of a key's values, in bytes. Each write rewrites them all.
pub const MAX_KEY_BYTES: usize = 4 << 20;
/// The maximum length of an event's text, in bytes.
pub const MAX_TEXT_BYTES: usize = 16 << 10;
/// The maximum number of hosts in an event's clock.
pub const MAX_HOSTS: usize = 1000;

/// The values of a key. The log acts as one server, with ID 0, and each journal as another.
pub type Values = Siblings<u64, Stored>;

/// A replicated command that changes keys or events.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Writes a value.
    Put {
        /// The key.
        key: String,
        /// The causal context of the client's read.
        context: Clock<u64>,
        /// The value.
        value: Stored,
        /// Whether to write only if the key has no value.
        is_new: bool,
    },
    /// Deletes the values that the client has read.
    Delete {
        /// The key.
        key: String,
        /// The causal context of the client's read.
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

/// A stored value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The content.
    pub bytes: Vec<u8>,
    /// The media type.
    pub content_type: String,
    /// The headers stored with the value.
    pub headers: Vec<(String, Vec<u8>)>,
    /// The write time, in nanoseconds since the epoch.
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
    /// The state of the key after a write or delete.
    Key {
        /// The number of values.
        values: u64,
        /// The context for the next write.
        context: Clock<u64>,
    },
    /// The number of new events.
    Recorded(u64),
}

/// The reason a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ClocksError {
    /// A request field is invalid.
    #[error("{field}: {reason}")]
    Invalid {
        /// The field's name.
        field: String,
        /// The reason it is invalid.
        reason: String,
    },
    /// The key already has a value.
    #[error("the key already has a value")]
    Exists,
    /// The key's unresolved siblings would exceed the count or size limit.
    #[error(
        "the key would have more than {MAX_SIBLINGS} values or {MAX_KEY_BYTES} bytes of values: write with the context \
         of a read, or resolve the key"
    )]
    TooManyValues,
    /// The log has a different event with this host and number.
    #[error("`{host}` already has a different event {number}")]
    OtherEvent {
        /// The host.
        host: String,
        /// The event number.
        number: u64,
    },
}

pub(crate) fn invalid(field: &str, reason: impl Into<String>) -> ClocksError {
    ClocksError::Invalid {
        field: field.to_owned(),
        reason: reason.into(),
    }
}

/// Checks a name. `field` identifies it in the error.
pub fn check_name(field: &str, name: &str) -> Result<(), ClocksError> {
    if (1..=MAX_NAME_BYTES).contains(&name.len()) {
        Ok(())
    } else {
        Err(invalid(
            field,
            format!("must be 1 to {MAX_NAME_BYTES} bytes long"),
        ))
    }
}
