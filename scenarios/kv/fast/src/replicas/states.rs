//! The state of a whole cluster: as a number for coverage, and as a table for reports.

use super::{cluster::Cluster, node::Node, workload::Workload};
use holdfast_raft::{Raft, Role};
use std::collections::BTreeMap;

/// State bits above those used for running nodes.
const DOWN: u32 = 1 << 24;
const REGROUPING: u32 = 1 << 25;
/// The number of most recent log terms shown in the table.
const TERMS: usize = 4;

impl<W: Workload> Cluster<W> {
    /// Returns the cluster states visited, each with the time it was first reached. A state is the set of node kinds
    /// present, classified by role, by whether the term is the newest, and by how the log relates to the committed log.
    pub fn states(&self) -> &BTreeMap<u32, u64> {
        &self.states
    }

    pub(super) fn count_state(&mut self) {
        let rafts = self
            .nodes
            .iter()
            .map(|node| Some(node.running.as_ref()?.replica.raft()));
        let newest = rafts.clone().flatten().map(Raft::term).max().unwrap_or(0);
        let kinds = rafts.map(|raft| raft.map_or(DOWN, |raft| 1 << self.kind(raft, newest)));
        let is_regrouping = self.reference.members().has_work(self.reference.group());
        let state = kinds.fold(u32::from(is_regrouping) * REGROUPING, |all, kind| {
            all | kind
        });
        self.states.entry(state).or_insert(self.now);
    }

    /// Classifies a running node as a number below 24.
    fn kind(&self, raft: &Raft, newest_term: u64) -> u32 {
        let role = match raft.role() {
            Role::Follower => 0,
            Role::PreCandidate | Role::Candidate => 1,
            Role::Leader => 2,
        };
        let committed = self.reference.applied();
        let term = self.reference.applied_term();
        let log = match raft.term_at(committed) {
            None => 0,
            Some(own) if own != term => 1,
            Some(_) if raft.last_index() == committed => 2,
            Some(_) => 3,
        };
        role * 8 + log * 2 + u32::from(raft.term() < newest_term)
    }

    /// Returns a table of all nodes. The first row holds the headings.
    pub(super) fn state_table(&self) -> Vec<Vec<String>> {
        let headings = [
            "node",
            "role",
            "term",
            "vote",
            "committed",
            "applied",
            "log",
            "members",
            "durable state",
        ];
        let mut rows = vec![headings.map(String::from).to_vec()];
        rows.extend(
            (1..)
                .zip(&self.nodes)
                .map(|(number, node)| row(number, node)),
        );
        rows
    }
}

fn row<W: Workload>(number: u32, node: &Node<W>) -> Vec<String> {
    let vote = |vote: Option<u64>| vote.map_or("nobody".into(), |id| format!("node {id}"));
    let mut row = vec![format!("node {number}")];
    row.extend(
        match node.running.as_ref().map(|running| running.replica.raft()) {
            None => ["down", "", "", "", "", "", ""].map(String::from),
            Some(raft) => [
                holdfast_observer::role_name(raft.role()).into(),
                raft.term().to_string(),
                vote(raft.vote()),
                raft.commit().to_string(),
                raft.applied().to_string(),
                log(raft),
                super::display::members(raft.configuration()),
            ],
        },
    );
    let term = node.durable.term;
    let voted = vote(node.durable.vote);
    row.push(format!(
        "term {term}, voted for {voted}, log up to {}",
        node.promised
    ));
    row
}

/// Formats the tail of a log by term: `1..7 of term 1, 8..9 of term 3`.
fn log(raft: &Raft) -> String {
    let entries: Vec<_> = raft.entries(0, raft.last_index()).collect();
    let terms = entries.chunk_by(|a, b| a.term == b.term);
    let mut parts = Vec::from_iter(
        (raft.first_index() > 1).then(|| format!("snapshot up to {}", raft.first_index() - 1)),
    );
    parts.extend(terms.map(|of| {
        format!(
            "{}..{} of term {}",
            of[0].index,
            of[of.len() - 1].index,
            of[0].term
        )
    }));
    parts[parts.len().saturating_sub(TERMS)..].join(", ")
}
