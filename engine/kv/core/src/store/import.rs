//! Adds the keys of another store with their original revisions, so that compare-and-swap and locks keep working.

use super::{Batch, Kv, SearchScope, Stored, lookup::NOW};
use crate::etcd::{
    command::{Action, EtcdCommand},
    users::Principal,
};
use bytes::Bytes;
use holdfast_etcd::{
    Code, Error,
    messages::{AlarmType, KeyValue},
};
use std::collections::BTreeSet;

/// The highest revision that an import may set. JSON clients lose precision beyond it.
const MAX_REVISION: u64 = 1 << 53;

fn invalid(reason: &'static str) -> Error {
    Error::new(Code::InvalidArgument, reason)
}

impl Kv {
    /// Returns the log commands that have the effect of [`skip`](Kv::skip) on this store.
    pub fn skip_commands(&self, revisions: u64) -> Vec<Bytes> {
        // An import needs space. The alarm returns with the next write that exceeds the quota.
        let alarms = self.metadata.alarms.iter();
        let full = alarms.filter(|(_, kind)| *kind == AlarmType::NOSPACE.0);
        let disarm = full.map(|&(node, kind)| Action::Alarm {
            node,
            kind,
            is_raised: false,
        });
        let import = Action::Import {
            after: self.revision,
            revision: MAX_REVISION.min(self.revision + revisions),
            leases: Vec::new(),
        };
        let encode = |action| EtcdCommand::encode(&Principal::Node, &action, &[]);
        disarm.chain([import]).map(encode).collect()
    }

    /// Moves the store from revision `after` to `revision`, and compacts its history. `kvs` are new keys that were last
    /// modified in between, in that order. `leases` are granted or renewed with these TTLs. A retry changes nothing.
    pub(crate) fn import(
        &mut self,
        after: u64,
        revision: u64,
        leases: &[(i64, u64)],
        kvs: &[KeyValue],
    ) -> Result<(), Error> {
        if self.revision != after {
            let is_stored = |kv: &KeyValue| {
                let found = self.find(&kv.key, NOW);
                found.is_some_and(|found| found.modified == kv.mod_revision as u64)
            };
            if self.revision == revision && kvs.iter().all(is_stored) {
                return Ok(());
            }
            let text = format!("the store is at revision {}, not {after}", self.revision);
            return Err(Error::new(Code::FailedPrecondition, text));
        }
        self.check_import(revision, leases, kvs)?;

        for (id, ttl) in leases {
            self.metadata.leases.set(*id, *ttl);
        }
        for kvs in kvs.chunk_by(|left, other| left.mod_revision == other.mod_revision) {
            let mut batch = Batch::new(kvs[0].mod_revision as u64);
            for kv in kvs {
                let stored = Stored {
                    value: Bytes::copy_from_slice(&kv.value),
                    create_revision: kv.create_revision as u64,
                    version: kv.version as u64,
                    lease: kv.lease,
                };
                let change = self.record(&kv.key, batch.revision, SearchScope::Everywhere, |_| {
                    Some(stored)
                });
                batch.changes.push(change);
            }
            self.commit(batch);
        }

        // The revisions in between have gaps, so they must not be readable.
        if revision > after {
            self.revision = revision;
            self.compact(revision).expect("it is a new revision");
        }
        Ok(())
    }

    fn check_import(
        &self,
        revision: u64,
        leases: &[(i64, u64)],
        kvs: &[KeyValue],
    ) -> Result<(), Error> {
        if !(self.revision..=MAX_REVISION).contains(&revision) {
            return Err(invalid("the revision must not decrease, or exceed 2^53"));
        }
        let granted = BTreeSet::from_iter(leases.iter().map(|(id, _)| *id));
        let mut keys = BTreeSet::new();
        let mut earliest = self.revision as i64 + 1;
        for kv in kvs {
            if !(earliest..=revision as i64).contains(&kv.mod_revision) {
                return Err(invalid(
                    "keys must be sorted by mod_revision, between the two revisions",
                ));
            }
            earliest = kv.mod_revision;

            let is_consistent = (1..=kv.mod_revision).contains(&kv.create_revision)
                && (1..=kv.mod_revision - kv.create_revision + 1).contains(&kv.version)
                && (kv.version > 1 || kv.create_revision == kv.mod_revision);
            if !is_consistent {
                return Err(invalid("a key's version does not match its revisions"));
            }
            if kv.key.is_empty() || !keys.insert(&kv.key) || self.find(&kv.key, NOW).is_some() {
                return Err(invalid("a key is empty, repeated, or already in the store"));
            }
            let has_lease =
                granted.contains(&kv.lease) || self.metadata.leases.get(kv.lease).is_some();
            if kv.lease != 0 && !has_lease {
                return Err(Error::LEASE_NOT_FOUND);
            }
        }
        Ok(())
    }
}
