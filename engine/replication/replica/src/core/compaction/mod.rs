//! Decides which entries are kept after a snapshot, in memory and on disk.

use super::{Output, Replica};
use crate::{SnapshotFile, StateFiles, StateMachine, StoreCommand};
use holdfast_raft::{Entry, Index, LogRead, Mode, Nanos};

/// Payload bytes of log that may be retained after a snapshot, even if the snapshot is smaller.
const RETAINED_BYTES: u64 = 16 << 20;

impl<S: StateMachine> Replica<S> {
    /// Makes a leader keep the entries that lagging followers need only on disk. The caller must serve
    /// [`poll_log_read`](Self::poll_log_read).
    pub(crate) fn enable_eviction(&mut self) {
        self.evicts = true;
    }

    pub(crate) fn poll_log_read(&mut self) -> Option<LogRead> {
        self.raft.poll_log_read()
    }

    pub(crate) fn handle_log_read(&mut self, now: Nanos, read: LogRead, entries: Vec<Entry>) {
        self.raft.handle_log_read(read, entries);
        self.drain_raft(now);
    }

    /// Removes entries that `snapshot` covers from Raft's log. Returns the first index that must stay on disk.
    pub(super) fn compact_log(&mut self, snapshot: &SnapshotFile) -> Index {
        let index = snapshot.meta.index;
        // The log in memory should not be much larger than the in-memory state.
        let retained_limit = snapshot.bytes.max(RETAINED_BYTES);
        let by_bytes = self
            .raft
            .log_within(index, self.settings.snapshot_bytes.min(retained_limit));
        let unneeded = index
            .saturating_sub(self.settings.keep_entries)
            .max(by_bytes);

        // Keep the entries that a lagging replica needs, including one that is receiving a snapshot. Otherwise it would
        // need another snapshot.
        let needs = [self.raft.needed_from(), self.needed_to_finish_catch_up()];
        let needed = needs.into_iter().flatten().fold(unneeded, Index::min);
        let is_affordable = if self.evicts {
            self.raft.compact(needed);
            self.raft.evict(unneeded);
            // Beyond the size of a snapshot, another one is cheaper.
            let transfer_bytes = self.transfer_bytes(snapshot);
            self.raft.evicted_bytes() <= self.settings.hold_bytes.saturating_add(transfer_bytes)
        } else {
            self.raft.log_bytes() <= self.settings.hold_bytes
        };
        // Past the limit, lagging followers get a snapshot instead, so that one of them cannot make the log grow
        // without bound.
        let last_removed = if is_affordable { needed } else { unneeded };
        self.raft.compact(last_removed);
        self.raft.first_retained().min(last_removed + 1)
    }

    /// Returns the size of the snapshot for followers. While one is prepared, this is an estimate: the size of the state on
    /// disk, or of the previous one. If that is too low, the next attempt knows the size.
    fn transfer_bytes(&self, local: &SnapshotFile) -> u64 {
        if !self.is_preparing_transfer {
            return self.transfer_snapshot_bytes;
        }
        let files = self.state.machine().files();
        let file_bytes = files.map_or(0, StateFiles::file_bytes);
        self.transfer_snapshot_bytes
            .max(local.bytes.saturating_add(file_bytes))
    }

    /// Returns the index after which a catch-up in progress needs the stored log, even if its follower is unresponsive.
    /// Otherwise a stall of one election timeout would waste a transfer that takes minutes.
    fn needed_to_finish_catch_up(&self) -> Option<Index> {
        if !self.evicts {
            return None;
        }
        let base = self.raft.first_retained() - 1;
        if self.is_preparing_transfer {
            return Some(base);
        }
        let evicted = base..self.raft.first_index() - 1;
        let positions = self
            .raft
            .progress()
            .iter()
            .map(|progress| match progress.mode() {
                Mode::Replicate => progress.matched(),
                Mode::Probe | Mode::Snapshot(_) => progress.next() - 1,
            });
        let replays = positions.filter(|index| evicted.contains(index));
        replays.chain(self.transfer_index()).min()
    }

    /// Removes the stored log before an index, and the snapshots that are neither the latest nor being sent.
    pub(super) fn compact_files(&mut self, before: Index) {
        let latest = self.raft.snapshot_index();
        let sent = [self.raft.oldest_snapshot_sent(), self.transfer_index()];
        self.outputs.push_back(Output::Store(StoreCommand::Compact {
            before,
            snapshots_before: sent.into_iter().flatten().fold(latest, Index::min),
        }));
    }

    /// Frees the evicted entries once all followers have them. An idle group takes no further snapshot that would.
    pub(super) fn release_evicted_if_unused(&mut self) {
        let first = self.raft.first_index();
        let mut followers = self.raft.progress().iter();
        if self.raft.first_retained() < first
            && followers.all(|follower| follower.matched() + 1 >= first)
        {
            self.raft.compact(first - 1);
            self.compact_files(first);
        }
    }
}

#[cfg(test)]
mod tests;
