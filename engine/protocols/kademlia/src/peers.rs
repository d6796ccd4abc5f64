//! Storage for the peers announced to this node (BEP 5, "announce_peer"; BEPs 33 and 51).

use crate::bloom::BloomFilter;
use crate::expiry::{SECOND, sweep_time};
use crate::krpc::{AnnouncedPort, Endpoint, ErrorCode, Samples};
use crate::source::{Shares, Source};
use crate::{Id, Nanos};
use holdfast_planted::planted;
use rand::RngExt;
use rand::seq::{IteratorRandom, SliceRandom};
use std::collections::BTreeMap;

/// The limits of a [`PeerStore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerLimits {
    /// The maximum number of torrents.
    pub torrents: usize,
    /// The maximum number of peers per torrent. BEP 33 recommends fewer than [`crate::bloom::ADDRESS_LIMIT`].
    pub peers_per_torrent: usize,
    /// The maximum number of peers per torrent from one IPv4 address or IPv6 /64 prefix.
    pub peers_per_network: usize,
    /// The lifetime of a peer after an announce, in nanoseconds.
    pub lifetime: Nanos,
    /// The time for which the same infohash sample is returned, in nanoseconds; at most six hours (BEP 51).
    pub sample_interval: Nanos,
}

impl Default for PeerLimits {
    /// Returns limits of 2000 torrents with 500 peers each, as in libtorrent, which take at most 16 MB for IPv4 and 40
    /// MB for IPv6. Samples and peers last 30 minutes; peers re-announce about every 15.
    fn default() -> PeerLimits {
        PeerLimits {
            torrents: 2_000,
            peers_per_torrent: 500,
            peers_per_network: 8,
            lifetime: 1_800 * SECOND,
            sample_interval: 1_800 * SECOND,
        }
    }
}

/// The maximum number of infohashes in a sample: as many as fit in a response with contacts of both families.
pub const SAMPLE_LIMIT: usize = 20;

/// An announce (BEP 5, "announce_peer") whose token has been validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement<A> {
    /// The torrent's infohash.
    pub info_hash: Id,
    /// The query's source address.
    pub source: A,
    /// The peer's port.
    pub port: AnnouncedPort,
    /// Whether the peer is a seed (BEP 33).
    pub is_seed: bool,
}

/// The announced peers of each torrent, for one address family.
///
/// A peer is identified by address and port, since two clients may share a host. A repeated announce extends its
/// lifetime and updates its state. Scrapes count IP addresses (BEP 33, "Changed announce accounting").
///
/// When a limit is reached, the store evicts as follows:
///
/// - for a new torrent, it picks the source that created the most torrents and evicts that source's torrent farthest
///   from the node's id; if that would be the new torrent, the announce is rejected;
/// - for a new peer of a full torrent, it evicts a random peer, so that announcing often gives no advantage;
/// - for a new peer from an IPv4 address or IPv6 prefix at its limit, it evicts that source's peer that expires first.
#[derive(Clone, Debug)]
pub struct PeerStore<A> {
    torrents: BTreeMap<Id, Torrent<A>>,
    /// The source that first announced each torrent.
    shares: Shares,
    /// The earliest time at which a peer needs to be removed.
    sweep_at: Nanos,
    sample: Option<Box<Sample>>,
}

#[derive(Clone, Debug)]
struct Torrent<A> {
    source: Source,
    /// A lower bound on the peers' expiry times.
    earliest: Nanos,
    /// The peers, sorted by address.
    peers: Vec<Peer<A>>,
}

#[derive(Clone, Copy, Debug)]
struct Peer<A> {
    address: A,
    is_seed: bool,
    expires: Nanos,
}

// Keep peers small, since a torrent has hundreds.
const _: () = assert!(size_of::<Peer<std::net::SocketAddrV4>>() == 16);

#[derive(Clone, Debug, Default)]
struct Sample {
    /// The infohashes in random order, so that any prefix is also a random sample.
    ids: Vec<Id>,
    until: Nanos,
}

impl<A> Default for PeerStore<A> {
    fn default() -> PeerStore<A> {
        PeerStore {
            torrents: BTreeMap::new(),
            shares: Shares::default(),
            sweep_at: Nanos::MAX,
            sample: None,
        }
    }
}

