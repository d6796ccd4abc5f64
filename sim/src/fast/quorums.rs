//! Checks across all nodes that Raft's quorums are real. They see a gap before a rare order of faults loses data through it.

use super::{cluster::Cluster, workload::Workload};
use crate::check::Violation;
use holdfast_raft::{
    NodeId, Raft,
    quorum::{VoteResult, joint_vote_result},
};

impl<W: Workload> Cluster<W> {
    /// The running replicas, each with its monotonic time.
    fn replicas(&self) -> impl Iterator<Item = (&Raft, u64)> + Clone {
        self.nodes.iter().filter_map(|node| {
            let raft = node.running.as_ref()?.replica.raft();
            Some((raft, node.clock.monotonic(self.now).as_nanos()))
        })
    }

    /// The replicas of which `holds` is true, if they are a majority. Never in a run whose members change.
    fn majority(&self, holds: impl Fn(&Raft, u64) -> bool + Clone) -> Option<Vec<NodeId>> {
        let those = self.replicas().filter(move |(raft, now)| holds(raft, *now));
        let is_majority =
            self.setup.plan.spares == 0 && those.clone().count() * 2 > self.nodes.len();
        is_majority.then(|| those.map(|(raft, _)| raft.id()).collect())
    }

    /// A new leader has the votes of a quorum in its own term, and no earlier leader still holds a lease.
    pub(super) fn check_election(&self, node: u32, term: u64) -> Result<(), Violation> {
        let id = u64::from(node) + 1;
        let voted = |voter| Some(voter == id || self.votes.contains(&(term, id, voter)));
        for (raft, now) in self.replicas() {
            if raft.id() == id
                && joint_vote_result(raft.configuration().halves(), voted) != VoteResult::Won
            {
                let message =
                    format!("node {id} leads in term {term}, in which no quorum voted for it");
                return Err(Violation::new("elected-by-quorum", message).at(node));
            }
            if raft.term() < term && raft.holds_lease(now) {
                let message = format!(
                    "node {id} is elected while node {} holds a lease",
                    raft.id()
                );
                return Err(Violation::new("lease", message).at(node));
            }
        }
        Ok(())
    }

    /// While a leader reads by its lease, no majority is free to elect another one.
    pub(super) fn check_lease(&self, node: u32) -> Result<(), Violation> {
        let id = u64::from(node) + 1;
        let Some(free) =
            self.majority(|raft, now| raft.id() != id && !raft.is_bound_to_leader(now))
        else {
            return Ok(());
        };
        let message = format!(
            "node {id} reads by its lease while the nodes {free:?} are free to elect another"
        );
        Err(Violation::new("lease", message).at(node))
    }

    /// No majority may vote and lacks a committed entry.
    pub(super) fn check_voters(&self) -> Result<(), Violation> {
        let committed = (self.reference.applied_term(), self.reference.applied());
        let votes_without = |raft: &Raft, _| {
            let last = raft.last_index();
            let may_vote = raft.term() > 0 || raft.waiting().is_none();
            may_vote && (raft.term_at(last).unwrap_or(0), last) < committed
        };
        let Some(voters) = self.majority(votes_without) else {
            return Ok(());
        };
        let message = format!(
            "the nodes {voters:?} can elect a leader, and all lack the committed entry {}",
            committed.1
        );
        Err(Violation::new("committed-in-every-quorum", message))
    }
}
