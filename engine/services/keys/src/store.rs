use holdfast_api::auth::{KeyStore, StoreError, StoredKey};
use holdfast_host::{BoxFuture, Host, UnixTime};
use holdfast_keys_state::query;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_secrets::api_key::KeyId;
use holdfast_tables::TablesHandle;
use std::sync::Arc;

/// The API keys in the cluster's tables, as of this node's applied log index.
///
/// A lookup is local and needs no leader. A key created or revoked through another node therefore takes effect here
/// only once its command is applied, and a partitioned node keeps using the keys that it has, just as it keeps serving
/// stale reads.
pub struct ReplicatedKeys {
    tables: TablesHandle,
    /// Only a planted bug reads its clock.
    host: Host,
}

impl ReplicatedKeys {
    /// Creates a key store backed by these tables.
    pub fn new(host: &Host, tables: TablesHandle) -> ReplicatedKeys {
        ReplicatedKeys {
            tables,
            host: host.clone(),
        }
    }
}

impl KeyStore for ReplicatedKeys {
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
        Box::pin(async move {
            let consistency = if planted!("key-check-needs-leader") {
                Consistency::Linearizable
            } else {
                Consistency::Stale
            };
            let read = self
                .tables
                .read(consistency, move |reader| query::credentials(reader, id));
            let mut found = read.await.map_err(|error| StoreError(error.to_string()))?;
            if planted!("key-not-before-creation") {
                found.take_if(|(record, _)| record.created_at > self.host.unix_time().as_nanos());
            }

            Ok(found.map(|(record, hash)| {
                // A scope that only a newer version recognizes grants nothing here.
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
