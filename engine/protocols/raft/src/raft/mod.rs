mod catch_up;
mod compaction;
mod election;
mod follower;
mod getters;
mod group;
mod invariants;
mod joining;
mod outcome;
mod propose;
mod quiescence;
mod step;
mod validation;

pub use joining::Waiting;

use crate::{
    Body, Config, ConfigError, Configuration, Entry, Event, HardState, Index, LogRead, Membership,
    Message, Nanos, NodeId, Output, Progress, SnapshotMeta, Term,
    dedup::SeenProposals,
    leader::Transfer,
    log::{EntryId, RaftLog},
    progress::Mode,
    reads::{Read, Reads},
};
use bytes::Bytes;
use catch_up::{CatchUp, is_catch_up};
use election::{Campaign, campaign_role};
use holdfast_planted::planted;
use joining::{Admission, DISMISSED, JoinResponse, Joining};
use quiescence::Quiescence;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use validation::is_well_formed;

/// The role of a replica in its current term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Is requesting pre-votes.
    PreCandidate,
    /// Is requesting votes.
    Candidate,
    /// Is the leader of the current term.
    Leader,
}

/// The state that a replica recovers at startup.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The term, the vote, and a lower bound on the commit index.
    pub hard_state: HardState,
    /// The latest snapshot. Index 0 means that there is none.
    pub snapshot: SnapshotMeta,
    /// The log after the snapshot.
    pub entries: Vec<Entry>,
    /// The state machine's applied index. It is at least the snapshot's index.
    pub applied: Index,
}

/// The result of submitting a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposal {
    /// The proposal was appended to this leader's log.
    Appended {
        /// The term of the entries.
        term: Term,
        /// Index of the first entry.
        first_index: Index,
    },
    /// The proposal was forwarded to the leader. It may be lost.
    Forwarded {
        /// The leader that it was forwarded to.
        leader: NodeId,
        /// The sequence number that identifies the proposal in [`Output::ProposalRejected`].
        number: u64,
    },
}

/// The reason that a proposal was rejected. It was not appended to any log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// A leadership transfer is in progress.
    #[error("a leadership transfer is in progress")]
    Transferring,
    /// [`Config::max_uncommitted_bytes`] is reached.
    #[error("the limit on uncommitted bytes is reached")]
    TooMuchUncommitted,
    /// The payload starts with the prefix reserved for membership changes.
    #[error("the payload starts with the prefix reserved for membership changes")]
    Reserved,
}

/// The reason that a read was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No leader is known.
    #[error("no leader is known")]
    NoLeader,
    /// [`Config::max_pending_reads`] is reached.
    #[error("too many pending reads")]
    TooManyReads,
}

/// The result of sending a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotStatus {
    /// The follower received the snapshot.
    Finished,
    /// The snapshot could not be sent.
    Failed,
}

