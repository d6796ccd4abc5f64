//! Generates the settings, the recovered state and the inputs of one core.

use super::{group, leader::PROPOSAL_WINDOW, model::Model};
use bytes::Bytes;
use holdfast_raft::{
    Body, Change, Config, Configuration, Entry, GroupChange, Index, LogRead, Membership, Message,
    Mode, Nanos, NodeId, Raft, Recovered, Role, SnapshotMeta, SnapshotStatus, Term, Transition,
};
use holdfast_sim::draw::{Domain, SeededRng};

/// The first [`Domain::Workload`] entity of the episodes' RNG streams.
const ENTITY: u64 = 1 << 45;
pub(super) const MAX_NODE: NodeId = 11;
/// The mean number of steps for which the same few kinds of input dominate.
const PHASE_STEPS: f64 = 30.0;

/// A call of the core.
#[derive(Clone, Debug)]
pub(super) enum Input {
    Message(Message),
    /// A message that no correct peer sends to this node.
    Malformed(Message),
    Timeout,
    Persisted(u64),
    Applied(Index),
    KeepCommit,
    Propose(Vec<Bytes>),
    Read(u64),
    Change(Vec<Change>, Transition),
    Transfer(NodeId),
    Campaign,
    CampaignSoon,
    ForgetLeader,
    Unreachable(NodeId),
    Partial(NodeId),
    SnapshotSent(NodeId, SnapshotStatus),
    SnapshotReceived(SnapshotMeta),
    SnapshotTaken(SnapshotMeta),
    SnapshotOffered(Option<SnapshotMeta>),
    Compact(Index),
    Evict(Index),
    LogRead(LogRead, Vec<Entry>),
    RestAfter(Nanos),
    QueryPeersFirst(Vec<NodeId>, bool),
    ClusterMembers(Vec<NodeId>),
}

/// A family of inputs.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Timeout,
    Disk,
    Compaction,
    Proposal,
    Read,
    Change,
    Command,
    Report,
    Replication,
    Election,
    Ballot,
    Acknowledgement,
    Rejection,
    HeartbeatReply,
    Forwarding,
    Joining,
}

/// The kinds of input that keep a node in its role busy. Any other kind is rare.
fn usual_kinds(model: &Model) -> &'static [Kind] {
    use Kind::*;
    match model.role {
        Role::Leader => &[
            Acknowledgement,
            Acknowledgement,
            HeartbeatReply,
            Timeout,
            Disk,
            Proposal,
            Rejection,
            Compaction,
            Read,
            Change,
            Report,
            Forwarding,
            Joining,
            Command,
        ],
        _ if model.joining.is_some() => &[Joining, Joining, Timeout, Replication],
        Role::Follower => &[
            Replication,
            Replication,
            Timeout,
            Timeout,
            Disk,
            Election,
            Compaction,
        ],
        Role::PreCandidate | Role::Candidate => {
            &[Ballot, Ballot, Ballot, Ballot, Disk, Disk, Election]
        }
    }
}

/// Returns whether a generated payload is a membership change.
pub(super) fn is_change(payload: &Bytes) -> bool {
    payload.first() == Some(&0)
}

pub(super) struct Generator {
    rng: SeededRng,
    pub now: Nanos,
    /// The ids up to this one are mostly members, and the next one mostly is not.
    nodes: NodeId,
    own: NodeId,
    /// The positions in [`usual_kinds`] that dominate this phase.
    favorites: [usize; 4],
    /// The peer that dominates this phase, if any.
    partner: Option<NodeId>,
    /// Whether the log is compacted soon after it is applied.
    compacts: bool,
}

impl Generator {
    pub fn new(seed: u64, episode: u32) -> Generator {
        let mut rng = SeededRng::new(seed, Domain::Workload, ENTITY + u64::from(episode));
        let nodes = *rng.pick(&[1, 2, 2, 3, 3, 3, 3, 4, 5, MAX_NODE - 1]);
        let own = rng.range(1, nodes + 1);
        Generator {
            compacts: rng.chance(0.5),
            rng,
            now: 100,
            nodes,
            own,
            favorites: [0, 2, 3, 4],
            partner: None,
        }
    }

    /// Returns one of the values, or a neighbor of it.
    fn near(&mut self, values: &[u64]) -> u64 {
        let value = *self.rng.pick(values);
        value.saturating_add_signed(*self.rng.pick(&[0, 0, 0, 0, 0, 0, -1, -1, 1, -2]))
    }

