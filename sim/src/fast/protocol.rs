//! Checks that a replica follows the rules of Raft step by step.
//!
//! Raft tolerates lost messages, so a replica that omits a response, campaigns early or commits late still gives correct
//! results. [`ProtocolMonitor`] predicts each step from the messages that the replica has received, and so detects these too.

use crate::check::Violation;
use holdfast_raft::{
    Body, Config, Event, GroupChange, Index, Message, Nanos, NodeId, Raft, Role, Term,
};

type Checked = Result<(), String>;

/// The monitor's record of one other replica.
#[derive(Clone, Debug, Default)]
struct Peer {
    /// The responses that are due to it, by [`Response`].
    due: [u32; 4],
    /// The number of its vote requests that may be granted.
    grantable: u32,
    /// Whether it has reported an empty log.
    is_empty: bool,
    follower: Follower,
}

/// A leader's record of a follower.
#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    acknowledged: Index,
    round: u64,
    /// The time of the last response to a new heartbeat round.
    responded_at: Option<Nanos>,
    /// Whether it has responded since a quorum last had.
    has_responded: bool,
    heartbeat_at: Nanos,
    /// The commit index in the last append, unless one has been rejected or lost since.
    sent_commit: Index,
    /// The first round in a series of requests to quiesce.
    quiesce_round: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
enum Response {
    Heartbeat,
    Append,
    Vote,
    GrantedVote,
}

const RESPONSES: [Response; 4] = [
    Response::Heartbeat,
    Response::Append,
    Response::Vote,
    Response::GrantedVote,
];

/// The predictions for the state after the current step.
#[derive(Clone, Copy, Debug, Default)]
struct Step {
    leader: Option<NodeId>,
    term: Option<Term>,
    vote: Option<NodeId>,
    min_commit: Index,
    /// The index and term of an entry that must be in the log.
    entry: Option<(Index, Term)>,
    timer: Option<Timer>,
    is_resting: Option<bool>,
    /// The follower whose acknowledgement is being handled.
    acknowledged_by: Option<NodeId>,
    was_joining: bool,
    is_timeout: bool,
    is_elected: bool,
    /// The membership change that must have been applied, because a later one was sent.
    min_applied: Index,
    /// The number of appends and snapshots sent.
    appends: usize,
    is_pre_campaign: bool,
}

/// The predicted effect of a step on the election timer.
#[derive(Clone, Copy, Debug)]
enum Timer {
    Reset,
    /// Reset, but with this much of the timeout already spent.
    Shortened(Nanos),
    Unchanged(Option<Nanos>),
}

/// Observes the inputs and outputs of one process. All times are readings of its monotonic clock.
#[derive(Clone, Debug)]
pub(super) struct ProtocolMonitor {
    config: Config,
    /// Indexed by node id.
    peers: Vec<Peer>,
    /// The time of the last message from a leader, or else of the start, before which one may have arrived.
    leader_contact: Nanos,
    /// The time for which this leader's timers have run without responses from a quorum.
    isolated_for: Nanos,
    last_timeout: Nanos,
    /// The index of the last membership change that this leader has sent.
    last_change: Index,
    /// The start of the last pre-vote campaign, and the election timer that it has set.
    pre_campaign: Option<(Nanos, Option<Nanos>)>,
    step: Step,
}

impl ProtocolMonitor {
    pub fn new(config: Config, nodes: u32, now: Nanos) -> ProtocolMonitor {
        ProtocolMonitor {
            config,
            peers: vec![Peer::default(); nodes as usize + 1],
            leader_contact: now,
            isolated_for: 0,
            last_timeout: now,
            last_change: 0,
            pre_campaign: None,
            step: Step::default(),
        }
    }

    /// Predicts the effects of a message that the replica is about to handle.
    pub fn receive(&mut self, now: Nanos, raft: &Raft, message: &Message) {
        let from = message.from;
        if let Body::Answer { has_log, .. } = message.body {
            self.peers[from as usize].is_empty = !has_log;
            self.step.was_joining = raft.waiting().is_some();
            return;
        }
        if ignores(raft, from) {
            return;
        }

        match message.body {
            Body::Vote { .. } => self.receive_vote_request(now, raft, message),
            Body::Append { .. } | Body::Heartbeat { .. } | Body::Rest { .. } => {
                if message.term >= raft.term() {
                    self.receive_from_leader(now, raft, message);
                } else if self.config.check_quorum || self.config.pre_vote {
                    self.expect(from, Response::Append);
                }
            }
            _ if raft.role() == Role::Leader && message.term == raft.term() => {
                self.receive_from_follower(now, raft, message);
            }
            _ => {}
        }
    }

