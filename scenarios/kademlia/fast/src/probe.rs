//! Untrusted writers, present in every run: a few colluding addresses that request tokens from honest nodes and then
//! use and misuse them.
//!
//! They put their own items with higher and lower sequence numbers and every kind of `cas`, and other keys' items with
//! invalid signatures. They use current, previous and expired tokens, from the address that received the token and from
//! a colluding one. They announce bursts of new torrents to one node, and corrupt some of their queries. The required
//! outcomes are defined by [`Registers`](crate::register::Registers) and the [`grammar`](super::grammar).
//!
//! They never respond, so they are in no routing table. They run no lookups, and write to arbitrary nodes.

use super::corrupt::corrupt;
use crate::overlay::{Addresses, Chance, Post};
use holdfast_kademlia::{
    Id, Message,
    bencode::{Raw, write_bytes, write_dictionary, write_integer},
    item::{self, SecretKey},
    krpc::{
        AnnouncedPort, Body, Call, DATAGRAM_LIMIT_BYTES, ITEM_REPLY_LIMIT_BYTES, KEY_LEN,
        MutablePut, Put, Query, SIGNATURE_LEN,
    },
};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{collections::BTreeMap, net::SocketAddrV4, num::NonZeroU16, sync::Arc};

const MS: u64 = 1_000_000;
const SECOND: u64 = 1_000 * MS;
/// The number of probes.
pub const PROBES: u32 = 3;
/// The duration of the initial busy phase, after which probes act only occasionally.
const BUSY: u64 = 240 * SECOND;
/// The ranges of the interval between a probe's steps, during and after the busy phase.
const PACES: [(u64, u64); 2] = [(400 * MS, 700 * MS), (4 * SECOND, 12 * SECOND)];
/// The maximum number of tokens per probe, and of pending queries.
const MAX_GRANTS: usize = 48;
const MAX_PENDING: usize = 64;
/// The number of nodes that a probe targets at a time, and for how long.
const VICTIMS: u64 = 3;
const VICTIM_PERIOD: u64 = 100 * SECOND;
/// The probability that a step begins a burst, and the range of its steps. A long burst announces more torrents than
/// fit in a response.
const BURST_CHANCE: f64 = 0.005;
const BURST_STEPS: (u64, u64) = (20, 150);
/// The fraction of queries that are corrupted.
const CORRUPTED: f64 = 0.2;
/// The salts of the probes' own items.
const SALTS: [&[u8]; 3] = [b"", b"salt", b"another salt"];

/// An item signed with another key.
#[derive(Clone, Debug)]
pub struct Foreign {
    pub key: [u8; KEY_LEN],
    pub salt: Vec<u8>,
    pub sequence: i64,
    pub value: Vec<u8>,
    pub signature: [u8; SIGNATURE_LEN],
}

/// The target for which a token was requested.
#[derive(Clone, Copy, Debug)]
enum Subject {
    /// One of the probes' own items, with this salt.
    Signed(usize),
    /// An immutable value.
    Value(u64),
    /// A torrent.
    Torrent(Id),
    /// Another key's item.
    Foreign(usize),
    /// Another writer's key with a different salt.
    Mismatch(usize),
}

#[derive(Clone, Debug)]
struct Grant {
    victim: SocketAddrV4,
    subject: Subject,
    token: Vec<u8>,
}

/// One untrusted writer.
#[derive(Clone, Debug)]
struct Probe {
    node: u32,
    id: Id,
    grants: Vec<Grant>,
    /// The target and the remaining steps of the current burst.
    burst: Option<(SocketAddrV4, u64)>,
}

/// All untrusted writers.
#[derive(Clone, Debug)]
pub struct Probes {
    addresses: Addresses,
    seed: u64,
    rng: SeededRng,
    key: Arc<SecretKey>,
    began: u64,
    /// Honest nodes have indices below this.
    honest: u32,
    all: Vec<Probe>,
    pending: BTreeMap<u32, (u32, SocketAddrV4, Subject)>,
    transactions: u32,
    /// The highest sequence number of the probes' own items.
    sequence: i64,
    foreign: Vec<Foreign>,
}