/// The Raft state machine. It is deterministic and `Clone`. See the crate documentation for what it leaves to the host.
///
/// *Inputs* (`handle_*`, `report_*`) report events, and *commands* (`propose`, `read`, `campaign`, ...) request
/// actions. Both take the monotonic time, which must not decrease between calls. After each such call, drain the
/// *outputs* in order with [`poll_output`](Raft::poll_output), and check [`timeout`](Raft::timeout) for when to call
/// [`handle_timeout`](Raft::handle_timeout). *Getters* do not change any state.
#[derive(Clone, Debug)]
pub struct Raft {
    pub(crate) config: Config,
    rng: ChaCha8Rng,
    /// A random id that distinguishes this start of the replica from all others.
    incarnation: u64,
    /// The number of proposals forwarded to leaders.
    forwarded: u64,
    /// The forwarded proposals that this leader has seen in its term.
    pub(crate) seen_proposals: SeenProposals,
    /// The configuration as of the last applied entry. `membership` is its non-joint part.
    pub(crate) configuration: Arc<Configuration>,
    pub(crate) membership: Arc<Membership>,
    /// Whether the configuration has changed since this node started.
    pub(crate) has_changed: bool,
    /// The index that must be applied before another membership change can start.
    pending_change: Index,
    /// Set while the replica has an empty log and is still bootstrapping or joining the group.
    joining: Option<Joining>,
    /// Whether the replica was notified of its removal. If so, it does not campaign until a leader contacts it.
    is_dismissed: bool,
    admissions: Vec<Admission>,
    /// Quiescence state, if quiescence is enabled.
    quiescence: Option<Quiescence>,
    /// Set if the replica catches up from its peers while it has no leader.
    catch_up: Option<CatchUp>,
    pub(crate) term: Term,
    vote: Option<NodeId>,
    pub(crate) role: Role,
    pub(crate) leader: Option<NodeId>,
    pub(crate) log: RaftLog,
    pub(crate) progress: Vec<Progress>,
    /// The voters that have replied in the current campaign, and whether each granted its vote.
    votes: BTreeMap<NodeId, bool>,
    /// The time at which the election timer was last reset, by a leader's message, a granted vote or a new campaign.
    pub(crate) contact: Nanos,
    /// The current randomized election timeout.
    randomized_timeout: Nanos,
    pub(crate) next_heartbeat: Nanos,
    /// The time until which this node does not vote, because a leader's lease may depend on it.
    promised_until: Nanos,
    pub(crate) transfer: Option<Transfer>,
    uncommitted_bytes: u64,
    pub(crate) reads: Reads,
    outputs: VecDeque<Output>,
    pub(crate) log_reads: VecDeque<LogRead>,
    /// The term most recently submitted to storage.
    persisted_term: Term,
    /// The vote most recently submitted to storage.
    persisted_vote: Option<NodeId>,
    /// The index of the last applied membership change. `persisted_change` is the last one that was submitted to
    /// storage as committed.
    applied_change: Index,
    persisted_change: Index,
    install: Option<SnapshotMeta>,
    after: Vec<Message>,
    next_persist: u64,
    inflight_persists: VecDeque<PersistMark>,
    reported: ReportedState,
}

/// A record of a write in flight. The term detects acknowledgements of entries that have since been replaced.
#[derive(Clone, Debug)]
struct PersistMark {
    id: u64,
    last: Option<EntryId>,
    own_vote: Option<OwnVote>,
}

/// A node's vote for itself, which counts once it is durable.
#[derive(Clone, Copy, Debug)]
struct OwnVote {
    term: Term,
    /// Whether it is a pre-vote.
    pre: bool,
}

/// The state as last reported in events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ReportedState {
    role: Role,
    term: Term,
    leader: Option<NodeId>,
    commit: Index,
}

