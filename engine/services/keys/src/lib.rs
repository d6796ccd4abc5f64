//! API keys, and the service that stores them.
//!
//! The node that receives the request generates the [`ApiKey`] and returns it once; the log and tables store only its
//! [`KeyHash`]. [`Keys`] is the service: commands in the replicated log create and revoke keys, so every node has them.
//! [`query`] reads keys, and [`api`] defines the client operations. Commands and tables hold scopes as text; `api`
//! checks that they exist and that the creator may grant them.

pub mod api;
mod compat;
mod spelling;
mod store;
mod types;

pub use command::{
    Command, KeyRecord, KeysError, MAX_KEYS, MAX_NAME_BYTES, MAX_SCOPE_BYTES, MAX_SCOPES, NewKey,
    Outcome,
};
pub use compat::*;
pub use holdfast_api::{ApiKey, KeyHash, KeyId, MalformedHash, MalformedId, MalformedKey};
pub use holdfast_keys_state::query;
pub use service::{Keys, MAX_ENDED};
#[doc(hidden)]
pub use store::LookupMutant;
pub use store::ReplicatedKeys;
pub use types::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};

use holdfast_keys_state::{command, service};
