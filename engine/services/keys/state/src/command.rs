//! The service's commands and key metadata. Nothing here contains a secret.

use crate::{KeyHash, KeyId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of keys that are neither revoked nor expired.
pub const MAX_KEYS: u64 = 10_000;
/// The maximum length of a name, in bytes.
pub const MAX_NAME_BYTES: usize = 200;
/// The maximum number of scopes per key.
pub const MAX_SCOPES: usize = 32;
/// The maximum length of a scope, in bytes.
pub const MAX_SCOPE_BYTES: usize = 64;

/// A replicated command that changes API keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Creates a key.
    Create(NewKey),
    /// Revokes a key permanently.
    Revoke {
        /// The key's id.
        id: KeyId,
    },
}

/// A newly generated key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewKey {
    /// The key's id.
    pub id: KeyId,
    /// The hash of the secret.
    pub hash: KeyHash,
    /// A human-readable label: at most [`MAX_NAME_BYTES`], without control characters.
    pub name: String,
    /// The granted scopes: 1 to [`MAX_SCOPES`] strings of lower-case letters, digits, `:`, `*`, `_` and `-`.
    pub scopes: BTreeSet<String>,
    /// The expiry time, in nanoseconds since the epoch.
    pub expires_at: Option<u64>,
    /// The creator: a key id, or another actor's name.
    pub created_by: String,
}

/// A key's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRecord {
    /// The key's sequence number, in order of creation.
    pub number: u64,
    /// The key's id.
    pub id: KeyId,
    /// A human-readable label.
    pub name: String,
    /// The granted scopes, sorted.
    pub scopes: Vec<String>,
    /// The creation time, in nanoseconds since the epoch.
    pub created_at: u64,
    /// The creator.
    pub created_by: String,
    /// The expiry time, in nanoseconds since the epoch.
    pub expires_at: Option<u64>,
    /// The revocation time, in nanoseconds since the epoch.
    pub revoked_at: Option<u64>,
}

/// The result of a [`Command`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The key's current metadata.
    Key(Box<KeyRecord>),
}

/// The reason a [`Command`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum KeysError {
    /// The key does not exist.
    #[error("API key {0} not found")]
    NotFound(KeyId),
    /// A key with this id already exists. Ids are random, so this is very unlikely.
    #[error("API key {0} already exists")]
    Taken(KeyId),
    /// A field of the new key is invalid.
    #[error("{field}: {reason}")]
    Invalid {
        /// The field's name.
        field: String,
        /// The reason it is invalid.
        reason: String,
    },
    /// The limit on active keys is reached; some must be revoked first.
    #[error("too many API keys: the limit is {0} active keys")]
    TooMany(u64),
}
