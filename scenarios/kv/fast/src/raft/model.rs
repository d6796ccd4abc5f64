//! The state of the specification, its timers, and the rules for all servers and for followers (figure 2).

use super::{
    Checked, compare, election::Campaign, flow::Follower, generator::Input, group::Joining,
    leader::Leadership, log::Log,
};
use holdfast_raft::{
    Body, Config, Configuration, Entry, Event, Index, LogRead, Message, Nanos, NodeId, Output,
    Raft, Recovered, Role, SnapshotMeta, Term,
};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Default)]
pub(super) struct Timer {
    pub start: Nanos,
    /// The random duration, once the core has revealed it.
    duration: Option<Nanos>,
}

#[derive(Default)]
pub(super) struct Quiescence {
    pub after: Option<Nanos>,
    pub last_request: Nanos,
    /// The first of the leader's consecutive requests to quiesce.
    pub round: Option<u64>,
    pub is_resting: bool,
}

pub(super) struct Model {
    pub config: Config,
    pub incarnation: u64,
    pub now: Nanos,
    pub term: Term,
    pub vote: Option<NodeId>,
    pub role: Role,
    pub leader: Option<NodeId>,
    pub reported_leader: Option<NodeId>,
    pub log: Log,
    pub group: Configuration,
    /// Whether a membership change has been applied since the start.
    pub has_changed: bool,
    pub is_dismissed: bool,
    pub joining: Option<Joining>,
    pub timer: Timer,
    /// The last time at which a leader's lease may have been renewed by this node.
    pub leader_contact: Nanos,
    pub ballots: BTreeMap<NodeId, bool>,
    /// The campaign that this step has started, if the node's own vote must wait for a write.
    pub own_vote: Option<(Term, Role)>,
    pub quiescence: Quiescence,
    pub leadership: Leadership,
    pub followers: BTreeMap<NodeId, Follower>,
    /// The last heartbeat round among the outputs that have been checked.
    pub sent_round: u64,
    pub log_reads: Vec<LogRead>,
    pub forwarded: u64,
    /// The outputs of this step, except for writes and replication.
    pub expected: Vec<Output>,
}

impl Model {
    pub fn new(config: Config, recovered: Recovered, incarnation: u64, now: Nanos) -> Model {
        let stored = recovered.hard_state;
        let log = Log::recover(recovered);
        let term = stored.term.max(log.end().0);
        let group = match log.snapshot.index {
            0 => Configuration::from(&config.membership),
            _ => super::group::of_snapshot(&log.snapshot),
        };
        Model {
            config,
            incarnation,
            now,
            term,
            vote: stored.vote.filter(|_| term == stored.term),
            role: Role::Follower,
            leader: None,
            reported_leader: None,
            log,
            group,
            has_changed: false,
            is_dismissed: false,
            joining: None,
            timer: Timer {
                start: now,
                duration: None,
            },
            leader_contact: now,
            ballots: BTreeMap::new(),
            own_vote: None,
            quiescence: Quiescence::default(),
            leadership: Leadership::default(),
            followers: BTreeMap::new(),
            sent_round: 0,
            log_reads: Vec::new(),
            forwarded: 0,
            expected: Vec::new(),
        }
    }