impl Probes {
    /// Creates an empty set of probes.
    pub fn new(seed: u64, addresses: Addresses) -> Self {
        let mut secret = [0x5a; 32];
        secret[..8].copy_from_slice(&seed.to_be_bytes());
        Probes {
            addresses,
            seed,
            rng: SeededRng::new(seed, Domain::Scenario, 1 << 41),
            key: Arc::new(SecretKey::from_seed(&secret)),
            began: 0,
            honest: 0,
            all: Vec::new(),
            pending: BTreeMap::new(),
            transactions: 0,
            sequence: 1,
            foreign: Vec::new(),
        }
    }

    /// Registers a probe. `honest` is the number of honest nodes before it.
    pub fn enlist(&mut self, now: u64, node: u32, id: Id, honest: u32) {
        self.began = now;
        self.honest = honest;
        self.all.push(Probe {
            node,
            id,
            grants: Vec::new(),
            burst: None,
        });
    }

    /// Records an item that a client has put.
    pub fn learn(&mut self, item: Foreign) {
        if self.foreign.len() >= MAX_GRANTS {
            self.foreign.remove(0);
        }
        self.foreign.push(item);
    }

    /// Returns the recorded item for `target`, or a random one if there is none.
    pub fn foreign(&self, target: Id, chance: u64) -> Option<&Foreign> {
        let count = self.foreign.len() as u64;
        let any = (count > 0).then(|| chance % count)?;
        let mut all = self.foreign.iter();
        let found = all.find(|item| item::mutable_target(&item.key, &item.salt) == target);
        found.or(self.foreign.get(any as usize))
    }

    /// Returns whether a node is a probe.
    pub fn contains(&self, node: u32) -> bool {
        self.all.iter().any(|probe| probe.node == node)
    }

    fn index_of(&self, node: u32) -> usize {
        let mut all = self.all.iter();
        all.position(|probe| probe.node == node).unwrap_or(0)
    }

    fn chance(&mut self) -> Chance {
        Chance::new(self.rng.bits(), 0, 0)
    }

    /// Handles a response.
    pub fn receive(
        &mut self,
        node: u32,
        from: SocketAddrV4,
        message: &Message<'_>,
        post: &mut Post,
    ) {
        let Body::Reply(reply) = &message.body else {
            return;
        };
        let Ok(transaction) = message.transaction.try_into().map(u32::from_be_bytes) else {
            return;
        };
        let pending = self.pending.remove(&transaction);
        let Some((requester, victim, subject)) = pending else {
            return;
        };
        let Some(token) = reply
            .token
            .filter(|t| !t.is_empty() && requester == node && victim == from)
        else {
            return;
        };
        let index = self.index_of(node);
        let grant = Grant {
            victim,
            subject,
            token: token.to_vec(),
        };
        if self.all[index].burst.is_some() {
            return self.use_grant(index, grant, post);
        }
        let grants = &mut self.all[index].grants;
        if grants.len() >= MAX_GRANTS {
            // Evict at random, so that some tokens are kept long enough to expire.
            grants.swap_remove(self.rng.range(0, MAX_GRANTS as u64) as usize);
        }
        grants.push(grant);
    }

    /// Runs the next step of a probe.
    pub fn wake(&mut self, now: u64, node: u32, post: &mut Post) {
        let (min, max) = PACES[usize::from(now - self.began > BUSY)];
        post.wake(now + self.rng.range(min, max), node);
        let index = self.index_of(node);
        if let Some((victim, steps)) = self.all[index].burst {
            self.all[index].burst = (steps > 1).then_some((victim, steps - 1));
            let info_hash = Id::random(&mut self.chance());
            if self.rng.chance(0.1) {
                self.search(node, victim, post);
            } else {
                self.request_token(node, victim, Subject::Torrent(info_hash), post);
            }
            return;
        }
        let victim = self.victim(now, node);
        if self.rng.chance(BURST_CHANCE) {
            self.all[index].burst = Some((victim, self.rng.range(BURST_STEPS.0, BURST_STEPS.1)));
        }
        match self.rng.range(0, 100) {
            0..10 => self.search(node, victim, post),
            55.. if !self.all[index].grants.is_empty() => {
                let grant = self.rng.pick(&self.all[index].grants).clone();
                self.use_grant(index, grant, post);
            }
            _ => {
                let subject = self.random_subject();
                self.request_token(node, victim, subject, post);
            }
        }
    }

