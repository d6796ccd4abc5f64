//! Tracking of in-flight log writes, and leadership transfer when the leader's disk stalls.

use crate::{ReplicaHandle, transport::Arrival};
use holdfast_host::Moment;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The start time of each in-flight log write, by group number. It is shared by all groups of a node.
#[derive(Clone, Default)]
pub(crate) struct Writes(Arc<Mutex<BTreeMap<u64, Moment>>>);

impl Writes {
    pub fn begin(&self, group: u64, now: Moment) {
        self.lock().insert(group, now);
    }

    pub fn end(&self, group: u64) {
        self.lock().remove(&group);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Moment>> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl<S> ReplicaHandle<S> {
    /// Returns the age of the oldest in-flight log write in any group of this node, or zero if there is none.
    pub fn writing_for(&self) -> Duration {
        let oldest = self.writes.lock().values().min().copied();
        oldest.map_or(Duration::ZERO, |began| self.host.now().since(began))
    }

    /// Transfers leadership of each group that this node leads, if the other members have committed entries that are
    /// not on its disk. Otherwise they may be unable to elect a leader without this node's disk.
    pub fn give_way(&self) {
        for link in self.port.links() {
            // If a replica's queue is full, the caller retries later.
            let _ = link.arrivals.try_send(Arrival::GiveWay);
        }
    }
}
