//! Lookups among scripted peers: what the node sends and when, and whether its report agrees with the traffic.

use super::{Checked, MS, SECOND, Subject, expect, random_bytes};
use holdfast_kademlia::{
    Config, Event, Finished, Id, Message, PutRequest, Request, SignedPut, Step,
    bencode::Raw,
    item::SecretKey,
    krpc::{AnnouncedPort, Body, Call, Contact, ContactV4, Contacts, ErrorCode, Reply},
};
use holdfast_sim::draw::SeededRng;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    num::NonZeroU16,
};

const SEQUENCE: i64 = 5;
const PORT: u16 = 6_881;
/// The time after which a query to a nearby node has failed.
const SHORTEST_TIMEOUT: u64 = 1_500 * MS;

/// A query of the node.
pub struct Sent {
    pub at: u64,
    pub to: SocketAddrV4,
    pub peer: usize,
    pub datagram: Vec<u8>,
    /// The number of responses that the node had received.
    received: usize,
}

impl Sent {
    pub fn call(&self) -> Call<'_> {
        match Message::decode(&self.datagram).map(|message| message.body) {
            Ok(Body::Query(query)) => query.call,
            _ => panic!("the node sent an invalid query"),
        }
    }

    pub fn is_store(&self) -> bool {
        matches!(self.call(), Call::Put(_) | Call::AnnouncePeer { .. })
    }

    /// Returns the id that the query searches for.
    pub fn target(&self) -> Option<Id> {
        match self.call() {
            Call::FindNode { target, .. } => Some(target),
            Call::GetPeers { info_hash, .. } => Some(info_hash),
            _ => None,
        }
    }

    pub fn response(&self, body: Body<'_>) -> Vec<u8> {
        let query = Message::decode(&self.datagram).expect("the node sends valid queries");
        let mut bytes = Vec::new();
        Message { body, ..query }.encode(&mut bytes);
        bytes
    }
}

/// The traffic until the requested lookup or the last one has finished. Times are relative to its start.
#[derive(Default)]
pub struct Traffic {
    pub sent: Vec<Sent>,
    /// The time of each response, and the index of its query.
    received: Vec<(u64, usize)>,
    pub elapsed: u64,
    pub events: Vec<Event<SocketAddrV4>>,
    pub finished: Option<Finished<SocketAddrV4>>,
}

/// Returns peers with private addresses, closest to `target` first.
pub fn draw_contacts(count: u64, target: Id, rng: &mut SeededRng) -> Vec<ContactV4> {
    let mut ids = Vec::from_iter((0..count).map(|_| Id::new(random_bytes(rng))));
    ids.sort_by_key(|id| id.distance(target));
    ids.into_iter()
        .zip(0..)
        .map(|(id, peer)| Contact {
            id,
            address: peer_address(peer),
        })
        .collect()
}

pub fn peer_address(peer: usize) -> SocketAddrV4 {
    SocketAddrV4::new([10, 0, 0, peer as u8].into(), 1)
}

impl Subject {
    /// Removes and returns the queries in the outbox.
    pub fn take_sent(&mut self, at: u64, received: usize) -> Vec<Sent> {
        let sent = Vec::from_iter(self.out.datagrams().map(|(to, datagram)| Sent {
            at,
            to,
            peer: to.ip().octets()[3].into(),
            datagram: datagram.to_vec(),
            received,
        }));
        self.out.clear();
        sent
    }

    /// Starts a lookup, if one is given, and runs it to its end. `respond` returns a latency and a response.
    pub fn drive(
        &mut self,
        request: Option<Request>,
        respond: impl Fn(&Sent) -> Option<(u64, Vec<u8>)>,
    ) -> Traffic {
        let start = self.now;
        let mut traffic = Traffic::default();
        let mut pending = BTreeMap::<(u64, usize), Vec<u8>>::new();
        if let Some(request) = request {
            self.start(request, &[]);
        }
        for turn in 0..20_000 {
            traffic.elapsed = self.now - start;
            for event in self.out.events.drain(..) {
                match event {
                    Event::Finished(finished) => traffic.finished = Some(*finished),
                    event => traffic.events.push(event),
                }
            }
            for sent in self.take_sent(traffic.elapsed, traffic.received.len()) {
                pending.extend(
                    respond(&sent)
                        .map(|(latency, bytes)| ((self.now + latency, traffic.sent.len()), bytes)),
                );
                traffic.sent.push(sent);
            }
            if traffic.finished.is_some() || (turn > 0 && self.node.lookups() == 0) {
                break;
            }
            let wake_at = self.node.wake_at();
            if let Some(next) = pending.first_entry().filter(|next| next.key().0 <= wake_at) {
                let ((at, query), bytes) = next.remove_entry();
                self.now = at;
                traffic.received.push((at - start, query));
                self.receive(traffic.sent[query].to, &bytes);
            } else {
                self.now = wake_at;
                self.node.wake(self.now, &mut self.rng, &mut self.out);
            }
        }
        traffic
    }
}

