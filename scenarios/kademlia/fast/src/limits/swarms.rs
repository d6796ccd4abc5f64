//! A peer store of either address family against a map: expiry, seeds, scrapes (BEP 33) and samples (BEP 51).

use super::{Checked, SECOND, expect, random_bytes};
use holdfast_kademlia::{
    Id, SWEEP_INTERVAL,
    bloom::BloomFilter,
    krpc::{AnnouncedPort, Endpoint},
    peers::{Announcement, PeerLimits, PeerStore},
};
use holdfast_sim::{draw::SeededRng, overlay::Chance};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6},
    num::NonZeroU16,
};

const STEPS: u32 = 60;
const SAMPLE: usize = 3;

/// Draws an address, and whether a datagram can be sent to its host.
pub fn draw_v4(rng: &mut SeededRng) -> (SocketAddrV4, bool) {
    let (ip, is_host) = match rng.range(0, 12) {
        0 => ([0; 4], false),
        1 => ([255; 4], false),
        2 => ([rng.range(224, 240) as u8, 0, 0, 1], false),
        host => ([20, 0, 0, host as u8], true),
    };
    (
        SocketAddrV4::new(ip.into(), rng.range(0, 5) as u16),
        is_host,
    )
}

/// Like [`draw_v4`], for IPv6.
pub fn draw_v6(rng: &mut SeededRng) -> (SocketAddrV6, bool) {
    let (ip, is_host) = match rng.range(0, 12) {
        0 => (Ipv6Addr::UNSPECIFIED, false),
        1 => (Ipv4Addr::new(20, 0, 0, 1).to_ipv6_mapped(), false),
        2 => (Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1), false),
        host => (
            Ipv6Addr::new(0x2001, 0xdb8, host as u16, 0, 0, 0, 0, 1),
            true,
        ),
    };
    (SocketAddrV6::new(ip, rng.range(0, 5) as u16, 0, 0), is_host)
}

/// Returns the first word of the SHA-1 (RFC 3174) of a message that fits in one block.
fn sha1_head(message: &[u8]) -> [u8; 4] {
    let mut block = [message, &[128]].concat();
    block.resize(56, 0);
    block.extend((8 * message.len() as u64).to_be_bytes());
    let mut words = Vec::from_iter(
        block
            .chunks(4)
            .map(|word| u32::from_be_bytes([word[0], word[1], word[2], word[3]])),
    );
    let start = [
        0x6745_2301_u32,
        0xefcd_ab89,
        0x98ba_dcfe,
        0x1032_5476,
        0xc3d2_e1f0,
    ];
    let mut state = start;
    for round in 0..80 {
        if round >= 16 {
            words.push(
                (words[round - 3] ^ words[round - 8] ^ words[round - 14] ^ words[round - 16])
                    .rotate_left(1),
            );
        }
        let [a, b, c, d, e] = state;
        let (mixed, constant) = match round / 20 {
            0 => ((b & c) | (!b & d), 0x5a82_7999),
            1 => (b ^ c ^ d, 0x6ed9_eba1),
            2 => ((b & c) | (b & d) | (c & d), 0x8f1b_bcdc),
            _ => (b ^ c ^ d, 0xca62_c1d6),
        };
        let sum = [mixed, e, constant, words[round]]
            .into_iter()
            .fold(a.rotate_left(5), u32::wrapping_add);
        state = [sum, a, b.rotate_left(30), c, d];
    }
    state[0].wrapping_add(start[0]).to_be_bytes()
}

/// Returns the Bloom filter of BEP 33.
fn filter(ips: impl Iterator<Item = IpAddr>) -> [u8; 256] {
    let mut bytes = [0; 256];
    for ip in ips {
        let hash = match ip {
            IpAddr::V4(ip) => sha1_head(&ip.octets()),
            IpAddr::V6(ip) => sha1_head(&ip.octets()),
        };
        for pair in hash.chunks(2) {
            let index = (usize::from(pair[0]) + 256 * usize::from(pair[1])) % 2_048;
            bytes[index / 8] |= 1 << (index % 8);
        }
    }
    bytes
}

/// Checks a scrape, and what a client concludes from the union of its filters.
fn check_scrape(
    peers: &[(IpAddr, bool)],
    unknown_peer: IpAddr,
    scrape: Option<[BloomFilter; 2]>,
) -> Checked {
    let of = |is_seed| {
        filter(
            peers
                .iter()
                .filter(|peer| peer.1 == is_seed)
                .map(|peer| peer.0),
        )
    };
    let expected =
        (!peers.is_empty()).then(|| [true, false].map(|is_seed| BloomFilter::from(&of(is_seed))));
    expect("the filters of a scrape", &expected, &scrape)?;

    let [mut union, others] = scrape.unwrap_or_default();
    union.merge(&others);
    let ips = || peers.iter().map(|peer| peer.0);
    let bytes = filter(ips());
    expect("the union of two filters", &bytes, union.as_bytes())?;
    expect("a collected filter", &union, &ips().collect())?;
    let is_covered = filter(ips().chain([unknown_peer])) == bytes;
    expect(
        "whether a filter may contain an address",
        is_covered,
        union.may_contain(unknown_peer),
    )?;
    let zeros: u32 = bytes.iter().map(|byte| 8 - byte.count_ones()).sum();
    // Each address clears the expected share of zero bits by the same factor, twice.
    let share = |count: u32| (0..2 * count).fold(2_048.0, |zeros, _| zeros * 2_047.0 / 2_048.0);
    let count = union.estimate() as u32;
    let is_consistent =
        share(count + 1) < f64::from(zeros) + 0.01 && f64::from(zeros) < share(count) + 0.01;
    expect(
        "whether a filter's estimate explains its zero bits",
        true,
        is_consistent,
    )
}