    /// Returns one of the nodes that a probe currently targets.
    fn victim(&mut self, now: u64, node: u32) -> SocketAddrV4 {
        let which = self.rng.range(0, VICTIMS);
        let turn = now / VICTIM_PERIOD * VICTIMS + which;
        let bits = SeededRng::new(self.seed, Domain::Target, u64::from(node)).nth(turn);
        let victim = bits % u64::from(self.honest.max(1));
        self.addresses.address(victim as u32)
    }

    fn random_subject(&mut self) -> Subject {
        let others = self.foreign.len() as u64;
        match self.rng.range(0, 10) {
            0..3 => Subject::Signed(self.rng.range(0, SALTS.len() as u64) as usize),
            3..5 => Subject::Value(self.rng.range(0, 12)),
            5 | 6 => Subject::Torrent(self.torrent()),
            7 | 8 if others > 0 => Subject::Foreign(self.rng.range(0, others) as usize),
            9 if others > 0 => Subject::Mismatch(self.rng.range(0, others) as usize),
            _ => Subject::Signed(0),
        }
    }

    fn torrent(&mut self) -> Id {
        let which = self.rng.range(0, 4);
        Id::random(&mut Chance::new(self.seed, u32::MAX, which as u32))
    }

    fn target(&self, subject: Subject) -> Id {
        match subject {
            Subject::Signed(salt) => item::mutable_target(self.key.public(), SALTS[salt]),
            Subject::Value(n) => {
                let value = value(n);
                item::immutable_target(Raw::parse(&value).expect("it was written"))
            }
            Subject::Torrent(info_hash) => info_hash,
            Subject::Foreign(index) => {
                let item = &self.foreign[index];
                item::mutable_target(&item.key, &item.salt)
            }
            Subject::Mismatch(index) => {
                let item = &self.foreign[index];
                item::mutable_target(&item.key, &other_salt(&item.salt))
            }
        }
    }

    fn send(
        &mut self,
        from: u32,
        to: SocketAddrV4,
        call: Call<'_>,
        length: usize,
        post: &mut Post,
    ) -> u32 {
        self.transactions += 1;
        let mut query = Query::new(self.all[self.index_of(from)].id, call);
        query.is_read_only = true;
        let transaction = self.transactions.to_be_bytes();
        let mut datagram = Vec::new();
        Message::query(&transaction, query).encode_padded(length, &mut datagram);
        if self.rng.chance(CORRUPTED) {
            datagram = corrupt(&datagram, &mut self.rng);
        }
        post.send(from, to, |bytes| bytes.extend(datagram));
        self.transactions
    }

    fn request_token(
        &mut self,
        node: u32,
        victim: SocketAddrV4,
        subject: Subject,
        post: &mut Post,
    ) {
        let target = self.target(subject);
        let call = match subject {
            Subject::Torrent(info_hash) => Call::GetPeers {
                info_hash,
                want: None,
                no_seeds: self.rng.chance(0.2),
                scrape: self.rng.chance(0.25),
            },
            _ => Call::Get {
                target,
                sequence: self.rng.chance(0.2).then(|| self.rng.range(0, 4) as i64),
                want: None,
            },
        };
        let transaction = self.send(node, victim, call, ITEM_REPLY_LIMIT_BYTES, post);
        if self.pending.len() >= MAX_PENDING {
            self.pending.pop_first();
        }
        self.pending.insert(transaction, (node, victim, subject));
    }

    /// Sends a query that returns no token.
    fn search(&mut self, node: u32, victim: SocketAddrV4, post: &mut Post) {
        let target = Id::random(&mut self.chance());
        let call = match self.rng.range(0, 4) {
            0 => Call::Ping,
            1 => Call::FindNode { target, want: None },
            _ => Call::SampleInfohashes { target, want: None },
        };
        self.send(node, victim, call, DATAGRAM_LIMIT_BYTES - 100, post);
    }

