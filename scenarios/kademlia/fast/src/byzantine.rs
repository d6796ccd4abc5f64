//! Colluding Byzantine nodes.

use super::{
    corrupt::corrupt,
    probe::{Probes, value},
};
use crate::{
    overlay::{Addresses, Adversary, Chance, Post},
    reference,
};
use holdfast_kademlia::{
    Id, Message,
    bencode::Raw,
    krpc::{
        Body, Call, Contact, Contacts, DATAGRAM_LIMIT_BYTES, ErrorCode, ErrorReply, Query, Reply,
    },
};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{collections::BTreeMap, net::SocketAddrV4};

const MS: u64 = 1_000_000;
/// The number of contacts in a forged response, the same as in a genuine one.
const NAMED: usize = 8;
/// The number of prefix bits that a fake id shares with the target, which makes it closer than any honest node.
const CLOSE_BITS: u32 = 40;
/// The maximum number of remembered Sybil ids.
const MAX_NAMES: usize = 50_000;
/// The number of contacts in a response that is far too long but still parsed.
const MANY_NAMED: usize = 64;
/// The number of datagrams in one flood burst.
const VOLLEY: usize = 8;
/// The probability that a Byzantine node forges a whole burst of queries, and the burst size, which exceeds the rate
/// limit.
const VOLLEYS: f64 = 0.01;
const REFLECTED: usize = 70;
/// The fraction of responses that are corrupted.
const CORRUPTED: f64 = 0.05;

/// A Byzantine behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lie {
    /// Returns nonexistent nodes close to the target.
    Bogus,
    /// Returns colluding nodes under new ids close to the target. They then respond under those ids.
    Sybil,
    /// Returns the addresses of honest nodes under false ids.
    Misname,
    /// Responds from a different address than the one queried.
    Elsewhere,
    /// Sends unsolicited responses and errors, and garbage.
    Flood,
    /// Forges queries from honest nodes, sometimes in bursts, so that the responses are reflected to them.
    Reflect,
    /// Sends queries with fake ids from spoofed addresses.
    Pose,
    /// Never responds.
    Silent,
    /// Returns data that was never stored: values with the wrong hash, items with invalid signatures, and peers at port
    /// 0.
    Poison,
    /// Sends responses that exceed the size limit or are needlessly long.
    Overlong,
}

impl Lie {
    /// All behaviours.
    pub const ALL: [Lie; 10] = [
        Lie::Bogus,
        Lie::Sybil,
        Lie::Misname,
        Lie::Elsewhere,
        Lie::Flood,
        Lie::Reflect,
        Lie::Pose,
        Lie::Silent,
        Lie::Poison,
        Lie::Overlong,
    ];

    /// Returns whether the node responds to a lookup with nonexistent contacts. A behaviour that is not about lookups
    /// does so too.
    pub(crate) fn returns_bogus_contacts(self) -> bool {
        !matches!(
            self,
            Lie::Sybil | Lie::Misname | Lie::Elsewhere | Lie::Overlong | Lie::Silent
        )
    }

    /// Returns the name used in records and marks.
    pub fn name(self) -> &'static str {
        match self {
            Lie::Bogus => "bogus-contacts",
            Lie::Sybil => "sybils-near-a-target",
            Lie::Misname => "honest-address-under-a-false-id",
            Lie::Elsewhere => "answer-from-elsewhere",
            Lie::Flood => "flood",
            Lie::Reflect => "forged-source",
            Lie::Pose => "query-under-a-false-id",
            Lie::Silent => "silent",
            Lie::Poison => "poisoned-store",
            Lie::Overlong => "overlong-answer",
        }
    }
}

/// All Byzantine nodes of one overlay.
#[derive(Clone, Debug)]
pub struct ByzantineNodes {
    addresses: Addresses,
    rng: SeededRng,
    corruption_rng: SeededRng,
    lies: Vec<Lie>,
    /// The indices of the Byzantine nodes.
    nodes: Vec<u32>,
    /// The total number of nodes. Higher addresses are unassigned.
    all: u32,
    /// The id that each requester expects from each Byzantine node.
    names: BTreeMap<(SocketAddrV4, u32), Id>,
    /// The ids used when the requester expects no other.
    ids: BTreeMap<u32, Id>,
    /// The untrusted writers.
    pub probes: Probes,
    /// The number of times each behaviour occurred.
    pub counts: BTreeMap<Lie, u64>,
}

impl ByzantineNodes {
    /// Creates an empty set of Byzantine nodes.
    pub fn new(seed: u64, addresses: Addresses, lies: Vec<Lie>) -> Self {
        ByzantineNodes {
            addresses,
            rng: SeededRng::new(seed, Domain::Scenario, 1 << 40),
            corruption_rng: SeededRng::new(seed, Domain::Scenario, 1 << 42),
            lies,
            nodes: Vec::new(),
            all: 0,
            names: BTreeMap::new(),
            ids: BTreeMap::new(),
            probes: Probes::new(seed, addresses),
            counts: BTreeMap::new(),
        }
    }

