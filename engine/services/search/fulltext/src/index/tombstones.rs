//! The external versions of recently deleted documents, which keep a delayed write from restoring one.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Tombstones {
    /// The version and the expiry time, by document id.
    by_id: BTreeMap<String, (u64, i64)>,
    by_expiry: BTreeSet<(i64, String)>,
}

impl Tombstones {
    pub fn version(&self, id: &str) -> Option<u64> {
        self.by_id.get(id).map(|(version, _)| *version)
    }

    pub fn insert(&mut self, id: &str, version: u64, expiry: i64) {
        self.remove(id);
        self.by_id.insert(id.to_owned(), (version, expiry));
        self.by_expiry.insert((expiry, id.to_owned()));
    }

    pub fn remove(&mut self, id: &str) {
        if let Some((id, (_, expiry))) = self.by_id.remove_entry(id) {
            self.by_expiry.remove(&(expiry, id));
        }
    }

    pub fn expire(&mut self, now: i64) {
        while let Some((_, id)) = self
            .by_expiry
            .first()
            .filter(|(expiry, _)| *expiry <= now)
            .cloned()
        {
            self.remove(&id);
        }
    }
}
