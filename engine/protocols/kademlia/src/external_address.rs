//! Learns a node's external address from responses, which include the query's source address (BEP 42, "Bootstrapping").
//! A majority of several sources must agree, since any of them may be malicious.

use crate::{krpc::Endpoint, source::Source};
use std::net::IpAddr;

/// The number of most recent sources that vote.
const VOTERS: usize = 10;
/// The number of votes that an address needs to win.
const MAJORITY: usize = 6;

/// The most recent votes, and the previous winner.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressVotes {
    votes: Vec<(Source, IpAddr)>,
    known: Option<IpAddr>,
}

impl AddressVotes {
    /// Counts the vote of `from` for `seen`. Returns the address if it becomes the new winner.
    pub fn add<A: Endpoint>(&mut self, from: A, seen: IpAddr) -> Option<IpAddr> {
        let source = Source::of(from.ip_address());
        self.votes.retain(|(voter, _)| *voter != source);
        if self.votes.len() == VOTERS {
            self.votes.remove(0);
        }
        self.votes.push((source, seen));
        let agree = self.votes.iter().filter(|(_, other)| *other == seen);
        if agree.count() < MAJORITY || self.known == Some(seen) {
            return None;
        }

        self.known = Some(seen);
        Some(seen)
    }

    /// Returns the heap usage in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.votes.capacity() * size_of::<(Source, IpAddr)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, SocketAddrV4};

    #[test]
    fn external_address_needs_a_majority_of_sources_and_is_reported_once() {
        let from = |n: u8, port| SocketAddrV4::new(Ipv4Addr::new(203, 0, 113, n), port);
        let ip = |n: u8| IpAddr::from([198, 51, 100, n]);
        let mut address_votes = AddressVotes::default();
        for port in 1..100 {
            assert_eq!(address_votes.add(from(1, port), ip(9)), None, "one voter");
        }
        for n in 2..7 {
            assert_eq!(address_votes.add(from(n, 1), ip(1)), None);
        }
        assert_eq!(address_votes.add(from(7, 1), ip(1)), Some(ip(1)));
        assert_eq!(address_votes.add(from(8, 1), ip(1)), None, "no news");
        let moved: Vec<_> = (1..10)
            .filter_map(|n| address_votes.add(from(n, 1), ip(2)))
            .collect();
        assert_eq!(moved, [ip(2)]);
    }
}
