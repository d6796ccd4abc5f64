use crate::query;
use holdfast_api::{
    KeyId,
    auth::{KeyStore, StoreError, StoredKey},
};
use holdfast_host::{BoxFuture, UnixTime};
use holdfast_replica::Consistency;
use holdfast_tables::TablesHandle;
use std::sync::Arc;

/// The keys that the cluster keeps in its tables, as far as this node has applied the log.
///
/// A look-up asks nobody else and needs no leader. So a key that was made or revoked through another node is known here
/// a moment later, when its command was applied; and a node that is cut off from the others goes on with the keys that
/// it knows, as it goes on with stale reads.
pub struct ReplicatedKeys(TablesHandle);

impl ReplicatedKeys {
    /// Looks keys up in these tables.
    pub fn new(tables: TablesHandle) -> ReplicatedKeys {
        ReplicatedKeys(tables)
    }
}

impl KeyStore for ReplicatedKeys {
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
        Box::pin(async move {
            let read = self.0.read(Consistency::Stale, move |reader| {
                query::credentials(reader, id)
            });
            let found = read.await.map_err(|error| StoreError(error.to_string()))?;
            Ok(found.map(|(record, hash)| {
                // A scope that only a newer program knows opens nothing here.
                let scopes = record
                    .scopes
                    .iter()
                    .filter_map(|scope| crate::spelling::written(scope).parse().ok());
                Arc::new(StoredKey {
                    hash,
                    grants: scopes.collect(),
                    expires: record.expires_at.map(UnixTime::from_nanos),
                    is_revoked: record.revoked_at.is_some(),
                })
            }))
        })
    }
}