    /// Predicts the effects of an input that has no result.
    pub fn predict(&mut self, input: &Input) {
        match *input {
            Input::Message(ref message) => self.receive(message),
            Input::Malformed(_) => {}
            Input::Propose(_) | Input::Read(_) | Input::Change(..) => self.wake(),
            Input::Timeout if self.quiescence.is_resting => {}
            Input::Timeout if self.role == Role::Leader => self.leader_timeout(),
            Input::Timeout if self.joining.is_some() => self.query_peers(),
            Input::Timeout => self.election_timeout(),
            Input::Persisted(_) => self.complete_write(),
            Input::Applied(index) => self.apply(index),
            Input::KeepCommit => self.log.keep_commit(self.log.applying),
            Input::Transfer(to) => {
                self.wake();
                self.request_transfer(self.config.id, to);
            }
            Input::Campaign => self.request_campaign(),
            Input::CampaignSoon => (self.timer.start, self.timer.duration) = (self.now, Some(0)),
            Input::ForgetLeader if self.role != Role::Follower || self.config.lease_reads => {}
            Input::ForgetLeader => self.leader = None,
            Input::Partial(peer) if self.leader == Some(peer) => self.follow(peer),
            Input::Partial(peer) | Input::Unreachable(peer) | Input::SnapshotSent(peer, _) => {
                if let Some(follower) = self.followers.get_mut(&peer) {
                    follower.report(input);
                }
            }
            Input::SnapshotReceived(_) if self.role == Role::Leader => {}
            Input::SnapshotReceived(ref meta) => self.receive_snapshot(meta),
            Input::SnapshotTaken(ref meta) if meta.index <= self.log.snapshot.index => {}
            Input::SnapshotTaken(ref meta) => self.log.snapshot = meta.clone(),
            Input::SnapshotOffered(ref meta) => self.log.offered = meta.clone(),
            Input::Evict(index) => self.log.evict(index),
            Input::Compact(index) => {
                self.log.evict(index);
                self.log.release(index);
            }
            Input::LogRead(read, ref entries) => self.complete_log_read(read, entries),
            Input::RestAfter(quiet) => {
                (self.quiescence.after, self.quiescence.last_request) = (Some(quiet), self.now);
            }
            Input::QueryPeersFirst(ref others, has_begun) => self.start_joining(others, has_begun),
            Input::ClusterMembers(ref members) => {
                if let Some(joining) = &mut self.joining {
                    joining.cluster.clone_from(members);
                }
            }
        }
    }

    pub fn send(&mut self, to: NodeId, body: Body) {
        self.send_in(self.term, to, body);
    }

    pub fn send_in(&mut self, term: Term, to: NodeId, body: Body) {
        let from = self.config.id;
        self.expected.push(Output::Send(Message {
            from,
            to,
            term,
            body,
        }));
    }

    pub fn emit(&mut self, event: Event) {
        self.expected.push(Output::Event(event));
    }

    /// Starts the election timer with a new random duration.
    pub fn reset_timer(&mut self) {
        (self.timer.start, self.timer.duration) = (self.now, None);
    }

    /// Starts the election timer with the same duration, unless it was expired on request.
    pub fn restart_timer(&mut self) {
        self.timer.start = self.now;
        self.timer.duration.take_if(|duration| *duration == 0);
    }

    fn election_timeout(&mut self) {
        match self.timer.duration {
            Some(duration) if self.now < self.timer.start + duration => {}
            _ if self.may_campaign() => self.campaign(Campaign::Timeout),
            _ => self.leader = None,
        }
    }

    /// Records a request, which ends quiescence.
    pub fn wake(&mut self) {
        (self.quiescence.last_request, self.quiescence.round) = (self.now, None);
        if std::mem::take(&mut self.quiescence.is_resting) {
            self.reset_timer();
            self.leadership.next_heartbeat = self.now;
            self.emit(Event::Woke);
        }
    }

    pub fn quiesce(&mut self) {
        if self.quiescence.after.is_some() && !self.quiescence.is_resting {
            self.quiescence.is_resting = true;
            self.emit(Event::Rests);
        }
    }

    fn complete_write(&mut self) {
        let write = self.log.writes.pop_front().expect("a write is in flight");
        self.log.stable = self.log.stable.max(write.last.unwrap_or(0));
        if self.role == Role::Leader {
            self.commit_replicated();
        } else if write.own_vote == Some((self.term, self.role)) {
            self.count_ballot(self.config.id, true);
        }
    }

    /// Expects all entries that are committed and durable to be applied.
    pub fn expect_applied(&mut self) {
        let log = &mut self.log;
        let leadership = &mut self.leadership;
        let last = log.commit.min(log.stable);
        while log.applying < last {
            let batch = log
                .batch(log.applying, last, self.config.max_apply_bytes)
                .to_vec();
            log.applying += batch.len() as Index;
            leadership.uncommitted = leadership
                .uncommitted
                .saturating_sub(super::log::bytes(&batch));
            self.expected.push(Output::Apply(batch));
        }
    }

