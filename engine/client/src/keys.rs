//! API keys, asked for from outside.

use super::{Client, ClientError};
use crate::wire::keys::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};
use holdfast_api::{Consistency, KeyId, page::ListRequest};
use holdfast_keys::api::{Create, Get, GetRequest, List, Revoke, RevokeRequest};

impl Client {
    /// Makes a key. After [`ClientError::Unknown`] there may be one that nobody has.
    pub async fn create_key(&self, request: &NewKeyRequest) -> Result<CreatedKey, ClientError> {
        self.ask::<Create>(request).await
    }

    /// A page of keys, the newest first; `cursor` is what the page before said.
    pub async fn keys(&self, cursor: Option<&str>) -> Result<KeysReply, ClientError> {
        let request = ListRequest {
            cursor: cursor.map(str::to_owned),
            ..ListRequest::default()
        };
        self.ask::<List>(&request).await
    }

    /// What is told of a key.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) among others.
    pub async fn key(&self, id: KeyId) -> Result<ApiKeyInfo, ClientError> {
        let consistency = Consistency::default();
        self.ask::<Get>(&GetRequest { id, consistency }).await
    }

    /// Takes a key back; not an error when it was before.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) among others.
    pub async fn revoke_key(&self, id: KeyId) -> Result<(), ClientError> {
        self.ask::<Revoke>(&RevokeRequest { id }).await
    }
}