impl<A: Endpoint> PeerStore<A> {
    /// Stores a peer on the node with id `own`.
    ///
    /// Fails with [`ErrorCode::Protocol`] if the peer is uncontactable, and with [`ErrorCode::Server`] if the store is
    /// full.
    pub fn announce(
        &mut self,
        now: Nanos,
        own: Id,
        announcement: Announcement<A>,
        rng: &mut impl RngExt,
        limits: &PeerLimits,
    ) -> Result<(), ErrorCode> {
        let Announcement {
            info_hash,
            source: from,
            port,
            is_seed,
        } = announcement;
        let address = match port {
            AnnouncedPort::Implied { fallback } if planted!("implied-port-ignored") => {
                from.with_port(fallback.map_or(0, |port| port.get()))
            }
            port => {
                let port = port.resolve(from.into()).ok_or(ErrorCode::Protocol)?;
                let address = from.with_port(port.get());
                if !address.is_contactable() {
                    return Err(ErrorCode::Protocol);
                }
                address
            }
        };
        if limits.torrents == 0 || limits.peers_per_torrent == 0 {
            return Err(ErrorCode::Server);
        }
        let peer = Peer {
            address,
            is_seed,
            expires: now.saturating_add(limits.lifetime),
        };
        if let Some(torrent) = self.torrents.get_mut(&info_hash) {
            torrent.announce(peer, rng, limits);
        } else {
            let source = Source::of(from.ip_address());
            self.evict_if_full(now, own, source, info_hash, limits)?;
            self.shares.add(source, info_hash);
            let torrent = Torrent {
                source,
                earliest: peer.expires,
                peers: vec![peer],
            };
            self.torrents.insert(info_hash, torrent);
        }
        self.sweep_at = self.sweep_at.min(sweep_time(peer.expires));
        Ok(())
    }

    /// Replaces the contents of `out` with at most `limit` random peers of a torrent, in random order. Excludes seeds
    /// if `no_seeds` is set (BEP 33).
    pub fn peers(
        &self,
        now: Nanos,
        info_hash: Id,
        no_seeds: bool,
        limit: usize,
        rng: &mut impl RngExt,
        out: &mut Vec<A>,
    ) {
        out.clear();
        let live = self.live(now, info_hash);
        let eligible = live.filter(|peer| !(no_seeds && peer.is_seed));
        out.extend(eligible.map(|peer| peer.address));
        let (chosen, _) = out.partial_shuffle(rng, limit);
        let chosen = chosen.len();
        // The chosen peers are at the end.
        out.drain(..out.len() - chosen);
    }

    /// Returns the Bloom filters of a torrent's seeds and of its other peers, in that order, or `None` if it has
    /// neither (BEP 33, "New GET_PEERS semantics").
    pub fn scrape(&self, now: Nanos, info_hash: Id) -> Option<[BloomFilter; 2]> {
        let mut live = self.live(now, info_hash).peekable();
        live.peek()?;
        let mut filters = [BloomFilter::new(), BloomFilter::new()];
        for peer in live {
            filters[usize::from(!peer.is_seed)].insert(peer.address.ip_address());
        }
        Some(filters)
    }