    fn expect(&mut self, to: NodeId, response: Response) {
        self.peers[to as usize].due[response as usize] += 1;
    }

    fn receive_from_leader(&mut self, now: Nanos, raft: &Raft, message: &Message) {
        self.leader_contact = now;
        self.step.leader = Some(message.from);
        self.step.term = Some(message.term);
        self.step.timer = Some(Timer::Reset);
        self.step.is_resting = Some(false);

        let mut response = Response::Heartbeat;
        match &message.body {
            Body::Append {
                prev_index,
                prev_term,
                commit,
                entries,
            } => {
                response = Response::Append;
                if *prev_index >= raft.commit() && raft.term_at(*prev_index) == Some(*prev_term) {
                    self.step.entry = entries.last().map(|entry| (entry.index, entry.term));
                    self.step.min_commit = (prev_index + entries.len() as Index).min(*commit);
                }
            }
            Body::Heartbeat { commit, .. } => self.step.min_commit = raft.last_index().min(*commit),
            Body::Rest {
                last, last_term, ..
            } => {
                let has_last = raft.term_at(*last) == Some(*last_term);
                self.step.min_commit = if has_last { *last } else { 0 };
                let is_up_to_date = has_last && raft.last_index() == *last;
                self.step.is_resting = Some(raft.is_resting() || is_up_to_date);
            }
            _ => {}
        }
        self.expect(message.from, response);
    }

    fn receive_vote_request(&mut self, now: Nanos, raft: &Raft, message: &Message) {
        let Body::Vote {
            last_index,
            last_term,
            pre,
            transfer,
        } = message.body
        else {
            return;
        };
        let from = message.from;
        let own_last = (raft.term_at(raft.last_index()), raft.last_index());
        let is_up_to_date = (Some(last_term), last_index) >= own_last;
        if message.term <= raft.term() {
            let may_grant = is_up_to_date && raft.vote().is_none_or(|vote| vote == from);
            self.peers[from as usize].grantable += u32::from(may_grant);
            return self.expect(from, Response::Vote);
        }

        // A voter ignores candidates while its leader may be active (section 4.2.3 of the dissertation).
        let has_leader = self.config.check_quorum && raft.leader().is_some();
        let is_recent = now < self.leader_contact + self.config.election_timeout;
        let is_following = has_leader && raft.role() != Role::Leader;
        if !transfer && is_following && raft.is_resting() {
            // The candidate may only have restarted, so the leader gets two heartbeats to make contact.
            let grace = 2 * self.config.heartbeat_interval;
            let mut spent = self.config.election_timeout.saturating_sub(grace);
            if self.config.lease_reads {
                // The leader's lease counts on this node for a full timeout after its last message.
                spent = spent.min(now - self.leader_contact);
            }
            self.step.timer = Some(Timer::Shortened(spent));
        }
        if !transfer && is_recent && (is_following || self.config.lease_reads) {
            self.step.term = Some(raft.term());
            return;
        }
        let is_tie = pre && (Some(last_term), last_index) == own_last;
        let wins_tie = if is_tie && raft.role() == Role::PreCandidate {
            self.wins_tie(now, raft, from)
        } else {
            Some(false)
        };
        self.peers[from as usize].grantable += u32::from(is_up_to_date && wins_tie != Some(true));
        if (has_leader && !transfer) || !raft.configuration().members().contains(&from) {
            return;
        }

        self.expect(from, Response::Vote);
        if is_up_to_date && wins_tie == Some(false) {
            self.expect(from, Response::GrantedVote);
        }
        self.step.term = Some(if pre { raft.term() } else { message.term });
        if !pre {
            self.step.vote = is_up_to_date.then_some(from);
            self.step.timer = Some(if is_up_to_date || raft.role() == Role::Leader {
                Timer::Reset
            } else {
                Timer::Unchanged(raft.timeout())
            });
        }
    }

    /// Returns whether a pre-candidate refuses a competitor with the same log, unless the start of its campaign is unknown.
    /// Of two that start within one heartbeat interval, the higher id wins.
    fn wins_tie(&self, now: Nanos, raft: &Raft, competitor: NodeId) -> Option<bool> {
        let (began, _) = self
            .pre_campaign
            .filter(|(_, timer)| *timer == raft.timeout())?;
        Some(now < began + self.config.heartbeat_interval && raft.id() > competitor)
    }

