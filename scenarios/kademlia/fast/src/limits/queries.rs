//! A node's own queries: their pace, their cancellation, and what it learns from the responses.

use super::{Checked, SECOND, Subject, address, expect};
use holdfast_kademlia::{
    Config, Event, Id, LookupError, LookupId, Message, Request,
    krpc::{Body, Call, Contacts, Reply},
    pace::Pace,
};
use holdfast_sim::draw::SeededRng;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

const PEERS: u8 = 12;
const LOOKUPS: usize = 12;
const PACE: Pace = Pace {
    per_second: 4,
    burst: 3,
};
const VERSION: [u8; 4] = *b"HF\0\x01";

struct Network {
    subject: Subject,
    ids: Vec<Id>,
    peer_version: Option<[u8; 4]>,
    /// The address that each peer reports as the node's.
    observed_addresses: Vec<SocketAddr>,
    /// The times of the queries to each peer.
    queried: BTreeMap<usize, Vec<u64>>,
    targets: Vec<Id>,
    /// The last ten peers that have responded, with the addresses that they reported.
    votes: Vec<(usize, SocketAddr)>,
    /// The addresses that have won a majority, in order.
    winners: Vec<SocketAddr>,
    events: Vec<Event<std::net::SocketAddrV4>>,
}

impl Network {
    /// Responds at once to every query that the node sends within `time`.
    fn run(&mut self, time: u64) {
        let end = self.subject.now + time;
        loop {
            let subject = &mut self.subject;
            let sent = Vec::from_iter(
                subject
                    .out
                    .datagrams()
                    .map(|(to, bytes)| (to, bytes.to_vec())),
            );
            self.events.append(&mut subject.out.events);
            subject.out.clear();
            if sent.is_empty() {
                subject.now = subject.node.wake_at().clamp(subject.now + 1, end + 1);
                if subject.now > end {
                    return subject.node.check();
                }
                subject
                    .node
                    .wake(subject.now, &mut subject.rng, &mut subject.out);
            }
            for (to, datagram) in sent {
                self.respond(to.ip().octets()[1], &datagram);
            }
        }
    }

    fn respond(&mut self, source: u8, datagram: &[u8]) {
        let peer = usize::from(source);
        let message = Message::decode(datagram).expect("the node sends valid queries");
        if let Body::Query(query) = message.body
            && let Call::FindNode { target, .. } = query.call
        {
            self.targets.push(target);
        }
        self.queried.entry(peer).or_default().push(self.subject.now);

        let mut reply = Reply::new(self.ids[peer]);
        reply.nodes = Some(Contacts::compact(&[]));
        let mut response = Message::reply(message.transaction, reply)
            .with_requester(self.observed_addresses[peer]);
        response.version = self.peer_version.as_ref().map(|version| &version[..]);
        let mut bytes = Vec::new();
        response.encode(&mut bytes);
        self.subject.receive(address(source, 1), &bytes);
        self.vote(peer);
    }

    fn vote(&mut self, peer: usize) {
        let seen = self.observed_addresses[peer];
        self.votes.retain(|(voter, _)| *voter != peer);
        self.votes.push((peer, seen));
        self.votes.drain(..self.votes.len().saturating_sub(10));
        let count = self
            .votes
            .iter()
            .filter(|(_, other)| *other == seen)
            .count();
        if count > 5 && self.winners.last() != Some(&seen) {
            self.winners.push(seen);
        }
    }

    fn start(&mut self) -> Result<(LookupId, Id), LookupError> {
        let Subject {
            node,
            now,
            rng,
            out,
        } = &mut self.subject;
        let target = Id::random(rng);
        let lookup = node.start(*now, Request::FindNode { target }, rng, out)?;
        Ok((lookup, target))
    }

