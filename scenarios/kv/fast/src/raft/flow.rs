//! The specification of flow control. An input permits or requires messages to a follower; each message that the leader
//! sends must be permitted, and none that is required may be missing at the end of the step.

use super::{
    Checked, compare,
    generator::Input,
    log::{Log, bytes},
    model::Model,
};
use holdfast_raft::{
    Body, Config, Entry, Event, Index, LogRead, Message, Mode, NodeId, Raft, Role, SnapshotStatus,
};
use std::collections::VecDeque;

/// The size below which a rejection does not shrink the window.
const MIN_WINDOW: usize = 8;
/// The number of probes that a follower must reject before the leader believes that it has lost entries.
const REJECTED_PROBES: u32 = 3;

/// The messages that the leader must send to a follower in this step, unless replication to it is paused.
#[derive(Debug, Default)]
struct Due {
    /// The leader's last index at each occasion to send entries.
    ends: Vec<Index>,
    /// The number of occasions to send an append even if it is empty.
    appends: u32,
    /// Whether entries must be sent until the window is full.
    fills_window: bool,
    /// The evicted entries that were read for it.
    stored: Option<Vec<Entry>>,
    has_sent: bool,
}

#[derive(Debug)]
pub(super) struct Follower {
    pub mode: Mode,
    pub matched: Index,
    pub next: Index,
    pub round: u64,
    pub is_silent: bool,
    is_active: bool,
    is_paused: bool,
    is_reading: bool,
    /// Its round and match index at the last quorum check, and whether a long message has made progress since.
    checked: ((u64, Index), bool),
    /// The last index and the size of each unacknowledged append.
    in_flight: VecDeque<(Index, u64)>,
    window: usize,
    /// The maximum number and size of the appends in flight.
    limits: (usize, u64),
    /// The commit index that it was last sent.
    sent_commit: Index,
    /// The last heartbeat round that was started before its last probe with entries.
    probe_round: u64,
    rejected_probes: u32,
    is_probe_unanswered: bool,
    due: Due,
}

impl Follower {
    pub fn new(config: &Config, next: Index) -> Follower {
        Follower {
            mode: Mode::Probe,
            matched: 0,
            next,
            round: 0,
            is_silent: false,
            is_active: false,
            is_paused: false,
            is_reading: false,
            checked: Default::default(),
            in_flight: VecDeque::new(),
            window: config.max_inflight_messages,
            limits: (config.max_inflight_messages, config.max_inflight_bytes),
            sent_commit: 0,
            probe_round: 0,
            rejected_probes: 0,
            is_probe_unanswered: false,
            due: Due::default(),
        }
    }

    /// A new member is probed with the last entry, and may be sent a snapshot before it has responded.
    pub fn added(config: &Config, last: Index) -> Follower {
        Follower {
            is_active: true,
            ..Follower::new(config, last)
        }
    }

    pub fn allow_entries(&mut self, last: Index) {
        self.due.ends.push(last);
    }

    pub fn require_append(&mut self, last: Index) {
        self.allow_entries(last);
        self.due.appends += 1;
    }

    fn is_full(&self) -> bool {
        let bytes = self.in_flight.iter().map(|batch| batch.1);
        let max_bytes = self.limits.1;
        self.in_flight.len() >= self.window || (max_bytes > 0 && bytes.sum::<u64>() >= max_bytes)
    }

    fn is_waiting(&self) -> bool {
        self.is_paused || matches!(self.mode, Mode::Snapshot(_))
    }

    /// Gives up the appends in flight, and continues after an index.
    fn restart(&mut self, mode: Mode, after: Index) {
        (self.mode, self.next, self.is_paused) = (mode, after + 1, false);
        self.in_flight.clear();
        if mode != Mode::Replicate {
            self.sent_commit = self.sent_commit.min(after);
        }
    }

    pub fn lose_log(&mut self, last: Index) {
        self.restart(Mode::Probe, last);
        (self.matched, self.round, self.sent_commit, self.checked.0) = (0, 0, 0, (0, 0));
        (self.is_paused, self.is_active) = (true, false);
    }