    /// Records the report that the appends in flight to `peer` are lost.
    pub fn unreachable(&mut self, peer: NodeId) {
        self.peers[peer as usize].follower.sent_commit = 0;
    }

    /// Predicts the effects of the report that part of a long message has passed between the replica and `peer`.
    pub fn partial(&mut self, now: Nanos, raft: &Raft, peer: NodeId) {
        if raft.role() == Role::Follower && raft.leader() == Some(peer) {
            self.leader_contact = now;
            self.step.timer = Some(Timer::Reset);
        } else if raft.role() == Role::Leader {
            let follower = &mut self.peers[peer as usize].follower;
            (follower.has_responded, follower.responded_at) = (true, Some(now));
        } else {
            self.step.timer = Some(Timer::Unchanged(raft.timeout()));
        }
    }

    fn receive_from_follower(&mut self, now: Nanos, raft: &Raft, message: &Message) {
        let follower = &mut self.peers[message.from as usize].follower;
        match message.body {
            Body::HeartbeatReply { round } => {
                follower.has_responded = true;
                if round > follower.round {
                    follower.round = round;
                    follower.responded_at = Some(now);
                }
            }
            Body::AppendRejected { .. } => follower.sent_commit = 0,
            Body::Appended { matched } if matched <= raft.last_index() => {
                self.step.acknowledged_by = Some(message.from);
                follower.has_responded = true;
                follower.acknowledged = follower.acknowledged.max(matched);
                let is_committed = matched > raft.commit()
                    && raft.term_at(matched) == Some(raft.term())
                    && self.has_quorum(raft, raft.stable() >= matched, |follower| {
                        follower.acknowledged >= matched
                    });
                self.step.min_commit = if is_committed { matched } else { 0 };
            }
            _ => {}
        }
    }

    /// Returns whether the followers that satisfy `counts` form a quorum, with this replica if `counts_itself`.
    fn has_quorum(
        &self,
        raft: &Raft,
        counts_itself: bool,
        counts: impl Fn(&Follower) -> bool,
    ) -> bool {
        let is_counted = |id: &&NodeId| {
            if **id == raft.id() {
                counts_itself
            } else {
                counts(&self.peers[**id as usize].follower)
            }
        };
        let is_majority = |voters: &[NodeId]| {
            voters.is_empty() || voters.iter().filter(is_counted).count() * 2 > voters.len()
        };
        raft.configuration().halves().into_iter().all(is_majority)
    }

    /// Records that the replica is about to handle a timer.
    pub fn timeout(&mut self, now: Nanos, raft: &Raft) {
        // A paused process does not run its timers.
        let elapsed = (now - self.last_timeout).min(self.config.heartbeat_interval);
        self.last_timeout = now;
        self.step.is_timeout = true;

        self.isolated_for += elapsed;
        if raft.is_resting() || self.has_quorum(raft, true, |follower| follower.has_responded) {
            self.isolated_for = 0;
            for peer in &mut self.peers {
                peer.follower.has_responded = false;
            }
        }
    }