    /// Registers a Byzantine node.
    pub fn enlist(&mut self, node: u32, id: Id) {
        self.nodes.push(node);
        self.ids.insert(node, id);
    }

    /// Sets the total number of nodes.
    pub fn learn(&mut self, all: u32) {
        self.all = all;
    }

    fn pick_lie(&mut self) -> Lie {
        *self.rng.pick(&self.lies)
    }

    fn record(&mut self, lie: Lie) {
        *self.counts.entry(lie).or_default() += 1;
    }

    fn chance(&mut self) -> Chance {
        Chance::new(self.rng.bits(), 0, 0)
    }

    fn any_honest(&mut self) -> u32 {
        for _ in 0..64 {
            let node = self.rng.range(0, u64::from(self.all.max(1))) as u32;
            if !self.ids.contains_key(&node) && !self.probes.contains(node) {
                return node;
            }
        }
        0
    }

    fn close_to(&mut self, target: Id) -> Id {
        target.random_with_prefix(CLOSE_BITS, &mut self.chance())
    }

    /// Returns the contacts for a forged response.
    fn named(
        &mut self,
        lie: Lie,
        requester: SocketAddrV4,
        target: Id,
    ) -> Vec<Contact<SocketAddrV4>> {
        let count = match lie {
            Lie::Overlong => MANY_NAMED,
            _ => NAMED,
        };
        let mut named = Vec::with_capacity(count);
        for _ in 0..count {
            let id = self.close_to(target);
            let node = match lie {
                Lie::Sybil => {
                    let index = self.rng.range(0, self.nodes.len() as u64);
                    let node = self.nodes[index as usize];
                    if self.names.len() >= MAX_NAMES {
                        self.names.clear();
                    }
                    self.names.insert((requester, node), id);
                    node
                }
                Lie::Misname => self.any_honest(),
                _ => {
                    let free = u64::from(self.addresses.count() - self.all);
                    self.all + self.rng.range(0, free) as u32
                }
            };
            let address = self.addresses.address(node);
            named.push(Contact { id, address });
        }
        named
    }

    /// Sends one unsolicited datagram.
    fn flood(&mut self, node: u32, post: &mut Post) {
        let to = self.any_honest();
        let to = self.addresses.address(to);
        let transaction = (self.rng.bits() as u32).to_be_bytes();
        let id = Id::random(&mut self.chance());
        match self.rng.range(0, 4) {
            0 => {
                let contacts = self.named(Lie::Bogus, to, id);
                let mut reply = Reply::new(id);
                reply.nodes = Some(Contacts::from(&contacts[..]));
                post.send(node, to, |bytes| {
                    Message::reply(&transaction, reply).encode(bytes)
                });
            }
            1 => post.send(node, to, |bytes| {
                let error = ErrorReply {
                    code: ErrorCode::Generic,
                    message: b"no",
                };
                Message::error(&transaction, error).encode(bytes);
            }),
            2 => post.send(node, to, |bytes| {
                // A truncated query.
                let query = Query::new(
                    id,
                    Call::FindNode {
                        target: id,
                        want: None,
                    },
                );
                Message::query(&transaction, query).encode(bytes);
                bytes.truncate(bytes.len() - 7);
            }),
            _ => {
                let length = self.rng.range(0, 400) as usize;
                let byte = self.rng.bits() as u8;
                post.send(node, to, |bytes| bytes.resize(bytes.len() + length, byte));
            }
        }
    }

    /// Sends `to` a query with the source address of `from`.
    fn query_as(&mut self, from: u32, to: u32, (id, target): (Id, Id), post: &mut Post) {
        let to = self.addresses.address(to);
        let transaction = [self.rng.bits() as u8];
        let call = Call::FindNode { target, want: None };
        post.send(from, to, |bytes| {
            Message::query(&transaction, Query::new(id, call)).encode(bytes);
        });
    }
}

impl ByzantineNodes {
    /// Responds with a fake item and fake peers.
    fn poison(
        &mut self,
        node: u32,
        (from, transaction): (SocketAddrV4, &[u8]),
        target: Id,
        post: &mut Post,
    ) {
        let mut reply = Reply::new(self.ids[&node]);
        reply.token = Some(b"poison");
        let bytes = value(self.rng.range(0, 1_000));
        reply.item.value = Raw::parse(&bytes).ok();
        let nowhere = [SocketAddrV4::new(*from.ip(), 0), from];
        reply.peers = nowhere[..].into();
        let bits = self.rng.bits();
        let foreign = self.probes.foreign(target, bits).cloned();
        if let Some(foreign) = foreign.as_ref().filter(|_| bits & 3 != 0) {
            reply.item.key = Some(&foreign.key);
            reply.item.signature = Some(&foreign.signature);
            // Either an inflated sequence number, or a value that does not belong to the signature.
            let is_ahead = bits & 4 != 0;
            reply.item.sequence = Some(foreign.sequence + 1_000 * i64::from(is_ahead));
            if is_ahead {
                reply.item.value = Raw::parse(&foreign.value).ok();
            }
        }
        post.send(node, from, |bytes| {
            Message::reply(transaction, reply).encode(bytes);
        });
        self.record(Lie::Poison);
    }
}