    /// Returns whether the acknowledgement is new, or ends probing.
    pub fn acknowledge(&mut self, index: Index, log: &Log) -> bool {
        self.is_active = true;
        if index > self.matched {
            (self.matched, self.next) = (index, self.next.max(index + 1));
            (self.rejected_probes, self.is_paused) = (0, false);
        } else if (self.mode, self.matched) != (Mode::Probe, index) {
            return false;
        }
        while self
            .in_flight
            .pop_front_if(|batch| batch.0 <= index)
            .is_some()
        {
            self.window = self.limits.0.min(self.window + 1);
        }
        match self.mode {
            Mode::Snapshot(sent) if index < log.compacted.min(sent) => {}
            Mode::Snapshot(_) if index < log.compacted => self.restart(Mode::Probe, index),
            Mode::Snapshot(_) | Mode::Probe => self.restart(Mode::Replicate, index),
            Mode::Replicate => {}
        }
        self.allow_entries(log.last());
        self.due.fills_window = true;
        self.due.appends += u32::from(self.sent_commit < log.commit.min(self.next - 1));
        true
    }

    /// `hint` is the highest index at which the logs may match.
    pub fn reject(&mut self, rejected: Index, hint: Index, last: Index) {
        self.is_active = true;
        if self.mode == Mode::Replicate && rejected > self.matched {
            self.window = self.limits.0.min(MIN_WINDOW.max(self.window / 2));
            self.restart(Mode::Probe, self.matched);
        } else if self.mode != Mode::Replicate && rejected + 1 == self.next {
            if rejected == self.matched && hint < self.matched {
                self.rejected_probes += u32::from(std::mem::take(&mut self.is_probe_unanswered));
                if self.rejected_probes < REJECTED_PROBES {
                    return;
                }
                self.matched = hint;
            }
            self.rejected_probes = 0;
            self.restart(
                self.mode,
                hint.min(rejected.saturating_sub(1)).max(self.matched),
            );
        } else {
            return;
        }
        self.require_append(last);
    }

    /// Handles the response to a heartbeat. A probe that was sent after that heartbeat may still be in flight.
    pub fn resume(&mut self, round: u64, last: Index) {
        self.is_active = true;
        self.is_paused &= self.mode == Mode::Probe && round <= self.probe_round;
        if self.mode == Mode::Probe || self.matched < last {
            self.require_append(last);
        }
    }

    /// Handles a report of the transport.
    pub fn report(&mut self, input: &Input) {
        match (input, self.mode) {
            (Input::Partial(_), _) => self.checked.1 = true,
            (Input::Unreachable(_), Mode::Replicate) => self.restart(Mode::Probe, self.matched),
            (Input::SnapshotSent(_, status), Mode::Snapshot(index)) => {
                let installed = if *status == SnapshotStatus::Finished {
                    index
                } else {
                    0
                };
                self.restart(Mode::Probe, self.matched.max(installed));
                self.is_paused = true;
            }
            _ => {}
        }
    }

    /// Performs the quorum check, for which only a new acknowledgement counts. Returns the event that reports a change.
    pub fn check_activity(&mut self, node: NodeId) -> Option<Event> {
        let unchanged = ((self.round, self.matched), false);
        let is_silent = std::mem::replace(&mut self.checked, unchanged) == unchanged;
        self.is_active = false;
        match (std::mem::replace(&mut self.is_silent, is_silent), is_silent) {
            (false, true) => Some(Event::Silent { node }),
            (true, false) => Some(Event::Answers { node }),
            _ => None,
        }
    }

    /// The log does not record the initial members, so a group that has changed starts a follower with a snapshot.
    fn needs_snapshot(&self, log: &Log, has_changed: bool) -> bool {
        self.next <= log.compacted || (self.next == 1 && has_changed)
    }

