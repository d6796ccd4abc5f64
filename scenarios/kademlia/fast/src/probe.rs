//! Untrusted writers, present in every run: a few colluding addresses that request tokens from honest nodes and then
//! use and misuse them.
//!
//! They put their own items with higher and lower sequence numbers and every kind of `cas`, and other keys' items with
//! invalid signatures. They use current, previous and expired tokens, from the address that received the token and from
//! a colluding one. They announce valid ports and port 0, and send invalid bencode. The required outcomes are defined
//! not here but in [`Registers`](holdfast_sim::check::register::Registers).
//!
//! They never respond, so they are in no routing table. They run no lookups, and write to arbitrary nodes.

use holdfast_kademlia::{
    Id, Message,
    bencode::{Raw, write_bytes, write_dictionary, write_integer},
    item::{self, SecretKey},
    krpc::{
        AnnouncedPort, Body, Call, DATAGRAM_LIMIT_BYTES, ITEM_REPLY_LIMIT_BYTES, KEY_LEN,
        MutablePut, Put, Query, SIGNATURE_LEN,
    },
};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    overlay::{Addresses, Chance, Post},
};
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
const BOTHERS_FOR: u64 = 100 * SECOND;
/// The number of torrents that one probe announces to a single node: more than fit in a response along with contacts.
const HOARD: u32 = 48;
/// The transaction id of the queries that must never get a reply, whatever the engine's decoder makes of them.
pub const INVALID: &[u8] = b"invalid";
/// Methods with arguments that violate BEP 5, BEP 44 or BEP 51. `#` stands for an id of 20 bytes.
const INVALID_CALLS: [(&str, &str); 14] = [
    ("ping", "de"),
    ("ping", "le"),
    ("ping", "d2:idi1ee"),
    ("ping", "d2:id21:#xe"),
    ("ping", "d2:id20:#i1ei1ee"),
    ("pong", "d2:id20:#e"),
    ("find_node", "d2:id20:#e"),
    ("find_node", "d2:id20:#6:target3:abce"),
    ("get_peers", "d2:id20:#6:target20:#e"),
    ("get_peers", "d2:id20:#9:info_hash21:#xe"),
    ("get", "d2:id20:#e"),
    ("sample_infohashes", "d2:id20:#e"),
    ("announce_peer", "d2:id20:#9:info_hash20:#4:porti1ee"),
    ("put", "d2:id20:#1:v1:xe"),
];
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
    Own(usize),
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
    hoarded: u32,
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
        (self.began, self.honest) = (now, honest);
        self.all.push(Probe {
            node,
            id,
            grants: Vec::new(),
            hoarded: 0,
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
    pub fn is_own(&self, node: u32) -> bool {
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
    pub fn receive(&mut self, own: u32, from: SocketAddrV4, message: &Message<'_>) {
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
            .filter(|t| !t.is_empty() && requester == own && victim == from)
        else {
            return;
        };
        let index = self.index_of(own);
        let grants = &mut self.all[index].grants;
        if grants.len() >= MAX_GRANTS {
            // Evict at random, so that some tokens are kept long enough to expire.
            let goes = self.rng.range(0, MAX_GRANTS as u64) as usize;
            grants.swap_remove(goes);
        }
        let token = token.to_vec();
        self.all[index].grants.push(Grant {
            victim,
            subject,
            token,
        });
    }

    /// Runs the next step of a probe.
    pub fn wake(&mut self, now: u64, own: u32, post: &mut Post) {
        let (min, max) = PACES[usize::from(now - self.began > BUSY)];
        post.wake(now + self.rng.range(min, max), own);
        let index = self.index_of(own);
        if index == 0 && self.all[0].hoarded <= 2 * HOARD {
            self.hoard(post);
            return;
        }
        let victim = self.victim(now, own);
        match self.rng.range(0, 100) {
            0..12 => self.garble(own, victim, post),
            12..16 => self.sample(own, victim, post),
            16..60 => {
                let subject = self.any_what();
                self.request_token(own, victim, subject, post);
            }
            _ if self.all[index].grants.is_empty() => {
                let subject = self.any_what();
                self.request_token(own, victim, subject, post);
            }
            _ => self.use_grant(index, post),
        }
    }

    /// Returns one of the nodes that a probe currently targets.
    fn victim(&mut self, now: u64, own: u32) -> SocketAddrV4 {
        let which = self.rng.range(0, VICTIMS);
        let turn = now / BOTHERS_FOR * VICTIMS + which;
        let bits = SeededRng::new(self.seed, Domain::Target, u64::from(own)).nth(turn);
        let node = bits % u64::from(self.honest.max(1));
        self.addresses.address(node as u32)
    }

    fn any_what(&mut self) -> Subject {
        let others = self.foreign.len() as u64;
        match self.rng.range(0, 10) {
            0..3 => Subject::Own(self.rng.range(0, SALTS.len() as u64) as usize),
            3..5 => Subject::Value(self.rng.range(0, 12)),
            5 | 6 => Subject::Torrent(self.torrent()),
            7 | 8 if others > 0 => Subject::Foreign(self.rng.range(0, others) as usize),
            9 if others > 0 => Subject::Mismatch(self.rng.range(0, others) as usize),
            _ => Subject::Own(0),
        }
    }

    fn torrent(&mut self) -> Id {
        let which = self.rng.range(0, 4);
        Id::random(&mut Chance::new(self.seed, u32::MAX, which as u32))
    }

    fn target(&self, subject: Subject) -> Id {
        match subject {
            Subject::Own(salt) => item::mutable_target(self.key.public(), SALTS[salt]),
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
        post.send(from, to, |bytes| {
            Message::query(&transaction, query).encode_padded(length, bytes);
        });
        self.transactions
    }

    fn request_token(&mut self, own: u32, victim: SocketAddrV4, subject: Subject, post: &mut Post) {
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
        let transaction = self.send(own, victim, call, ITEM_REPLY_LIMIT_BYTES, post);
        if self.pending.len() >= MAX_PENDING {
            self.pending.pop_first();
        }
        self.pending.insert(transaction, (own, victim, subject));
    }

    fn sample(&mut self, own: u32, victim: SocketAddrV4, post: &mut Post) {
        let target = Id::random(&mut self.chance());
        let call = Call::SampleInfohashes { target, want: None };
        self.send(own, victim, call, DATAGRAM_LIMIT_BYTES - 100, post);
    }

    /// Makes the first probe fill one node with torrents and then request a sample from it.
    fn hoard(&mut self, post: &mut Post) {
        let own = self.all[0].node;
        let victim = self.addresses.address(self.honest / 2);
        let step = self.all[0].hoarded;
        self.all[0].hoarded += 1;
        if step == 2 * HOARD {
            self.sample(own, victim, post);
            return;
        }
        let of = Id::random(&mut Chance::new(self.seed, u32::MAX - 1, step / 2));
        if step.is_multiple_of(2) {
            self.request_token(own, victim, Subject::Torrent(of), post);
            return;
        }
        let grants = &self.all[0].grants;
        let is_it = |grant: &&Grant| matches!(grant.subject, Subject::Torrent(info_hash) if info_hash == of);
        if let Some(grant) = grants.iter().find(is_it).cloned() {
            let port = AnnouncedPort::Implied { fallback: None };
            self.announce(own, &grant.token, of, port, victim, post);
        }
    }

    fn announce(
        &mut self,
        from: u32,
        token: &[u8],
        info_hash: Id,
        port: AnnouncedPort,
        to: SocketAddrV4,
        post: &mut Post,
    ) {
        let call = Call::AnnouncePeer {
            info_hash,
            port,
            token,
            is_seed: self.rng.chance(0.3),
        };
        self.send(from, to, call, 0, post);
    }

    /// Sends a write with a valid or invalid token.
    fn use_grant(&mut self, index: usize, post: &mut Post) {
        let count = self.all[index].grants.len() as u64;
        let grant = self.all[index].grants[self.rng.range(0, count) as usize].clone();
        let mut token = grant.token.clone();
        let mut from = self.all[index].node;
        match self.rng.range(0, 20) {
            // A different probe writes, using this probe's token.
            0..4 => from = self.all[(index + 1) % self.all.len()].node,
            4 => token[0] ^= 1 << self.rng.range(0, 8),
            5 => token.clear(),
            6 => {
                // Use the token from a different request.
                let other = self.rng.range(0, count) as usize;
                token.clone_from(&self.all[index].grants[other].token);
            }
            _ => {}
        }
        match grant.subject {
            Subject::Torrent(info_hash) => {
                let port = NonZeroU16::new(self.rng.range(1, 65_536) as u16);
                match (self.rng.range(0, 3), port) {
                    (0, _) => self.announce_nowhere(from, &token, info_hash, grant.victim, post),
                    (1, Some(port)) => {
                        let port = AnnouncedPort::Given(port);
                        self.announce(from, &token, info_hash, port, grant.victim, post);
                    }
                    _ => {
                        let port = AnnouncedPort::Implied { fallback: None };
                        self.announce(from, &token, info_hash, port, grant.victim, post);
                    }
                }
            }
            Subject::Value(n) => {
                let value = value(n);
                self.put(from, &token, &value, None, grant.victim, post);
            }
            Subject::Own(salt) => {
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

    /// Announces port 0. The message is encoded by hand because the typed API cannot express it.
    fn announce_nowhere(
        &mut self,
        from: u32,
        token: &[u8],
        info_hash: Id,
        to: SocketAddrV4,
        post: &mut Post,
    ) {
        self.transactions += 1;
        let transaction = self.transactions.to_be_bytes();
        let id = self.all[self.index_of(from)].id;
        post.send(from, to, |bytes| {
            write_dictionary(bytes, |top| {
                top.dictionary(b"a", |arguments| {
                    arguments.bytes(b"id", id.as_bytes());
                    arguments.bytes(b"info_hash", info_hash.as_bytes());
                    arguments.integer(b"port", 0);
                    arguments.bytes(b"token", token);
                });
                top.bytes(b"q", b"announce_peer");
                top.integer(b"ro", 1);
                top.bytes(b"t", &transaction);
                top.bytes(b"y", b"q");
            });
        });
    }

    /// Sends a query with invalid arguments, or a ping with invalid bencode after its last key.
    fn garble(&mut self, from: u32, to: SocketAddrV4, post: &mut Post) {
        let depth = self.rng.range(33, 500) as usize;
        let nested = format!("1:z{}{}e", "l".repeat(depth), "e".repeat(depth));
        let endings = [
            "1:zi-0ee",
            "1:zi007ee",
            "1:zi1x2ee",
            "1:zix1ee",
            "1:ziee",
            // A length of 2^64 + 3.
            "1:z18446744073709551619:abce",
            "1:z99999:abce",
            "1:z03:abce",
            "1:ze",
            "1:zle",
            &nested,
        ];
        let ((method, arguments), ending) = if self.rng.chance(0.4) {
            (*self.rng.pick(&INVALID_CALLS), "e")
        } else {
            (("ping", "d2:id20:#e"), *self.rng.pick(&endings))
        };
        let arguments = arguments.replace('#', &"i".repeat(Id::LEN));
        post.send(from, to, |bytes| {
            bytes.extend(format!("d1:a{arguments}1:q{}:{method}2:roi1e1:t", method.len()).bytes());
            write_bytes(bytes, INVALID);
            bytes.extend(format!("1:y1:q{ending}").bytes());
        });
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

    #[test]
    fn garbled_probe_messages_fail_to_decode() {
        let mut probes = Probes::new(1, Addresses::new(0));
        probes.enlist(0, 7, Id::MAX, 7);
        let to = Addresses::new(0).address(0);
        let mut post = Post::default();
        for _ in 0..60 {
            probes.garble(7, to, &mut post);
            probes.announce_nowhere(7, b"token", Id::ZERO, to, &mut post);
        }
        let sent: Vec<Vec<u8>> = post.sent().map(|(_, _, bytes)| bytes.to_vec()).collect();
        assert_eq!(sent.len(), 120);
        for datagram in sent {
            let text = datagram.escape_ascii();
            assert!(Message::decode(&datagram).is_err(), "{text}");
        }
    }
}
