//! Client operations on API keys.

use super::{Client, ClientError};
use crate::wire::keys::{ApiKeyInfo, CreatedKey, KeysReply, NewKeyRequest};
use holdfast_api::{Consistency, KeyId, page::ListRequest};
use holdfast_keys::api::{Create, Get, GetRequest, List, Revoke, RevokeRequest};

impl Client {
    /// Creates a key. After [`ClientError::Unknown`], a key may exist whose secret was never received.
    pub async fn create_key(&self, request: &NewKeyRequest) -> Result<CreatedKey, ClientError> {
        self.ask::<Create>(request).await
    }

    /// Returns one page of keys, newest first. `cursor` comes from the previous page.
    pub async fn keys(&self, cursor: Option<&str>) -> Result<KeysReply, ClientError> {
        let request = ListRequest {
            cursor: cursor.map(str::to_owned),
            ..ListRequest::default()
        };
        self.ask::<List>(&request).await
    }

    /// Returns a key's metadata.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound), among others.
    pub async fn key(&self, id: KeyId) -> Result<ApiKeyInfo, ClientError> {
        let consistency = Consistency::default();
        self.ask::<Get>(&GetRequest { id, consistency }).await
    }

    /// Revokes a key. Succeeds if the key is already revoked.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound), among others.
    pub async fn revoke_key(&self, id: KeyId) -> Result<(), ClientError> {
        self.ask::<Revoke>(&RevokeRequest { id }).await
    }
}