impl Raft {
    /// Creates a replica from recovered state. It starts as a follower with no known leader.
    pub fn new(
        config: Config,
        recovered: Recovered,
        mut rng: ChaCha8Rng,
        now: Nanos,
    ) -> Result<Raft, ConfigError> {
        config.validate()?;
        let configuration = if recovered.snapshot.index == 0 {
            Configuration::from(&config.membership)
        } else {
            let snapshot = &recovered.snapshot;
            Configuration::join(&snapshot.membership, snapshot.joint.as_deref())
        };

        let HardState {
            mut term,
            mut vote,
            commit,
        } = recovered.hard_state;
        let commit = if planted!("change-forgotten") {
            0
        } else {
            commit.max(group::committed_by_changes(&recovered.entries))
        };
        let log = RaftLog::new(
            recovered.snapshot,
            recovered.entries,
            commit,
            recovered.applied,
        );
        // A snapshot can become durable before the term in which it was received. The node has cast no vote in that
        // term.
        if log.last_term() > term {
            term = log.last_term();
            vote = None;
        }

        let promised_until = if config.lease_reads {
            // The node may have acknowledged a leader's heartbeat just before it crashed.
            now.saturating_add(config.election_timeout)
        } else {
            0
        };
        let reported = ReportedState {
            role: Role::Follower,
            term,
            leader: None,
            commit: log.commit,
        };
        let mut raft = Raft {
            reads: Reads::default(),
            config,
            incarnation: rng.random(),
            rng,
            forwarded: 0,
            seen_proposals: SeenProposals::default(),
            membership: configuration.split().0,
            configuration: Arc::new(configuration),
            has_changed: false,
            pending_change: 0,
            joining: None,
            is_dismissed: false,
            admissions: Vec::new(),
            quiescence: None,
            catch_up: None,
            term,
            vote,
            role: Role::Follower,
            leader: None,
            log,
            progress: Vec::new(),
            votes: BTreeMap::new(),
            contact: now,
            randomized_timeout: 0,
            next_heartbeat: 0,
            promised_until,
            transfer: None,
            uncommitted_bytes: 0,
            outputs: VecDeque::new(),
            log_reads: VecDeque::new(),
            persisted_term: recovered.hard_state.term,
            persisted_vote: recovered.hard_state.vote,
            applied_change: 0,
            persisted_change: 0,
            install: None,
            after: Vec::new(),
            next_persist: 1,
            inflight_persists: VecDeque::new(),
            reported,
        };
        raft.reset_election_clock(now);
        raft.finish();
        Ok(raft)
    }

    // ---- Inputs ----

    /// Handles a message from a peer. Stale, duplicate and malformed messages are ignored.
    pub fn handle_message(&mut self, now: Nanos, message: Message) {
        let is_from_peer = message.to == self.config.id && message.from != self.config.id;
        // Catch-up messages have term 0, so they must bypass validation and the term rules of `step`.
        if is_from_peer && is_catch_up(&message) {
            self.handle_catch_up(now, message);
        } else if is_from_peer && is_well_formed(&message) {
            let from = message.from;
            let term = message.term;
            self.wake_for(now, &message);
            match message.body {
                Body::Ask { incarnation } => self.handle_join_query(now, from, term, incarnation),
                Body::AskResponse {
                    incarnation: DISMISSED,
                    ..
                } => self.handle_removal(),
                // A response to an earlier process is no evidence: the disk may have been lost again since then.
                Body::AskResponse { incarnation, .. } | Body::Admit { incarnation, .. }
                    if incarnation != self.incarnation => {}
                Body::AskResponse {
                    has_log,
                    is_member,
                    leader,
                    ..
                } => {
                    let response = JoinResponse {
                        from,
                        term,
                        has_log,
                        is_member,
                        leader,
                    };
                    self.handle_join_response(now, response);
                }
                Body::Admit { until, .. } => self.handle_admission(now, from, term, until),
                _ => {
                    // A blank replica may have forgotten a vote or an acknowledgement, so it must not give new ones.
                    if !self.is_blank() && !self.is_sole_voter_without(from) {
                        self.step(now, message);
                    }
                }
            }
            self.finish_joining(now);
        }
        self.finish();
    }

    /// Handles the expiry of [`timeout`](Raft::timeout). Calling it early has no effect.
    pub fn handle_timeout(&mut self, now: Nanos) {
        if self.is_resting() {
            return;
        }
        if self.role == Role::Leader {
            self.tick_leader(now);
        } else if self.joining.is_some() {
            self.query_peers(now);
        } else if now >= self.election_deadline() {
            if self.is_promotable() {
                // After the first timeout, an election usually brings a leader.
                let was_leaderless = self.leader.is_none();
                self.start_campaign(now, Campaign::Timeout);
                if was_leaderless {
                    self.find_source();
                }
            } else {
                // This node cannot campaign. Clear the leader so that requests are rejected, rather than forwarded to a
                // dead node, until the voters elect a new one.
                self.leader = None;
            }
        }
        self.finish();
    }

