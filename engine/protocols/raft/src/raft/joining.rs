//! Replicas without a log: a new cluster's, and those that have lost their disks.
//!
//! Whoever has lost its disk has forgotten what it voted and acknowledged, and a new member has nothing to forget: from
//! inside they look alike. So a replica without a log *asks* before it campaigns, and one that knows of no term either
//! takes no part at all until one of these is so:
//!
//! - Every other voter says that it has no log, and nobody else that is asked has one. Then nothing was ever committed, and the
//!   group begins.
//! - The leader admits it. Before it does, it commits an entry without this replica's help: all that was committed is then
//!   with a majority of others. The admitted replica takes its vote of that term for given away, to the leader.

use super::{Raft, Role};
use crate::{Body, Event, Index, Mutant, Nanos, NodeId, Output, Term};
use bytes::Bytes;
use holdfast_planted::planted;

/// Why a replica does not take part yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Waiting {
    /// Those that have not answered yet, in ascending order.
    pub silent: Vec<NodeId>,
    /// Whether another replica has a log. Then the leader must admit this one.
    pub has_log: bool,
    /// Whether a replica with a log does not count this one as a member.
    pub is_stranger: bool,
    /// The leader, according to the others.
    pub leader: Option<NodeId>,
}

/// The incarnation in an answer to a candidate that was removed.
pub(super) const DISMISSED: u64 = 0;

/// The answers that a replica without a log has received.
#[derive(Clone, Debug, Default)]
pub(super) struct Newcomer {
    next_ask: Nanos,
    /// Replicas that are asked beside the members that it knows.
    others: Vec<NodeId>,
    /// The group exists already, so this replica never begins it.
    has_begun: bool,
    /// Up to here it must have the log before it campaigns. Before that it may believe in a group that was left long ago.
    until: Index,
    answers: Vec<Answer>,
}

/// One replica's answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub from: NodeId,
    pub term: Term,
    pub has_log: bool,
    pub is_member: bool,
    pub leader: Option<NodeId>,
}

/// A replica that knows nothing, and what its leader waits for before it admits it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Admission {
    node: NodeId,
    incarnation: u64,
    barrier: Index,
}

impl Raft {
    /// Has a replica that finds no log ask the others before it campaigns, and take no part at all if it finds no term
    /// either. To be called at once after [`new`](Raft::new). Without it the replica takes part at once, which is right
    /// only where no replica ever loses its disk.
    pub fn ask_first(&mut self, now: Nanos) {
        self.ask_others_first(now, Vec::new(), false);
    }

    /// The same where the group may have other members by now than this replica was told. It asks `others`, too. If the group
    /// `has_begun`, it does not begin it again, even if it was its only founder.
    pub fn ask_others_first(&mut self, now: Nanos, others: Vec<NodeId>, has_begun: bool) {
        let is_alone = self.configuration.is_alone(self.config.id) && !has_begun;
        if self.log.last_index() == 0 && !is_alone && !planted!(self.config.mutant, EmptyDiskVotes)
        {
            self.newcomer = Some(Newcomer {
                next_ask: now,
                others,
                has_begun,
                until: 0,
                answers: Vec::new(),
            });
        }
    }

    /// Why it does not take part yet; `None`: it does.
    pub fn waiting(&self) -> Option<Waiting> {
        let newcomer = self.newcomer.as_ref()?;
        let mut silent = self.configuration.members();
        silent.retain(|id| {
            *id != self.config.id && !newcomer.answers.iter().any(|answer| answer.from == *id)
        });
        let with_log = newcomer.answers.iter().filter(|answer| answer.has_log);
        Some(Waiting {
            silent,
            has_log: with_log.clone().count() > 0,
            is_stranger: with_log.clone().any(|answer| !answer.is_member),
            leader: with_log.clone().find_map(|answer| answer.leader),
        })
    }

    /// Whether it has neither a log nor a stored term.
    pub(super) fn is_blank(&self) -> bool {
        self.newcomer.is_some() && self.term == 0
    }

    pub(super) fn next_ask(&self) -> Option<Nanos> {
        self.newcomer.as_ref().map(|newcomer| newcomer.next_ask)
    }