struct Peer {
    latency: u64,
    token: Option<Vec<u8>>,
    /// The sequence number of its copy of the item, and whether that is the one being put.
    version: Option<i64>,
    has_same: bool,
    /// The error code with which it rejects a store request. It does not respond if that is 0.
    rejection: Option<i64>,
}

/// A store request among peers that refer the node to closer ones.
struct Store {
    k: usize,
    request: Request,
    /// The sequence number of the node's own copy of the item.
    own_version: Option<i64>,
    contacts: Vec<ContactV4>,
    peers: Vec<Peer>,
}

impl Store {
    fn signed(&self) -> Option<&SignedPut> {
        match &self.request {
            Request::Put(put) => put.mutable.as_ref(),
            _ => None,
        }
    }

    fn named_by(&self, peer: usize) -> &[ContactV4] {
        if peer < 2 {
            &self.contacts
        } else {
            &self.contacts[peer - 2..peer]
        }
    }

    fn respond(&self, sent: &Sent) -> Option<(u64, Vec<u8>)> {
        let peer = &self.peers[sent.peer];
        let mut reply = Reply::new(self.contacts[sent.peer].id);
        reply.nodes = Some(Contacts::from(self.named_by(sent.peer)));
        reply.token = peer.token.as_deref();
        reply.item.sequence = peer.version;
        reply.item.signature = self
            .signed()
            .filter(|_| peer.has_same)
            .map(|signed| &signed.signature);
        let body = match peer.rejection.filter(|_| sent.is_store()) {
            Some(0) => return None,
            Some(code) => Body::Error(ErrorCode::of(code).into()),
            None => Body::Reply(reply),
        };
        Some((peer.latency, sent.response(body)))
    }

    /// Checks the arguments of a store request. A peer that missed an update is asked to replace the version that it has.
    fn check_call(&self, sent: &Sent, traffic: &Traffic) -> Checked {
        let peer = &self.peers[sent.peer];
        match (sent.call(), &self.request) {
            (Call::Put(put), _) => {
                let cas = self.signed().and_then(|signed| signed.cas);
                let mut received = traffic.received[..sent.received]
                    .iter()
                    .map(|(_, query)| self.peers[traffic.sent[*query].peer].version);
                let is_behind = (self.own_version == cas || received.any(|version| version == cas))
                    && peer.version.is_some()
                    && peer.version < cas;
                let expected = (
                    peer.token.as_deref(),
                    if is_behind { peer.version } else { cas },
                );
                expect(
                    "the token and the CAS value of a put",
                    expected,
                    (Some(put.token), put.mutable.and_then(|signed| signed.cas)),
                )
            }
            (
                call,
                &Request::Announce {
                    info_hash,
                    port,
                    is_seed,
                },
            ) => {
                let port = port.map_or(
                    AnnouncedPort::Implied {
                        fallback: NonZeroU16::new(PORT),
                    },
                    AnnouncedPort::Given,
                );
                let token = peer.token.as_deref().unwrap_or_default();
                expect(
                    "an announce",
                    Call::AnnouncePeer {
                        info_hash,
                        port,
                        token,
                        is_seed,
                    },
                    call,
                )
            }
            (call, _) => expect("the store request of a put", None, Some(call)),
        }
    }

