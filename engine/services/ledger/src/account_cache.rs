//! Caches the id and the ledger of accounts. Neither can change, and accounts are never deleted, so no entry goes stale.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

/// About a megabyte for names of ordinary length. A full cache is emptied.
const MAX_ACCOUNTS: usize = 8192;

/// Clones share their entries.
#[derive(Clone, Default)]
pub(crate) struct AccountCache(Arc<Mutex<BTreeMap<String, CachedAccount>>>);

#[derive(Clone, Copy)]
pub(crate) struct CachedAccount {
    pub id: u128,
    pub ledger: u32,
}

impl AccountCache {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, CachedAccount>> {
        self.0.lock().expect("no panic under this lock")
    }

    pub fn get(&self, name: &str) -> Option<CachedAccount> {
        self.lock().get(name).copied()
    }

    /// Records an account whose creation and name are committed.
    pub fn insert(&self, name: &str, account: CachedAccount) {
        let mut accounts = self.lock();
        if accounts.len() == MAX_ACCOUNTS {
            accounts.clear();
        }
        accounts.insert(name.to_owned(), account);
    }
}
