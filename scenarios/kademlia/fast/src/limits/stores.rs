//! Full stores: the source with the most entries loses the one that is farthest from the node.

use super::{Checked, MS, Subject, address, expect, reply};
use crate::probe::value;
use holdfast_kademlia::{
    Config, Id, SWEEP_INTERVAL,
    bencode::{Raw, write_bytes},
    item::{self, SecretKey},
    items::ItemLimits,
    krpc::{AnnouncedPort, Call, MutablePut, Put},
    limiter::RateLimits,
    peers::PeerLimits,
};
use holdfast_sim::draw::SeededRng;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, SocketAddrV4},
};

const LIFETIME: u64 = 20 * SWEEP_INTERVAL;
/// The pauses between writes. Expired entries are removed lazily, so no write is near an expiry.
const PAUSES: [u64; 6] = [MS, MS, MS, MS, MS, LIFETIME / 5 * 3];
const STEPS: u32 = 30;
const KEYS: u64 = 8;
const SOURCES: u64 = 3;

/// Adds an entry to those of a store, which maps ids to their sources. Returns whether it stays.
fn admit(entries: &mut BTreeMap<Id, u8>, limit: usize, own: Id, (id, source): (Id, u8)) -> bool {
    entries.entry(id).or_insert(source);
    if entries.len() > limit {
        let share = |source: &u8| entries.values().filter(|other| *other == source).count();
        let worst = entries
            .iter()
            .max_by_key(|(id, source)| (share(source), own.distance(**id)));
        let victim = *worst.expect("the store is full").0;
        entries.remove(&victim);
    }
    entries.contains_key(&id)
}

pub fn raw(value: &[u8]) -> Raw<'_> {
    Raw::parse(value).expect("it was written")
}

impl Subject {
    fn get(&mut self, from: SocketAddrV4, target: Id) -> Vec<u8> {
        self.call(
            from,
            Call::Get {
                target,
                sequence: None,
                want: None,
            },
        )
    }

    fn put(
        &mut self,
        from: SocketAddrV4,
        value: &[u8],
        mutable: Option<MutablePut<'_>>,
    ) -> Vec<u8> {
        let value = raw(value);
        let target = mutable.map_or_else(
            || item::immutable_target(value),
            |put| item::mutable_target(put.key, put.salt),
        );
        let response = self.get(from, target);
        let token = reply(&response)
            .and_then(|reply| reply.token)
            .unwrap_or_default();
        self.call(
            from,
            Call::Put(Put {
                token,
                value,
                mutable,
            }),
        )
    }

    /// Stores a version of the unsalted item of `key`.
    pub fn put_version(&mut self, key: &SecretKey, sequence: i64) {
        let signature = key.sign(b"", sequence, raw(b"i0e"));
        let mutable = MutablePut {
            key: key.public(),
            salt: b"",
            sequence,
            signature: &signature.expect("the item is valid"),
            cas: None,
        };
        self.put(address(0, 1), b"i0e", Some(mutable));
        self.out.clear();
    }

    /// Announces a peer with a valid token. Returns whether it is accepted.
    pub fn announce(&mut self, from: SocketAddrV4, info_hash: Id) -> bool {
        let response = self.get_peers(from, info_hash);
        let token = reply(&response).and_then(|reply| reply.token);
        let call = Call::AnnouncePeer {
            info_hash,
            port: AnnouncedPort::Implied { fallback: None },
            token: token.unwrap_or_default(),
            is_seed: false,
        };
        reply(&self.call(from, call)).is_some()
    }

    fn get_peers(&mut self, from: SocketAddrV4, info_hash: Id) -> Vec<u8> {
        self.call(
            from,
            Call::GetPeers {
                info_hash,
                want: None,
                no_seeds: false,
                scrape: false,
            },
        )
    }

    fn peers(&mut self, info_hash: Id) -> BTreeSet<SocketAddr> {
        let response = self.get_peers(address(9, 1), info_hash);
        reply(&response)
            .iter()
            .flat_map(|reply| reply.peers.iter())
            .collect()
    }
}

pub fn check_items(rng: &mut SeededRng) -> Checked {
    let limit = rng.range(1, 6) as usize;
    let items = ItemLimits {
        items: limit,
        lifetime: LIFETIME,
    };
    let mut subject = Subject::new(
        Config {
            items,
            rates: RateLimits::NONE,
            ..Config::default()
        },
        rng,
    );
    let target = |key| item::immutable_target(raw(&value(key)));
    let stored = |subject: &mut Subject| {
        let has = |id: &Id| {
            reply(&subject.get(address(9, 1), *id)).is_some_and(|reply| reply.item.value.is_some())
        };
        BTreeSet::from_iter((0..KEYS).map(target).filter(has))
    };

    let mut sources = BTreeMap::new();
    let mut expiries = BTreeMap::new();
    for _ in 0..STEPS {
        subject.now += *rng.pick(&PAUSES);
        sources.retain(|id, _| expiries[id] > subject.now);
        let key = rng.range(0, KEYS);
        let source = rng.range(0, SOURCES) as u8;
        let is_stored = admit(
            &mut sources,
            limit,
            subject.node.id(),
            (target(key), source),
        );
        expiries.insert(target(key), subject.now + LIFETIME);

        let response = subject.put(address(source, 1), &value(key), None);
        expect(
            &format!("whether a store of {limit} items takes one more"),
            is_stored,
            reply(&response).is_some(),
        )?;
        expect(
            &format!("the items of a store of {limit}"),
            sources.keys().copied().collect(),
            stored(&mut subject),
        )?;
    }

    subject.now += LIFETIME;
    expect(
        "the items at the end of their lifetime",
        BTreeSet::new(),
        stored(&mut subject),
    )?;
    check_sizes(&mut subject)
}