    fn check_stores(&self, traffic: &Traffic, finished: &Finished<SocketAddrV4>) -> Checked {
        let holders = Vec::from_iter(
            (0..self.peers.len())
                .filter(|peer| self.peers[*peer].token.is_some())
                .take(self.k),
        );
        let stores = Vec::from_iter(traffic.sent.iter().filter(|sent| sent.is_store()));
        expect(
            "the peers that get a store request",
            &holders,
            &stores.iter().map(|sent| sent.peer).collect(),
        )?;
        stores
            .iter()
            .try_for_each(|sent| self.check_call(sent, traffic))?;

        let mut stored = 0_u32;
        let mut rejections = BTreeMap::<i64, u32>::new();
        let mut longest = 0_u64;
        for peer in holders.iter().map(|peer| &self.peers[*peer]) {
            match peer.rejection.filter(|code| *code != 302 || !peer.has_same) {
                Some(code) => *rejections.entry(code).or_insert(0) += 1,
                None => stored += 1,
            }
            longest = longest.max(if peer.rejection == Some(0) {
                SHORTEST_TIMEOUT
            } else {
                peer.latency
            });
        }
        let mut reported = finished.refusals.clone();
        reported.sort_unstable();
        expect(
            "the accepted and rejected stores",
            (stored, Vec::from_iter(rejections)),
            (finished.stored, reported),
        )?;
        let found = stores.first().map_or(traffic.elapsed, |sent| sent.at);
        expect(
            "the durations of the search and of the lookup",
            (found, found + longest),
            (finished.found_after, finished.took),
        )
    }

    fn check_steps(&self, traffic: &Traffic, finished: &Finished<SocketAddrV4>) -> Checked {
        let searches = Vec::from_iter(traffic.sent.iter().take_while(|sent| !sent.is_store()));
        let responses = Vec::from_iter(
            traffic
                .received
                .iter()
                .filter(|(_, query)| *query < searches.len()),
        );
        let steps = Vec::from_iter(searches.iter().enumerate().map(|(index, sent)| {
            let contact = self.contacts[sent.peer];
            let referrer = responses
                .iter()
                .find(|(_, query)| self.named_by(searches[*query].peer).contains(&contact));
            Step {
                contact,
                named_by: referrer
                    .filter(|_| index > 0)
                    .map(|(_, query)| *query as u16),
                path: 0,
                asked_after: sent.at,
                answered_after: responses
                    .iter()
                    .find(|(_, query)| *query == index)
                    .map(|(at, _)| *at),
            }
        }));
        expect("the steps of a lookup", &steps, &finished.steps)?;

        let nearest = steps.iter().find(|step| step.contact == self.contacts[0]);
        let chain = Vec::from_iter(std::iter::successors(nearest, |step| {
            steps.get(usize::from(step.named_by?))
        }));
        let path: u64 = chain
            .iter()
            .map(|step| self.peers[usize::from(step.contact.address.ip().octets()[3])].latency)
            .sum();
        expect(
            "a lookup's closest nodes, responses, hops, path, time to the nearest node, and whether it was cut short",
            (
                &self.contacts[..self.k],
                responses.len(),
                chain.len(),
                path,
                nearest.and_then(|step| step.answered_after),
                false,
            ),
            (
                &finished.closest[..],
                finished.replies as usize,
                finished.hops as usize,
                finished.path,
                Some(finished.nearest_after),
                finished.is_cut_short,
            ),
        )
    }
}

fn draw_request(is_put: bool, key: &SecretKey, rng: &mut SeededRng) -> Request {
    if is_put {
        let value = b"i1e".to_vec();
        let signature = key
            .sign(b"", SEQUENCE, Raw::parse(&value).expect("it is bencode"))
            .expect("the item is valid");
        let cas = rng.chance(0.8).then(|| rng.range(2, 5) as i64);
        let signed = SignedPut {
            key: *key.public(),
            salt: Vec::new(),
            sequence: SEQUENCE,
            signature,
            cas,
        };
        Request::Put(PutRequest {
            value,
            mutable: Some(signed),
        })
    } else {
        let info_hash = Id::new(random_bytes(rng));
        let port = NonZeroU16::new(rng.range(0, 2) as u16);
        Request::Announce {
            info_hash,
            port,
            is_seed: rng.chance(0.5),
        }
    }
}

