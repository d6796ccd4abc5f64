//! The log writes in flight, from which a stalled disk is detected.

use holdfast_host::Moment;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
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

    /// Returns the start time of the oldest write.
    pub fn oldest(&self) -> Option<Moment> {
        self.lock().values().min().copied()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Moment>> {
        self.0.lock().expect("no panic under this lock")
    }
}
