//! A model of a leader's flow control: when it must send entries to a follower, and when it must wait.
//!
//! Heartbeats repair every omission sooner or later, so a mistake here only costs latency or bandwidth. No client sees it.

use holdfast_raft::{Body, Config, Event, Index, Message, Mode, NodeId, Progress, Raft};
use std::collections::VecDeque;

type Checked = Result<(), String>;

/// The size below which a rejection does not shrink the window.
const MIN_WINDOW: usize = 8;

/// The parts of a follower's progress that the leader's responses depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    mode: Mode,
    matched: Index,
    next: Index,
}

impl Position {
    fn of(progress: &Progress) -> Position {
        Position {
            mode: progress.mode(),
            matched: progress.matched(),
            next: progress.next(),
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Follower {
    /// The last index and the payload size of each pipelined append that it has not acknowledged.
    in_flight: VecDeque<(Index, u64)>,
    /// The number of appends allowed in flight, or `None` while that is the configured maximum.
    window: Option<usize>,
    /// The heartbeat round during which it was last sent entries.
    sent_in: u64,
    /// The index before the first append of this step.
    sent_after: Option<Index>,
    /// Whether the leader has turned to a snapshot in this step.
    needs_snapshot: bool,
}

/// The leader's expected action towards one follower in the current step.
#[derive(Clone, Copy, Debug)]
enum Expected {
    /// Neither send to it nor change its position.
    Nothing(Position),
    /// Send it any append.
    Append,
    /// Stop pipelining, and send an append whose previous index is in this inclusive range.
    Probe(Index, Index),
    /// Stop pipelining without sending, and continue at this index.
    Rewind(Index),
    /// The same, and send nothing until the follower has responded.
    Pause(Index),
    /// Pipeline the entries up to this index, as far as the window allows.
    Pipeline(Index),
}

/// Observes one leader during one term.
#[derive(Clone, Debug)]
pub(super) struct FlowModel {
    max_messages: usize,
    max_bytes: u64,
    /// Indexed by node id.
    followers: Vec<Follower>,
    round: u64,
    expected: Vec<(NodeId, Expected)>,
}

impl FlowModel {
    pub fn new(config: &Config, nodes: u32) -> FlowModel {
        FlowModel {
            max_messages: config.max_inflight_messages,
            max_bytes: config.max_inflight_bytes,
            followers: vec![Follower::default(); nodes as usize + 1],
            round: 0,
            expected: Vec::new(),
        }
    }

    /// Predicts the response to a follower's message of the current term.
    pub fn receive(&mut self, raft: &Raft, message: &Message) {
        let Some(before) = position(raft, message.from) else {
            return;
        };
        let expected = match message.body {
            Body::Appended { matched } => self.acknowledge(raft, message.from, before, matched),
            Body::AppendRejected {
                prev_index,
                hint_index,
                ..
            } => self.reject(message.from, before, prev_index, hint_index),
            Body::HeartbeatReply { round } => {
                // The heartbeat has overtaken or outlived the last append.
                let is_later = round > self.followers[message.from as usize].sent_in;
                let must_send = match before.mode {
                    Mode::Probe => is_later,
                    Mode::Replicate => before.matched < raft.last_index(),
                    Mode::Snapshot(_) => false,
                };
                must_send.then_some(Expected::Append)
            }
            _ => None,
        };
        self.expected
            .extend(expected.map(|expectation| (message.from, expectation)));
    }

    fn acknowledge(
        &mut self,
        raft: &Raft,
        from: NodeId,
        before: Position,
        matched: Index,
    ) -> Option<Expected> {
        let ends_probe = before.mode == Mode::Probe && matched == before.matched;
        if matched < before.matched || matched > raft.last_index() {
            return Some(Expected::Nothing(before));
        }
        if matched <= before.matched && !ends_probe {
            return None;
        }

        let follower = &mut self.followers[from as usize];
        while (follower
            .in_flight
            .pop_front_if(|(last, _)| *last <= matched))
        .is_some()
        {
            let grown = follower.window.map(|window| window + 1);
            follower.window = grown.filter(|window| *window < self.max_messages);
        }
        let has_entries = matched > 0 && matched + 1 >= raft.first_index();
        has_entries.then_some(Expected::Pipeline(raft.last_index()))
    }

    fn reject(
        &mut self,
        from: NodeId,
        before: Position,
        rejected: Index,
        hint: Index,
    ) -> Option<Expected> {
        let Position { matched, next, .. } = before;
        match before.mode {
            Mode::Replicate if rejected > matched => {
                let window = &mut self.followers[from as usize].window;
                *window = Some((window.unwrap_or(self.max_messages) / 2).max(MIN_WINDOW));
                Some(Expected::Probe(matched, matched))
            }
            Mode::Probe if rejected == next - 1 && rejected > matched => {
                let highest = hint.min(rejected - 1).max(matched);
                Some(Expected::Probe(matched, highest))
            }
            // The follower may have lost entries. The leader believes that only after several probes.
            Mode::Probe if rejected == next - 1 => None,
            Mode::Probe | Mode::Replicate => Some(Expected::Nothing(before)),
            Mode::Snapshot(_) => None,
        }
    }

    /// Predicts the effect of the transport's report that a peer is unreachable.
    pub fn unreachable(&mut self, raft: &Raft, peer: NodeId) {
        for progress in raft
            .progress()
            .iter()
            .filter(|other| other.id() != raft.id())
        {
            let before = Position::of(progress);
            let expected = match before.mode {
                Mode::Replicate if progress.id() == peer => Expected::Rewind(before.matched + 1),
                _ => Expected::Nothing(before),
            };
            self.expected.push((progress.id(), expected));
        }
    }

    /// Predicts the effect of the end of a snapshot transfer. `installed` is the snapshot's index, unless it has failed.
    pub fn end_snapshot(&mut self, raft: &Raft, peer: NodeId, installed: Option<Index>) {
        if let Some(before) = position(raft, peer)
            && let Mode::Snapshot(index) = before.mode
            && installed.is_none_or(|installed| installed == index)
        {
            let next = before.matched.max(installed.unwrap_or(0)) + 1;
            self.expected.push((peer, Expected::Pause(next)));
        }
    }

    pub fn send(&mut self, message: &Message) {
        let follower = &mut self.followers[message.to as usize];
        match &message.body {
            Body::Heartbeat { round, .. } | Body::Rest { round, .. } => self.round = *round,
            Body::Append {
                prev_index,
                entries,
                ..
            } => {
                follower.sent_after.get_or_insert(*prev_index);
                if let Some(last) = entries.last() {
                    let bytes = entries.iter().map(|entry| entry.payload.len() as u64);
                    follower.in_flight.push_back((last.index, bytes.sum()));
                    follower.sent_in = self.round;
                }
            }
            _ => {}
        }
    }

    pub fn event(&mut self, event: Event) {
        match event {
            Event::SnapshotNeeded { to, .. } => self.followers[to as usize].needs_snapshot = true,
            // This event names no follower.
            Event::SnapshotWanted => {
                (self.followers.iter_mut()).for_each(|follower| follower.needs_snapshot = true);
            }
            _ => {}
        }
    }

    /// Compares the leader with the predictions, once all outputs of a step have been handled.
    pub fn finish_step(&mut self, raft: &Raft) -> Checked {
        let mut expected = self.expected.iter();
        let mut checked =
            expected.try_for_each(|(id, entry)| self.check_response(raft, *id, *entry));
        self.expected.clear();

        for id in 1..self.followers.len() as NodeId {
            let progress = raft.progress().iter().find(|entry| entry.id() == id);
            let follower = &mut self.followers[id as usize];
            (follower.sent_after, follower.needs_snapshot) = (None, false);
            match progress {
                None => *follower = Follower::default(),
                Some(progress) if progress.mode() != Mode::Replicate => follower.in_flight.clear(),
                Some(progress) => checked = checked.and_then(|()| self.check_window(progress)),
            }
        }
        checked
    }

    fn check_response(&self, raft: &Raft, id: NodeId, expected: Expected) -> Checked {
        let Some(progress) = raft.progress().iter().find(|peer| peer.id() == id) else {
            return Ok(());
        };
        let after = Position::of(progress);
        let follower = &self.followers[id as usize];
        let is_met = match expected {
            Expected::Nothing(before) => after == before && follower.sent_after.is_none(),
            Expected::Pause(_) if !progress.is_paused() => false,
            Expected::Rewind(next) | Expected::Pause(next) => {
                (after.mode, after.next) == (Mode::Probe, next) && follower.sent_after.is_none()
            }
            Expected::Pipeline(last) => {
                after.mode == Mode::Replicate && (after.next > last || progress.is_window_full())
            }
            _ if follower.needs_snapshot => true,
            Expected::Append => follower.sent_after.is_some(),
            Expected::Probe(lowest, highest) => {
                let is_in_range = |index| (lowest..=highest).contains(&index);
                after.mode == Mode::Probe && follower.sent_after.is_some_and(is_in_range)
            }
        };
        if is_met {
            return Ok(());
        }
        let sent = follower.sent_after.map_or_else(
            || "no append".to_owned(),
            |index| format!("an append after entry {index}"),
        );
        Err(format!(
            "sends node {id} {sent} and has it at {after:?}, expected {expected:?}"
        ))
    }

    fn check_window(&self, progress: &Progress) -> Checked {
        let id = progress.id();
        let follower = &self.followers[progress.id() as usize];
        let window = follower.window.unwrap_or(usize::MAX).min(self.max_messages);
        let count = follower.in_flight.len();
        let bytes: u64 = follower.in_flight.iter().map(|(_, bytes)| bytes).sum();
        let last_bytes = follower.in_flight.back().map_or(0, |(_, bytes)| *bytes);
        let exceeds = |bytes| self.max_bytes > 0 && bytes >= self.max_bytes;

        let is_full = count >= window || exceeds(bytes);
        let problem = if count > window || exceeds(bytes - last_bytes) {
            "overfills"
        } else if (progress.inflight(), progress.is_window_full()) != (count, is_full) {
            "miscounts"
        } else {
            return Ok(());
        };
        Err(format!(
            "{problem} the window of node {id}: {count} of {window} appends and {bytes} of {} bytes are in flight",
            self.max_bytes
        ))
    }
}

fn position(raft: &Raft, id: NodeId) -> Option<Position> {
    let mut followers = raft.progress().iter();
    followers.find(|peer| peer.id() == id).map(Position::of)
}