    fn node(&mut self) -> NodeId {
        let outsiders = u64::from(self.rng.chance(0.3));
        self.rng.range(1, self.nodes + outsiders + 1)
    }

    fn peer(&mut self) -> NodeId {
        let partner = self.partner.filter(|_| self.rng.chance(0.9));
        match partner.unwrap_or_else(|| self.node()) {
            id if id == self.own => self.peer(),
            id => id,
        }
    }

    fn some_nodes(&mut self) -> Vec<NodeId> {
        (1..=self.nodes + 1)
            .filter(|_| self.rng.chance(0.6))
            .collect()
    }

    fn membership(&mut self) -> Membership {
        let (mut voters, mut learners): (Vec<_>, Vec<_>) =
            (1..=self.nodes).partition(|_| self.rng.chance(0.9));
        if voters.is_empty() {
            voters.push(learners.remove(0));
        }
        Membership { voters, learners }
    }

    fn changes(&mut self) -> (Vec<Change>, Transition) {
        let count = *self.rng.pick(&[0, 0, 1, 1, 2, 3, 4]);
        let kinds = [
            Change::Voter,
            Change::Voter,
            Change::Learner,
            Change::Remove,
        ];
        let changes = (0..count)
            .map(|_| self.rng.pick(&kinds)(self.rng.range(0, self.nodes + 2)))
            .collect();
        (
            changes,
            *self
                .rng
                .pick(&[Transition::Auto, Transition::Auto, Transition::Explicit]),
        )
    }

    fn group(&mut self) -> Configuration {
        let group = Configuration::from(&self.membership());
        let (changes, transition) = self.changes();
        group::changed(&group, &changes, transition).unwrap_or(group)
    }

    fn payload(&mut self) -> Bytes {
        if self.rng.chance(0.95) {
            return Bytes::from_static(&b"cmd"[..self.rng.range(0, 4) as usize]);
        }
        let changes = Vec::new();
        let configuration = self.group();
        let context = Bytes::new();
        GroupChange {
            changes,
            configuration,
            context,
        }
        .encode()
    }

    fn payloads(&mut self) -> Vec<Bytes> {
        match self.rng.range(0, 12) {
            // Enough for more appends than the smallest window.
            0 => vec![Bytes::from_static(b"cmd"); 24],
            count => (0..=count / 5).map(|_| self.payload()).collect(),
        }
    }

    fn snapshot(&mut self, index: Index, term: Term) -> SnapshotMeta {
        let (membership, joint) = self.group().split();
        SnapshotMeta {
            index,
            term,
            membership,
            joint,
        }
    }

    pub fn config(&mut self) -> Config {
        let membership = self.membership();
        let rng = &mut self.rng;
        let election_timeout = rng.range(2, 24);
        let check_quorum = rng.chance(0.7);
        Config {
            id: self.own,
            membership,
            election_timeout,
            heartbeat_interval: rng.magnitude(1, election_timeout - 1),
            max_inflight_messages: *rng.pick(&[1, 2, 3, 9, 12, 20]),
            max_inflight_bytes: *rng.pick(&[0, 0, 3, 6, 1_000]),
            max_append_bytes: *rng.pick(&[1, 1, 3, 5, 100]),
            max_uncommitted_bytes: *rng.pick(&[2, 6, 80, 200]),
            max_apply_bytes: *rng.pick(&[1, 4, 100]),
            max_pending_reads: *rng.pick(&[1, 3, 10]),
            pre_vote: rng.chance(0.5),
            check_quorum,
            lease_reads: check_quorum && rng.chance(0.5),
            max_clock_drift_ppm: *rng.pick(&[0, 0, 200_000, 999_999]),
            mutant: None,
        }
    }

    /// Returns settings that break exactly one rule.
    pub fn invalid_config(&mut self, valid: &Config) -> Config {
        let mut config = valid.clone();
        let Membership { voters, learners } = &mut config.membership;
        match self.rng.range(0, 10) {
            0 => config.id = 0,
            1 => voters.insert(0, 0),
            2 => voters.insert(0, voters[0]),
            3 => learners.extend([MAX_NODE + 1, MAX_NODE]),
            4 => *learners = vec![voters[0]],
            5 => config.heartbeat_interval = 0,
            6 => config.heartbeat_interval = config.election_timeout,
            7 => config.max_inflight_messages = 0,
            8 => (config.lease_reads, config.check_quorum) = (true, false),
            _ => config.max_clock_drift_ppm = 1_000_000,
        }
        config
    }

