//! Lease deadlines on one node.
//!
//! Every node times a lease on its own monotonic clock, starting when it observes the last renewal. The client sent
//! that renewal earlier, so no node expires a lease early, and a new leader already has the deadlines. Nodes never
//! compare clocks.

use crate::store::Leases;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The deadlines of leases on one node's clock.
#[derive(Debug, Default)]
pub struct Lessor {
    /// The last stamp processed.
    seen: u64,
    /// The token of the leases when their checkpoints were last processed.
    checkpoint_token: Arc<()>,
    /// The stamp and deadline of each lease.
    ends: BTreeMap<i64, (u64, Duration)>,
    queue: BTreeSet<(Duration, i64)>,
}

impl Lessor {
    /// Records new grants, renewals and checkpoints. `now` must be read after `leases`. Each TTL is extended by
    /// `drift_ppm`, since this clock may run fast.
    pub fn observe(&mut self, leases: &Leases, now: Duration, drift_ppm: u32) {
        if leases.last_stamp() < self.seen {
            return;
        }
        let deadline = |left: u64| {
            let margin = Duration::from_micros(left.saturating_mul(drift_ppm.into()));
            now + Duration::from_secs(left) + margin
        };
        for (id, lease) in leases.stamped_after(self.seen) {
            self.schedule(id, lease.stamp, deadline(lease.left));
        }
        self.seen = leases.last_stamp();

        // A node that restarts from an old state starts its timers before it applies the later checkpoints.
        if !Arc::ptr_eq(&self.checkpoint_token, leases.checkpoint_token()) {
            self.checkpoint_token = leases.checkpoint_token().clone();
            for (id, lease) in leases.stamped_after(0) {
                let end = deadline(lease.left);
                if self.ends.get(&id).is_some_and(|(_, known)| end < *known) {
                    self.schedule(id, lease.stamp, end);
                }
            }
        }

        // Prune revoked leases, which would otherwise remain until their deadline.
        if self.ends.len() > 2 * leases.len() + 1024 {
            self.ends.retain(|id, _| leases.get(*id).is_some());
            self.queue.retain(|(_, id)| leases.get(*id).is_some());
        }
    }

    /// Makes the next [`observe`](Self::observe) start every lease again, as after a restart of the node.
    pub fn restart(&mut self) {
        self.seen = 0;
    }

    /// Skips all grants and renewals so far.
    pub fn overlook(&mut self, leases: &Leases) {
        self.seen = self.seen.max(leases.last_stamp());
    }

    fn schedule(&mut self, id: i64, stamp: u64, end: Duration) {
        self.forget(id);
        self.ends.insert(id, (stamp, end));
        self.queue.insert((end, id));
    }

    fn forget(&mut self, id: i64) {
        if let Some((_, end)) = self.ends.remove(&id) {
            self.queue.remove(&(end, id));
        }
    }

    /// Returns up to `limit` expired leases, with their stamps. A lease stays due until it is removed or renewed.
    pub fn due(&mut self, leases: &Leases, now: Duration, limit: usize) -> Vec<(i64, u64)> {
        let mut due = Vec::new();
        let mut gone = Vec::new();
        for (_, id) in self.queue.range(..=(now, i64::MAX)) {
            let stamp = self.ends[id].0;
            if due.len() == limit {
                break;
            }
            match leases.get(*id) {
                Some(_) => due.push((*id, stamp)),
                // Another caller may have recorded a newer state.
                None if stamp <= leases.last_stamp() => gone.push(*id),
                None => {}
            }
        }
        gone.into_iter().for_each(|id| self.forget(id));
        due
    }

    /// Returns a lease's remaining time.
    pub fn left(&self, id: i64, now: Duration) -> Option<Duration> {
        Some(self.ends.get(&id)?.1.saturating_sub(now))
    }

    /// Returns the leases with more than `min_remaining` remaining, with their stamps and remaining seconds, rounded up.
    pub fn long_lived(&self, now: Duration, min_remaining: Duration) -> Vec<(i64, u64, u64)> {
        let late = self.queue.range((now + min_remaining, i64::MIN)..);
        let remaining = late.map(|(end, id)| (*id, self.ends[id].0, (*end - now).as_secs() + 1));
        remaining.collect()
    }
}
