use crate::{Id, items::ItemLimits, limiter::RateLimits, pace::Pace, peers::PeerLimits};
use holdfast_planted::planted;
use std::net::SocketAddr;

/// Node configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The bucket size and replication factor (8 in BEP 5).
    pub k: usize,
    /// The number of concurrent queries per lookup path, not counting overdue ones.
    pub alpha: usize,
    /// The number of deviations above the mean round-trip time after which another node is queried in parallel. TCP
    /// retransmission uses four (RFC 6298); here, querying too early costs only one datagram.
    pub deviations: u32,
    /// The number of disjoint paths per lookup, at most [`MAX_PATHS`]. A malicious node can mislead only the path that
    /// it is on (S/Kademlia, section 4.4).
    pub paths: usize,
    /// The maximum number of queries per lookup, across all paths. Each nonexistent contact that a malicious node returns
    /// costs one, so raise it with `paths` where such nodes are expected.
    pub lookup_queries: usize,
    /// The maximum number of concurrent lookups. Further ones are rejected.
    pub lookups: usize,
    /// Whether the first buckets hold 16, 8, 4 and 2 times k contacts instead of 2 and 2 times k. This trades memory
    /// for fewer hops.
    pub wide_buckets: bool,
    /// Whether the node is read-only: it does not respond to queries, and signals that it should not be added to
    /// routing tables (BEP 43).
    pub read_only: bool,
    /// Whether to exclude nodes whose id does not match their address (BEP 42) from the routing table.
    pub secure_ids: bool,
    /// The maximum number of contacts per bucket from one subnet (IPv4 /24, IPv6 /64). Loopback and private networks
    /// are exempt.
    pub per_network: usize,
    /// The number of verified addresses to remember. They get a higher rate limit than unverified ones.
    pub proven: usize,
    /// The limits on stored torrent peers.
    pub peers: PeerLimits,
    /// The limits on stored items.
    pub items: ItemLimits,
    /// The rate limits on responses.
    pub rates: RateLimits,
    /// The rate limit on queries sent to each remote node, or `None` for no limit.
    pub pace: Option<Pace>,
    /// Whether to learn this node's external address from responses and report it as
    /// [`Event::SeenAt`](crate::Event::SeenAt).
    pub learns_address: bool,
    /// The client identifier sent in every message: two letters and a two-character version (BEP 20).
    pub version: Option<[u8; 4]>,
}

/// The maximum number of disjoint paths per lookup.
pub const MAX_PATHS: usize = 8;

impl Default for Config {
    fn default() -> Self {
        Config {
            k: 8,
            alpha: 3,
            deviations: 2,
            paths: 1,
            lookup_queries: 128,
            lookups: 256,
            wide_buckets: false,
            read_only: false,
            secure_ids: false,
            per_network: 2,
            proven: 256,
            peers: PeerLimits::default(),
            items: ItemLimits::default(),
            rates: RateLimits::default(),
            pace: None,
            learns_address: false,
            version: None,
        }
    }
}

impl Config {
    /// Returns the capacity of the bucket whose contacts share exactly `depth` prefix bits with the local id. Half of
    /// all lookups start in the first bucket, so larger first buckets provide closer starting contacts and shorten
    /// lookups.
    pub fn room(&self, depth: usize) -> usize {
        match (self.wide_buckets, depth) {
            (true, 0..4) => self.k << (4 - depth),
            (false, 0..2) => self.k * 2,
            _ => self.k,
        }
    }
}

/// Returns the subnet of an address, or `None` for exempt loopback and private addresses.
pub(crate) fn network_of(address: SocketAddr) -> Option<u64> {
    if crate::secure_id::is_exempt(address.ip()) {
        return None;
    }
    Some(match address {
        SocketAddr::V4(v4) => u64::from(u32::from(*v4.ip()) >> 8),
        SocketAddr::V6(v6) => (u128::from(*v6.ip()) >> 64) as u64,
    })
}

/// Returns the distance from `id` to `target`.
pub(crate) fn distance(target: Id, id: Id) -> crate::Distance {
    if planted!("distance-backwards") {
        let mut bytes = [0; Id::LEN];
        for (to, (a, b)) in bytes
            .iter_mut()
            .rev()
            .zip(target.as_bytes().iter().zip(id.as_bytes()))
        {
            *to = a ^ b;
        }
        return Id::new(bytes).distance(Id::ZERO);
    }
    target.distance(id)
}