    pub fn recovered(&mut self) -> Recovered {
        let mut recovered = Recovered::default();
        let mut term = 0;
        let last = *self.rng.pick(&[0, 0, 0, 1, 3, 6, 12]);
        let covered = self.rng.range(0, last + 1) * self.rng.range(0, 2);
        for index in 1..=last {
            term += u64::from(term == 0 || self.rng.chance(0.3));
            if index == covered {
                recovered.snapshot = self.snapshot(index, term);
            }
            let payload = self.payload();
            recovered.entries.push(Entry {
                term,
                index,
                payload,
            });
        }
        // The stored log may begin before the end of the snapshot.
        recovered
            .entries
            .drain(..self.near(&[covered]).min(covered) as usize);
        recovered.applied = self.near(&[covered]).clamp(covered, last);
        let state = &mut recovered.hard_state;
        (state.term, state.commit) = (self.near(&[term]), self.near(&[0, last / 2, last]));
        state.vote = (state.term > 0 && self.rng.chance(0.5)).then(|| self.node());
        recovered
    }

    /// Returns the calls that directly follow a start.
    pub fn options(&mut self) -> Vec<Input> {
        let query_first = Input::QueryPeersFirst(self.some_nodes(), self.rng.chance(0.2));
        let options = [query_first, Input::RestAfter(self.rng.range(0, 4))];
        options
            .into_iter()
            .filter(|_| self.rng.chance(0.6))
            .collect()
    }

    pub fn input(&mut self, model: &Model, raft: &Raft) -> Input {
        if self.rng.chance(1.0 / PHASE_STEPS) {
            self.favorites = self
                .favorites
                .map(|_| self.rng.magnitude(1, 30) as usize - 1);
            self.partner = None;
            self.partner = self.rng.chance(0.5).then(|| self.peer());
        }
        self.now += u64::from(self.rng.chance(0.2));
        let usual = usual_kinds(model);
        let log = &model.log;
        let mut followers = model.followers.iter();
        let lagging = followers.find(|(_, peer)| matches!(peer.mode, Mode::Snapshot(_)));
        let kind = match self
            .rng
            .range(0, if model.quiescence.is_resting { 4 } else { 32 })
        {
            0 => *self.rng.pick(&[
                Kind::Replication,
                Kind::Election,
                Kind::Ballot,
                Kind::Command,
                Kind::Joining,
            ]),
            1 => *self.rng.pick(&[
                Kind::Forwarding,
                Kind::Report,
                Kind::Proposal,
                Kind::Read,
                Kind::Change,
                Kind::Acknowledgement,
            ]),
            2..9 => *self.rng.pick(usual),
            9..13 if !log.writes.is_empty() || log.applied < log.applying => Kind::Disk,
            13..16 if log.evicted < log.applied && self.compacts => Kind::Compaction,
            16..20 if lagging.is_some() => {
                self.partner = lagging.map(|(id, _)| *id);
                *self.rng.pick(&[Kind::Report, Kind::Acknowledgement])
            }
            _ => usual[self.rng.pick(&self.favorites) % usual.len()],
        };
        match kind {
            Kind::Timeout => {
                self.now = self.now.max(self.near(&[raft.timeout().unwrap_or(0)]));
                Input::Timeout
            }
            Kind::Disk => self.completion(model),
            Kind::Compaction => self.compaction(model),
            Kind::Proposal => Input::Propose(self.payloads()),
            Kind::Read => Input::Read(self.rng.bits() % 100),
            Kind::Change => {
                let (changes, transition) = self.changes();
                Input::Change(changes, transition)
            }
            Kind::Command | Kind::Report => self.command(kind, model),
            _ => self.message(kind, model),
        }
    }

    fn completion(&mut self, model: &Model) -> Input {
        let log = &model.log;
        if let Some(read) = model.log_reads.first().filter(|_| self.rng.chance(0.5)) {
            let mut entries = log
                .batch(read.first - 1, read.last, read.max_bytes)
                .to_vec();
            match self.rng.range(0, 16) {
                0 => entries.clear(),
                1 => entries[0].term += 1,
                2 => entries[0].index += 1,
                _ => {}
            }
            return Input::LogRead(*read, entries);
        }
        match log.writes.front() {
            Some(write) if log.applied == log.applying || self.rng.chance(0.6) => {
                Input::Persisted(write.id)
            }
            _ => Input::Applied(self.near(&[log.applying]).min(log.applying)),
        }
    }

