//! Faults that inspect Raft messages, to hit timing windows that random faults rarely do.

use super::{
    cluster::{Cluster, Event},
    workload::Workload,
};
use holdfast_raft::{Body, Role};
use holdfast_record::TimelineEvent;
use holdfast_replica::Message;
use holdfast_sim::{
    link::Disturbance,
    plan::{MAX_NODES, Strike},
};

/// The disturbance id that isolates candidate node 0: above the fault ids and below those of outcasts.
const CANDIDATES: u32 = u32::MAX - 2 * MAX_NODES;

/// The state of these faults. Times are simulated nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct ElectionFaults {
    new_terms_delayed_until: u64,
    candidates_cut_until: u64,
    cut_ns: u64,
    /// The candidates that are currently isolated.
    cut_off: Vec<u32>,
}

impl ElectionFaults {
    pub fn begin(&mut self, strike: &Strike, until: u64) {
        match strike {
            Strike::CutCandidates { cut_ns } => {
                self.candidates_cut_until = self.candidates_cut_until.max(until);
                self.cut_ns = *cut_ns;
            }
            _ => self.new_terms_delayed_until = self.new_terms_delayed_until.max(until),
        }
    }

    /// Returns whether any of these faults is active at this time.
    pub fn are_on(&self, now: u64) -> bool {
        now < self.new_terms_delayed_until.max(self.candidates_cut_until)
    }
}

/// The handling of a message that has reached its node.
pub(super) enum Disposition {
    Handled,
    Lost,
    DelayedUntil(u64),
}

impl<W: Workload> Cluster<W> {
    pub(super) fn spoil(&mut self, to: u32, message: &Message) -> Disposition {
        // Votes already in flight are also lost.
        if self.election_faults.cut_off.contains(&to) {
            return Disposition::Lost;
        }
        let (Message::Raft(message), Some(running)) = (message, &self.nodes[to as usize].running)
        else {
            return Disposition::Handled;
        };
        let raft = running.replica.raft();
        let is_vote = matches!(
            message.body,
            Body::VoteReply {
                pre: false,
                granted: true
            }
        );
        match raft.role() {
            Role::Leader
                if message.term > raft.term()
                    && self.now < self.election_faults.new_terms_delayed_until =>
            {
                self.mark("news-came-late");
                self.count_fault("late_news");
                return Disposition::DelayedUntil(self.election_faults.new_terms_delayed_until);
            }
            Role::Candidate if is_vote && self.now < self.election_faults.candidates_cut_until => {
                self.cut_off(to)
            }
            _ => {}
        }
        Disposition::Handled
    }

    fn cut_off(&mut self, node: u32) {
        let at = self.now;
        let until =
            (at + self.election_faults.cut_ns).min(self.election_faults.candidates_cut_until);
        self.election_faults.cut_off.push(node);
        let side = vec![node];
        self.links
            .disturb(CANDIDATES + node, Disturbance::Partition { side });
        self.heap.push(until, Event::Reconnect { node });
        self.count_fault("cut_candidates");
        self.trace.timeline(|t| {
            t.push(TimelineEvent::Fault {
                at,
                until: Some(until),
                lanes: vec![node],
                fault: "cut_candidates".into(),
                detail: format!(
                    "node {} is isolated after receiving its first vote",
                    node + 1
                ),
            });
        });
    }

    pub(super) fn reconnect(&mut self, node: u32) {
        self.election_faults.cut_off.retain(|other| *other != node);
        self.links.heal(CANDIDATES + node);
    }
}
