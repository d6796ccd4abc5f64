use crate::{Nanos, NodeId};
use std::collections::VecDeque;

/// Maximum number of heartbeat rounds whose send time is kept. Older unacknowledged rounds cannot renew the lease.
const MAX_ROUNDS: usize = 64;

/// A pending read, identified by the requesting node and its read id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub from: NodeId,
    pub incarnation: u64,
    pub context: u64,
}

/// Reads waiting for a quorum to confirm this node's leadership (ReadIndex, Ongaro's dissertation §6.4), and the lease
/// derived from confirmed heartbeat rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// The last round that was sent.
    round: u64,
    /// The last round that a quorum acknowledged.
    confirmed: u64,
    /// The unconfirmed rounds.
    sent: VecDeque<SentRound>,
    lease_start: Option<Nanos>,
    lease_void: bool,
    waiting: VecDeque<WaitingRead>,
}

#[derive(Clone, Copy, Debug)]
struct SentRound {
    round: u64,
    at: Nanos,
}

#[derive(Clone, Copy, Debug)]
struct WaitingRead {
    /// The round that must confirm the read.
    round: u64,
    read: Read,
}

impl Reads {
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn round(&self) -> u64 {
        self.round
    }

    pub fn begin_round(&mut self, now: Nanos) -> u64 {
        self.round += 1;
        if self.sent.len() == MAX_ROUNDS {
            self.sent.pop_front();
        }
        self.sent.push_back(SentRound {
            round: self.round,
            at: now,
        });
        self.round
    }

    /// Adds a read. Returns whether a new round should be started, which is the case if no other read is pending.
    pub fn add(&mut self, read: Read) -> bool {
        let idle = self.waiting.is_empty();
        // A round in flight was sent before this read began, so only the next round can confirm it.
        let round = self.round + 1;
        self.waiting.push_back(WaitingRead { round, read });
        idle
    }

    /// Makes all reads wait for the first read's round. Used only by a planted bug.
    pub fn join_first_round(&mut self) {
        let first = self.waiting.front().map_or(0, |waiting| waiting.round);
        for waiting in &mut self.waiting {
            waiting.round = first;
        }
    }

    /// Returns whether the oldest pending read is waiting for a round that has not been started.
    pub fn wants_round(&self) -> bool {
        self.waiting
            .front()
            .is_some_and(|waiting| waiting.round > self.round)
    }

    /// Records that a quorum has acknowledged `round`.
    pub fn confirm(&mut self, round: u64) {
        let round = round.min(self.round);
        if round <= self.confirmed {
            return;
        }
        self.confirmed = round;
        while let Some(sent) = self.sent.pop_front_if(|sent| sent.round <= round) {
            // The lease starts when the round was sent, because no voter's promise can have begun earlier. Only this
            // round is known to have reached a quorum.
            if sent.round == round {
                self.lease_start = Some(sent.at);
            }
        }
    }

    pub fn take_confirmed(&mut self) -> Vec<Read> {
        let mut ready = Vec::new();
        while let Some(waiting) = self
            .waiting
            .pop_front_if(|waiting| waiting.round <= self.confirmed)
        {
            ready.push(waiting.read);
        }
        ready
    }

    pub fn lease_start(&self) -> Option<Nanos> {
        if self.lease_void {
            return None;
        }
        self.lease_start
    }

    /// Voids the lease for the rest of this term.
    pub fn void_lease(&mut self) {
        self.lease_void = true;
    }
}
