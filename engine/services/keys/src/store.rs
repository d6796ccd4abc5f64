use crate::query;
use holdfast_api::{
    KeyId,
    auth::{KeyStore, StoreError, StoredKey},
};
use holdfast_host::{BoxFuture, Host, UnixTime};
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use holdfast_tables::TablesHandle;
use std::sync::Arc;

/// A planted bug in the lookup of a key.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LookupMutant {
    /// The lookup is a linearizable read.
    Linearizable,
    /// A key is valid only from its creation time on, by this node's wall clock.
    NotBeforeCreation,
}

/// The API keys in the cluster's tables, as of this node's applied log index.
///
/// A lookup is local and needs no leader. A key created or revoked through another node therefore takes effect here
/// only once its command is applied, and a partitioned node keeps using the keys that it has, just as it keeps serving
/// stale reads.
pub struct ReplicatedKeys {
    tables: TablesHandle,
    /// A planted bug, with the host whose clock it reads.
    mutant: Option<(LookupMutant, Host)>,
}

impl ReplicatedKeys {
    /// Creates a key store backed by these tables.
    pub fn new(tables: TablesHandle) -> ReplicatedKeys {
        ReplicatedKeys {
            tables,
            mutant: None,
        }
    }

    /// Plants a bug.
    #[doc(hidden)]
    #[must_use]
    pub fn with_mutant(self, host: &Host, mutant: Option<LookupMutant>) -> ReplicatedKeys {
        let mutant = mutant.map(|mutant| (mutant, host.clone()));
        ReplicatedKeys { mutant, ..self }
    }
}

impl KeyStore for ReplicatedKeys {
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
        Box::pin(async move {
            let (mutant, host) = self.mutant.clone().unzip();
            let consistency = if planted!(mutant, LookupMutant::Linearizable) {
                Consistency::Linearizable
            } else {
                Consistency::Stale
            };
            let read = self
                .tables
                .read(consistency, move |reader| query::credentials(reader, id));
            let mut found = read.await.map_err(|error| StoreError(error.to_string()))?;
            if planted!(mutant, LookupMutant::NotBeforeCreation)
                && let Some(host) = host
            {
                found.take_if(|(record, _)| record.created_at > host.unix_time().as_nanos());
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