    fn receive(&mut self, message: &Message) {
        match message.body {
            Body::Heartbeat { .. } | Body::HeartbeatReply { .. } => {}
            Body::Rest { .. } | Body::Appended { .. } => {}
            // The candidate may only have restarted, so the leader gets two heartbeats to make contact.
            Body::Vote { .. } if self.quiescence.is_resting && self.role != Role::Leader => {
                self.wake();
                let grace = 2 * self.config.heartbeat_interval;
                self.timer.start -= self.config.election_timeout.saturating_sub(grace);
                if self.config.lease_reads {
                    self.timer.start = self.timer.start.max(self.leader_contact);
                }
            }
            _ => self.wake(),
        }
        match message.body {
            Body::Ask { .. } | Body::Answer { .. } | Body::Admit { .. } => {
                self.receive_joining(message)
            }
            _ if self.ignores(message.from) => {}
            Body::Vote { .. } => self.receive_vote_request(message),
            _ if message.term >= self.term => self.receive_current(message),
            // Without this response, a node that cannot win an election of its higher term could never rejoin.
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Rest { .. }
                if self.config.check_quorum || self.config.pre_vote || !self.may_campaign() =>
            {
                self.send(message.from, Body::Appended { matched: 0 });
            }
            _ => {}
        }
        self.finish_joining();
    }

    fn receive_current(&mut self, message: &Message) {
        // A granted pre-vote carries a term that no node has entered.
        let is_pre_vote =
            matches!(message.body, Body::VoteReply { pre, granted } if pre && granted);
        if message.term > self.term && !is_pre_vote {
            self.enter(message.term, Role::Follower);
        }
        let own = self.incarnation;
        match (&message.body, self.role) {
            (&Body::VoteReply { pre: true, granted }, Role::PreCandidate)
            | (
                &Body::VoteReply {
                    pre: false,
                    granted,
                },
                Role::Candidate,
            ) => self.count_ballot(message.from, granted),
            (&Body::TransferLeader { to }, _) => self.request_transfer(message.from, to),
            (_, Role::Leader) => self.receive_as_leader(message),
            (Body::TimeoutNow, _) if self.may_campaign() => {
                self.emit(Event::CampaignOrdered);
                self.campaign(Campaign::Transfer);
            }
            (
                &Body::ReadIndexReply {
                    incarnation,
                    context,
                    index,
                },
                _,
            ) if incarnation == own => {
                self.expected.push(Output::ReadReady { context, index });
            }
            (
                &Body::ReadRefused {
                    incarnation,
                    context,
                },
                _,
            ) if incarnation == own => {
                self.expected.push(Output::ReadRefused { context });
            }
            (
                &Body::ProposalRefused {
                    incarnation,
                    number,
                },
                _,
            ) if incarnation == own => {
                self.expected.push(Output::ProposalRefused { number });
            }
            (body, _) => self.receive_from_leader(message.from, body),
        }
    }

    fn follow(&mut self, leader: NodeId) {
        if self.role != Role::Follower {
            self.enter(self.term, Role::Follower);
        }
        (self.leader, self.leader_contact, self.is_dismissed) = (Some(leader), self.now, false);
        self.restart_timer();
    }

    fn receive_from_leader(&mut self, from: NodeId, body: &Body) {
        let (commit, round) = match *body {
            Body::Append {
                prev_index,
                prev_term,
                commit,
                ref entries,
            } => {
                let matched = self.append_entries(from, (prev_index, prev_term), entries);
                (commit.min(matched.unwrap_or(0)), None)
            }
            Body::Heartbeat { commit, round } => (commit.min(self.log.last()), Some(round)),
            Body::Rest {
                last,
                last_term,
                round,
            } if self.log.has(last, last_term) => (last, Some(round)),
            Body::Rest { round, .. } => (0, Some(round)),
            Body::Snapshot { .. } => (0, None),
            _ => return,
        };
        self.follow(from);
        self.log.commit = self.log.commit.max(commit);
        if let Some(round) = round {
            self.send(from, Body::HeartbeatReply { round });
        }
        match *body {
            Body::Rest { last, .. } if [self.log.commit, self.log.last()] == [last; 2] => {
                self.quiesce()
            }
            Body::Rest { .. } => {}
            _ => self.quiescence.is_resting = false,
        }
        if let Body::Snapshot { meta } = body {
            self.receive_snapshot(meta);
        }
    }

