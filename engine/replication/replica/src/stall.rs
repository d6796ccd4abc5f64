//! Writes to the logs that are under way, and a leader that gives way when its disk hangs.

use crate::{ReplicaHandle, transport::Arrival};
use holdfast_host::Moment;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The beginning of each write to a log that is under way, by the number of its group. All groups of a node share it.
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
    /// Returns the age of the oldest write to a log that is still under way, in any group of this node; zero if there is none.
    pub fn writing_for(&self) -> Duration {
        let oldest = self.writes.lock().values().min().copied();
        oldest.map_or(Duration::ZERO, |began| self.host.now().since(began))
    }

    /// Hands over each group that this node leads, if the other members have committed entries that its disk lacks. Where they
    /// have not, they may be unable to elect anybody without this disk.
    pub fn give_way(&self) {
        for link in self.port.links() {
            // A replica that is too busy is asked again by the caller.
            let _ = link.arrivals.try_send(Arrival::GiveWay);
        }
    }
}
