//! The ground truth about a network: its topology, and the results that a search can reach.

use crate::gnutella::world::{Node, World};
use holdfast_gnutella::{Keywords, Role, SearchCriteria};
use std::collections::BTreeSet;

/// The maximum number of files that one node returns for a search with the default result count.
pub(crate) const MAX_RESPONSE_FILES: usize = 64;

pub(crate) fn keywords(criteria: &SearchCriteria) -> Keywords {
    Keywords::new(&criteria.words, criteria.sha1).expect("a question has words")
}

/// Returns the nodes with the given role to which a node has an open link. They may be dead.
pub(crate) fn neighbours(world: &World, node: u32, role: Role) -> Vec<u32> {
    let peers = world
        .node(node)
        .map(|node| node.servent.peers())
        .unwrap_or_default();
    let far = |link| Some(world.streams.node(world.node(node)?.end_of(link)?.far()));
    peers
        .iter()
        .filter(|peer| peer.role == role)
        .filter_map(|peer| far(peer.link))
        .collect()
}

fn is_honest(world: &World, node: u32) -> bool {
    world
        .node(node)
        .is_some_and(|node| node.adversary.is_none())
}

/// Returns the honest ultrapeers within `hops` hops of `start`, including `start`.
pub(crate) fn ultrapeers_near(world: &World, start: u32, hops: u32) -> BTreeSet<u32> {
    let mut all = BTreeSet::from([start]);
    let mut rim = vec![start];
    for _ in 0..hops {
        let next = rim
            .iter()
            .flat_map(|node| neighbours(world, *node, Role::Ultrapeer));
        rim = next
            .filter(|node| is_honest(world, *node) && all.insert(*node))
            .collect();
        if rim.is_empty() {
            break;
        }
    }
    all
}

/// Returns the number of results that a search must get if it runs to completion in a stable network. A leaf may use
/// any of its ultrapeers, so this is the minimum over them.
pub(crate) fn reachable_results(world: &World, requester: u32, criteria: &SearchCriteria) -> usize {
    let Some(own) = world.node(requester).map(|node| node.servent.config()) else {
        return 0;
    };
    let ultrapeers = world
        .honest()
        .filter(|(_, node)| node.servent.config().role == Role::Ultrapeer);
    let ttl = ultrapeers
        .map(|(_, node)| node.servent.deepest_ttl())
        .min()
        .unwrap_or(0);
    let starts = match own.role {
        Role::Ultrapeer => vec![requester],
        Role::Leaf => neighbours(world, requester, Role::Ultrapeer),
    };
    let keywords = keywords(criteria);
    let results = |start: u32| {
        let mut queried = ultrapeers_near(world, start, ttl.into());
        queried.extend(
            queried
                .clone()
                .into_iter()
                .flat_map(|node| neighbours(world, node, Role::Leaf)),
        );
        let holders = queried
            .into_iter()
            .filter(|node| *node != requester)
            .filter_map(|node| world.node(node));
        let holders =
            holders.filter(|node| !(own.is_firewalled && node.servent.config().is_firewalled));
        holders
            .map(|node| {
                node.servent
                    .library()
                    .search(&keywords, MAX_RESPONSE_FILES)
                    .len()
            })
            .sum()
    };
    starts
        .into_iter()
        .map(|start| {
            if is_honest(world, start) {
                results(start)
            } else {
                0
            }
        })
        .min()
        .unwrap_or(0)
}

/// Counts the files that match a query on the nodes that `is_counted` accepts, up to `enough`.
pub(crate) fn copies(
    world: &World,
    criteria: &SearchCriteria,
    enough: usize,
    is_counted: impl Fn(u32, &Node) -> bool,
) -> usize {
    let keywords = keywords(criteria);
    let mut copies = 0;
    for (_, node) in world
        .honest()
        .filter(|(index, node)| is_counted(*index, node))
    {
        copies += node
            .servent
            .library()
            .search(&keywords, enough - copies)
            .len();
        if copies == enough {
            break;
        }
    }
    copies
}