impl Adversary for ByzantineNodes {
    fn receive(&mut self, _: u64, node: u32, from: SocketAddrV4, datagram: &[u8], post: &mut Post) {
        let Ok(message) = reference::decode(datagram) else {
            return;
        };
        if self.probes.contains(node) {
            self.probes.receive(node, from, &message, post);
            return;
        }
        let Body::Query(query) = message.body else {
            return;
        };
        let mut lie = self.pick_lie();
        if lie == Lie::Silent {
            self.record(lie);
            return;
        }
        let target = match query.call {
            Call::FindNode { target, .. }
            | Call::Get { target, .. }
            | Call::SampleInfohashes { target, .. } => Some(target),
            Call::GetPeers { info_hash, .. } => Some(info_hash),
            _ => None,
        };
        let wants_stored = matches!(query.call, Call::Get { .. } | Call::GetPeers { .. });
        if let Some(target) = target.filter(|_| lie == Lie::Poison && wants_stored) {
            self.poison(node, (from, message.transaction), target, post);
            return;
        }
        let expected = self.names.get(&(from, node)).copied();
        let mut reply = Reply::new(expected.unwrap_or(self.ids[&node]));
        let mut sender = node;
        let contacts;
        let mut length = 0;
        if let Some(target) = target {
            if lie.returns_bogus_contacts() {
                lie = Lie::Bogus;
            }
            if lie == Lie::Overlong && self.rng.chance(0.5) {
                length = DATAGRAM_LIMIT_BYTES + self.rng.range(1, 2_000) as usize;
            }
            if wants_stored {
                reply.token = Some(b"a token of a liar");
            }
            if lie == Lie::Elsewhere {
                sender = self.any_honest();
            }
            contacts = self.named(lie, from, target);
            reply.nodes = Some(Contacts::from(&contacts[..]));
            self.record(lie);
        }
        let mut response = Vec::new();
        Message::reply(message.transaction, reply).encode(&mut response);
        if self.corruption_rng.chance(CORRUPTED) {
            response = corrupt(&response, &mut self.corruption_rng);
        }
        // The content beyond the datagram size limit is never read, so any padding will do.
        response.resize(length.max(response.len()), b'e');
        post.send(sender, from, |bytes| bytes.extend(response));
    }

    fn wake(&mut self, now: u64, node: u32, post: &mut Post) {
        if self.probes.contains(node) {
            self.probes.wake(now, node, post);
            return;
        }
        post.wake(now + self.rng.range(500 * MS, 3_000 * MS), node);
        match self.pick_lie() {
            Lie::Flood => {
                (0..VOLLEY).for_each(|_| self.flood(node, post));
                self.record(Lie::Flood);
            }
            Lie::Reflect => {
                let victim = self.any_honest();
                let to = self.any_honest();
                let target = Id::random(&mut self.chance());
                let count = if self.rng.chance(VOLLEYS) {
                    REFLECTED
                } else {
                    1
                };
                (0..count).for_each(|_| self.query_as(victim, to, (target, target), post));
                self.record(Lie::Reflect);
            }
            Lie::Pose => {
                let from = self.any_honest();
                let id = Id::random(&mut self.chance());
                let to = self.any_honest();
                self.query_as(from, to, (id, id), post);
                self.record(Lie::Pose);
            }
            // Otherwise, send a normal query so that honest nodes learn of this node.
            _ => {
                let id = self.ids[&node];
                let to = self.any_honest();
                self.query_as(node, to, (id, id), post);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn byzantine_nodes(lie: Lie) -> ByzantineNodes {
        let mut byzantine_nodes = ByzantineNodes::new(1, Addresses::new(0), vec![lie]);
        byzantine_nodes.learn(10);
        for node in 7..10 {
            byzantine_nodes.enlist(node, Id::MAX);
        }
        byzantine_nodes
    }

    #[test]
    fn each_byzantine_behaviour_returns_the_expected_contacts() {
        let addresses = Addresses::new(0);
        let requester = addresses.address(0);
        let target = Id::ZERO;
        for (lie, range) in [(Lie::Sybil, 7..10), (Lie::Misname, 0..7)] {
            for contact in byzantine_nodes(lie).named(lie, requester, target) {
                assert!(contact.id.shared_bits(target) >= CLOSE_BITS);
                let node = addresses.index(contact.address).expect("an address");
                assert!(range.contains(&node), "{lie:?} names {node}");
            }
        }
        for contact in byzantine_nodes(Lie::Bogus).named(Lie::Bogus, requester, target) {
            assert!(addresses.index(contact.address) >= Some(10));
        }
    }
}