    /// Reports that the write with this id and all earlier writes are durable.
    pub fn handle_persisted(&mut self, now: Nanos, id: u64) {
        let mark = self
            .inflight_persists
            .pop_front()
            .expect("a write is in flight");
        assert_eq!(
            mark.id, id,
            "writes must complete in the order in which they were submitted"
        );
        if let Some(EntryId { index, term }) = mark.last {
            // Ignore the acknowledgement if an entry of another term has since replaced the one at this index (ABA).
            if self.log.matches(index, term) && index > self.log.stable {
                self.log.stable = index;
                self.acknowledge_own(now, index);
            }
        }
        // The write may have outlasted the campaign, and a vote counts only in the one that cast it.
        if let Some(OwnVote { term, pre }) = mark.own_vote
            && term == self.term
            && self.role == campaign_role(pre)
        {
            self.count_vote(now, self.config.id, true);
        }
        self.finish();
    }

    /// Reports that the state machine has applied all entries up to `index`. Has no effect if a snapshot has already
    /// passed that index.
    pub fn handle_applied(&mut self, now: Nanos, index: Index) {
        assert!(
            index <= self.log.applying,
            "the applied index must not exceed the last entry passed to the host: {index} > {}",
            self.log.applying
        );
        let before = self.log.applied;
        if index > before {
            self.log.applied = index;
            self.group_applied(now, before);
        }
        self.finish();
    }

    /// Reports that a snapshot of this replica's own state is durable.
    pub fn handle_snapshot_durable(&mut self, meta: SnapshotMeta) {
        assert!(
            meta.index <= self.log.applied,
            "a snapshot covers only applied entries: {} > {}",
            meta.index,
            self.log.applied
        );
        if meta.index > self.log.snapshot.index {
            self.log.snapshot = meta;
        }
    }

    /// Sets the snapshot to send to followers instead of the latest durable one. Index 0 means that none is available;
    /// [`Event::SnapshotRequested`] is then emitted when a follower needs one.
    pub fn send_other_snapshot(&mut self, meta: Option<SnapshotMeta>) {
        self.log.to_send = meta;
    }

    /// Reports that a snapshot has been received in full and is durable. The sender does not have to be the current
    /// leader.
    pub fn handle_snapshot_received(&mut self, meta: SnapshotMeta) {
        // A leader has every committed entry (section 5.4), and never replaces its own log.
        if self.role != Role::Leader {
            self.restore(meta);
        }
        self.finish();
    }

    /// Reports the result of sending a snapshot to `to`.
    pub fn report_snapshot(&mut self, _now: Nanos, to: NodeId, status: SnapshotStatus) {
        if self.role == Role::Leader
            && let Some(progress) = self.progress.iter_mut().find(|p| p.id == to)
            && matches!(progress.mode, Mode::Snapshot(_))
        {
            // Leave `Snapshot` first, or `become_probe` would resume after a snapshot that never arrived.
            if status == SnapshotStatus::Failed {
                progress.mode = Mode::Probe;
            }
            progress.become_probe();
            // The probe is sent after the follower's next append or heartbeat response.
            progress.paused = true;
        }
        self.finish();
    }

    /// Reports that `to` is unreachable. Pipelining stops until a probe succeeds.
    pub fn report_unreachable(&mut self, _now: Nanos, to: NodeId) {
        if self.role == Role::Leader
            && let Some(progress) = self.progress.iter_mut().find(|p| p.id == to)
            && progress.mode == Mode::Replicate
        {
            progress.become_probe();
        }
        self.finish();
    }

    /// Reports that part of a large message was received from `peer` or, on a leader, delivered to it. On a slow link,
    /// such a message can block all others for longer than an election timeout. Partial progress counts as contact, so a
    /// follower does not campaign and a leader does not step down.
    pub fn report_partial(&mut self, now: Nanos, peer: NodeId) {
        if self.role == Role::Follower && self.leader == Some(peer) {
            self.record_leader_contact(now, peer);
        } else if let Some(progress) = self.progress.iter_mut().find(|p| p.id == peer) {
            progress.is_receiving = true;
        }
        self.finish();
    }