    /// Sends a write with a valid or invalid token.
    fn use_grant(&mut self, index: usize, grant: Grant, post: &mut Post) {
        let mut token = grant.token;
        let mut from = self.all[index].node;
        match self.rng.range(0, 20) {
            // A different probe writes, using this probe's token.
            0..4 => from = self.all[(index + 1) % self.all.len()].node,
            4 => token[0] ^= 1 << self.rng.range(0, 8),
            5 => token.clear(),
            // Use the token from a different request.
            6 if !self.all[index].grants.is_empty() => {
                token.clone_from(&self.rng.pick(&self.all[index].grants).token);
            }
            _ => {}
        }
        match grant.subject {
            Subject::Torrent(info_hash) => {
                let port = NonZeroU16::new(self.rng.range(1, 65_536) as u16);
                let port = port.filter(|_| self.rng.chance(0.7));
                let call = Call::AnnouncePeer {
                    info_hash,
                    port: port.map_or(
                        AnnouncedPort::Implied { fallback: None },
                        AnnouncedPort::Given,
                    ),
                    token: &token,
                    is_seed: self.rng.chance(0.3),
                };
                self.send(from, grant.victim, call, 0, post);
            }
            Subject::Value(n) => {
                let value = value(n);
                self.put(from, &token, &value, None, grant.victim, post);
            }
            Subject::Signed(salt) => {
                let salt = SALTS[salt];
                let key = self.key.clone();
                let sequence = self.rng.range(0, self.sequence as u64 + 2) as i64;
                self.sequence = self.sequence.max(sequence);
                let value = value(self.rng.range(0, 3));
                let raw = Raw::parse(&value).expect("it was written");
                let mut signature = key.sign(salt, sequence, raw).expect("it can be signed");
                if self.rng.chance(0.1) {
                    signature[self.rng.range(0, 64) as usize] ^= 1;
                }
                let any = self.rng.range(0, self.sequence as u64 + 1) as i64;
                let mutable = MutablePut {
                    key: key.public(),
                    salt,
                    sequence,
                    signature: &signature,
                    cas: self.rng.chance(0.4).then_some(any),
                };
                self.put(from, &token, &value, Some(mutable), grant.victim, post);
            }
            Subject::Foreign(other) => {
                let mut item = self.foreign[other].clone();
                match self.rng.range(0, 4) {
                    // Unchanged, so the signature is valid.
                    0 => {}
                    1 => item.value = value(100 + self.rng.range(0, 100)),
                    2 => item.sequence += 1,
                    _ => item.signature[self.rng.range(0, 64) as usize] ^= 1,
                }
                self.put_foreign(from, &token, &item, grant.victim, post);
            }
            Subject::Mismatch(other) => {
                let mut item = self.foreign[other].clone();
                item.salt = other_salt(&item.salt);
                self.put_foreign(from, &token, &item, grant.victim, post);
            }
        }
    }

    fn put_foreign(
        &mut self,
        from: u32,
        token: &[u8],
        item: &Foreign,
        to: SocketAddrV4,
        post: &mut Post,
    ) {
        let mutable = MutablePut {
            key: &item.key,
            salt: &item.salt,
            sequence: item.sequence,
            signature: &item.signature,
            cas: None,
        };
        self.put(from, token, &item.value, Some(mutable), to, post);
    }

    fn put(
        &mut self,
        from: u32,
        token: &[u8],
        value: &[u8],
        mutable: Option<MutablePut<'_>>,
        to: SocketAddrV4,
        post: &mut Post,
    ) {
        let value = Raw::parse(value).expect("values are well-formed");
        let put = Put {
            token,
            value,
            mutable,
        };
        self.send(from, to, Call::Put(put), 0, post);
    }
}

/// Returns the `n`th test value, cycling through kinds. Every fourth is an integer wider than a machine word.
pub fn value(n: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    match n % 4 {
        0 => bytes.extend_from_slice(format!("i3402823669209384634633746{n}e").as_bytes()),
        1 => write_integer(&mut bytes, -(n as i64) - 1),
        2 => write_dictionary(&mut bytes, |entries| {
            entries.bytes(b"name", format!("value {n}").as_bytes());
            entries.integer(b"number", n as i64);
        }),
        _ => write_bytes(&mut bytes, &vec![b'v'; 1 + (n * 37 % 900) as usize]),
    }
    bytes
}

fn other_salt(salt: &[u8]) -> Vec<u8> {
    match salt {
        [] => b"other".to_vec(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_canonical_and_short_enough() {
        for n in 0..400 {
            let value = value(n);
            let raw = Raw::parse(&value).expect("bencode");
            assert_eq!(item::check_value(raw), Ok(()), "{n}");
        }
    }
}
