//! The store's state besides its keys, present once the etcd API or a lease has been used.

use super::{Kv, leases::Leases};
use crate::{KvError, etcd::users::Users};
use holdfast_etcd::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Metadata {
    /// Whether an [`EtcdCommand`](crate::etcd::command::Order) was applied. Until then, releases before data version 14 can
    /// read the snapshots.
    pub is_used: bool,
    /// The revision of the last compaction. Earlier versions are removed incrementally afterwards.
    pub floor: Option<u64>,
    pub leases: Leases,
    pub users: Arc<Users>,
    pub cards: Arc<BTreeMap<u64, Card>>,
    /// The alarms raised by clients, as member ID and kind.
    pub alarms: Arc<BTreeSet<(u64, i32)>>,
}

/// The attributes of a member that are reported to etcd clients along with its ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    /// The member's name.
    pub name: String,
    /// The URLs that it advertises to clients.
    pub client_urls: Vec<String>,
    /// Whether it uses TLS with its peers.
    pub has_peer_tls: bool,
    /// Whether the member was added as a learner and its promotion has not been requested.
    pub was_learner: bool,
}

impl Kv {
    /// Returns the last compaction revision as etcd reports it: -1 before the first compaction.
    pub fn compacted_at(&self) -> i64 {
        match self.metadata.floor {
            None if self.compact_revision == 1 => -1,
            Some(0) if self.compact_revision == 1 => 0,
            _ => self.compact_revision() as i64,
        }
    }

    /// Returns the oldest revision whose changes are all still retained.
    pub fn swept_revision(&self) -> u64 {
        self.compact_revision
    }

    /// Whether compacted versions are waiting to be removed.
    pub fn is_sweeping(&self) -> bool {
        self.compact_revision < self.compact_revision()
    }

    /// Makes a compaction visible to readers immediately, and defers the removal to [`sweep`](Kv::sweep).
    pub fn raise_floor(&mut self, revision: i64) -> Result<(), Error> {
        if revision <= self.compacted_at() {
            return Err(Error::COMPACTED);
        }
        if revision as u64 > self.revision {
            return Err(Error::FUTURE_REVISION);
        }
        self.metadata.floor = Some(revision as u64);
        Ok(())
    }

    /// Executes [`KvCommand::Compact`](crate::KvCommand::Compact).
    pub(super) fn compact_or_raise(&mut self, revision: u64) -> Result<(), KvError> {
        if !self.metadata.is_used || revision > self.revision {
            return self.compact(revision);
        }
        if revision <= self.compact_revision() {
            return Err(KvError::Compacted {
                requested: revision,
                compact_revision: self.compact_revision(),
            });
        }
        self.metadata.floor = Some(revision);
        Ok(())
    }

    /// Scans about `changes` changes and removes the compacted versions.
    pub fn sweep(&mut self, changes: usize) {
        if self.is_sweeping() {
            let step = self.revision_freeing(u64::MAX, 0, changes);
            let swept = self.compact(step.min(self.compact_revision()));
            swept.expect("the revision lies between the last step and the floor");
        }
    }
}
