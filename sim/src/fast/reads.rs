//! A model of a leader's linearizable reads: its heartbeat rounds and its lease.
//!
//! A read that is released too early is stale only if another leader has been elected meanwhile, which is rare. The model
//! detects every such read, and also those that wait longer than they must.

use crate::check::Violation;
use holdfast_raft::{Body, Config, Event, Message, Nanos, NodeId, Raft};
use std::collections::VecDeque;

/// The number of recent rounds whose confirmation must renew the lease.
const RECENT_ROUNDS: usize = 32;

/// Observes one leader during one term.
#[derive(Clone, Debug)]
pub(super) struct ReadModel {
    /// The duration of a lease, if leases are enabled.
    lease: Option<Nanos>,
    max_pending: usize,
    /// The time at which each round was started, from round 1 on.
    rounds: Vec<Nanos>,
    /// The highest round that each node has acknowledged, indexed by node id.
    acknowledged: Vec<u64>,
    /// The highest round that a quorum has acknowledged.
    confirmed: u64,
    /// Whether that round was recent when it was confirmed.
    is_renewed: bool,
    /// Whether a follower has been ordered to campaign, which ends the lease for good.
    is_lease_void: bool,
    /// The round that each pending read needs.
    pending: VecDeque<u64>,
    /// Whether this step's read may be rejected.
    may_reject: bool,
    /// Whether the model knows all rounds. A sole member sends none, and a membership change alters their quorum.
    is_exact: bool,
}

impl ReadModel {
    pub fn new(config: &Config, raft: &Raft, nodes: u32) -> ReadModel {
        let drift = u128::from(config.max_clock_drift_ppm);
        let lease = u128::from(config.election_timeout) * (1_000_000 - drift) / (1_000_000 + drift);
        ReadModel {
            lease: (config.lease_reads && config.check_quorum).then_some(lease as Nanos),
            max_pending: config.max_pending_reads,
            rounds: Vec::new(),
            acknowledged: vec![0; nodes as usize + 1],
            confirmed: 0,
            is_renewed: false,
            is_lease_void: false,
            pending: VecDeque::new(),
            may_reject: false,
            is_exact: !raft.configuration().is_alone(raft.id()),
        }
    }

    /// Records a read that the leader has accepted from a local client, or received from `from`.
    pub fn read(&mut self, raft: &Raft, from: NodeId) {
        let is_member = raft.progress().iter().any(|peer| peer.id() == from);
        self.may_reject = !is_member || self.pending.len() >= self.max_pending;
        self.pending.push_back(self.rounds.len() as u64 + 1);
    }

    /// Returns whether the leader has room for another read, if that is known.
    pub fn has_room(&self) -> Option<bool> {
        self.is_exact
            .then_some(self.pending.len() < self.max_pending)
    }

    pub fn receive(&mut self, raft: &Raft, message: &Message) {
        match message.body {
            Body::ReadIndex { .. } => self.read(raft, message.from),
            Body::HeartbeatReply { round } if round > self.acknowledged[message.from as usize] => {
                self.acknowledged[message.from as usize] = round;
                self.confirm(raft);
            }
            _ => {}
        }
    }

    fn confirm(&mut self, raft: &Raft) {
        let started = self.rounds.len() as u64;
        let round_of = |id: &NodeId| {
            if *id == raft.id() {
                started
            } else {
                self.acknowledged[*id as usize].min(started)
            }
        };
        let majority_round = |voters: &[NodeId]| {
            let has_majority = |round: &u64| {
                voters.iter().filter(|id| round_of(id) >= *round).count() * 2 > voters.len()
            };
            voters.iter().map(round_of).filter(has_majority).max()
        };
        let halves = raft.configuration().halves().into_iter();
        let round = halves.filter_map(majority_round).min().unwrap_or(0);
        if round > self.confirmed {
            self.confirmed = round;
            self.is_renewed = started - round < RECENT_ROUNDS as u64;
        }
    }

    pub fn send(&mut self, now: Nanos, message: &Message) -> Result<(), Violation> {
        match message.body {
            Body::Heartbeat { round, .. } | Body::Rest { round, .. } => {
                self.rounds
                    .resize(self.rounds.len().max(round as usize), now);
            }
            Body::TimeoutNow => self.is_lease_void = true,
            Body::ReadRefused { .. } => {
                self.pending.pop_back();
                if !std::mem::take(&mut self.may_reject) {
                    return self.violation("protocol", "rejects a read although it has room");
                }
            }
            _ => {}
        }
        Ok(())
    }

    pub fn event(&mut self, now: Nanos, event: Event) -> Result<(), Violation> {
        match event {
            Event::GroupChanged | Event::Newcomer { .. } => self.is_exact = false,
            Event::LeaseRead if self.lease.is_none() => {
                let problem = "serves a lease read although leases are disabled";
                return Err(Violation::new("lease", problem));
            }
            Event::LeaseRead => {
                self.pending.pop_back();
                if !self.may_hold_lease(now) {
                    return self.violation("lease", "serves a read after its lease has ended");
                }
            }
            Event::QuorumRead { reads } => {
                let needed = self.pending.drain(..reads.min(self.pending.len())).max();
                if needed > Some(self.confirmed) {
                    let problem =
                        "serves a read before a quorum has acknowledged a later heartbeat";
                    return self.violation("read-recency", problem);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn may_hold_lease(&self, now: Nanos) -> bool {
        let start = (self.confirmed.checked_sub(1)).map(|round| self.rounds[round as usize]);
        let end = start.zip(self.lease).map(|(start, lease)| start + lease);
        !self.is_lease_void && end.is_some_and(|end| now < end)
    }

    /// Checks that no read waits needlessly, once all outputs of a step have been handled.
    pub fn finish_step(
        &mut self,
        now: Nanos,
        raft: &Raft,
        may_be_transferring: bool,
    ) -> Result<(), Violation> {
        if std::mem::take(&mut self.may_reject) {
            return self.violation("protocol", "accepts a read that it must reject");
        }
        let must_hold_lease = self.is_renewed && !may_be_transferring && self.may_hold_lease(now);
        if must_hold_lease && !raft.holds_lease(now) {
            return self.violation("protocol", "has no lease although a quorum has renewed it");
        }

        // Until it has committed an entry of its term, a leader does not know the commit index.
        match self.pending.front() {
            Some(_) if raft.term_at(raft.commit()) != Some(raft.term()) => Ok(()),
            Some(round) if *round <= self.confirmed => {
                self.violation("protocol", "holds back a read that a quorum has confirmed")
            }
            Some(round) if *round > self.rounds.len() as u64 => {
                self.violation("protocol", "starts no heartbeat round for a pending read")
            }
            _ => Ok(()),
        }
    }

    fn violation(&self, property: &'static str, problem: &str) -> Result<(), Violation> {
        if self.is_exact {
            Err(Violation::new(property, problem))
        } else {
            Ok(())
        }
    }
}
