//! Removing entries from memory, and sending those that the host still stores.

use super::Raft;
use crate::{Entry, Index, LogRead};

impl Raft {
    /// Removes entries up to `index` from memory, but only those covered by a durable snapshot. A follower that needs them
    /// gets a snapshot. Evicted entries are released in the units in which they were evicted.
    pub fn compact(&mut self, index: Index) {
        self.log.compact(index);
    }

    /// Like [`compact`](Raft::compact), but a follower still gets the entries. The host must keep its stored log from
    /// [`first_retained`](Raft::first_retained) on, and serve [`poll_log_read`](Raft::poll_log_read).
    pub fn evict(&mut self, index: Index) {
        self.log.evict(index);
    }

    /// Returns the first index that can be sent to a follower, from memory or from storage.
    pub fn first_retained(&self) -> Index {
        self.log.evicted.first_index()
    }

    /// Returns the total payload bytes of the evicted entries.
    pub fn evicted_bytes(&self) -> u64 {
        self.log.evicted.bytes()
    }

    /// Returns the next read of evicted entries. Each needs one call of [`handle_log_read`](Raft::handle_log_read).
    pub fn poll_log_read(&mut self) -> Option<LogRead> {
        self.log_reads.pop_front()
    }

    /// Reports the result of a read. No entries mean that it has failed, and the follower then gets a snapshot.
    pub fn handle_log_read(&mut self, read: LogRead, entries: Vec<Entry>) {
        self.send_evicted(read, entries);
        self.finish();
    }
}
