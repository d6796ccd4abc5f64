//! Estimates the number of ultrapeers from the neighbour lists of adjacent ultrapeers.
//!
//! In the standard protocol, a search for a rare file continues until every neighbour has received a copy with the
//! maximum TTL. In a network of a few hundred ultrapeers, each then receives the query dozens of times. Holdfast
//! ultrapeers therefore exchange neighbour lists. The overlap between the lists indicates the network size, and a
//! search stops once its reach is several times that size.

use super::{Servent, vendor::NEIGHBOURS};
use crate::{Guid, LinkId, Nanos, Role, Turn};
use std::net::SocketAddrV4;

/// The maximum number of neighbours accepted from one list.
const MAX_LISTED: usize = 256;
/// The size of one address in a list, in bytes.
const ADDRESS_BYTES: usize = 6;

type Address = [u8; ADDRESS_BYTES];

/// The latest list received from one neighbour.
#[derive(Debug)]
struct List {
    of: LinkId,
    addresses: Box<[Address]>,
    /// The number of addresses that appeared in no other list when the estimate was computed.
    unshared: usize,
}

#[derive(Debug, Default)]
pub(super) struct Horizon {
    lists: Vec<List>,
    /// The cached estimate, or `None` if a list has changed since it was computed.
    estimate: Option<u64>,
    /// Whether our own list has changed since it was last sent.
    has_changed: bool,
    send_at: Nanos,
}

fn packed(address: SocketAddrV4) -> Address {
    let [a, b, c, d] = address.ip().octets();
    let [low, high] = address.port().to_le_bytes();
    [a, b, c, d, low, high]
}

/// Estimates a population size from a sorted sample with repeats, using Chao's estimator (1987): many members seen once
/// and few seen twice imply many unseen members.
fn population(sample: &[Address]) -> u64 {
    let mut seen = 0;
    let mut once = 0_u64;
    let mut twice = 0;
    for repeats in sample.chunk_by(|left, other| left == other) {
        seen += 1;
        once += u64::from(repeats.len() == 1);
        twice += u64::from(repeats.len() == 2);
    }
    seen + once * once.saturating_sub(1) / (2 * (twice + 1))
}

impl Servent {
    /// Records that a link to another ultrapeer has opened or closed.
    pub(super) fn on_neighbour_changed(&mut self, turn: &Turn<'_>, link: LinkId) {
        self.horizon.lists.retain(|list| list.of != link);
        self.horizon.has_changed = true;
        self.horizon.estimate = None;
        self.timers.maintain_by(self.horizon.send_at.max(turn.now));
    }

    pub(super) fn on_neighbour_list(&mut self, from: LinkId, data: &[u8]) {
        if self.links.ultrapeers.contains(&from) {
            let addresses = data
                .as_chunks()
                .0
                .iter()
                .take(MAX_LISTED)
                .copied()
                .collect();
            self.horizon.lists.retain(|list| list.of != from);
            self.horizon.lists.push(List {
                of: from,
                addresses,
                unshared: 0,
            });
            self.horizon.estimate = None;
        }
    }

    /// Sends our neighbour list if it has changed, at most once per `table_period`.
    pub(super) fn publish_neighbours(&mut self, turn: &mut Turn<'_>) {
        if !self.horizon.has_changed {
            return;
        }
        if turn.now < self.horizon.send_at {
            return self.timers.maintain_by(self.horizon.send_at);
        }
        self.horizon.has_changed = false;
        self.horizon.send_at = turn.now + self.config.table_period;
        let neighbours = || self.links.of(Role::Ultrapeer);
        let list: Vec<u8> = neighbours()
            .flat_map(|link| packed(link.address()))
            .collect();
        let extended_peers: Vec<LinkId> = neighbours()
            .filter(|link| link.peer.has_extensions)
            .map(|link| link.id)
            .collect();
        for to in extended_peers {
            self.send_vendor(turn, to, Guid::default(), NEIGHBOURS, &list);
        }
    }

    /// Returns the estimated number of ultrapeers, or `None` until three quarters of the neighbours have sent their
    /// lists.
    pub(super) fn network_size(&mut self) -> Option<u64> {
        let Horizon {
            lists, estimate, ..
        } = &mut self.horizon;
        if 4 * lists.len() < 3 * self.links.ultrapeers.len() {
            return None;
        }
        Some(*estimate.get_or_insert_with(|| {
            let mut sample: Vec<Address> = lists
                .iter()
                .flat_map(|list| &list.addresses)
                .copied()
                .collect();
            sample.sort_unstable();
            let is_unshared = |address: &&Address| {
                sample.get(sample.partition_point(|other| other < address) + 1) != Some(address)
            };
            for list in lists {
                list.unshared = list.addresses.iter().filter(is_unshared).count();
            }
            population(&sample)
        }))
    }

    /// Returns the number of ultrapeers that are adjacent to this neighbour and to no other. Old ultrapeers are mostly
    /// connected to each other, so a high-TTL copy reaches the most new ultrapeers where this number is high.
    pub(super) fn exclusive_neighbours(&self, neighbour: LinkId) -> usize {
        self.horizon
            .lists
            .iter()
            .find(|list| list.of == neighbour)
            .map_or(0, |list| list.unshared)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn a_thousand_samples_distinguish_a_small_network_from_a_large_one() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for size in [30, 400, 5_000] {
            let sample =
                (0..1_000).map(|_| packed(SocketAddrV4::new(rng.random_range(0..size).into(), 1)));
            let mut sample: Vec<Address> = sample.collect();
            sample.sort_unstable();
            let ratio = population(&sample) as f64 / f64::from(size);
            assert!((0.7..1.4).contains(&ratio), "{size}: {ratio}");
        }
    }
}
