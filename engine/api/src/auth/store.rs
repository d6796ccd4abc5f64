//! The stores in which API keys are looked up, and their cache.

use crate::auth::scope::Grants;
use holdfast_host::{BoxFuture, Host, Moment, UnixTime};
use holdfast_secrets::api_key::{KeyHash, KeyId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The stored record of an API key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredKey {
    /// The hash of the secret.
    pub hash: KeyHash,
    /// The scopes granted to the key.
    pub grants: Grants,
    /// The expiry time, if any.
    pub expires: Option<UnixTime>,
    /// Whether the key has been revoked.
    pub is_revoked: bool,
}

/// The error returned when a key store is temporarily unavailable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the API key store is unavailable: {0}")]
pub struct StoreError(pub String);

/// A store of API keys.
pub trait KeyStore: Send + Sync + 'static {
    /// Returns the key with this id, or `None` if it is not in this store.
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>>;

    /// Invalidates any cached data for the key with this id.
    fn forget(&self, _id: KeyId) {}
}

/// The keys listed in the configuration, which give access to a node before any other key is created.
#[derive(Clone, Debug, Default)]
pub struct ConfiguredKeys(BTreeMap<KeyId, Arc<StoredKey>>);

impl FromIterator<(KeyId, StoredKey)> for ConfiguredKeys {
    fn from_iter<I: IntoIterator<Item = (KeyId, StoredKey)>>(keys: I) -> Self {
        let shared = keys.into_iter().map(|(id, key)| (id, Arc::new(key)));
        ConfiguredKeys(shared.collect())
    }
}

impl KeyStore for ConfiguredKeys {
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
        Box::pin(std::future::ready(Ok(self.0.get(&id).cloned())))
    }
}

/// The maximum TTL of a negative cache entry. A client may receive a new key before this node knows about it.
const ABSENT_TTL: Duration = Duration::from_millis(500);

/// A cache in front of another key store. It also caches misses.
///
/// The TTL bounds how long this node can accept a key after the underlying store has recorded its revocation.
pub struct CachedKeys<S> {
    host: Host,
    store: S,
    ttl: Duration,
    bound: usize,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    entries: BTreeMap<KeyId, (Moment, Option<Arc<StoredKey>>)>,
    /// The ids in insertion order, which is also the eviction order.
    cached_at: BTreeMap<Moment, Vec<KeyId>>,
}

impl<S: KeyStore> CachedKeys<S> {
    /// Caches up to `bound` lookups in `store`, each for `ttl` on the host's monotonic clock. Misses are cached for at
    /// most half a second.
    pub fn new(host: &Host, store: S, ttl: Duration, bound: usize) -> Self {
        CachedKeys {
            host: host.clone(),
            store,
            ttl,
            bound: bound.max(1),
            cache: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().expect("lock poisoned")
    }

    fn cached(&self, id: KeyId) -> Option<Option<Arc<StoredKey>>> {
        let now = self.host.now();
        let cache = self.lock();
        let (cached_at, known) = cache.entries.get(&id)?;
        let ttl = match known {
            Some(_) => self.ttl,
            None => self.ttl.min(ABSENT_TTL),
        };
        (now.since(*cached_at) < ttl).then(|| known.clone())
    }
}

impl Cache {
    fn insert(&mut self, now: Moment, id: KeyId, known: Option<Arc<StoredKey>>, bound: usize) {
        self.forget(id);
        while self.entries.len() >= bound {
            let oldest = self.cached_at.first_key_value().map(|(_, ids)| ids[0]);
            self.forget(oldest.expect("a full cache has an oldest entry"));
        }
        self.entries.insert(id, (now, known));
        self.cached_at.entry(now).or_default().push(id);
    }

    fn forget(&mut self, id: KeyId) {
        let Some((cached_at, _)) = self.entries.remove(&id) else {
            return;
        };
        let ids = self
            .cached_at
            .get_mut(&cached_at)
            .expect("every entry is indexed by time");
        ids.retain(|other| *other != id);
        if ids.is_empty() {
            self.cached_at.remove(&cached_at);
        }
    }
}

impl<S: KeyStore> KeyStore for CachedKeys<S> {
    fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
        Box::pin(async move {
            if let Some(known) = self.cached(id) {
                return Ok(known);
            }
            // Take the timestamp before the lookup, so that a concurrent change is still seen within the TTL.
            let requested_at = self.host.now();
            let known = self.store.find(id).await?;
            self.lock()
                .insert(requested_at, id, known.clone(), self.bound);
            Ok(known)
        })
    }

