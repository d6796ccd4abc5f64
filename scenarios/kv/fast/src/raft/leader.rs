//! The specification of a leader: proposals, commitment, heartbeats, reads and leadership transfers.

use super::{flow::Follower, generator::is_change, model::Model};
use bytes::Bytes;
use holdfast_raft::{
    Body, Entry, Event, Index, Message, Mode, Nanos, NodeId, Output, Proposal, ProposeError,
    ReadError, Role,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A forwarded proposal that is this far behind the sender's latest counts as a duplicate.
pub(super) const PROPOSAL_WINDOW: u64 = 128;
/// The number of recent heartbeat rounds that can renew the lease.
const RECENT_ROUNDS: u64 = 64;

/// The node, incarnation and context of a read.
type Read = (NodeId, u64, u64);

/// The state that a leader has only during its term.
#[derive(Default)]
pub(super) struct Leadership {
    pub next_heartbeat: Nanos,
    /// The successor and the deadline.
    pub transfer: Option<(NodeId, Nanos)>,
    pub uncommitted: u64,
    /// The last index that may hold a membership change.
    pub last_change: Index,
    /// The incarnation of each member without a disk, and the index that must be committed without it.
    pub admissions: BTreeMap<NodeId, (u64, Index)>,
    /// The start of each heartbeat round, from round 1 on.
    pub rounds: Vec<Nanos>,
    confirmed: u64,
    lease_start: Option<Nanos>,
    has_ordered_campaign: bool,
    /// The pending reads, each with the first round that started after it.
    reads: VecDeque<(u64, Read)>,
    proposals: BTreeMap<(NodeId, u64), BTreeSet<u64>>,
}

impl Model {
    pub fn become_leader(&mut self) {
        self.enter(self.term, Role::Leader);
        self.leader = Some(self.config.id);
        self.leadership.next_heartbeat = self.now + self.config.heartbeat_interval;
        self.leadership.last_change = self.log.last();
        let follower = |id| (id, Follower::new(&self.config, self.log.last() + 1));
        self.followers = self.peers().into_iter().map(follower).collect();
        self.append(&[Bytes::new()]);
    }

    pub fn append(&mut self, payloads: &[Bytes]) {
        for payload in payloads.iter().cloned() {
            self.leadership.uncommitted += payload.len() as u64;
            let term = self.term;
            let index = self.log.last() + 1;
            self.log.put(Entry {
                term,
                index,
                payload,
            });
        }
        self.announce();
    }

    /// Requires an append to each follower that can take one.
    pub fn announce(&mut self) {
        for follower in self.followers.values_mut() {
            follower.require_append(self.log.last());
        }
    }

    pub fn propose(&mut self, payloads: &[Bytes]) -> Result<Proposal, ProposeError> {
        let bytes: u64 = payloads.iter().map(|payload| payload.len() as u64).sum();
        let used = self.leadership.uncommitted;
        match self.leader {
            _ if payloads.iter().any(is_change) => Err(ProposeError::Reserved),
            None => Err(ProposeError::NoLeader),
            Some(leader) if leader != self.config.id => {
                self.forwarded += 1;
                let incarnation = self.incarnation;
                let number = self.forwarded;
                let payloads = payloads.to_vec();
                self.send(
                    leader,
                    Body::Propose {
                        incarnation,
                        number,
                        payloads,
                    },
                );
                Ok(Proposal::Forwarded { leader, number })
            }
            _ if self.leadership.transfer.is_some() => Err(ProposeError::Transferring),
            // A proposal above the limit is accepted when it is the only one.
            _ if used > 0 && used + bytes > self.config.max_uncommitted_bytes => {
                Err(ProposeError::TooMuchUncommitted)
            }
            _ => {
                let term = self.term;
                let first_index = self.log.last() + 1;
                self.append(payloads);
                Ok(Proposal::Appended { term, first_index })
            }
        }
    }

    pub fn receive_as_leader(&mut self, message: &Message) {
        let from = message.from;
        let last = self.log.last();
        let rounds = self.leadership.rounds.len() as u64;
        match (&message.body, self.followers.get_mut(&from)) {
            (
                &Body::Propose {
                    incarnation,
                    number,
                    ref payloads,
                },
                _,
            ) => self.receive_proposal(from, incarnation, number, payloads),
            (
                &Body::ReadIndex {
                    incarnation,
                    context,
                },
                follower,
            ) => {
                let is_accepted =
                    follower.is_some() && self.accept_read((from, incarnation, context)).is_ok();
                if !is_accepted {
                    self.send(
                        from,
                        Body::ReadRefused {
                            incarnation,
                            context,
                        },
                    );
                }
            }
            (&Body::Appended { matched }, Some(follower)) if matched <= last => {
                let is_new = follower.acknowledge(matched, &self.log);
                if is_new {
                    self.commit_replicated();
                    self.order_campaign(from);
                }
            }
            (
                &Body::AppendRejected {
                    prev_index,
                    hint_index,
                    hint_term,
                },
                Some(follower),
            ) => {
                let hint = match hint_term {
                    0 => hint_index,
                    _ => self.log.highest_match(hint_index, hint_term),
                };
                let had = follower.matched;
                follower.reject(prev_index, hint, last);
                let node = from;
                let has = follower.matched;
                if has < had {
                    self.emit(Event::Forgot { node, had, has });
                }
            }
            (&Body::HeartbeatReply { round }, Some(follower)) => {
                follower.round = follower.round.max(round.min(rounds));
                follower.resume(round, last);
                self.confirm_round();
            }
            _ => {}
        }
    }

    fn receive_proposal(
        &mut self,
        from: NodeId,
        incarnation: u64,
        number: u64,
        payloads: &[Bytes],
    ) {
        let is_member = self.followers.contains_key(&from);
        let seen = self
            .leadership
            .proposals
            .entry((from, incarnation))
            .or_default();
        let is_recent = seen
            .last()
            .is_none_or(|item| number + PROPOSAL_WINDOW > *item);
        let commands = Vec::from_iter(payloads.iter().filter(|item| !is_change(item)).cloned());
        let is_due = seen.insert(number) && is_recent && !commands.is_empty();
        if is_due && !(is_member && self.propose(&commands).is_ok()) {
            self.send(
                from,
                Body::ProposalRefused {
                    incarnation,
                    number,
                },
            );
        }
    }

    /// Returns the highest value that a quorum has reached.
    fn quorum_value(&self, own: u64, value: fn(&Follower) -> u64) -> u64 {
        let of = |id| self.followers.get(&id).map_or(own, value);
        let values = self.followers.values().map(value).chain([own]);
        let reached = values.filter(|value| self.has_quorum(|id| of(id) >= *value));
        reached.max().unwrap_or(0)
    }

    /// Commits the last entry that is durable on a quorum, if it is of this term (section 5.4.2).
    pub fn commit_replicated(&mut self) {
        let index = self.quorum_value(self.log.stable, |peer| peer.matched);
        if index > self.log.commit && self.log.term(index) == self.term {
            self.log.commit = index;
            self.release_reads();
            self.announce();
        }
    }

    pub fn leader_deadline(&self) -> Nanos {
        let transfer = self.leadership.transfer.map_or(Nanos::MAX, |(_, end)| end);
        let quorum_check = self.timer.start + self.config.election_timeout;
        self.leadership
            .next_heartbeat
            .min(transfer)
            .min(quorum_check)
    }

    pub fn leader_timeout(&mut self) {
        if self.now >= self.timer.start + self.config.election_timeout {
            self.timer.start = self.now;
            if self.config.check_quorum {
                let events = self
                    .followers
                    .iter_mut()
                    .filter_map(|(id, peer)| peer.check_activity(*id));
                self.expected.extend(events.map(Output::Event));
                if !self.has_quorum(|id| self.followers.get(&id).is_none_or(|peer| !peer.is_silent))
                {
                    self.emit(Event::LostQuorum);
                    return self.enter(self.term, Role::Follower);
                }
            }
        }
        let transfer = &mut self.leadership.transfer;
        if transfer.take_if(|(_, end)| *end <= self.now).is_some() {
            self.auto_leave();
        }
        if self.leadership.next_heartbeat <= self.now {
            self.start_round();
        }
    }

    fn is_idle(&self) -> bool {
        let quiescence = &self.quiescence;
        let last = self.log.last();
        let has_work = self.log.applied < last
            || !self.leadership.reads.is_empty()
            || self.leadership.transfer.is_some()
            || !self.group.outgoing.is_empty();
        let mut responsive = self.followers.values().filter(|peer| !peer.is_silent);
        let is_quiet = quiescence
            .after
            .is_some_and(|after| self.now - quiescence.last_request >= after);
        is_quiet
            && !has_work
            && responsive.all(|peer| (peer.mode, peer.matched) == (Mode::Replicate, last))
    }

    fn start_round(&mut self) {
        self.leadership.next_heartbeat = self.now + self.config.heartbeat_interval;
        self.leadership.rounds.push(self.now);
        let round = self.leadership.rounds.len() as u64;
        let is_idle = self.is_idle();
        self.quiescence.round = self.quiescence.round.or(Some(round)).filter(|_| is_idle);
        let (last_term, last) = self.log.end();
        for to in self.peers() {
            let matched = self.followers[&to].matched;
            let commit = matched.min(self.log.commit);
            if is_idle && matched == last {
                self.send(
                    to,
                    Body::Rest {
                        last,
                        last_term,
                        round,
                    },
                );
            } else {
                self.send(to, Body::Heartbeat { commit, round });
            }
        }
        self.confirm_round();
    }

    fn confirm_round(&mut self) {
        let started = self.leadership.rounds.len() as u64;
        let round = self.quorum_value(started, |peer| peer.round);
        if round > self.leadership.confirmed {
            self.leadership.confirmed = round;
            if started - round < RECENT_ROUNDS {
                self.leadership.lease_start = Some(self.leadership.rounds[round as usize - 1]);
            }
        }
        self.release_reads();

        let have_agreed = |round| {
            self.followers
                .values()
                .all(|peer| peer.is_silent || peer.round >= round)
        };
        if self.quiescence.round.is_some_and(have_agreed) {
            self.quiesce();
        }
    }

    pub fn holds_lease(&self) -> bool {
        let leadership = &self.leadership;
        let drift = u64::from(self.config.max_clock_drift_ppm);
        let lease = self.config.election_timeout * (1_000_000 - drift) / (1_000_000 + drift);
        let is_void = leadership.has_ordered_campaign || leadership.transfer.is_some();
        self.config.lease_reads
            && !is_void
            && leadership
                .lease_start
                .is_some_and(|start| self.now < start + lease)
    }

    pub fn read(&mut self, context: u64) -> Result<(), ReadError> {
        let leader = self.leader.ok_or(ReadError::NoLeader)?;
        let incarnation = self.incarnation;
        if leader == self.config.id {
            return self.accept_read((leader, incarnation, context));
        }
        self.emit(Event::ReadForwarded);
        self.send(
            leader,
            Body::ReadIndex {
                incarnation,
                context,
            },
        );
        Ok(())
    }

    fn accept_read(&mut self, read: Read) -> Result<(), ReadError> {
        let pending = self.leadership.reads.len();
        if pending >= self.config.max_pending_reads {
            return Err(ReadError::TooManyReads);
        }
        if self.holds_lease() && self.log.term(self.log.commit) == self.term {
            self.emit(Event::LeaseRead);
            self.serve(read);
        } else {
            let round = self.leadership.rounds.len() as u64 + 1;
            self.leadership.reads.push_back((round, read));
            if pending == 0 {
                self.start_round();
            }
        }
        Ok(())
    }

    /// Serves the confirmed reads once the leader knows the commit index, and starts a round for the others (section 6.4
    /// of the dissertation).
    fn release_reads(&mut self) {
        if self.log.term(self.log.commit) != self.term {
            return;
        }
        let confirmed = self.leadership.confirmed;
        let mut reads = 0;
        while let Some((_, read)) = self
            .leadership
            .reads
            .pop_front_if(|entry| entry.0 <= confirmed)
        {
            self.serve(read);
            reads += 1;
        }
        if reads > 0 {
            self.emit(Event::QuorumRead { reads });
        }
        let started = self.leadership.rounds.len() as u64;
        if self
            .leadership
            .reads
            .front()
            .is_some_and(|entry| entry.0 > started)
        {
            self.start_round();
        }
    }

    fn serve(&mut self, (from, incarnation, context): Read) {
        let index = self.log.commit;
        if from == self.config.id {
            self.expected.push(Output::ReadReady { context, index });
        } else {
            self.send(
                from,
                Body::ReadIndexReply {
                    incarnation,
                    context,
                    index,
                },
            );
        }
    }

    pub fn request_transfer(&mut self, from: NodeId, to: NodeId) {
        let is_new = self
            .leadership
            .transfer
            .is_none_or(|transfer| transfer.0 != to)
            && self.is_voter(to);
        match (self.followers.get_mut(&to), self.leader) {
            (Some(follower), _) if is_new && self.role == Role::Leader => {
                if follower.matched < self.log.last() {
                    follower.require_append(self.log.last());
                }
                self.leadership.transfer = Some((to, self.now + self.config.election_timeout));
                self.emit(Event::Transfer { to });
                self.order_campaign(to);
            }
            (_, Some(leader)) if leader != self.config.id && leader != from => {
                self.send(leader, Body::TransferLeader { to });
            }
            _ => {}
        }
    }

    /// Orders a follower to campaign, if it is the successor and has all entries (section 3.10 of the dissertation).
    fn order_campaign(&mut self, to: NodeId) {
        let is_successor = self
            .leadership
            .transfer
            .is_some_and(|transfer| transfer.0 == to);
        if is_successor && self.followers[&to].matched == self.log.last() {
            self.leadership.has_ordered_campaign = true;
            self.send(to, Body::TimeoutNow);
        }
    }
}
