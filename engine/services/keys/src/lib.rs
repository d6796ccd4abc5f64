//! API keys, and the service that stores them.
//!
//! The node that receives the request generates the [`ApiKey`](holdfast_secrets::api_key::ApiKey) and returns it once; the log and tables store only its
//! hash. [`Keys`](holdfast_keys_state::Keys) is the service: commands in the replicated log create and revoke keys, so every node has them.
//! [`query`](holdfast_keys_state::query) reads keys, and [`api`] defines the client operations. Commands and tables hold scopes as text; `api`
//! checks that they exist and that the creator may grant them.

pub mod api;
mod spelling;
mod store;
mod types;

pub use store::ReplicatedKeys;
pub use types::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};