pub fn check_store(rng: &mut SeededRng) -> Checked {
    let is_put = rng.chance(0.7);
    let key = SecretKey::from_seed(&random_bytes(rng));
    let request = draw_request(is_put, &key, rng);
    let k = rng.range(2, 7) as usize;
    let contacts = draw_contacts(
        rng.range(7, 14),
        request.target().expect("the request is valid"),
        rng,
    );
    let peers = Vec::from_iter(contacts.iter().map(|_| {
        let version = rng.chance(0.7).then(|| rng.range(1, 7) as i64);
        let length = *rng.pick(&[1, 8, 22, 23, 64]);
        Peer {
            latency: rng.range(1, 15) * MS,
            token: rng
                .chance(0.8)
                .then(|| random_bytes::<64>(rng)[..length].to_vec()),
            version,
            has_same: is_put && version == Some(SEQUENCE) && rng.chance(0.7),
            rejection: *rng.pick(&[
                None,
                None,
                None,
                Some(0),
                Some(203),
                Some(301),
                Some(302),
                Some(302),
            ]),
        }
    }));
    let mut subject = Subject::new(
        Config {
            k,
            alpha: rng.range(1, 4) as usize,
            ..Config::default()
        },
        rng,
    );
    subject.node.listens_at(PORT);
    subject
        .node
        .adopt(subject.now, contacts[contacts.len() - 1]);

    let own_version = (is_put && rng.chance(0.5)).then(|| rng.range(2, 5) as i64);
    if let Some(sequence) = own_version {
        subject.put_version(&key, sequence);
    }
    let store = Store {
        k,
        request,
        own_version,
        contacts,
        peers,
    };
    let traffic = subject.drive(Some(store.request.clone()), |sent| store.respond(sent));
    expect(
        "whether a store request finishes",
        true,
        traffic.finished.is_some(),
    )?;
    traffic.finished.iter().try_for_each(|finished| {
        store.check_stores(&traffic, finished)?;
        store.check_steps(&traffic, finished)
    })
}

/// Checks the schedule of a lookup whose contacts are all silent: each is queried twice, alpha at a time.
pub fn check_timeouts(rng: &mut SeededRng) -> Checked {
    let alpha = rng.range(1, 4);
    let target = Id::new(random_bytes(rng));
    let contacts = draw_contacts(rng.range(1, 2 * alpha + 1), target, rng);
    let mut subject = Subject::new(
        Config {
            alpha: alpha as usize,
            ..Config::default()
        },
        rng,
    );
    for contact in &contacts {
        subject.node.adopt(subject.now, *contact);
    }
    let mut timeout = SECOND;
    if rng.chance(0.8) {
        let latency = rng.range(1, 40) * 20 * MS;
        let respond = |sent: &Sent| {
            Some((
                latency,
                sent.response(Body::Reply(Reply::new(contacts[sent.peer].id))),
            ))
        };
        subject.drive(Some(Request::FindNode { target }), respond);
        // The variation after one sample is half of it, and the timeout allows for twice the variation.
        timeout = (2 * latency).max(50 * MS);
    }

    let traffic = subject.drive(Some(Request::FindNode { target }), |_| None);
    let times = |peer: usize| [0, 2].map(|retry| (peer, (peer as u64 / alpha + retry) * timeout));
    let expected = Vec::from_iter((0..contacts.len()).flat_map(times));
    let end = expected[expected.len() - 1].1 + (4 * timeout).max(SHORTEST_TIMEOUT);
    let mut actual = Vec::from_iter(traffic.sent.iter().map(|sent| (sent.peer, sent.at)));
    actual.sort_unstable();
    expect(
        "the times of the queries to silent contacts",
        expected,
        actual,
    )?;
    expect(
        "the duration of a lookup among silent contacts",
        Some(end),
        traffic.finished.map(|finished| finished.took),
    )?;
    expect(
        "the bad contacts after two timeouts each",
        contacts.len(),
        subject.node.health(subject.now).bad,
    )
}

/// Checks that a joining node looks up its own id, and then one id in each of the other buckets.
pub fn check_join(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(
        Config {
            k: rng.range(2, 5) as usize,
            ..Config::default()
        },
        rng,
    );
    let own = subject.node.id();
    let contacts = draw_contacts(rng.range(5, 30), own, rng);
    subject.node.join(
        subject.now,
        &[contacts[contacts.len() - 1].address],
        &mut subject.rng,
        &mut subject.out,
    );
    let traffic = subject.drive(None, |sent| {
        let reply = Reply {
            nodes: Some(Contacts::from(&contacts[..])),
            ..Reply::new(contacts[sent.peer].id)
        };
        Some((MS, sent.response(Body::Reply(reply))))
    });
    let mut seen = BTreeSet::new();
    let targets = traffic
        .sent
        .iter()
        .filter_map(Sent::target)
        .filter(|target| seen.insert(*target));
    let expected = Vec::from_iter(
        [Id::BITS]
            .into_iter()
            .chain(0..subject.node.table().depth()),
    );
    expect(
        "the depths of the targets of a joining node",
        expected,
        targets.map(|target| own.shared_bits(target)).collect(),
    )
}