/// Checks the limits of BEP 44: 1000 bytes for a value, and 64 for a salt.
fn check_sizes(subject: &mut Subject) -> Checked {
    let key = SecretKey::from_seed(&[1; 32]);
    for (value_bytes, salt_bytes, code) in [
        (1_000, 64, None),
        (1_001, 0, Some("205")),
        (20, 65, Some("207")),
    ] {
        subject.now += 2 * LIFETIME;
        let mut value = Vec::new();
        write_bytes(&mut value, &vec![b'v'; value_bytes - 4]);
        let salt = vec![b's'; salt_bytes];
        let signed = key.sign(&salt, 1, raw(&value));
        let name = format!(
            "a value of {} bytes with a salt of {salt_bytes}",
            value.len()
        );
        expect(
            &format!("whether {name} is signed"),
            code.is_none(),
            signed.is_ok(),
        )?;

        let signature = &signed.unwrap_or([0; 64]);
        let mutable = MutablePut {
            key: key.public(),
            salt: &salt,
            sequence: 1,
            signature,
            cas: None,
        };
        let response = subject.put(address(0, 1), &value, Some(mutable));
        let text = String::from_utf8_lossy(&response);
        let actual = text.split_once("1:eli").map(|(_, rest)| &rest[..3]);
        expect(
            &format!("the error for {name}"),
            (code, false),
            (actual, response.is_empty()),
        )?;
    }
    Ok(())
}

pub fn check_torrents(rng: &mut SeededRng) -> Checked {
    let limits = PeerLimits {
        torrents: rng.range(1, 4) as usize,
        peers_per_torrent: rng.range(1, 5) as usize,
        peers_per_network: rng.range(1, 3) as usize,
        lifetime: LIFETIME,
        ..PeerLimits::default()
    };
    let mut subject = Subject::new(
        Config {
            peers: limits,
            rates: RateLimits::NONE,
            ..Config::default()
        },
        rng,
    );
    let torrents = Vec::from_iter((0..=limits.torrents).map(|_| Id::random(&mut subject.rng)));

    let mut sources = BTreeMap::new();
    // The expiry of each peer of each torrent.
    let mut swarms = BTreeMap::<Id, BTreeMap<SocketAddr, u64>>::new();
    for _ in 0..STEPS {
        subject.now += *rng.pick(&PAUSES);
        subject
            .node
            .wake(subject.now, &mut subject.rng, &mut subject.out);
        swarms
            .values_mut()
            .for_each(|swarm| swarm.retain(|_, expiry| *expiry > subject.now));
        sources.retain(|id, _| !swarms[id].is_empty());

        let info_hash = *rng.pick(&torrents);
        let source = rng.range(0, SOURCES) as u8;
        let from = address(source, rng.range(1, 4) as u16);
        let is_accepted = subject.announce(from, info_hash);

        let is_stored = admit(
            &mut sources,
            limits.torrents,
            subject.node.id(),
            (info_hash, source),
        );
        expect(
            &format!("whether an announce is taken with {limits:?}"),
            is_stored,
            is_accepted,
        )?;
        let swarm = swarms.entry(info_hash).or_default();
        swarm.insert(from.into(), subject.now + LIFETIME);
        let neighbours = Vec::from_iter(swarm.iter().filter(|(peer, _)| peer.ip() == *from.ip()));
        let victim = if neighbours.len() > limits.peers_per_network {
            neighbours
                .iter()
                .min_by_key(|(_, expiry)| **expiry)
                .map(|(peer, _)| **peer)
        } else if swarm.len() > limits.peers_per_torrent {
            // Any older peer may go.
            let stored = subject.peers(info_hash);
            swarm
                .keys()
                .copied()
                .find(|peer| *peer != from.into() && !stored.contains(peer))
                .or(Some(from.into()))
        } else {
            None
        };
        swarm.retain(|peer, _| Some(*peer) != victim);

        swarms.retain(|id, _| sources.contains_key(id));
        for torrent in &torrents {
            let expected = swarms
                .get(torrent)
                .into_iter()
                .flat_map(BTreeMap::keys)
                .copied()
                .collect();
            expect(
                &format!("the peers of a torrent with {limits:?}"),
                expected,
                subject.peers(*torrent),
            )?;
        }
    }

    subject.now += LIFETIME;
    torrents.iter().try_for_each(|torrent| {
        expect(
            "the peers at the end of their lifetime",
            BTreeSet::new(),
            subject.peers(*torrent),
        )
    })
}
