//! The table of API keys, with its commands and queries.
//!
//! `holdfast-keys` has the handlers.

mod command;
pub mod query;
mod service;

pub use command::{
    Command, KeyRecord, KeysError, MAX_KEYS, MAX_NAME_BYTES, MAX_SCOPE_BYTES, MAX_SCOPES, NewKey,
    Outcome,
};
use holdfast_secrets::api_key::{KeyHash, KeyId};
pub use service::{Keys, MAX_ENDED};