    /// Checks a message that the replica sends.
    pub fn send(&mut self, now: Nanos, message: &Message) -> Result<(), Violation> {
        let peer = &mut self.peers[message.to as usize];
        let mut fulfil = |response: Response| {
            peer.due[response as usize] = peer.due[response as usize].saturating_sub(1);
        };
        let mut problem = None;
        match &message.body {
            Body::HeartbeatReply { .. } => fulfil(Response::Heartbeat),
            Body::Appended { .. } | Body::AppendRejected { .. } => fulfil(Response::Append),
            Body::VoteReply { granted, .. } => {
                fulfil(Response::Vote);
                if *granted {
                    fulfil(Response::GrantedVote);
                    problem = (peer.grantable == 0).then_some("grants a vote that it must reject");
                    peer.grantable = peer.grantable.saturating_sub(1);
                }
            }
            Body::Vote { pre, .. } => {
                self.step.timer = Some(Timer::Reset);
                self.step.is_pre_campaign = *pre;
            }
            Body::Heartbeat { .. } => {
                peer.follower.heartbeat_at = now;
                peer.follower.quiesce_round = None;
            }
            Body::Rest { round, .. } => {
                peer.follower.heartbeat_at = now;
                peer.follower.quiesce_round.get_or_insert(*round);
            }
            Body::Append {
                entries, commit, ..
            } if entries.is_empty() => {
                self.step.appends += 1;
                let is_known =
                    std::mem::replace(&mut peer.follower.sent_commit, *commit) == *commit;
                let is_redundant =
                    is_known && *commit > 0 && self.step.acknowledged_by == Some(message.to);
                problem = is_redundant
                    .then_some("responds to an acknowledgement with a redundant append");
            }
            Body::Append {
                entries, commit, ..
            } => {
                self.step.appends += 1;
                peer.follower.sent_commit = *commit;
                for entry in entries {
                    if entry.index > self.last_change && GroupChange::of(entry).is_some() {
                        let previous = std::mem::replace(&mut self.last_change, entry.index);
                        self.step.min_applied = if entry.term == message.term {
                            previous
                        } else {
                            0
                        };
                    }
                }
                let bytes = entries.iter().map(|entry| entry.payload.len() as u64);
                let is_long =
                    entries.len() > 1 && bytes.sum::<u64>() > self.config.max_append_bytes;
                problem = is_long.then_some("sends an append above the size limit");
            }
            _ => {}
        }
        let describe = |problem| format!("{problem} (to node {})", message.to);
        self.report(problem.map(describe).map_or(Ok(()), Err))
    }

