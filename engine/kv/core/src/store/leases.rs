//! Leases as replicated state. This state has no clock: each node's [`Lessor`](crate::etcd::lessor::Lessor) tracks the
//! deadlines.

use super::{Batch, Kv, SearchScope, lookup::NOW};
use bytes::Bytes;
use holdfast_etcd::Error;
use holdfast_planted::planted;
use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// The granted TTL, in seconds.
    pub ttl: u64,
    /// The seconds remaining at the last checkpoint, used by a node that has just started.
    pub left: u64,
    /// The sequence number of its grant or last renewal, across all leases.
    pub stamp: u64,
    /// The attached keys, rebuilt from the changes when a snapshot is read.
    #[serde(skip)]
    pub keys: OrdSet<Bytes>,
}

/// The leases. Each grant and renewal gets the next stamp.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Leases {
    all: OrdMap<i64, Lease>,
    by_stamp: OrdMap<u64, i64>,
    last_stamp: u64,
    /// Replaced at each checkpoint. It is an identity and not a counter, so that reading a snapshot changes it too.
    #[serde(skip)]
    checkpoint_token: Arc<()>,
}

impl Leases {
    /// Returns a lease.
    pub fn get(&self, id: i64) -> Option<&Lease> {
        self.all.get(&id)
    }

    /// Returns the number of leases.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether there are no leases.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the IDs from `first` onward, in ascending order.
    pub fn ids(&self, first: i64) -> impl Iterator<Item = i64> {
        self.all.range(first..).map(|(id, _)| *id)
    }

    /// Returns the stamp of the latest grant or renewal.
    pub fn last_stamp(&self) -> u64 {
        self.last_stamp
    }

    pub(crate) fn checkpoint_token(&self) -> &Arc<()> {
        &self.checkpoint_token
    }

    /// Returns the leases granted or renewed after a stamp.
    pub fn stamped_after(&self, stamp: u64) -> impl Iterator<Item = (i64, &Lease)> {
        let ids = self.by_stamp.range(stamp + 1..);
        ids.map(|(_, id)| (*id, &self.all[id]))
    }

    /// Grants a lease of `ttl` seconds. Fails if the ID is in use.
    pub fn grant(&mut self, id: i64, ttl: u64) -> Result<(), Error> {
        if self.all.contains_key(&id) {
            return Err(Error::LEASE_EXISTS);
        }
        let lease = Lease {
            ttl,
            left: ttl,
            stamp: 0,
            keys: OrdSet::new(),
        };
        self.all.insert(id, lease);
        self.renew(id);
        Ok(())
    }

    /// Grants a lease, or changes its TTL and renews it.
    pub(super) fn set(&mut self, id: i64, ttl: u64) {
        if let Some(lease) = self.all.get_mut(&id) {
            lease.ttl = ttl;
            self.renew(id);
        } else {
            self.grant(id, ttl).expect("it does not exist");
        }
    }

    /// Renews a lease. Returns its TTL, or 0 if it does not exist.
    pub fn renew(&mut self, id: i64) -> u64 {
        let Some(lease) = self.all.get_mut(&id) else {
            return 0;
        };
        self.last_stamp += 1;
        self.by_stamp.remove(&lease.stamp);
        self.by_stamp.insert(self.last_stamp, id);
        lease.stamp = self.last_stamp;
        lease.left = lease.ttl;
        lease.ttl
    }

    /// Records a lease's remaining time, unless it was renewed after that was measured.
    pub fn checkpoint(&mut self, id: i64, stamp: u64, left: u64) {
        if let Some(lease) = self.all.get_mut(&id).filter(|lease| lease.stamp == stamp) {
            lease.left = lease.left.min(left);
            self.checkpoint_token = Arc::default();
        }
    }

    /// Returns the keys of each lease.
    pub(super) fn all_keys(&self) -> Vec<(i64, OrdSet<Bytes>)> {
        Vec::from_iter(self.all.iter().map(|(id, lease)| (*id, lease.keys.clone())))
    }

    /// Reattaches keys to their leases.
    pub(super) fn attach(&mut self, keys: Vec<(i64, OrdSet<Bytes>)>) {
        for (id, keys) in keys {
            if let Some(lease) = self.all.get_mut(&id) {
                lease.keys = keys;
            }
        }
    }

    /// Moves a key from one lease to another; 0 means no lease.
    pub(super) fn move_key(&mut self, key: &Bytes, from: i64, to: i64) {
        if from == to {
            return;
        }
        if let Some(lease) = self.all.get_mut(&from) {
            lease.keys.remove(key);
        }
        if let Some(lease) = self.all.get_mut(&to) {
            lease.keys.insert(key.clone());
        }
    }
}

impl Kv {
    /// Returns a key's lease, if it has one.
    pub fn lease_of(&self, key: &[u8]) -> Option<i64> {
        let lease = self.find(key, NOW)?.facts?.lease;
        (lease != 0).then_some(lease)
    }

    /// Revokes a lease, and deletes its keys at one revision.
    pub fn revoke(&mut self, id: i64) -> Result<(), Error> {
        let leases = &mut self.metadata.leases;
        let lease = leases.all.remove(&id).ok_or(Error::LEASE_NOT_FOUND)?;
        leases.by_stamp.remove(&lease.stamp);
        let mut batch = Batch::new(self.revision + 1);
        for key in &lease.keys {
            self.remove(key, SearchScope::Everywhere, &mut batch);
        }
        self.commit(batch);
        Ok(())
    }

    /// Revokes a lease unless it was renewed after `stamp`. This makes an expiry safe regardless of which node proposes
    /// it and how late it is applied.
    pub fn expire(&mut self, id: i64, stamp: u64) {
        let is_due = |lease: &Lease| lease.stamp == stamp || planted!("expiry-ignores-renewal");
        if self.metadata.leases.get(id).is_some_and(is_due) {
            self.revoke(id).expect("it was just there");
        }
    }
}
