//! Wakes the threads that wait for an object.

use crate::{
    lock,
    scheduler::{Wait, current_thread, wake},
};
use std::{
    ptr,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::Wake,
    time::Duration,
};

/// Counts the changes of one object. It is the waker with which the object polls the simulator.
#[derive(Default)]
pub(crate) struct Notifier {
    changes: AtomicU64,
    /// The notifiers of the `epoll` instances and `poll` calls that watch the object.
    watchers: Mutex<Vec<Weak<Notifier>>>,
}

impl Notifier {
    /// Returns the number of notifications so far.
    pub fn changes(&self) -> u64 {
        self.changes.load(Relaxed)
    }

    pub fn notify(&self) {
        self.changes.fetch_add(1, Relaxed);
        wake(ptr::from_ref(self).addr(), usize::MAX);
        for watcher in lock(&self.watchers).iter().filter_map(Weak::upgrade) {
            watcher.notify();
        }
    }

    /// Passes all later notifications on to `watcher`, for as long as that exists.
    pub fn add_watcher(&self, watcher: &Arc<Notifier>) {
        let watcher = Arc::downgrade(watcher);
        let mut watchers = lock(&self.watchers);
        watchers.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&watcher));
        watchers.push(watcher);
    }

    /// Waits for the next notification. Returns false if the monotonic clock reaches `deadline` first.
    pub fn wait(&self, deadline: Option<Duration>) -> bool {
        let address = ptr::from_ref(self).addr();
        current_thread().is_some_and(|thread| thread.wait(Wait { address, deadline }))
    }
}

impl Wake for Notifier {
    fn wake(self: Arc<Self>) {
        self.notify();
    }
}