struct Swarms<A> {
    store: PeerStore<A>,
    limits: PeerLimits,
    rng: Chance,
    now: u64,
    /// Whether each peer of each torrent is a seed, and its expiry.
    peers: BTreeMap<(Id, A), (bool, u64)>,
    /// The last sample that was a selection, and the time until which it is repeated.
    sample: (BTreeSet<Id>, u64),
}

impl<A: Endpoint> Swarms<A> {
    fn check_peers(&mut self, info_hash: Id, unknown_peer: IpAddr, rng: &mut SeededRng) -> Checked {
        let swarm = self
            .peers
            .iter()
            .filter(|((torrent, _), _)| *torrent == info_hash);
        let swarm = Vec::from_iter(swarm.map(|((_, peer), (is_seed, _))| (*peer, *is_seed)));
        let no_seeds = rng.chance(0.5);
        let limit = rng.range(1, 5) as usize;
        let expected = BTreeSet::from_iter(
            swarm
                .iter()
                .filter(|peer| !no_seeds || !peer.1)
                .map(|peer| peer.0),
        );
        let mut found = Vec::from_iter(swarm.first().map(|peer| peer.0));
        self.store.peers(
            self.now,
            info_hash,
            no_seeds,
            limit,
            &mut self.rng,
            &mut found,
        );
        let distinct = expected.iter().filter(|peer| found.contains(peer)).count();
        expect(
            "the returned peers, and the right ones among them",
            [limit.min(expected.len()); 2],
            [found.len(), distinct],
        )?;
        if rng.chance(0.6) {
            return Ok(());
        }
        let hosts = Vec::from_iter(
            swarm
                .iter()
                .map(|(peer, is_seed)| (peer.ip_address(), *is_seed)),
        );
        check_scrape(&hosts, unknown_peer, self.store.scrape(self.now, info_hash))?;
        self.store.expire(self.now);
        expect(
            "the peers after a sweep",
            swarm.len(),
            self.store.peer_count(info_hash),
        )?;
        let first = self.peers.values().map(|(_, expiry)| *expiry).min();
        let is_timely = first.is_none_or(|first| {
            self.store
                .next_expiry()
                .is_some_and(|at| self.now < at && at <= first)
        });
        expect(
            "whether a sweep is scheduled for the next expiry of a peer",
            true,
            is_timely,
        )
    }

    fn check_sample(&mut self) -> Checked {
        let torrents = BTreeSet::from_iter(self.peers.keys().map(|(torrent, _)| *torrent));
        let samples = self
            .store
            .sample(self.now, SAMPLE, &mut self.rng, &self.limits);
        let ids = BTreeSet::from_iter(samples.ids.iter());
        if torrents.len() <= SAMPLE {
            self.sample = (torrents.clone(), self.now);
        } else if self.sample.1 <= self.now {
            expect("the size of a new sample", SAMPLE, ids.len())?;
            self.sample = (
                ids.clone(),
                self.now + self.limits.sample_interval.min(6 * 3_600 * SECOND),
            );
        }
        self.sample.0.retain(|id| torrents.contains(id));
        expect(
            "a sample, its interval and the number of torrents",
            (
                &self.sample.0,
                (self.sample.1 - self.now) / SECOND,
                torrents.len() as u64,
            ),
            (&ids, samples.interval.into(), samples.total),
        )
    }
}

pub fn check<A: Endpoint>(
    draw_address: fn(&mut SeededRng) -> (A, bool),
    test_rng: &mut SeededRng,
) -> Checked {
    let limits = PeerLimits {
        lifetime: test_rng.range(2, 9) * SWEEP_INTERVAL,
        sample_interval: test_rng.pick(&[1, 2, 3, 1_000]) * SWEEP_INTERVAL,
        ..PeerLimits::default()
    };
    let rng = Chance::new(test_rng.bits(), 0, 0);
    let mut swarms = Swarms {
        store: PeerStore::default(),
        limits,
        rng,
        now: 0,
        peers: BTreeMap::new(),
        sample: (BTreeSet::new(), 0),
    };
    let torrents = [(); 6].map(|()| Id::new(random_bytes(test_rng)));
    for _ in 0..STEPS {
        swarms.now += test_rng.pick(&[0, 0, 0, 0, 1, 1, 2]) * SWEEP_INTERVAL;
        let now = swarms.now;
        swarms.peers.retain(|_, (_, expiry)| *expiry > now);

        let info_hash = torrents[test_rng.magnitude(1, 6) as usize - 1];
        let is_seed = test_rng.chance(0.4);
        let (source, is_host) = draw_address(test_rng);
        let explicit = NonZeroU16::new(test_rng.range(0, 3) as u16);
        let port = explicit.map_or(
            AnnouncedPort::Implied {
                fallback: NonZeroU16::new(9),
            },
            AnnouncedPort::Given,
        );
        let number = explicit.map_or(source.into().port(), NonZeroU16::get);
        let announcement = Announcement {
            info_hash,
            source,
            port,
            is_seed,
        };
        let result =
            swarms
                .store
                .announce(now, Id::ZERO, announcement, &mut swarms.rng, &limits, None);
        let rejection = (!is_host || number == 0).then_some(203);
        expect(
            "the error of an announce",
            (source, rejection),
            (source, result.err().map(|code| code.number())),
        )?;
        if rejection.is_none() {
            swarms.peers.insert(
                (info_hash, source.with_port(number)),
                (is_seed, now + limits.lifetime),
            );
        }
        swarms.check_peers(
            *test_rng.pick(&torrents[..3]),
            source.ip_address(),
            test_rng,
        )?;
        if test_rng.chance(0.5) {
            swarms.check_sample()?;
        }
    }
    Ok(())
}
