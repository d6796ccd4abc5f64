//! Read-only accessors.

use super::{Raft, Role};
use crate::{Entry, HardState, Index, Membership, NodeId, Progress, Term, progress::Mode};
use std::sync::Arc;

impl Raft {
    /// Returns this replica's id.
    pub fn id(&self) -> NodeId {
        self.config.id
    }

    /// Returns the current term.
    pub fn term(&self) -> Term {
        self.term
    }

    /// Returns the candidate that this replica voted for in the current term.
    pub fn vote(&self) -> Option<NodeId> {
        self.vote
    }

    /// Returns the current role.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the leader, if one is known.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the highest index known to be committed.
    pub fn commit(&self) -> Index {
        self.log.commit
    }

    /// Returns the highest applied index.
    pub fn applied(&self) -> Index {
        self.log.applied
    }

    /// Returns the highest locally durable index.
    pub fn stable(&self) -> Index {
        self.log.stable
    }

    /// Returns the first log index in memory.
    pub fn first_index(&self) -> Index {
        self.log.first_index()
    }

    /// Returns the last log index.
    pub fn last_index(&self) -> Index {
        self.log.last_index()
    }

    /// Returns the index of the latest durable snapshot.
    pub fn snapshot_index(&self) -> Index {
        self.log.snapshot.index
    }

    /// Returns the term of an entry in memory, or of the entry just before the first one.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term_at(index)
    }

    /// Returns the entries in `from..=to` that are in memory.
    pub fn entries(&self, from: Index, to: Index) -> impl Iterator<Item = &Entry> {
        self.log.range(from, to)
    }

    /// Returns the voters and learners, excluding the outgoing half of a joint configuration.
    pub fn membership(&self) -> &Arc<Membership> {
        &self.membership
    }

    /// Returns the progress of every replica, ordered by id. Empty unless this node is the leader.
    pub fn progress(&self) -> &[Progress] {
        if self.role == Role::Leader {
            &self.progress
        } else {
            &[]
        }
    }

    /// Returns the total payload bytes of the entries in memory.
    pub fn log_bytes(&self) -> u64 {
        self.log.bytes()
    }

    /// Returns the lowest index such that the entries after it, up to `to`, total at most `bytes` of payload. Returns 0
    /// if all entries up to `to` fit.
    pub fn log_within(&self, to: Index, bytes: u64) -> Index {
        self.log.within(to, bytes)
    }

    /// Returns the index up to which the leader can compact its log without removing entries that a responsive replica
    /// needs. This is the lowest match index, or snapshot index for a replica that is receiving one. Returns `None` if
    /// no other replica is responsive.
    pub fn needed_from(&self) -> Option<Index> {
        let others = self.progress().iter();
        let others = others.filter(|p| p.id != self.config.id && p.is_present());
        let needs = others.map(|p| match p.mode {
            Mode::Snapshot(index) => index,
            Mode::Probe | Mode::Replicate => p.matched,
        });
        needs.min()
    }

    /// Returns the index of the oldest snapshot being sent to a responsive replica.
    pub fn oldest_snapshot_sent(&self) -> Option<Index> {
        let others = self.progress().iter().filter(|p| p.is_present());
        let sent = others.filter_map(|p| match p.mode {
            Mode::Snapshot(index) => Some(index),
            Mode::Probe | Mode::Replicate => None,
        });
        sent.min()
    }

    /// Returns the best target for a leadership transfer: the active voter, other than this node, with the highest
    /// match index. Just after a quorum check no voter is active yet, so those that passed the check are considered.
    pub fn best_successor(&self) -> Option<NodeId> {
        let is_other_voter = |id| id != self.config.id && self.membership.voters.contains(&id);
        let voters = self.progress().iter().filter(|p| is_other_voter(p.id));
        let responsive = voters.filter(|p| p.active || (!p.is_silent && p.matched > 0));
        let best = responsive.max_by_key(|p| (p.active, p.matched));
        best.map(|p| p.id)
    }

    /// Returns the current term, vote and commit index.
    pub fn hard_state(&self) -> HardState {
        HardState {
            term: self.term,
            vote: self.vote,
            commit: self.log.commit,
        }
    }
}
