//! The planted bugs of all scenarios.

use crate::{Planted, SCENARIOS, discovery, kademlia, links, raft_kv};

/// Returns all planted bugs.
pub fn mutants() -> Vec<&'static Planted> {
    let planted = SCENARIOS.iter().flat_map(|scenario| scenario.planted());
    planted.collect()
}

/// Returns the planted bug with this name or id.
pub fn find_mutant(name: &str) -> Option<&'static Planted> {
    let mut all = mutants().into_iter();
    all.find(|bug| bug.name == name || bug.id == name)
}

/// The planted bugs of `raft-kv`, `links`, `kademlia` and `discovery`. [`mutants`] returns all.
pub const MUTANTS: &[Planted] = &{
    const LISTS: [&[Planted]; 4] = [raft_kv::BUGS, links::BUGS, kademlia::BUGS, discovery::BUGS];
    const COUNT: usize = LISTS[0].len() + LISTS[1].len() + LISTS[2].len() + LISTS[3].len();

    let mut all = [LISTS[0][0]; COUNT];
    let mut rest = all.as_mut_slice();
    let mut index = 0;
    while index < LISTS.len() {
        let (head, tail) = rest.split_at_mut(LISTS[index].len());
        head.copy_from_slice(LISTS[index]);
        rest = tail;
        index += 1;
    }
    all
};