    fn record_append(&mut self, entries: &[Entry], commit: Index, round: u64) {
        (self.sent_commit, self.due.has_sent) = (commit, true);
        self.due.appends = self.due.appends.saturating_sub(1);
        self.is_probe_unanswered |= self.mode == Mode::Probe;
        match (self.mode, entries.last()) {
            (Mode::Probe, Some(_)) => (self.is_paused, self.probe_round) = (true, round),
            (_, Some(last)) => {
                self.in_flight.push_back((last.index, bytes(entries)));
                self.next = last.index + 1;
            }
            (_, None) => {}
        }
        self.is_paused |= self.is_full();
    }
}

impl Model {
    /// Checks a message, and returns true, if it is an append or a snapshot.
    pub fn check_replication(&mut self, message: &Message) -> Result<bool, String> {
        let log = &self.log;
        let to = message.to;
        let Some(follower) = self.followers.get_mut(&to) else {
            return Ok(false);
        };
        let is_open =
            !follower.due.ends.is_empty() && !follower.is_waiting() && message.term == self.term;
        let needs_snapshot = follower.needs_snapshot(log, self.has_changed);
        let is_permitted = |is_valid: bool, follower: &Follower| {
            if is_open && is_valid {
                Ok(())
            } else {
                Err(format!("sends {message:?} to {follower:?}"))
            }
        };
        match message.body {
            Body::Append {
                prev_index,
                prev_term,
                commit,
                ref entries,
            } => {
                let stored = follower.due.stored.take();
                let is_batch = |end: &Index| {
                    entries == log.batch(prev_index, *end, self.config.max_append_bytes)
                };
                let is_valid = (prev_index + 1, commit) == (follower.next, log.commit)
                    && prev_term == log.term(prev_index)
                    && (!entries.is_empty() || follower.due.appends > 0)
                    && match stored {
                        Some(stored) => *entries == stored,
                        None if needs_snapshot => false,
                        None if follower.is_full() => entries.is_empty(),
                        None => prev_index >= log.evicted && follower.due.ends.iter().any(is_batch),
                    };
                is_permitted(is_valid, follower)?;
                follower.record_append(entries, commit, self.sent_round);
            }
            Body::Snapshot { ref meta } => {
                is_permitted(
                    needs_snapshot && follower.is_active && log.sendable() == Some(meta),
                    follower,
                )?;
                follower.restart(Mode::Snapshot(meta.index), meta.index);
                follower.sent_commit = meta.index;
                self.emit(Event::SnapshotNeeded {
                    to,
                    index: meta.index,
                });
            }
            Body::Heartbeat { commit, round }
            | Body::Rest {
                last: commit,
                round,
                ..
            } => {
                follower.sent_commit = follower.sent_commit.max(commit);
                self.sent_round = round;
                return Ok(false);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub fn check_log_read(&mut self, read: LogRead) -> Checked {
        let follower = self.followers.get_mut(&read.to);
        let is_ready = |peer: &&mut Follower| {
            !(peer.due.ends.is_empty() || peer.is_reading || peer.is_waiting() || peer.is_full())
        };
        let Some(follower) = follower
            .filter(is_ready)
            .filter(|peer| peer.next <= self.log.evicted)
        else {
            return Err(format!("makes the needless {read:?}"));
        };
        follower.is_reading = true;
        self.log_reads.push(read);
        let expected = (
            follower.next,
            self.log.evicted,
            self.config.max_append_bytes,
        );
        compare(
            "log read",
            expected,
            (read.first, read.last, read.max_bytes),
        )
    }

    pub fn complete_log_read(&mut self, read: LogRead, entries: &[Entry]) {
        self.log_reads.remove(0);
        let is_retained = read.first > self.log.compacted;
        let is_intact = is_retained
            && !entries.is_empty()
            && self.log.entries[read.first as usize..].starts_with(entries);
        if is_retained && !is_intact {
            self.log.release(Index::MAX);
        }
        if let Some(follower) = self.followers.get_mut(&read.to) {
            let is_next =
                follower.next == read.first && !follower.is_waiting() && !follower.is_full();
            follower.due.stored = (is_intact && is_next).then(|| entries.to_vec());
            (follower.is_reading, follower.due.fills_window) = (false, true);
            follower.allow_entries(self.log.last());
        }
    }

    /// Checks that the leader has sent every required message, and reports its followers' progress.
    pub fn check_followers(&mut self, raft: &Raft, wants_snapshot: bool) -> Checked {
        let log = &self.log;
        let mut lacks_snapshot = false;
        for (id, follower) in &mut self.followers {
            let due = std::mem::take(&mut follower.due);
            let is_owed = if due.ends.is_empty() || follower.is_waiting() {
                false
            } else if follower.needs_snapshot(log, self.has_changed) {
                lacks_snapshot |= follower.is_active;
                follower.is_active && log.sendable().is_some()
            } else if follower.next <= log.evicted && !follower.is_full() {
                !follower.is_reading
            } else {
                let has_more = follower.next <= log.last() && !follower.is_full();
                (!due.has_sent && due.appends > 0)
                    || (has_more && (due.fills_window || !due.has_sent))
            };
            if is_owed || due.stored.is_some() {
                return Err(format!(
                    "sends too little to node {id}: {due:?} for {follower:?}"
                ));
            }
        }
        compare("wants a snapshot", lacks_snapshot, wants_snapshot)?;
        if self.role != Role::Leader {
            self.followers.clear();
        }
        self.sent_round = self.leadership.rounds.len() as u64;
        self.check_progress(raft)
    }

    fn check_progress(&self, raft: &Raft) -> Checked {
        let members = self.followers.len() + usize::from(self.role == Role::Leader);
        compare("tracked members", members, raft.progress().len())?;
        compare(
            "ordered by id",
            true,
            raft.progress().is_sorted_by_key(|peer| peer.id()),
        )?;
        for actual in raft.progress() {
            let position = (
                actual.mode(),
                actual.matched(),
                actual.next(),
                actual.round(),
            );
            let activity = (actual.is_active(), actual.is_silent());
            let window = (
                actual.inflight(),
                actual.is_window_full(),
                actual.is_paused(),
            );
            let rounds = self.leadership.rounds.len() as u64;
            let own = (
                Mode::Replicate,
                self.log.stable,
                self.log.last() + 1,
                rounds,
            );
            let expected =
                self.followers
                    .get(&actual.id())
                    .map_or((own, (true, false), window), |peer| {
                        let window = (peer.in_flight.len(), peer.is_full(), peer.is_waiting());
                        (
                            (peer.mode, peer.matched, peer.next, peer.round),
                            (peer.is_active, peer.is_silent),
                            window,
                        )
                    });
            compare(
                "progress",
                (actual.id(), expected),
                (actual.id(), (position, activity, window)),
            )?;
        }
        self.check_summaries(raft)
    }

    /// Checks what the leader derives from the progress of all followers.
    fn check_summaries(&self, raft: &Raft) -> Checked {
        let responsive = || {
            self.followers
                .values()
                .filter(|peer| peer.is_active || !peer.is_silent)
        };
        let snapshot = |peer: &Follower| match peer.mode {
            Mode::Snapshot(index) => Some(index),
            _ => None,
        };
        let needed = responsive().map(|peer| snapshot(peer).unwrap_or(peer.matched));
        compare("needed index", needed.min(), raft.needed_from())?;
        compare(
            "oldest snapshot sent",
            responsive().filter_map(snapshot).min(),
            raft.oldest_snapshot_sent(),
        )?;

        let rank = |id: &NodeId| {
            let follower = self
                .followers
                .get(id)
                .filter(|_| self.group.voters.contains(id))?;
            let is_eligible = follower.is_active || (!follower.is_silent && follower.matched > 0);
            is_eligible.then_some((follower.is_active, follower.matched))
        };
        let best = self.followers.keys().filter_map(rank).max();
        compare(
            "rank of the successor",
            best.map(Some),
            raft.best_successor().as_ref().map(rank),
        )
    }
}