    /// Checks an event of the replica.
    pub fn event(&mut self, now: Nanos, raft: &Raft, event: Event) -> Result<(), Violation> {
        let new = Follower {
            heartbeat_at: now,
            ..Follower::default()
        };
        match event {
            Event::Role {
                role: Role::Leader, ..
            }
            | Event::GroupChanged => {
                self.step.is_elected = event != Event::GroupChanged;
                if self.step.is_elected {
                    self.last_change = 0;
                }
                self.isolated_for = 0;
                for peer in &mut self.peers {
                    // The rounds go on after a membership change, so a duplicate of an old reply is still no response.
                    let round = if self.step.is_elected {
                        0
                    } else {
                        peer.follower.round
                    };
                    peer.follower = Follower { round, ..new };
                }
            }
            Event::Newcomer { node } | Event::Forgot { node, .. } => {
                self.peers[node as usize].follower = new;
            }
            Event::Woke => {
                (self.step.timer).take_if(|timer| !matches!(timer, Timer::Shortened(_)));
                self.isolated_for = 0;
                for peer in &mut self.peers {
                    peer.follower.heartbeat_at = now;
                }
            }
            Event::SnapshotWanted => self.step.appends += 1,
            Event::SnapshotNeeded { to, .. } => {
                self.step.appends += 1;
                self.peers[to as usize].follower.sent_commit = 0;
            }
            Event::Rests if raft.role() == Role::Leader => {
                // A follower that has just come back was not requested to quiesce. It wakes the group again.
                let has_agreed = |id: NodeId| {
                    let follower = &self.peers[id as usize].follower;
                    (follower.quiesce_round).is_none_or(|round| follower.round >= round)
                };
                if let Some(awake) = raft
                    .progress()
                    .iter()
                    .find(|entry| !entry.is_silent() && !has_agreed(entry.id()))
                {
                    return self.report(Err(format!(
                        "quiesces before node {} has agreed",
                        awake.id()
                    )));
                }
            }
            Event::LostQuorum => {
                let is_recent = |at: Nanos| now - at < self.config.election_timeout;
                if self.has_quorum(raft, true, |entry| {
                    entry.responded_at.is_some_and(is_recent)
                }) {
                    return self.report(Err("steps down although a quorum responds".into()));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Compares the replica with the predictions, once all outputs of a step have been handled.
    pub fn finish_step(
        &mut self,
        now: Nanos,
        raft: &Raft,
        is_disk_idle: bool,
    ) -> Result<(), Violation> {
        let step = std::mem::take(&mut self.step);
        if step.is_pre_campaign {
            self.pre_campaign = Some((now, raft.timeout()));
        }
        let checked = check_state(&step, raft)
            .and_then(|()| self.check_responses(is_disk_idle))
            .and_then(|()| match raft.role() {
                _ if raft.is_resting() => Ok(()),
                Role::Leader => self.check_leader(&step, now, raft),
                _ => self.check_follower(&step, now, raft),
            });
        self.report(checked)
    }

    fn check_responses(&self, is_disk_idle: bool) -> Checked {
        // Only the response to a heartbeat never waits for a write.
        let kinds = if is_disk_idle { RESPONSES.len() } else { 1 };
        for (id, peer) in self.peers.iter().enumerate() {
            if let Some(kind) = peer.due[..kinds].iter().position(|count| *count > 0) {
                let kind = RESPONSES[kind];
                return Err(format!("omits a response of kind {kind:?} to node {id}"));
            }
        }
        Ok(())
    }

    fn check_leader(&self, step: &Step, now: Nanos, raft: &Raft) -> Checked {
        if !step.is_elected && !step.is_timeout {
            return Ok(());
        }
        let mut others = raft.configuration().members();
        others.retain(|id| *id != raft.id());
        if step.is_elected && step.appends < others.len() {
            return Err("does not send appends to all members when it is elected".into());
        }

        let interval = self.config.heartbeat_interval;
        let is_due =
            |id: &&NodeId| now - self.peers[**id as usize].follower.heartbeat_at >= interval;
        if let Some(id) = others.iter().find(is_due) {
            return Err(format!("omits a heartbeat to node {id}"));
        }
        // The quorum is checked once per election timeout.
        let limit = 2 * (self.config.election_timeout + interval);
        if self.config.check_quorum && self.isolated_for > limit {
            return Err("stays leader although no quorum responds".into());
        }
        Ok(())
    }

    fn check_follower(&self, step: &Step, now: Nanos, raft: &Raft) -> Checked {
        if step.was_joining && raft.waiting().is_none() && raft.last_index() == 0 {
            let is_unknown =
                |id: &&NodeId| **id != raft.id() && !self.peers[**id as usize].is_empty;
            if let Some(id) = raft.configuration().voters.iter().find(is_unknown) {
                return Err(format!("bootstraps although node {id} may have a log"));
            }
        }

        let (Some(timer), Some(deadline)) = (step.timer, raft.timeout()) else {
            return Ok(());
        };
        let timeout = self.config.election_timeout;
        let expected = match timer {
            Timer::Reset => now + timeout..now + 2 * timeout,
            Timer::Shortened(spent) => now + timeout - spent..now + 2 * timeout - spent,
            Timer::Unchanged(Some(before)) => before..before + 1,
            Timer::Unchanged(None) => return Ok(()),
        };
        // A joining replica's timer is that of its queries.
        if expected.contains(&deadline) || raft.waiting().is_some() {
            return Ok(());
        }
        Err(format!(
            "has its election timer at {deadline} ns, expected {expected:?}"
        ))
    }

    fn report(&self, checked: Checked) -> Result<(), Violation> {
        let id = self.config.id;
        checked.map_err(|problem| {
            Violation::new("protocol", format!("node {id} {problem}")).at(id as u32 - 1)
        })
    }
}

/// Returns whether a replica ignores all of a sender's messages: it has not been admitted yet, or it is the only voter
/// and the sender is not a member.
pub(super) fn ignores(raft: &Raft, from: NodeId) -> bool {
    let group = raft.configuration();
    let is_outsider = group.is_alone(raft.id()) && !group.learners.contains(&from);
    (raft.term() == 0 && raft.waiting().is_some()) || (is_outsider && raft.waiting().is_none())
}

fn check_state(step: &Step, raft: &Raft) -> Checked {
    fn compare<T: PartialEq + std::fmt::Debug>(name: &str, expected: Option<T>, got: T) -> Checked {
        match expected {
            Some(expected) if expected != got => {
                Err(format!("has the {name} {got:?}, expected {expected:?}"))
            }
            _ => Ok(()),
        }
    }

    compare("term", step.term, raft.term())?;
    compare("vote", step.vote.map(Some), raft.vote())?;
    compare("leader", step.leader.map(Some), raft.leader())?;
    compare("role", step.leader.map(|_| Role::Follower), raft.role())?;
    compare("quiescence", step.is_resting, raft.is_resting())?;
    if let Some((index, term)) = step.entry {
        compare(
            "last new entry of term",
            Some(Some(term)),
            raft.term_at(index),
        )?;
    }
    if raft.applied() < step.min_applied {
        return Err(format!(
            "changes the membership before change {} is applied",
            step.min_applied
        ));
    }
    let commit = raft.commit();
    compare("commit index", Some(commit.max(step.min_commit)), commit)
}