    fn forget(&self, id: KeyId) {
        self.lock().forget(id);
        self.store.forget(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_host::tokio_host;
    use holdfast_secrets::api_key::ApiKey;
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// A store that counts its lookups, and can be set to find nothing or to fail.
    #[derive(Default)]
    struct Counted {
        lookups: AtomicUsize,
        keys: Mutex<BTreeMap<KeyId, Arc<StoredKey>>>,
        is_down: Mutex<bool>,
    }

    impl KeyStore for Arc<Counted> {
        fn find(&self, id: KeyId) -> BoxFuture<'_, Result<Option<Arc<StoredKey>>, StoreError>> {
            self.lookups.fetch_add(1, Ordering::Relaxed);
            let found = if *self.is_down.lock().expect("unpoisoned") {
                Err(StoreError("down".into()))
            } else {
                Ok(self.keys.lock().expect("unpoisoned").get(&id).cloned())
            };
            Box::pin(std::future::ready(found))
        }
    }

    fn check(
        ttl: Duration,
        bound: usize,
        test: impl AsyncFnOnce(&Host, &CachedKeys<Arc<Counted>>),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.expect("a runtime");
        let directory = tempfile::tempdir().expect("a folder");
        let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
        let cached = CachedKeys::new(&host, Arc::default(), ttl, bound);
        runtime.block_on(test(&host, &cached));
    }

    fn stored(host: &Host) -> (KeyId, Arc<StoredKey>) {
        let key = ApiKey::generate(&mut host.rng("test"));
        let stored = StoredKey {
            hash: key.hash(),
            grants: Grants::everything(),
            expires: None,
            is_revoked: false,
        };
        (key.id(), Arc::new(stored))
    }

    #[test]
    fn lookups_are_cached_until_the_ttl_expires() {
        let ttl = Duration::from_millis(50);
        check(ttl, 10, async |host, cached| {
            let (id, key) = stored(host);
            let lookups = || cached.store.lookups.load(Ordering::Relaxed);
            assert_eq!(cached.find(id).await, Ok(None));
            cached
                .store
                .keys
                .lock()
                .expect("unpoisoned")
                .insert(id, key.clone());
            let began = host.now();
            let soon = cached.find(id).await;
            if host.now().since(began) < ttl / 2 {
                assert_eq!((soon, lookups()), (Ok(None), 1), "also what is not there");
            }
            host.sleep(ttl).await;
            assert_eq!(cached.find(id).await, Ok(Some(key)));
            // A store that is down is not taken for one that knows nothing.
            *cached.store.is_down.lock().expect("unpoisoned") = true;
            host.sleep(ttl).await;
            assert!(cached.find(id).await.is_err());
        });
    }

    #[test]
    fn invalidated_and_absent_keys_are_looked_up_again() {
        check(Duration::from_secs(600), 10, async |host, cached| {
            let (id, key) = stored(host);
            let keys = || cached.store.keys.lock().expect("unpoisoned");
            keys().insert(id, key.clone());
            assert_eq!(cached.find(id).await, Ok(Some(key.clone())));
            let revoked = Arc::new(StoredKey {
                is_revoked: true,
                ..(*key).clone()
            });
            keys().insert(id, revoked.clone());
            assert_eq!(cached.find(id).await, Ok(Some(key)), "remembered");
            cached.forget(id);
            assert_eq!(cached.find(id).await, Ok(Some(revoked)));
            // Of one that is not there nothing is remembered for long, whatever the bound says.
            let (late, key) = stored(host);
            assert_eq!(cached.find(late).await, Ok(None));
            keys().insert(late, key.clone());
            host.sleep(ABSENT_TTL).await;
            assert_eq!(cached.find(late).await, Ok(Some(key)));
        });
    }

    #[test]
    fn cache_evicts_oldest_entries_at_capacity() {
        check(Duration::from_secs(600), 4, async |host, cached| {
            let ids: Vec<KeyId> = (0..20).map(|_| stored(host).0).collect();
            for id in &ids {
                assert_eq!(cached.find(*id).await, Ok(None));
            }
            let cache = cached.lock();
            assert_eq!(cache.entries.len(), 4);
            assert_eq!(cache.cached_at.values().map(Vec::len).sum::<usize>(), 4);
            assert!(
                ids[16..].iter().all(|id| cache.entries.contains_key(id)),
                "the newest stay"
            );
        });
    }
}
