//! Cluster-wide checks of Raft's quorum invariants. They detect a violation before a rare sequence of faults turns it
//! into data loss.

use super::{cluster::Cluster, workload::Workload};
use holdfast_raft::{
    NodeId, Raft, Role,
    quorum::{VoteResult, joint_vote_result},
};
use holdfast_sim::check::Violation;

impl<W: Workload> Cluster<W> {
    /// Returns the running replicas, each with its monotonic time.
    fn replicas(&self) -> impl Iterator<Item = (&Raft, u64)> + Clone {
        self.nodes.iter().filter_map(|node| {
            let raft = node.running.as_ref()?.replica.raft();
            Some((raft, node.clock.monotonic(self.now).as_nanos()))
        })
    }

    /// Returns the replicas that satisfy `holds`, if they form a majority. Always `None` in a run with membership
    /// changes.
    fn majority(&self, holds: impl Fn(&Raft, u64) -> bool + Clone) -> Option<Vec<NodeId>> {
        let matching = self.replicas().filter(move |(raft, now)| holds(raft, *now));
        let is_majority =
            self.setup.plan.joining_nodes == 0 && matching.clone().count() * 2 > self.nodes.len();
        is_majority.then(|| matching.map(|(raft, _)| raft.id()).collect())
    }

    /// Checks that a new leader has a quorum of votes in a durable term, and that no earlier leader still holds a lease.
    pub(super) fn check_election(&self, node: u32, term: u64) -> Result<(), Violation> {
        let id = u64::from(node) + 1;
        let durable = self.nodes[node as usize].durable;
        // After a crash it could win the same term again, and write other entries at the same indexes.
        if (durable.term, durable.vote) != (term, Some(id)) {
            let message =
                format!("node {id} is leader in term {term}, but its durable state is {durable:?}");
            return Err(Violation::new("durable-promise", message).at(node));
        }

        let voted = |voter| Some(voter == id || self.votes.contains(&(term, id, voter)));
        for (raft, now) in self.replicas() {
            if raft.id() == id
                && joint_vote_result(raft.configuration().halves(), voted) != VoteResult::Won
            {
                let message =
                    format!("node {id} is leader in term {term} without a quorum of votes");
                return Err(Violation::new("elected-by-quorum", message).at(node));
            }
            if raft.term() < term && raft.holds_lease(now) {
                let message = format!(
                    "node {id} was elected while node {} holds a lease",
                    raft.id()
                );
                return Err(Violation::new("lease", message).at(node));
            }
        }
        Ok(())
    }

    /// Checks every lease, whether or not a client happens to read in its last moments.
    pub(super) fn check_leases(&self) -> Result<(), Violation> {
        self.replicas()
            .filter(|(raft, now)| raft.role() == Role::Leader && raft.holds_lease(*now))
            .try_for_each(|(raft, _)| self.check_lease(raft.id() as u32 - 1))
    }

    /// Checks that a leader that relies on its lease has no successor, and that no majority can elect one.
    pub(super) fn check_lease(&self, node: u32) -> Result<(), Violation> {
        let id = u64::from(node) + 1;
        if let Some(successor) = self.leader().filter(|leader| *leader != node) {
            let message = format!(
                "node {id} holds a lease, but node {} leads a later term",
                successor + 1
            );
            return Err(Violation::new("lease", message).at(node));
        }

        // A candidate votes for itself, whatever it has promised.
        let is_free = |raft: &Raft, now| {
            let campaigns = matches!(raft.role(), Role::PreCandidate | Role::Candidate);
            raft.id() != id && (campaigns || !raft.is_bound_to_leader(now))
        };
        let Some(free) = self.majority(is_free) else {
            return Ok(());
        };
        let message = format!(
            "node {id} holds a lease while nodes {free:?} are free to elect another leader"
        );
        Err(Violation::new("lease", message).at(node))
    }

    /// Checks a linearizable read that `node` serves now. Without leases, only a majority that has taken part since the
    /// read `began` can rule out a newer leader.
    pub(super) fn check_read_quorum(&self, node: u32, began: u64) -> Result<(), Violation> {
        if self.setup.settings.raft.lease_reads {
            return Ok(());
        }
        let id = u64::from(node) + 1;
        let is_silent =
            |raft: &Raft, _| raft.id() != id && self.nodes[raft.id() as usize - 1].sent_at < began;
        let Some(silent) = self.majority(is_silent) else {
            return Ok(());
        };
        let message = format!(
            "node {id} serves a read, but nodes {silent:?} have sent nothing since it began"
        );
        Err(Violation::new("read-recency", message).at(node))
    }

    /// Checks that no majority of nodes that may vote lacks a committed entry.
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
            "nodes {voters:?} can elect a leader, but all lack committed entry {}",
            committed.1
        );
        Err(Violation::new("committed-in-every-quorum", message))
    }
}
