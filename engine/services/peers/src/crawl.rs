//! Crawls a whole DHT: looks up every region of the ID space, and splits it while it may hold more nodes than one
//! response returns.

use crate::NodeContact;
use holdfast_kademlia::Id;
use rand::RngExt;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

/// Limits that stop a crawl early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrawlLimits {
    /// Maximum number of lookups.
    pub lookups: usize,
    /// Maximum number of nodes.
    pub nodes: usize,
}

impl Default for CrawlLimits {
    fn default() -> Self {
        CrawlLimits {
            lookups: 10_000,
            nodes: 100_000,
        }
    }
}

/// The state of a crawl. It yields IDs to look up, and the caller reports the results.
///
/// A region is the set of IDs with a common prefix. A lookup of an ID in the region finds the k closest nodes. If all
/// of them are in the region, it may hold more, so both halves are looked up next. A network of n nodes takes about
/// 4n/k lookups.
#[derive(Clone, Debug)]
pub struct Crawl {
    limits: CrawlLimits,
    k: usize,
    /// The regions still to look up, each as an ID and a prefix length in bits.
    regions: VecDeque<(Id, u32)>,
    lookups: usize,
    nodes: BTreeMap<Id, SocketAddr>,
}

impl Crawl {
    /// Creates a crawl of a network whose nodes respond with `k` contacts.
    pub fn new(k: usize, limits: CrawlLimits) -> Crawl {
        Crawl {
            limits,
            k,
            regions: VecDeque::from([(Id::ZERO, 0)]),
            lookups: 0,
            nodes: BTreeMap::new(),
        }
    }

    /// Returns the next region to look up, to be passed back with the results, or `None` when the crawl is over.
    pub fn next(&mut self, rng: &mut impl RngExt) -> Option<(Id, u32)> {
        if self.is_cut_short() {
            return None;
        }
        let (prefix, bits) = self.regions.pop_front()?;
        self.lookups += 1;
        Some((prefix.random_with_prefix(bits, rng), bits))
    }

    /// Records the result of looking up the ID from [`next`](Crawl::next): the closest nodes, and those encountered on
    /// the way.
    pub fn found(
        &mut self,
        (target, bits): (Id, u32),
        closest: &[NodeContact],
        contacts: impl IntoIterator<Item = NodeContact>,
    ) {
        for node in closest.iter().copied().chain(contacts) {
            if self.nodes.len() < self.limits.nodes {
                self.nodes.insert(node.id, node.address);
            }
        }
        let inside = closest
            .iter()
            .filter(|node| node.id.shared_bits(target) >= bits);
        if inside.count() >= self.k && bits + 1 < Id::BITS {
            self.regions.push_back((target, bits + 1));
            self.regions
                .push_back((target.with_flipped(bits), bits + 1));
        }
    }

    /// Returns the nodes that responded.
    pub fn nodes(&self) -> &BTreeMap<Id, SocketAddr> {
        &self.nodes
    }

    /// Returns the number of lookups started.
    pub fn lookups(&self) -> usize {
        self.lookups
    }

    /// Returns the number of regions still queued.
    pub fn left(&self) -> usize {
        self.regions.len()
    }

    /// Returns whether a limit stopped the crawl early.
    pub fn is_cut_short(&self) -> bool {
        let is_spent = self.lookups >= self.limits.lookups || self.nodes.len() >= self.limits.nodes;
        is_spent && !self.regions.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

    fn crawl(nodes: &BTreeMap<Id, SocketAddr>, limits: CrawlLimits) -> Crawl {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut crawl = Crawl::new(8, limits);
        while let Some((target, bits)) = crawl.next(&mut rng) {
            let mut closest: Vec<NodeContact> = nodes
                .iter()
                .map(|(id, address)| NodeContact {
                    id: *id,
                    address: *address,
                })
                .collect();
            closest.sort_by_key(|node| node.id.distance(target));
            closest.truncate(8);
            crawl.found((target, bits), &closest, []);
        }
        crawl
    }

    fn network(count: u16) -> BTreeMap<Id, SocketAddr> {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        let address = |port| SocketAddr::from(([127, 0, 0, 1], port));
        (1..=count)
            .map(|port| (Id::random(&mut rng), address(port)))
            .collect()
    }

    #[test]
    fn every_node_is_found() {
        for count in [1, 7, 8, 9, 500] {
            let nodes = network(count);
            let crawl = crawl(&nodes, CrawlLimits::default());
            assert_eq!(crawl.nodes(), &nodes);
            assert!(!crawl.is_cut_short());
            assert!(crawl.lookups() <= usize::from(count) + 2, "{count} nodes");
        }
    }

    #[test]
    fn crawl_stops_at_the_lookup_or_node_limit() {
        let nodes = network(500);
        let limits = |lookups, nodes| CrawlLimits { lookups, nodes };
        let limited = crawl(&nodes, limits(10, 1_000));
        assert!(limited.is_cut_short() && limited.lookups() == 10 && limited.left() > 0);
        let small = crawl(&nodes, limits(1_000, 100));
        assert!(small.is_cut_short() && small.nodes().len() == 100);
    }
}
