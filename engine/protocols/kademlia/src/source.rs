//! Sender identity for fair sharing of resources, based on the IP address and ignoring the port.

use crate::{Distance, Id};
use std::net::IpAddr;

/// A sender: an IPv4 address or an IPv6 /64 prefix. A host can choose the lower 64 bits freely (RFC 4291, section
/// 2.5.1), so they do not distinguish senders.
///
/// Within one family, sources are ordered like their addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source(u64);

impl Source {
    pub(crate) fn of(ip: IpAddr) -> Source {
        match ip.to_canonical() {
            IpAddr::V4(ip) => Source(u64::from(u32::from(ip))),
            IpAddr::V6(ip) => Source((u128::from(ip) >> 64) as u64),
        }
    }
}

/// The entries that each source holds in a bounded store, used for fair eviction. The source with the most entries
/// loses the one farthest from the node's id, which closer nodes are more likely to hold too.
///
/// A source may therefore fill an otherwise unused store, but gradually loses that space to other sources. To evict a
/// source's only entry, an attacker needs about as many sources as the store has entries: ids close to ours are cheap
/// to find, but addresses are not.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shares {
    /// The entries, sorted. They are stored contiguously because there are at most a few thousand and each eviction
    /// scans them all.
    entries: Vec<(Source, Id)>,
}

impl Shares {
    pub(crate) fn add(&mut self, source: Source, id: Id) {
        let at = self.entries.partition_point(|entry| *entry < (source, id));
        self.entries.insert(at, (source, id));
    }

    pub(crate) fn remove(&mut self, source: Source, id: Id) {
        let at = self.entries.binary_search(&(source, id));
        debug_assert!(at.is_ok(), "stored entry has no source");
        if let Ok(at) = at {
            self.entries.remove(at);
        }
        if self.entries.is_empty() {
            self.entries = Vec::new();
        }
    }

    /// Returns the heap usage in bytes.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.entries.capacity() * size_of::<(Source, Id)>()
    }

    /// Returns the entry to evict in favour of `candidate` from `source`, or `None` if that would be `candidate` itself.
    ///
    /// Scans all entries once, which takes a few microseconds for two thousand.
    pub(crate) fn victim(&self, own: Id, source: Source, candidate: Id) -> Option<Id> {
        // Find the source with the most entries, and its farthest entry.
        let candidate_rank = (1, own.distance(candidate));
        let mut worst = candidate_rank;
        for run in self.entries.chunk_by(|(a, _), (b, _)| a == b) {
            let distances = run.iter().map(|(_, id)| own.distance(*id));
            let (others, farthest) = if run[0].0 == source {
                candidate_rank
            } else {
                (0, Distance::ZERO)
            };
            let farthest = distances.fold(farthest, Distance::max);
            worst = worst.max((run.len() + others, farthest));
        }
        let (_, farthest) = worst;
        let victim = farthest.from(own);
        (victim != candidate).then_some(victim)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::net::{Ipv4Addr, Ipv6Addr};

    #[test]
    fn a_source_is_an_ipv4_address_or_an_ipv6_network() {
        let v4 = |n: u32| Source::of(IpAddr::V4(Ipv4Addr::from(n)));
        let v6 = |n: u128| Source::of(IpAddr::V6(Ipv6Addr::from(n)));
        assert!(v4(1) < v4(2) && v4(2) < v4(1 << 31));
        assert_eq!(v6(5 << 64), v6(5 << 64 | u128::from(u64::MAX)));
        assert!(v6(5 << 64) < v6(6 << 64));
        let mapped = Ipv4Addr::new(203, 0, 113, 9).to_ipv6_mapped();
        assert_eq!(v6(mapped.into()), v4(0xcb00_7109));
    }

    proptest! {
        /// The evicted entry belongs to the source with the most entries, counting the new one, and is the farthest of them.
        #[test]
        fn the_farthest_entry_of_the_largest_source_is_evicted(
            entries in prop::collection::btree_map(any::<[u8; 20]>(), 0_u64..5, 0..30),
            candidate in any::<[u8; 20]>(),
            source in 0_u64..6,
            own in any::<[u8; 20]>(),
        ) {
            let own = Id::new(own);
            let candidate = Id::new(candidate);
            let source = Source(source);
            let mut all: Vec<(Source, Id)> = entries
                .into_iter()
                .map(|(id, source)| (Source(source), Id::new(id)))
                .filter(|(_, id)| *id != candidate)
                .collect();
            let mut shares = Shares::default();
            all.iter().for_each(|(source, id)| shares.add(*source, *id));
            let victim = shares.victim(own, source, candidate);
            all.push((source, candidate));
            let count = |of: Source| all.iter().filter(|(source, _)| *source == of).count();
            let max_count = all.iter().map(|(source, _)| count(*source)).max();
            let greedy = all.iter().filter(|(source, _)| Some(count(*source)) == max_count);
            let expected = greedy.map(|(_, id)| *id).max_by_key(|id| own.distance(*id));
            prop_assert_eq!(victim.or(Some(candidate)), expected);
            all.pop();
            all.iter().for_each(|(source, id)| shares.remove(*source, *id));
            prop_assert_eq!(shares.victim(own, source, candidate), None);
        }
    }
}
