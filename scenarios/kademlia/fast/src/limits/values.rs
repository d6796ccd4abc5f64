//! The queries of each kind of request, and the peers, items and samples that a lookup reports from the responses.

use super::{Checked, MS, Subject, expect, lookups::Traffic, random_bytes, stores::raw};
use holdfast_kademlia::{
    Config, Event, Id, LookupId, MAX_PEERS, Message, Request,
    item::{self, SecretKey},
    krpc::{Body, Call, Contact, ContactV4, Item, Query, Reply, Samples},
    secure_id,
};
use holdfast_sim::draw::SeededRng;
use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
};

const ROUNDS: u32 = 4;
const K: usize = 16;
const LOOKUP: LookupId = LookupId(0);

/// A node that queries all of its contacts at once. They respond in order, a millisecond apart.
struct Network {
    subject: Subject,
    contacts: Vec<ContactV4>,
    /// The peers whose ids match their addresses (BEP 42).
    secure: BTreeSet<usize>,
}

impl Network {
    fn new(rng: &mut SeededRng) -> Network {
        let config = Config {
            k: K,
            alpha: K,
            read_only: rng.chance(0.5),
            version: rng.chance(0.5).then_some(*b"HF01"),
            ..Config::default()
        };
        let mut subject = Subject::new(config, rng);
        let count = *rng.pick(&[2, 4, 5, K]);
        let secure = BTreeSet::from_iter((0..count).filter(|_| rng.chance(0.5)));
        let contacts = Vec::from_iter((0..count).map(|peer| {
            let ip = Ipv4Addr::new(20, peer as u8, 0, peer as u8);
            let id = secure_id::generate(ip.into(), &mut subject.rng);
            let id = if secure.contains(&peer) {
                id
            } else {
                id.with_flipped(0)
            };
            Contact {
                id,
                address: SocketAddrV4::new(ip, 1),
            }
        }));
        for contact in &contacts {
            subject.node.adopt(subject.now, *contact);
        }
        Network {
            subject,
            contacts,
            secure,
        }
    }