    /// The receiver's rules of AppendEntries. Returns the last index that is known to match the leader's log.
    fn append_entries(
        &mut self,
        from: NodeId,
        prev: (Index, Term),
        entries: &[Entry],
    ) -> Option<Index> {
        let log = &self.log;
        let (prev_index, prev_term) = prev;
        let is_changed = |entry: &&Entry| {
            (log.evicted + 1..=log.commit).contains(&entry.index)
                && log.entries[entry.index as usize] != **entry
        };
        let has_prev = log.has(prev_index, prev_term);
        let contradicted = Some(prev_index)
            .filter(|entry| !has_prev && (log.evicted..=log.commit).contains(entry));
        if let Some(index) =
            contradicted.or(entries.iter().find(is_changed).map(|entry| entry.index))
        {
            self.emit(Event::Contradiction { index });
            return None;
        }

        let mut matched = log.commit;
        if prev_index >= log.commit && !has_prev {
            let hint_index = log.highest_match(prev_index.min(log.last()), prev_term);
            let hint_term = log.term(hint_index);
            self.send(
                from,
                Body::AppendRejected {
                    prev_index,
                    hint_index,
                    hint_term,
                },
            );
            return None;
        } else if prev_index >= log.commit {
            matched = prev_index + entries.len() as Index;
            for entry in entries {
                if !self.log.has(entry.index, entry.term) {
                    if entry.index <= self.log.last() {
                        self.emit(Event::Conflict { index: entry.index });
                    }
                    self.log.put(entry.clone());
                }
            }
        }
        self.send(from, Body::Appended { matched });
        Some(matched)
    }

    /// The receiver's rules of InstallSnapshot (figure 13).
    fn receive_snapshot(&mut self, meta: &SnapshotMeta) {
        if meta.index > self.log.commit && !self.log.has(meta.index, meta.term) {
            self.log.install(meta.clone());
            self.group = super::group::of_snapshot(meta);
            self.emit(Event::GroupChanged);
        }
        let matched = self.log.commit.max(meta.index);
        self.log.commit = matched;
        if let Some(leader) = self.leader {
            self.send(leader, Body::Appended { matched });
        }
    }

    pub fn check_state(&mut self, raft: &Raft) -> Checked {
        compare("role", self.role, raft.role())?;
        compare(
            "term and vote",
            (self.term, self.vote),
            (raft.term(), raft.vote()),
        )?;
        compare(
            "leader",
            [self.leader; 2],
            [raft.leader(), self.reported_leader],
        )?;
        compare("quiescence", self.quiescence.is_resting, raft.is_resting())?;
        compare(
            "bound to a leader",
            self.is_bound(),
            raft.is_bound_to_leader(self.now),
        )?;
        compare("lease", self.holds_lease(), raft.holds_lease(self.now))?;
        self.check_group(raft)?;

        let timeout = self.config.election_timeout;
        let expected = match &self.joining {
            _ if self.quiescence.is_resting => None,
            _ if self.role == Role::Leader => Some(self.leader_deadline()),
            Some(joining) => Some(joining.next_query),
            None if self.leader.is_none() && !self.may_campaign() => None,
            None => {
                let drawn = raft.timeout().unwrap_or(0).saturating_sub(self.timer.start);
                let valid = drawn.clamp(timeout, 2 * timeout - 1);
                Some(self.timer.start + *self.timer.duration.get_or_insert(valid))
            }
        };
        compare("timer", expected, raft.timeout())
    }
}
