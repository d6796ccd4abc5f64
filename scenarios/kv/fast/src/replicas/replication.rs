//! Invariants of one replica that depend on its earlier messages and events: the configured limits on data in flight,
//! the acknowledgements that a leader may count, and the time within which it must act.

use holdfast_raft::{
    Body, Config, Entry, Event, Index, Nanos, NodeId, Raft, Role, Term,
    quorum::{VoteResult, joint_vote_result},
};
use holdfast_replica::{Message, Settings, StoreCommand};
use holdfast_sim::check::Violation;
use std::collections::{BTreeMap, VecDeque};

type Checked = Result<(), Violation>;

/// The number of election timeouts without contact with a quorum after which a leader must have stepped down.
const STEPS_DOWN_WITHIN: u64 = 3;
/// The number of election timeouts for which an idle leader may stay in a joint configuration. A leadership transfer
/// blocks the change for one.
const LEAVES_JOINT_WITHIN: u64 = 2;

/// The state of a replica that its events describe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reported {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    commit: Index,
}

/// The traffic between a leader and one follower.
#[derive(Clone, Debug, Default)]
struct Follower {
    /// The highest index that it has acknowledged since it last lost its log.
    acknowledged: Index,
    /// The last index and the payload size of each unacknowledged append.
    in_flight: VecDeque<(Index, u64)>,
    contact_at: Nanos,
}

/// Observes the inputs and outputs of one process. All times are readings of its monotonic clock.
#[derive(Clone, Debug)]
pub(super) struct Monitor {
    config: Config,
    snapshot_window: u64,
    /// Indexed by node id.
    followers: Vec<Follower>,
    /// The highest offset that each peer has acknowledged of each snapshot.
    snapshot_offsets: BTreeMap<(NodeId, Index), u64>,
    /// `None` until the end of the first step.
    reported: Option<Reported>,
    /// The index of the last applied membership change.
    applied_change: Index,
    /// The time since which it has been awake and running, in the same role and configuration.
    active_since: Nanos,
    /// The time of the last commit or leadership transfer.
    busy_at: Nanos,
    timer_at: Nanos,
}

impl Monitor {
    pub fn new(settings: &Settings, nodes: u32) -> Self {
        Monitor {
            config: settings.raft.clone(),
            snapshot_window: settings.snapshot_window,
            followers: vec![Follower::default(); nodes as usize + 1],
            snapshot_offsets: BTreeMap::new(),
            reported: None,
            applied_change: 0,
            active_since: 0,
            busy_at: 0,
            timer_at: 0,
        }
    }

    /// Records that a message, or a part of one, has passed between the replica and `peer`.
    pub fn contact(&mut self, now: Nanos, peer: NodeId) {
        self.followers[peer as usize].contact_at = now;
    }

    /// Records a message that the replica is about to handle.
    pub fn receive(&mut self, raft: &Raft, message: &Message) {
        match message {
            Message::Raft(message) if message.term == raft.term() => {
                if let Body::Appended { matched } = message.body {
                    let follower = &mut self.followers[message.from as usize];
                    follower.acknowledged = follower.acknowledged.max(matched);
                }
            }
            Message::SnapshotReceived {
                from,
                index,
                received,
                ..
            } => {
                let offset = self.snapshot_offsets.entry((*from, *index)).or_default();
                *offset = (*offset).max(*received);
            }
            _ => {}
        }
    }

    /// Checks a message that the replica sends against the limits on appends.
    pub fn send(&mut self, message: &holdfast_raft::Message) -> Checked {
        match &message.body {
            // Replicas without a leader exchange entries with term 0, one message at a time.
            Body::Append {
                prev_index,
                entries,
                ..
            } if message.term > 0 => self.send_entries(message.to, *prev_index, entries),
            _ => Ok(()),
        }
    }

    fn send_entries(&mut self, to: NodeId, prev_index: Index, entries: &[Entry]) -> Checked {
        let Some(last) = entries.last() else {
            return Ok(());
        };
        let bytes: u64 = entries.iter().map(|entry| entry.payload.len() as u64).sum();
        if entries.len() > 1 && bytes > self.config.max_append_bytes {
            let problem = format!("sends {bytes} bytes to node {to} in one append");
            return self.violation("bounded", problem);
        }

        let Follower {
            acknowledged,
            in_flight,
            ..
        } = &mut self.followers[to as usize];
        // An append that does not continue the previous one gives up the earlier ones as lost.
        let continues = in_flight.back().is_some_and(|(end, _)| *end == prev_index);
        in_flight.retain(|(end, _)| continues && *end > *acknowledged);
        let count = in_flight.len();
        let total: u64 = in_flight.iter().map(|(_, bytes)| bytes).sum();
        in_flight.push_back((last.index, bytes));

        let max_bytes = self.config.max_inflight_bytes;
        if count < self.config.max_inflight_messages && (total < max_bytes || max_bytes == 0) {
            return Ok(());
        }
        let problem =
            format!("sends more to node {to}, with {count} appends and {total} bytes in flight");
        self.violation("bounded", problem)
    }