    /// Runs a request, whose search must consist of `call`, padded to `length` bytes.
    fn run<'a>(
        &mut self,
        request: Request,
        (call, length): (Call<'_>, usize),
        reply: impl Fn(usize, Reply<'a>) -> Reply<'a>,
    ) -> Checked<Traffic> {
        let traffic = self.subject.drive(Some(request), |sent| {
            let body = Body::Reply(reply(sent.peer, Reply::new(self.contacts[sent.peer].id)));
            Some(((sent.peer as u64 + 1) * MS, sent.response(body)))
        });
        let node = &self.subject.node;
        let query = Query {
            id: node.id(),
            is_read_only: node.config().read_only,
            call,
        };
        let version = node.config().version.as_ref().map(|version| &version[..]);
        for sent in traffic.sent.iter().filter(|sent| !sent.is_store()) {
            let message = Message::decode(&sent.datagram).ok();
            expect(
                "a query, its version, and whether it is padded for the response",
                (Some((Body::Query(query), version)), true),
                (
                    message.map(|message| (message.body, message.version)),
                    (length..length + 2).contains(&sent.datagram.len()),
                ),
            )?;
        }
        Ok(traffic)
    }

    fn check_peers(&mut self, rng: &mut SeededRng) -> Checked {
        let info_hash = Id::new(random_bytes(rng));
        let is_announce = rng.chance(0.6);
        let no_seeds = !is_announce && rng.chance(0.5);
        let ports = *rng.pick(&[9, 60_000, 60_000]);
        let lists = Vec::from_iter(self.contacts.iter().map(|_| {
            let count = *rng.pick(&[0, 3, 200, 200, 200, 200, 200, 200]);
            Vec::from_iter((0..count).map(|_| super::address(0, rng.range(1, ports) as u16)))
        }));
        let request = if is_announce {
            Request::Announce {
                info_hash,
                port: None,
                is_seed: false,
            }
        } else {
            Request::GetPeers {
                info_hash,
                no_seeds,
            }
        };
        let call = Call::GetPeers {
            info_hash,
            want: None,
            no_seeds,
            scrape: false,
        };
        let traffic = self.run(request, (call, 720), |peer, reply| Reply {
            peers: lists[peer][..].into(),
            token: Some(b"t"),
            ..reply
        })?;

        let mut seen = BTreeSet::new();
        let expected = lists.iter().filter_map(|list| {
            let new = list
                .iter()
                .filter(|peer| seen.len() < MAX_PEERS && seen.insert(**peer));
            let peers = Vec::from_iter(new.map(|peer| SocketAddr::V4(*peer)));
            (!peers.is_empty()).then_some(Event::Peers {
                lookup: LOOKUP,
                peers,
            })
        });
        expect(
            "the peers that a lookup reports",
            &expected.collect(),
            &traffic.events,
        )?;

        let is_enforced = 2 * self.secure.len() >= self.contacts.len();
        let holders = (0..self.contacts.len())
            .filter(|peer| is_announce && (!is_enforced || self.secure.contains(peer)));
        let stores = traffic.sent.iter().filter(|sent| sent.is_store());
        expect(
            "the nodes that get an announce, if some ids do not match their addresses",
            BTreeSet::from_iter(holders),
            stores.map(|sent| sent.peer).collect(),
        )
    }

    /// Checks that only valid and newer versions are reported, and that one copy of an immutable item ends the lookup.
    fn check_items(&mut self, rng: &mut SeededRng) -> Checked {
        let key = SecretKey::from_seed(&random_bytes(rng));
        let is_signed = rng.chance(0.5);
        let is_mutable = rng.chance(0.5);
        let value = raw(b"i1e");
        let signatures =
            [0, 1, 2].map(|sequence| key.sign(b"s", sequence, value).expect("the item is valid"));
        // The version that each peer has, and whether its value is intact.
        let copies = Vec::from_iter(
            self.contacts
                .iter()
                .map(|_| (rng.range(0, 3) as usize, rng.chance(0.7))),
        );
        let target = if is_signed {
            item::mutable_target(key.public(), b"s")
        } else {
            item::immutable_target(value)
        };
        let request = Request::Get {
            target,
            salt: b"s".to_vec(),
            is_mutable,
        };
        let call = Call::Get {
            target,
            sequence: None,
            want: None,
        };
        let traffic = self.run(request, (call, 1_024), |peer, reply| {
            let (sequence, is_intact) = copies[peer];
            let item = Item {
                value: Some(if is_intact { value } else { raw(b"i2e") }),
                key: is_signed.then_some(key.public()),
                sequence: is_signed.then_some(sequence as i64),
                signature: is_signed.then_some(&signatures[sequence]),
            };
            Reply { item, ..reply }
        })?;

        let mut versions = Vec::new();
        for (sequence, _) in copies.iter().filter(|(_, is_intact)| *is_intact) {
            let version = is_signed.then_some((*sequence as i64, signatures[*sequence]));
            versions.extend((versions.last() < Some(&version)).then_some(version));
        }
        let events = versions.into_iter().map(|version| Event::Item {
            lookup: LOOKUP,
            value: value.bytes().to_vec(),
            version,
        });
        let first = copies.iter().position(|(_, is_intact)| *is_intact);
        let last = first
            .filter(|_| !is_signed && !is_mutable)
            .unwrap_or(copies.len() - 1);
        expect(
            "the items that a lookup reports, and its duration",
            (Vec::from_iter(events), (last as u64 + 1) * MS),
            (traffic.events, traffic.elapsed),
        )
    }

    fn check_samples(&mut self, rng: &mut SeededRng) -> Checked {
        let [target, id] = [(); 2].map(|()| Id::new(random_bytes(rng)));
        let ids = [id];
        let interval = rng.range(0, 100) as u32;
        let call = Call::SampleInfohashes { target, want: None };
        let traffic = self.run(Request::Sample { target }, (call, 1_024), |peer, reply| {
            let samples = Samples {
                ids: ids[..].into(),
                interval,
                total: peer as u64,
            };
            Reply {
                samples: (peer > 0).then_some(samples),
                ..reply
            }
        })?;
        let expected = self
            .contacts
            .iter()
            .zip(0..)
            .skip(1)
            .map(|(from, total)| Event::Samples {
                lookup: LOOKUP,
                from: *from,
                ids: vec![id],
                total,
                interval,
            });
        expect(
            "the samples that a lookup reports",
            expected.collect(),
            traffic.events,
        )
    }
}

pub fn check(rng: &mut SeededRng) -> Checked {
    (0..ROUNDS).try_for_each(|_| {
        Network::new(rng).check_peers(rng)?;
        Network::new(rng).check_items(rng)?;
        Network::new(rng).check_samples(rng)
    })
}
