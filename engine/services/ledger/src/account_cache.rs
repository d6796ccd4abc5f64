//! Caches the id and the ledger of accounts. Neither can change, and accounts are never deleted, so no entry goes stale.

use fnv::FnvBuildHasher;
use lru::LruCache;
use std::{
    num::NonZeroUsize,
    sync::{Arc, Mutex, MutexGuard},
};

const MAX_ACCOUNTS: NonZeroUsize = NonZeroUsize::new(8192).unwrap();

type Accounts = LruCache<String, CachedAccount, FnvBuildHasher>;

/// Clones share their entries.
#[derive(Clone)]
pub(crate) struct AccountCache(Arc<Mutex<Accounts>>);

impl Default for AccountCache {
    fn default() -> Self {
        let accounts = Accounts::with_hasher(MAX_ACCOUNTS, FnvBuildHasher::default());
        AccountCache(Arc::new(Mutex::new(accounts)))
    }
}

#[derive(Clone, Copy)]
pub(crate) struct CachedAccount {
    pub id: u128,
    pub ledger: u32,
}

impl AccountCache {
    fn lock(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock().expect("no panic under this lock")
    }

    pub fn get(&self, name: &str) -> Option<CachedAccount> {
        self.lock().get(name).copied()
    }

    /// Records an account whose creation and name are committed.
    pub fn insert(&self, name: &str, account: CachedAccount) {
        self.lock().put(name.to_owned(), account);
    }
}
