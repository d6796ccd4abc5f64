//! Checks that no node exceeds its configured limits on storage and traffic. Which entries it evicts, and which
//! datagrams it drops or delays, is its own choice.

use holdfast_kademlia::{Config, Id, Node};
use std::net::SocketAddrV4;

const SECOND: u64 = 1_000_000_000;
/// The documented multiple of [`Config::pace`] between nodes that run the same client.
const SAME_CLIENT_FACTOR: u32 = 10;

/// A sustained rate per second, and a burst size.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    pub per_second: u32,
    pub burst: u32,
}

impl Rate {
    /// Returns the limit on responses to an address that has never responded, among `sources` addresses.
    pub fn of_responses(config: &Config, sources: u32) -> Rate {
        let rates = config.rates;
        // While the table of sources is full, an address can also use the rate that all untracked ones share.
        let shared = if rates.sources < sources as usize {
            rates.others_per_second
        } else {
            0
        };
        Rate {
            per_second: rates.queries_per_second + shared,
            burst: rates.query_burst + shared,
        }
    }

    /// Returns the limit on the bytes of all responses of a node.
    pub fn of_response_bytes(config: &Config) -> Rate {
        Rate {
            per_second: config.rates.bytes_per_second,
            burst: config.rates.byte_burst,
        }
    }

    /// Returns the limit on queries to one node, if there is one.
    pub fn of_queries(config: &Config) -> Option<Rate> {
        let factor = config.version.map_or(1, |_| SAME_CLIENT_FACTOR);
        config.pace.map(|pace| Rate {
            per_second: pace.per_second * factor,
            burst: pace.burst * factor,
        })
    }
}

/// Measures traffic against a [`Rate`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Meter {
    /// The time by which the sustained rate covers all traffic so far.
    covered_at: u64,
}

impl Meter {
    /// Records `count` units. Returns whether the traffic of some interval now exceeds the burst plus the rate.
    pub fn exceeds(&mut self, at: u64, count: usize, rate: Rate) -> bool {
        let time = |count: u64| count * SECOND / u64::from(rate.per_second);
        self.covered_at = self.covered_at.max(at) + time(count as u64);
        self.covered_at - at > time(rate.burst.into())
    }
}

/// Checks the sizes of a node's stores after a write. `info_hash` names the torrent of an announce.
pub fn check_stores(core: &Node<SocketAddrV4>, info_hash: Option<Id>) -> Result<(), String> {
    let config = core.config();
    let peers = info_hash.map_or(0, |info_hash| core.peers().peer_count(info_hash));
    let torrents = core.peers().torrent_count();
    for (name, count, limit) in [
        ("items", core.items().len(), config.items.items),
        ("torrents", torrents, config.peers.torrents),
        ("peers of a torrent", peers, config.peers.peers_per_torrent),
    ] {
        if count > limit {
            return Err(format!("stores {count} {name}, but the limit is {limit}"));
        }
    }
    Ok(())
}