    fn compaction(&mut self, model: &Model) -> Input {
        let log = &model.log;
        let index = self
            .near(&[log.applied, log.applied, log.evicted])
            .min(log.applied);
        match self.rng.range(0, 12) {
            0..8 if log.snapshot.index < log.applied || self.rng.chance(0.1) => {
                Input::SnapshotTaken(self.snapshot(index, log.term(index)))
            }
            0..4 => Input::Evict(index),
            4..9 => Input::Compact(index),
            9 => Input::SnapshotOffered(
                self.rng
                    .chance(0.5)
                    .then(|| self.snapshot(index, log.term(index))),
            ),
            _ => self.completion(model),
        }
    }

    fn command(&mut self, kind: Kind, model: &Model) -> Input {
        match (kind, self.rng.range(0, 8)) {
            (Kind::Report, 0 | 1) => Input::Unreachable(self.peer()),
            (Kind::Report, 2 | 3) => Input::Partial(self.peer()),
            (Kind::Report, 4 | 5) => Input::SnapshotSent(self.peer(), SnapshotStatus::Failed),
            (Kind::Report, _) => Input::SnapshotSent(self.peer(), SnapshotStatus::Finished),
            (_, 0) => Input::KeepCommit,
            (_, 1 | 2) => Input::Campaign,
            (_, 3) => Input::CampaignSoon,
            (_, 4) if model.role != Role::Leader || self.rng.chance(0.2) => Input::ForgetLeader,
            _ => Input::Transfer(self.node()),
        }
    }

    fn message(&mut self, kind: Kind, model: &Model) -> Input {
        let own = model.term;
        let newer = if model.role == Role::Leader {
            0.005
        } else {
            0.1
        };
        let mut term = match kind {
            Kind::Election => self.near(&[own, own + 1, own + 1]),
            _ if self.rng.chance(newer) => own + 1,
            _ => own.saturating_sub(u64::from(self.rng.chance(0.05))),
        }
        .max(1);
        let mut from = self.peer();
        let body = match kind {
            Kind::Replication => {
                // A term has only one leader.
                from = model
                    .leader
                    .filter(|id| term == own && *id != self.own)
                    .unwrap_or(from);
                self.replication(model, term)
            }
            Kind::Joining if model.joining.is_some() && self.rng.chance(0.15) => {
                return Input::ClusterMembers(self.some_nodes());
            }
            Kind::Joining => self.joining(model),
            Kind::Forwarding => self.forwarding(model),
            _ => self.response(kind, model, from),
        };
        match &body {
            Body::VoteReply {
                pre: true,
                granted: true,
            } => term += 1,
            Body::Ask { .. } | Body::Answer { .. } if self.rng.chance(0.7) => term = 0,
            // A candidate that installs a snapshot may win without being a member, which the specification leaves open.
            Body::Snapshot { meta }
                if model.leader.is_some() && term == own && self.rng.chance(0.4) =>
            {
                return Input::SnapshotReceived(meta.clone());
            }
            _ => {}
        }
        let message = Message {
            from,
            to: self.own,
            term,
            body,
        };
        if self.rng.chance(if kind == Kind::Replication {
            0.08
        } else {
            0.01
        }) {
            Input::Malformed(self.corrupt(message))
        } else {
            Input::Message(message)
        }
    }

    fn corrupt(&mut self, mut message: Message) -> Message {
        match (&mut message.body, self.rng.range(0, 6)) {
            (Body::Append { entries, .. }, 0) if !entries.is_empty() => entries[0].index += 1,
            (Body::Append { entries, .. }, 1) if !entries.is_empty() => {
                entries[0].term = message.term + 1
            }
            (
                Body::Append {
                    entries, prev_term, ..
                },
                2,
            ) if !entries.is_empty() => *prev_term = entries[0].term + 1,
            (Body::Snapshot { meta }, 0 | 1) => meta.index = 0,
            (Body::Snapshot { meta }, 2) => meta.term = message.term + 1,
            (_, 3) => message.from = *self.rng.pick(&[0, self.own]),
            (Body::Ask { .. } | Body::Answer { .. }, _) | (_, 4) => message.to += 1,
            _ => message.term = 0,
        }
        message
    }

    /// Returns a position near the interesting ones of the log, mostly with the term that the log has there.
    fn position(&mut self, model: &Model, max_term: Term) -> (Index, Term) {
        let log = &model.log;
        let index = self.near(&[
            log.last(),
            log.last(),
            log.last(),
            log.stable,
            log.commit,
            log.evicted,
        ]);
        let term = log.term(index.min(log.last()));
        let term = if self.rng.chance(0.3) {
            self.near(&[term, max_term])
        } else {
            term
        };
        (index, term.min(max_term))
    }