    /// Returns at most `limit` stored infohashes (BEP 51); [`SAMPLE_LIMIT`] fit in a response. If there are more, a
    /// random sample is cached for a while, so that repeated queries reveal nothing new, unless all of its torrents
    /// are gone. The returned interval is the sample's remaining lifetime.
    pub fn sample(
        &mut self,
        now: Nanos,
        limit: usize,
        rng: &mut impl RngExt,
        limits: &PeerLimits,
    ) -> Samples<'_> {
        self.expire(now);
        let total = self.torrents.len();
        if total == 0 {
            self.sample = None;
            return Samples {
                ids: (&[][..]).into(),
                interval: 0,
                total: 0,
            };
        }
        let fits = total <= limit;
        let sample = self.sample.get_or_insert_default();
        sample.ids.retain(|id| self.torrents.contains_key(id));
        if fits || now >= sample.until || sample.ids.is_empty() {
            let ids = self.torrents.keys().copied();
            sample.ids = ids.sample(rng, limit);
            sample.ids.shuffle(rng);
            let is_cached = !fits;
            let longest = u64::from(crate::krpc::INTERVAL_LIMIT_SECONDS) * SECOND;
            let interval = limits.sample_interval.min(longest);
            sample.until = if is_cached {
                now.saturating_add(interval)
            } else {
                now
            };
        }
        Samples {
            ids: sample.ids[..limit.min(sample.ids.len())].into(),
            interval: (sample.until - now).div_ceil(SECOND) as u32,
            total: total as u64,
        }
    }

    /// Removes expired peers if a sweep is due. Cheap otherwise.
    pub fn expire(&mut self, now: Nanos) {
        if now < self.sweep_at {
            return;
        }
        let mut earliest = Nanos::MAX;
        self.torrents.retain(|id, torrent| {
            if torrent.earliest <= now {
                torrent.sweep(now);
            }
            earliest = earliest.min(torrent.earliest);
            if torrent.peers.is_empty() {
                self.shares.remove(torrent.source, *id);
            }
            !torrent.peers.is_empty()
        });
        self.sweep_at = sweep_time(earliest);
    }

    /// Returns the time at which [`PeerStore::expire`] next has work to do, or `None` if there are no peers.
    pub fn next_expiry(&self) -> Option<Nanos> {
        (self.sweep_at != Nanos::MAX).then_some(self.sweep_at)
    }

    /// Returns the number of stored torrents, including expired ones that have not been swept.
    pub fn torrent_count(&self) -> usize {
        self.torrents.len()
    }

    /// Returns the heap usage in bytes, excluding B-tree overhead. Visits every torrent.
    pub fn heap_bytes(&self) -> usize {
        let peers = self.torrents.values().map(|torrent| {
            size_of::<(Id, Torrent<A>)>() + torrent.peers.capacity() * size_of::<Peer<A>>()
        });
        let sample = self.sample.as_ref().map_or(0, |sample| {
            size_of::<Sample>() + sample.ids.capacity() * Id::LEN
        });
        peers.sum::<usize>() + sample + self.shares.heap_bytes()
    }

    /// Returns the number of stored peers of a torrent, including expired ones that have not been swept.
    pub fn peer_count(&self, info_hash: Id) -> usize {
        let torrent = self.torrents.get(&info_hash);
        torrent.map_or(0, |torrent| torrent.peers.len())
    }

    fn live(&self, now: Nanos, info_hash: Id) -> impl Iterator<Item = &Peer<A>> {
        let torrent = self.torrents.get(&info_hash);
        let peers = torrent.into_iter().flat_map(|torrent| &torrent.peers);
        peers.filter(move |peer| now < peer.expires)
    }

    /// Evicts a torrent, if necessary, to make room for a new one announced by `source`.
    fn evict_if_full(
        &mut self,
        now: Nanos,
        own: Id,
        source: Source,
        info_hash: Id,
        limits: &PeerLimits,
    ) -> Result<(), ErrorCode> {
        if self.torrents.len() < limits.torrents {
            return Ok(());
        }
        self.expire(now);
        if self.torrents.len() < limits.torrents {
            return Ok(());
        }
        let victim = self.shares.victim(own, source, info_hash);
        let victim = victim.ok_or(ErrorCode::Server)?;
        if let Some(torrent) = self.torrents.remove(&victim) {
            self.shares.remove(torrent.source, victim);
        }
        Ok(())
    }
}

impl<A: Endpoint> Torrent<A> {
    fn announce(&mut self, peer: Peer<A>, rng: &mut impl RngExt, limits: &PeerLimits) {
        self.earliest = self.earliest.min(peer.expires);
        let search = |peers: &[Peer<A>]| peers.binary_search_by_key(&peer.address, |p| p.address);
        if let Ok(at) = search(&self.peers) {
            self.peers[at] = peer;
            return;
        }
        let source = Source::of(peer.address.ip_address());
        if let Some(victim) = self.victim(source, rng, limits) {
            self.peers.remove(victim);
        }
        let at = search(&self.peers).unwrap_or_else(|at| at);
        self.peers.insert(at, peer);
    }

    /// Returns the index of the peer to evict for a new one from `source`, if any.
    fn victim(&self, source: Source, rng: &mut impl RngExt, limits: &PeerLimits) -> Option<usize> {
        // Peers from the same source are contiguous.
        let source_of = |peer: &Peer<A>| Source::of(peer.address.ip_address());
        let first = self.peers.partition_point(|p| source_of(p) < source);
        let same_source = self.peers[first..]
            .iter()
            .take_while(|p| source_of(p) == source)
            .count();
        if same_source > 0 && same_source >= limits.peers_per_network {
            return (first..first + same_source).min_by_key(|index| self.peers[*index].expires);
        }

        let count = self.peers.len();
        if count < limits.peers_per_torrent {
            return None;
        }
        Some(rng.random_range(0..count))
    }

    fn sweep(&mut self, now: Nanos) {
        self.peers.retain(|peer| now < peer.expires);
        if self.peers.len() < self.peers.capacity() / 2 {
            self.peers.shrink_to_fit();
        }
        let expiries = self.peers.iter().map(|peer| peer.expires);
        self.earliest = expiries.min().unwrap_or(Nanos::MAX);
    }
}