    // ---- Commands ----

    /// Appends payloads as consecutive entries, or forwards them to the leader.
    pub fn propose(&mut self, now: Nanos, payloads: Vec<Bytes>) -> Result<Proposal, ProposeError> {
        self.wake(now);
        let result = self.take_proposal(now, payloads);
        self.finish();
        result
    }

    /// Requests an index at which a read is linearizable. On success, [`Output::ReadReady`] follows.
    pub fn read(&mut self, now: Nanos, context: u64) -> Result<(), ReadError> {
        self.wake(now);
        let result = match (self.role, self.leader) {
            (Role::Leader, _) => {
                let from = self.config.id;
                let incarnation = self.incarnation;
                self.take_read(
                    now,
                    Read {
                        from,
                        incarnation,
                        context,
                    },
                )
            }
            (_, Some(leader)) => {
                self.outputs.push_back(Output::Event(Event::ReadForwarded));
                let incarnation = self.incarnation;
                self.send(
                    leader,
                    Body::ReadIndex {
                        incarnation,
                        context,
                    },
                );
                Ok(())
            }
            _ => Err(ReadError::NoLeader),
        };
        self.finish();
        result
    }

    /// Transfers leadership to `to`. A follower forwards the request to the leader.
    pub fn transfer_leader(&mut self, now: Nanos, to: NodeId) {
        self.wake(now);
        match (self.role, self.leader) {
            (Role::Leader, _) => self.begin_transfer(now, to),
            (_, Some(leader)) => self.send(leader, Body::TransferLeader { to }),
            _ => {}
        }
        self.finish();
    }

    /// Campaigns immediately, unless another node may hold a lease that depends on this one.
    pub fn campaign(&mut self, now: Nanos) {
        self.wake(now);
        let is_sole_voter = self.configuration.is_alone(self.config.id);
        let is_bound = self.config.lease_reads && now < self.promised_until && !is_sole_voter;
        if self.role != Role::Leader && self.is_promotable() && !is_bound {
            self.start_campaign(now, Campaign::Timeout);
        }
        self.finish();
    }

    /// Expires the election timer, so that [`timeout`](Raft::timeout) is due immediately and the replica campaigns when
    /// it is handled. If another node may hold a lease that depends on this one, the timer is due when that has ended.
    pub fn campaign_soon(&mut self, now: Nanos) {
        self.contact = now;
        self.randomized_timeout = 0;
    }

    /// Makes a follower forget its current leader, so that it can vote for another node.
    pub fn forget_leader(&mut self, _now: Nanos) {
        if self.role == Role::Follower && !self.config.lease_reads {
            self.leader = None;
        }
        self.finish();
    }

    // ---- Outputs ----

    /// Returns the next output, or `None` if there are no more.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Returns when to call [`handle_timeout`](Raft::handle_timeout), or `None` if no timer is running.
    pub fn timeout(&self) -> Option<Nanos> {
        if self.is_resting() {
            return None;
        }
        if self.role == Role::Leader {
            let check = self.contact.saturating_add(self.config.election_timeout);
            let transfer = self
                .transfer
                .map_or(Nanos::MAX, |transfer| transfer.deadline);
            return Some(self.next_heartbeat.min(check).min(transfer));
        }
        if let Some(at) = self.next_query() {
            return Some(at);
        }
        (self.is_promotable() || self.leader.is_some()).then(|| self.election_deadline())
    }

    /// Returns when the election timer expires. A campaign includes this node's own vote, so it waits for any lease that
    /// may depend on the node. Only a sole voter knows that there is none.
    fn election_deadline(&self) -> Nanos {
        let deadline = self.contact.saturating_add(self.randomized_timeout);
        if deadline < self.promised_until && !self.configuration.is_alone(self.config.id) {
            return self.promised_until;
        }
        deadline
    }

