use crate::{Index, NodeId};
use std::collections::VecDeque;

/// The leader's replication state for one follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// One append is sent at a time until the index at which the logs match is found.
    Probe,
    /// Appends are pipelined.
    Replicate,
    /// The follower needs compacted entries. No appends are sent until it has the snapshot at this index.
    Snapshot(Index),
}

/// Minimum size of the in-flight window, unless the configured maximum is smaller.
const MIN_WINDOW: usize = 8;

/// An unacknowledged append.
#[derive(Clone, Copy, Debug)]
struct Inflight {
    last: Index,
    /// The size of its payloads.
    bytes: u64,
}

/// The appends in flight to one follower.
#[derive(Clone, Debug)]
struct Inflights {
    sent: VecDeque<Inflight>,
    bytes: u64,
    /// The number of appends allowed in flight. It is halved on a rejection and grows by one with each acknowledged
    /// append.
    window: usize,
    max_messages: usize,
    max_bytes: u64,
}

impl Inflights {
    fn is_full(&self) -> bool {
        let window = self.window.min(self.max_messages);
        self.sent.len() >= window || (self.max_bytes > 0 && self.bytes >= self.max_bytes)
    }

    fn free_to(&mut self, index: Index) {
        while let Some(append) = self.sent.pop_front_if(|append| append.last <= index) {
            self.bytes -= append.bytes;
            self.window = (self.window + 1).min(self.max_messages);
        }
    }

    fn clear(&mut self) {
        self.sent.clear();
        self.bytes = 0;
    }
}

/// The leader's view of one replica's replication progress.
#[derive(Clone, Debug)]
pub struct Progress {
    pub(crate) id: NodeId,
    pub(crate) is_learner: bool,
    pub(crate) matched: Index,
    pub(crate) next: Index,
    pub(crate) mode: Mode,
    /// In `Probe`, whether an append is in flight. In `Replicate`, whether a probe was sent despite a full window.
    pub(crate) paused: bool,
    /// Whether the replica has responded since the last quorum check.
    pub(crate) active: bool,
    /// Whether the replica has received part of a large message since the last quorum check.
    pub(crate) is_receiving: bool,
    /// `round` as of the last quorum check.
    checked_round: u64,
    /// `matched` as of the last quorum check.
    checked_match: Index,
    /// Whether the replica has already been reported as unresponsive.
    pub(crate) is_silent: bool,
    /// Whether the host is reading evicted entries for the replica.
    pub(crate) is_reading: bool,
    /// The commit index last sent.
    pub(crate) sent_commit: Index,
    /// The highest heartbeat round acknowledged.
    pub(crate) round: u64,
    /// The heartbeat round in which the last probe with entries was sent.
    probed_in: u64,
    /// The number of consecutive rejections of an index that the replica had already acknowledged.
    stale_rejections: u32,
    /// Whether a probe was sent since `stale_rejections` was last incremented.
    is_probe_sent: bool,
    inflights: Inflights,
}

/// The number of times a follower must reject an acknowledged index before the leader lowers its match index. A single
/// rejection may be stale.
const MAX_STALE_REJECTIONS: u32 = 3;

impl Progress {
    pub(crate) fn new(
        id: NodeId,
        is_learner: bool,
        next: Index,
        max_messages: usize,
        max_bytes: u64,
    ) -> Self {
        Progress {
            id,
            is_learner,
            matched: 0,
            next,
            mode: Mode::Probe,
            paused: false,
            active: false,
            is_receiving: false,
            checked_round: 0,
            checked_match: 0,
            is_silent: false,
            is_reading: false,
            sent_commit: 0,
            round: 0,
            probed_in: 0,
            stale_rejections: 0,
            is_probe_sent: false,
            inflights: Inflights {
                sent: VecDeque::new(),
                bytes: 0,
                window: max_messages,
                max_messages,
                max_bytes,
            },
        }
    }

    /// Returns the replica's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the match index: the last entry known to be durable on the replica.
    pub fn matched(&self) -> Index {
        self.matched
    }

    /// Returns the index of the next entry to send.
    pub fn next(&self) -> Index {
        self.next
    }

    /// Returns the replication state.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns whether the replica has responded since the last quorum check.
    pub fn is_active(&self) -> bool {
        self.active
    }

    /// Returns whether the replica has responded since the last quorum check or in the interval before it. That
    /// interval is included because each check resets `active`.
    pub(crate) fn is_present(&self) -> bool {
        self.active || !self.is_silent
    }

    /// Returns whether, at the last quorum check, the replica had not responded for a full election timeout.
    pub fn is_silent(&self) -> bool {
        self.is_silent
    }

    /// Returns the last heartbeat round that the replica acknowledged. For the leader itself, this is the last round
    /// sent.
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Returns the number of appends in flight.
    pub fn inflight(&self) -> usize {
        self.inflights.sent.len()
    }

    /// Returns whether the in-flight window is full.
    pub fn is_window_full(&self) -> bool {
        self.inflights.is_full()
    }

    /// Returns whether sending appends to the replica is paused.
    pub fn is_paused(&self) -> bool {
        match self.mode {
            Mode::Probe | Mode::Replicate => self.paused,
            Mode::Snapshot(_) => true,
        }
    }