    fn replication(&mut self, model: &Model, term: Term) -> Body {
        let (last, last_term) = self.position(model, term);
        let commit = self.near(&[0, model.log.commit, last + 1]);
        let round = self.rng.range(0, 9);
        match self.rng.range(0, 16) {
            0 | 1 => return Body::Heartbeat { commit, round },
            2..5 => {
                return Body::Rest {
                    last,
                    last_term,
                    round,
                };
            }
            5 | 6 => {
                return Body::Snapshot {
                    meta: self.snapshot(last.max(1), last_term.max(1)),
                };
            }
            7 => return Body::TimeoutNow,
            _ => {}
        }
        let mut entries = Vec::new();
        let mut min_term = last_term.max(1);
        for index in (last + 1..).take(self.rng.range(0, 5) as usize) {
            let entry = match model.log.entries.get(index as usize) {
                Some(own) if (min_term..=term).contains(&own.term) && self.rng.chance(0.7) => {
                    own.clone()
                }
                _ => Entry {
                    term: *self.rng.pick(&[min_term, term]),
                    index,
                    payload: self.payload(),
                },
            };
            min_term = entry.term;
            entries.push(entry);
        }
        Body::Append {
            prev_index: last,
            prev_term: last_term,
            commit,
            entries,
        }
    }

    fn response(&mut self, kind: Kind, model: &Model, from: NodeId) -> Body {
        let last = model.log.last();
        let rounds = model.leadership.rounds.len() as u64;
        let follower = model.followers.get(&from);
        let (matched, sent) = follower.map_or((0, 0), |peer| (peer.matched, peer.next - 1));
        match kind {
            Kind::Election => {
                let (last_index, last_term) = self.position(model, model.term + 1);
                let pre = self.rng.chance(0.5);
                let transfer = self.rng.chance(0.2);
                Body::Vote {
                    last_index,
                    last_term,
                    pre,
                    transfer,
                }
            }
            Kind::Ballot => Body::VoteReply {
                pre: (model.role == Role::PreCandidate) == self.rng.chance(0.9),
                granted: self.rng.chance(0.85),
            },
            Kind::Acknowledgement => Body::Appended {
                matched: self.near(&[matched, matched + 1, sent, sent, last]),
            },
            Kind::Rejection => {
                let prev_index = self.near(&[sent, sent, sent, matched]);
                let hint_index = self.near(&[prev_index, prev_index / 2, matched, 0]);
                let hint_term = self.near(&[model.log.term(hint_index.min(last))]);
                Body::AppendRejected {
                    prev_index,
                    hint_index,
                    hint_term,
                }
            }
            _ => Body::HeartbeatReply {
                round: self.near(&[rounds]),
            },
        }
    }

    fn forwarding(&mut self, model: &Model) -> Body {
        let incarnation = model.incarnation ^ u64::from(self.rng.chance(0.2));
        let number = self.near(&[1, 2, PROPOSAL_WINDOW + 1, 2 * PROPOSAL_WINDOW + 1]);
        let context = number;
        let index = model.log.commit;
        match self.rng.range(0, 7) + if model.role == Role::Leader { 3 } else { 0 } {
            0 | 1 => Body::ReadIndexReply {
                incarnation,
                context,
                index,
            },
            2 => Body::ReadRefused {
                incarnation,
                context,
            },
            3 => Body::ProposalRefused {
                incarnation,
                number,
            },
            4 => Body::TransferLeader { to: self.node() },
            5 => Body::ReadIndex {
                incarnation,
                context,
            },
            _ => Body::Propose {
                incarnation,
                number,
                payloads: self.payloads(),
            },
        }
    }

    fn joining(&mut self, model: &Model) -> Body {
        let incarnation = model.incarnation ^ u64::from(self.rng.chance(0.15));
        match (self.rng.range(0, 10), &model.joining) {
            (0, _) => Body::Admit {
                incarnation,
                until: self.rng.range(0, 4),
            },
            (1, _) | (3.., None) => Body::Ask { incarnation },
            (choice, _) => Body::Answer {
                incarnation: if choice == 2 && self.rng.chance(0.5) {
                    0
                } else {
                    incarnation
                },
                has_log: self.rng.chance(0.2),
                is_member: self.rng.chance(0.7),
                leader: self
                    .rng
                    .chance(0.3)
                    .then(|| self.rng.range(1, MAX_NODE + 1)),
            },
        }
    }
}