    // ---- Roles ----

    pub(crate) fn is_promotable(&self) -> bool {
        let is_participating = self.joining.is_none() && !self.is_dismissed;
        is_participating && self.configuration.is_voter(self.config.id)
    }

    /// Restarts the timer with the same timeout, unless [`campaign_soon`](Raft::campaign_soon) has expired it. A replica that
    /// has since ceased to be a voter would otherwise forget its leader after every message.
    fn restart_election_timer(&mut self, now: Nanos) {
        if self.randomized_timeout == 0 {
            self.reset_election_clock(now);
        }
        self.contact = now;
    }

    fn reset_election_clock(&mut self, now: Nanos) {
        self.contact = now;
        let timeout = self.config.election_timeout;
        self.randomized_timeout = timeout + self.rng.random_range(0..timeout);
    }

    fn reset(&mut self, now: Nanos, term: Term) {
        assert!(term >= self.term, "the term must not decrease");
        // Stepping down within a term keeps the vote. Otherwise the node could elect a second leader in that term.
        if term != self.term {
            self.term = term;
            self.vote = None;
        }
        self.leader = None;
        if !(self.role == Role::Candidate && planted!("votes-kept")) {
            self.votes.clear();
        }
        self.progress.clear();
        self.transfer = None;
        self.uncommitted_bytes = 0;
        self.reads = Reads::default();
        self.admissions.clear();
        self.reset_election_clock(now);
    }

    pub(crate) fn become_follower(&mut self, now: Nanos, term: Term, leader: Option<NodeId>) {
        self.reset(now, term);
        self.role = Role::Follower;
        self.leader = leader;
    }

    fn become_leader(&mut self, now: Nanos) {
        assert_eq!(self.role, Role::Candidate);
        assert!(
            self.has_own_vote(),
            "a node leads only once its own vote is durable: term {}",
            self.term
        );
        self.reset(now, self.term);
        self.role = Role::Leader;
        self.leader = Some(self.config.id);
        self.seen_proposals = SeenProposals::default();
        let last = self.log.last_index();
        let stable = self.log.stable;
        // The log may contain an unapplied membership change from a previous leader.
        self.pending_change = last;
        let configuration = self.configuration.clone();
        for id in configuration.members() {
            let mut progress = Progress::new(
                id,
                !configuration.is_voter(id),
                last + 1,
                self.config.max_inflight_messages,
                self.config.max_inflight_bytes,
            );
            if id == self.config.id {
                progress.become_replicate();
                // The leader's own copy counts towards a quorum only as far as it is durable (dissertation, 10.2.1).
                progress.matched = stable;
                progress.next = last + 1;
                progress.active = true;
            }
            self.progress.push(progress);
        }
        self.next_heartbeat = now.saturating_add(self.config.heartbeat_interval);
        // Entries of earlier terms commit only through one of this term (section 5.4.2), and reads wait for that too.
        self.append(vec![Bytes::new()]);
        self.broadcast_append(now);
    }

    // ---- Sending ----

    pub(crate) fn send(&mut self, to: NodeId, body: Body) {
        self.outputs.push_back(Output::Send(Message {
            from: self.config.id,
            to,
            term: self.term,
            body,
        }));
    }

    /// Sends a message once the state that it reports is durable.
    fn send_when_durable(&mut self, to: NodeId, body: Body) {
        self.send_when_durable_in_term(to, self.term, body);
    }

    fn send_when_durable_in_term(&mut self, to: NodeId, term: Term, body: Body) {
        self.after.push(Message {
            from: self.config.id,
            to,
            term,
            body,
        });
    }

    pub(crate) fn transferee(&self) -> Option<NodeId> {
        self.transfer.map(|transfer| transfer.to)
    }

    pub(crate) fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }
}