    /// Checks that the chunks of a snapshot transfer stay within its window.
    pub fn store<S>(&self, command: &StoreCommand<S>) -> Checked {
        let StoreCommand::ReadChunk { to, file, offset } = command else {
            return Ok(());
        };
        let acknowledged = self.snapshot_offsets.get(&(*to, file.meta.index));
        let limit = acknowledged.unwrap_or(&0) + self.snapshot_window;
        if *offset < limit {
            return Ok(());
        }
        let problem =
            format!("reads a snapshot at {offset} for node {to}, whose window ends at {limit}");
        self.violation("bounded", problem)
    }

    pub fn event(&mut self, now: Nanos, event: Event) {
        match (event, &mut self.reported) {
            (Event::Role { role, term }, reported) => {
                self.followers.fill(Follower::default());
                self.active_since = now;
                if let Some(reported) = reported {
                    reported.role = role;
                    reported.term = term;
                }
            }
            (Event::Leader { leader, .. }, Some(reported)) => reported.leader = leader,
            (Event::Commit { index }, Some(reported)) => {
                reported.commit = index;
                self.busy_at = now;
            }
            (Event::Transfer { .. }, _) => self.busy_at = now,
            (Event::Woke, _) => self.active_since = now,
            (Event::SnapshotNeeded { to, .. }, _) => self.followers[to as usize].in_flight.clear(),
            (Event::GroupChanged, _) => {
                self.active_since = now;
                // A member may be removed and added again.
                for follower in &mut self.followers {
                    follower.in_flight.clear();
                }
            }
            (Event::Joining { node }, _) => {
                let follower = &mut self.followers[node as usize];
                follower.acknowledged = 0;
                follower.in_flight.clear();
            }
            _ => {}
        }
    }

    /// Records that the replica has applied a membership change. A restart must not forget it, if it is in the local log.
    pub fn apply_change(&mut self, raft: &Raft, index: Index) {
        if index <= raft.stable() {
            self.applied_change = index;
        }
    }

    /// Checks the replica once all outputs of a step have been handled. `durable_commit` is `None` while the disk is busy.
    pub fn finish_step(&mut self, raft: &Raft, durable_commit: Option<Index>) -> Checked {
        let actual = Reported {
            role: raft.role(),
            term: raft.term(),
            leader: raft.leader(),
            commit: raft.commit(),
        };
        let reported = self.reported.replace(actual).unwrap_or(actual);
        if reported != actual {
            let problem = format!("has reported {reported:?}, expected {actual:?}");
            return self.violation("raft-events", problem);
        }

        for progress in raft.progress() {
            let id = progress.id();
            let acknowledged = self.followers[id as usize].acknowledged;
            if id != raft.id() && progress.matched() > acknowledged {
                let problem = format!(
                    "counts {} entries on node {id}, which has acknowledged {acknowledged}",
                    progress.matched()
                );
                return self.violation("acknowledged-prefix", problem);
            }
        }

        let change = self.applied_change;
        match durable_commit {
            Some(commit) if change > commit.max(raft.snapshot_index()) => {
                let problem = format!(
                    "has applied the membership change {change}, but its durable commit index is {commit}"
                );
                self.violation("durable-commit", problem)
            }
            _ => Ok(()),
        }
    }

    /// Checks a leader's time bounds, once it has handled a timer.
    pub fn check_deadlines(&mut self, now: Nanos, raft: &Raft) -> Checked {
        let elapsed = |since: Nanos| now.saturating_sub(since);
        // A process that was paused could not notice the silence of its followers.
        if elapsed(self.timer_at) > 2 * self.config.heartbeat_interval {
            self.active_since = now;
        }
        self.timer_at = now;
        if raft.role() != Role::Leader || raft.is_resting() {
            return Ok(());
        }

        let timeout = self.config.election_timeout;
        let is_in_contact = |id: NodeId| {
            let since = self
                .active_since
                .max(self.followers[id as usize].contact_at);
            Some(id == raft.id() || elapsed(since) <= STEPS_DOWN_WITHIN * timeout)
        };
        let group = raft.configuration();
        if self.config.check_quorum
            && joint_vote_result(group.halves(), is_in_contact) != VoteResult::Won
        {
            let problem =
                format!("still leads after {STEPS_DOWN_WITHIN} election timeouts without a quorum");
            return self.violation("check-quorum", problem);
        }

        let is_idle = raft.applied() == raft.last_index()
            && elapsed(self.busy_at) > LEAVES_JOINT_WITHIN * timeout;
        if group.auto_leave && is_idle {
            let problem = format!("is idle, but does not leave the joint configuration {group:?}");
            return self.violation("liveness", problem);
        }
        Ok(())
    }

    fn violation(&self, property: &'static str, problem: String) -> Checked {
        let id = self.config.id;
        Err(Violation::new(property, format!("node {id} {problem}")).at(id as u32 - 1))
    }
}