    /// Returns whether the replica has acknowledged anything new since the last quorum check. Any other response may
    /// have been delayed, and does not prove that the replica still receives this leader's messages.
    pub(crate) fn has_new_ack(&self) -> bool {
        self.is_receiving || self.round != self.checked_round || self.matched != self.checked_match
    }

    /// Records the acknowledgements that a quorum check has seen.
    pub(crate) fn mark_checked(&mut self) {
        self.checked_round = self.round;
        self.checked_match = self.matched;
    }

    /// Resets the progress of a replica that has lost its log.
    pub(crate) fn reset_for_empty_log(&mut self, next: Index) {
        self.matched = 0;
        self.next = next;
        self.mode = Mode::Probe;
        self.paused = true;
        self.active = false;
        self.sent_commit = 0;
        self.round = 0;
        // Otherwise the reset itself would count as a response at the next quorum check.
        self.checked_round = 0;
        self.checked_match = 0;
        self.inflights.clear();
    }

    pub(crate) fn become_probe(&mut self) {
        self.next = match self.mode {
            // The follower may not have acknowledged the snapshot yet. Probing from `matched` would send it again.
            Mode::Snapshot(index) => (self.matched + 1).max(index + 1),
            _ => self.matched + 1,
        };
        self.mode = Mode::Probe;
        self.paused = false;
        self.inflights.clear();
        self.sent_commit = self.sent_commit.min(self.next - 1);
    }

    pub(crate) fn become_replicate(&mut self) {
        self.mode = Mode::Replicate;
        self.paused = false;
        self.inflights.clear();
        self.next = self.matched + 1;
    }

    pub(crate) fn become_snapshot(&mut self, index: Index) {
        self.mode = Mode::Snapshot(index);
        self.paused = false;
        self.inflights.clear();
        self.next = index + 1;
        self.sent_commit = index;
    }

    /// Records that an append with `entries` entries was sent during heartbeat round `round`.
    pub(crate) fn sent(&mut self, entries: usize, bytes: u64, round: u64) {
        match self.mode {
            Mode::Replicate => {
                // `next` advances before the acknowledgement, which is what pipelines appends (dissertation, 10.2.2).
                if entries > 0 {
                    self.next += entries as Index;
                    let last = self.next - 1;
                    self.inflights.sent.push_back(Inflight { last, bytes });
                    self.inflights.bytes += bytes;
                }
                self.paused = self.inflights.is_full();
            }
            Mode::Probe => {
                if entries > 0 {
                    self.paused = true;
                    self.probed_in = round;
                }
                self.is_probe_sent = true;
            }
            Mode::Snapshot(_) => unreachable!("no appends are sent while a snapshot is in flight"),
        }
    }

    /// Handles the response to heartbeat round `round`. Appends sent before that heartbeat have arrived or are lost, so
    /// sending can resume. A probe sent after it may still be in flight and is not resent, because duplicates of a
    /// large probe would saturate a slow link.
    pub(crate) fn handle_heartbeat_reply(&mut self, round: u64) {
        if self.mode != Mode::Probe || round > self.probed_in {
            self.paused = false;
        }
    }

    /// Records that the replica has all entries up to `index`. Returns whether the match index advanced.
    pub(crate) fn acknowledge(&mut self, index: Index) -> bool {
        // Acknowledgements can be reordered, and an older one must not lower the match index.
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.stale_rejections = 0;
        self.next = self.next.max(index + 1);
        self.paused = false;
        true
    }

    /// Handles the rejection of an append whose previous index was `rejected`. Returns false if the rejection is stale.
    /// A replica that repeatedly rejects probes for an index that it had acknowledged is assumed to have lost those
    /// entries.
    pub(crate) fn handle_rejection(&mut self, rejected: Index, hint: Index) -> bool {
        if self.mode == Mode::Replicate {
            // The follower has acknowledged this index, so the rejection was overtaken by that acknowledgement.
            if rejected <= self.matched {
                return false;
            }
            // Everything in flight is resent. Shrink the window, or a network that reorders messages would cause most
            // appends to be resent.
            self.inflights.window = (self.inflights.window / 2).max(MIN_WINDOW);
            self.become_probe();
            return true;
        }
        // Only the rejection of the current probe counts. Those of earlier appends may still be arriving.
        if self.next - 1 != rejected {
            return false;
        }
        if hint < self.matched && rejected == self.matched {
            // Count at most one rejection per probe. The next heartbeat allows another probe.
            self.stale_rejections += u32::from(std::mem::take(&mut self.is_probe_sent));
            if self.stale_rejections < MAX_STALE_REJECTIONS {
                return false;
            }
            self.matched = hint;
        }
        self.stale_rejections = 0;
        // The probe moves back by at least one entry, so that the search ends, but not into the acknowledged prefix.
        self.next = rejected.min(hint + 1).max(self.matched + 1);
        self.sent_commit = self.sent_commit.min(self.next - 1);
        self.paused = false;
        true
    }

    pub(crate) fn free_to(&mut self, index: Index) {
        self.inflights.free_to(index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_has_lost_its_log_does_not_count_as_responding() {
        let mut progress = Progress::new(2, false, 1, 8, 0);
        progress.acknowledge(5);
        progress.mark_checked();

        progress.reset_for_empty_log(6);
        assert!(!progress.has_new_ack());
    }
}