    pub(super) fn ask(&mut self, now: Nanos) {
        let pause = self.config.heartbeat_interval;
        let Some(newcomer) = self.newcomer.as_mut().filter(|n| n.next_ask <= now) else {
            return;
        };
        newcomer.next_ask = now.saturating_add(pause);
        // The members may be others by now; whoever leads is known to some of the old ones.
        let mut others = self.configuration.members();
        others.extend(newcomer.answers.iter().filter_map(|answer| answer.leader));
        others.extend(&newcomer.others);
        others.sort_unstable();
        others.dedup();
        let incarnation = self.incarnation;
        for to in others {
            if to != self.config.id {
                self.send(to, Body::Ask { incarnation });
            }
        }
    }

    /// Somebody without a log asks.
    pub(super) fn answer_newcomer(
        &mut self,
        now: Nanos,
        from: NodeId,
        term: Term,
        incarnation: u64,
    ) {
        let is_member = self.configuration.members().contains(&from);
        let is_admitted = is_member
            && term == 0
            && self.role == Role::Leader
            && self.admit(now, from, incarnation);
        let body = match is_admitted {
            true => Body::Admit {
                incarnation,
                until: self.log.commit,
            },
            false => Body::Answer {
                incarnation,
                has_log: self.log.last_index() > 0,
                is_member,
                leader: self.leader,
            },
        };
        self.send(from, body);
    }

    /// Whether all that was ever committed is with a majority that does not need `from`.
    fn admit(&mut self, now: Nanos, from: NodeId, incarnation: u64) -> bool {
        let known = self.admissions.iter().find(|a| a.node == from);
        if let Some(known) = known.filter(|a| a.incarnation == incarnation) {
            return self.log.commit >= known.barrier;
        }
        if planted!(self.config.mutant, AdmittedAtOnce) {
            return true;
        }
        if self.transferee().is_some() {
            return false;
        }
        self.push(Output::Event(Event::Newcomer { node: from }));
        let next = self.log.last_index() + 1;
        if let Some(progress) = self.progress.iter_mut().find(|p| p.id == from) {
            progress.begin_anew(next);
        }
        self.append(vec![Bytes::new()]);
        let barrier = self.log.last_index();
        self.admissions.retain(|a| a.node != from);
        self.admissions.push(Admission {
            node: from,
            incarnation,
            barrier,
        });
        self.broadcast_append(now);
        false
    }

    pub(super) fn hear_answer(&mut self, now: Nanos, answer: Answer) {
        let Some(newcomer) = &mut self.newcomer else {
            return;
        };
        newcomer.answers.retain(|known| known.from != answer.from);
        newcomer.answers.push(answer);
        let answers = &newcomer.answers;
        if newcomer.has_begun || answers.iter().any(|answer| answer.has_log) {
            return;
        }
        let is_empty = |id: &NodeId| answers.iter().any(|a| a.from == *id);
        let own = self.config.id;
        let voters = &self.configuration.voters;
        if voters.contains(&own) && voters.iter().all(|id| *id == own || is_empty(id)) {
            let highest = answers.iter().map(|answer| answer.term).max();
            self.begin_group(now, highest.unwrap_or(0));
        }
    }

    /// Nobody has a log, so that nothing was ever committed. Its vote may have been given in terms up to `highest`.
    fn begin_group(&mut self, now: Nanos, highest: Term) {
        if self.term == 0 && highest > 0 {
            self.term = highest;
            self.vote = Some(self.config.id);
        }
        self.newcomer = None;
        self.reset_election_clock(now);
    }

    /// The leader of `term` has admitted this replica.
    pub(super) fn be_admitted(&mut self, now: Nanos, leader: NodeId, term: Term, until: Index) {
        if self.is_blank() && term > 0 {
            self.newcomer.as_mut().expect("it is blank").until = until;
            self.become_follower(now, term, Some(leader));
            self.vote = Some(leader);
        }
    }

    /// Once it has the log it is like all others.
    pub(super) fn settle_in(&mut self, now: Nanos) {
        let has_caught_up = |newcomer: &Newcomer| self.log.commit >= newcomer.until;
        if self.log.last_index() > 0 && self.newcomer.as_ref().is_some_and(has_caught_up) {
            self.newcomer = None;
            self.reset_election_clock(now);
        }
    }
}