    /// Starts as many lookups as are allowed, and cancels some. The others must finish as early as the pace allows.
    fn look_up(&mut self, factor: u64, rng: &mut SeededRng) -> Checked {
        let mut lookups = BTreeMap::from_iter((0..LOOKUPS).flat_map(|_| self.start()));
        expect(
            "the number of concurrent lookups",
            (LOOKUPS, true),
            (lookups.len(), self.start().is_err()),
        )?;
        self.run(0);
        let finished = |events: &[Event<_>]| -> BTreeSet<LookupId> {
            let ends = events.iter().filter_map(|event| match event {
                Event::Finished(end) => Some(end.lookup),
                _ => None,
            });
            ends.collect()
        };

        let early = finished(&self.events);
        let cancelled = BTreeMap::from_iter(
            lookups.extract_if(.., |lookup, _| !early.contains(lookup) && rng.chance(0.3)),
        );
        for lookup in cancelled.keys() {
            let results = [(); 2].map(|()| self.subject.node.cancel(*lookup));
            expect(
                "the results of cancelling a lookup twice",
                [true, false],
                results,
            )?;
        }
        self.targets.clear();
        // The delayed queries of the other lookups keep their send times.
        let queries = LOOKUPS as u64 + 2;
        self.run(queries * SECOND / u64::from(PACE.per_second) / factor);

        let late = cancelled
            .values()
            .find(|target| self.targets.contains(target));
        expect(
            "the target of a query after its lookup was cancelled",
            None,
            late,
        )?;
        let mut ended = finished(&self.events);
        ended.retain(|lookup| lookups.contains_key(lookup) || cancelled.contains_key(lookup));
        expect(
            "the lookups that have finished in time",
            lookups.into_keys().collect(),
            ended,
        )
    }

    /// Checks that no peer has received more than the burst and the rate allow in any interval.
    fn check_pace(&self, factor: u64) -> Checked {
        for times in self.queried.values() {
            for (first, start) in times.iter().enumerate() {
                for (count, end) in (1..).zip(&times[first..]) {
                    let refilled = (end - start) * u64::from(PACE.per_second) * factor / SECOND;
                    let allowed = u64::from(PACE.burst) * factor + refilled;
                    expect(
                        &format!("the queries to one node in {} ns", end - start),
                        allowed.min(count),
                        count,
                    )?;
                }
            }
        }
        Ok(())
    }

    fn check_rename(&mut self) -> Checked {
        let Subject {
            node,
            now,
            rng,
            out,
        } = &mut self.subject;
        let id = Id::random(rng);
        node.rename(*now, id, rng, out);
        let contacts = node.table().contacts().count();
        expect(
            "the id and the contacts after a rename",
            (id, PEERS.into()),
            (node.id(), contacts),
        )?;
        self.run(5 * SECOND);
        expect(
            "whether a renamed node looks up its id",
            true,
            self.targets.contains(&id),
        )
    }
}

pub fn check(rng: &mut SeededRng) -> Checked {
    let version = *rng.pick(&[None, Some(VERSION), Some(VERSION)]);
    let peer_version = *rng.pick(&[None, Some(VERSION), Some(*b"LT\x02\0")]);
    let factor = if version.is_some() && version == peer_version {
        10
    } else {
        1
    };
    let config = Config {
        k: PEERS.into(),
        pace: Some(PACE),
        lookups: LOOKUPS,
        learns_address: true,
        version,
        ..Config::default()
    };
    let mut subject = Subject::new(config, rng);
    let peers = Vec::from_iter((0..PEERS).map(|source| address(source, 1)));
    subject
        .node
        .join(subject.now, &peers, &mut subject.rng, &mut subject.out);
    let mut network = Network {
        ids: peers.iter().map(|_| Id::random(&mut subject.rng)).collect(),
        subject,
        peer_version,
        observed_addresses: Vec::new(),
        queried: BTreeMap::new(),
        targets: Vec::new(),
        votes: Vec::new(),
        winners: Vec::new(),
        events: Vec::new(),
    };

    for _ in 0..2 {
        let share = rng.unit();
        network.observed_addresses = peers
            .iter()
            .map(|_| address(100 + u8::from(rng.chance(share)), 1).into())
            .collect();
        network.run(30 * SECOND);
        network.look_up(factor, rng)?;
    }
    network.check_rename()?;
    network.check_pace(factor)?;
    let learned = network.events.iter().filter_map(|event| match event {
        Event::SeenAt(address) => Some(*address),
        _ => None,
    });
    expect(
        "the addresses that the node has learned",
        &network.winners,
        &learned.collect(),
    )
}
