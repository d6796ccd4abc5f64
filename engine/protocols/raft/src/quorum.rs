//! Quorum arithmetic for simple and joint majorities (Raft §6).

use crate::{Index, NodeId};

/// The result of counting votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteResult {
    /// Not decided yet.
    Pending,
    /// Enough voters have rejected that a quorum is no longer possible.
    Lost,
    /// A quorum voted yes.
    Won,
}

/// Returns the highest index acknowledged by a majority of `voters`, or `Index::MAX` if `voters` is empty.
pub fn committed(voters: &[NodeId], mut acked: impl FnMut(NodeId) -> Option<Index>) -> Index {
    let n = voters.len();
    // This makes the empty half of a non-joint configuration neutral in `joint_committed`.
    if n == 0 {
        return Index::MAX;
    }
    let mut on_stack = [0; 8];
    let mut on_heap = Vec::new();
    let indexes: &mut [Index] = if n <= on_stack.len() {
        &mut on_stack[..n]
    } else {
        on_heap.resize(n, 0);
        &mut on_heap
    };
    for (slot, id) in indexes.iter_mut().zip(voters) {
        *slot = acked(*id).unwrap_or(0);
    }
    indexes.sort_unstable();
    // In ascending order, this index and those after it are exactly a majority.
    indexes[n - (n / 2 + 1)]
}

/// Tallies the votes of `voters`. An empty set of voters counts as won.
pub fn vote_result(voters: &[NodeId], mut vote: impl FnMut(NodeId) -> Option<bool>) -> VoteResult {
    let quorum = voters.len() / 2 + 1;
    let mut yes = 0;
    let mut missing = 0;
    for id in voters {
        match vote(*id) {
            Some(true) => yes += 1,
            Some(false) => {}
            None => missing += 1,
        }
    }
    if voters.is_empty() || yes >= quorum {
        VoteResult::Won
    } else if yes + missing >= quorum {
        VoteResult::Pending
    } else {
        VoteResult::Lost
    }
}

/// Returns the highest index acknowledged by a majority of each half of a joint configuration.
pub fn joint_committed(
    halves: [&[NodeId]; 2],
    mut acked: impl FnMut(NodeId) -> Option<Index>,
) -> Index {
    committed(halves[0], &mut acked).min(committed(halves[1], &mut acked))
}

/// Tallies a joint vote: it is won if both halves are won, and lost if either is lost.
pub fn joint_vote_result(
    halves: [&[NodeId]; 2],
    mut vote: impl FnMut(NodeId) -> Option<bool>,
) -> VoteResult {
    let results = [
        vote_result(halves[0], &mut vote),
        vote_result(halves[1], &mut vote),
    ];
    if results.contains(&VoteResult::Lost) {
        VoteResult::Lost
    } else if results.contains(&VoteResult::Pending) {
        VoteResult::Pending
    } else {
        VoteResult::Won
    }
}
