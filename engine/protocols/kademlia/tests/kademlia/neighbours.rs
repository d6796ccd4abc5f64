//! Tests how a node talks to other implementations: full responses to unknown nodes, and queries that others accept.

use holdfast_kademlia::{
    Config, Event, Id, Nanos, Node, Outbox, PutRequest, Request, Sibling, SignedPut,
    bencode::Raw,
    item::{SecretKey, mutable_target},
    krpc::{
        AnnouncedPort, Body, Call, Contact, ErrorCode, Message, MutablePut, Put, Query,
        REPLY_LIMIT_BYTES, Reply, Want,
    },
    pace::Pace,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6},
    sync::Arc,
};

pub const SECOND: Nanos = 1_000_000_000;
pub const OUTSIDER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(203, 0, 113, 9), 6_881);

/// A node with some contacts, driven by hand.
pub struct World {
    pub node: Node<SocketAddrV4>,
    pub now: Nanos,
    pub rng: ChaCha8Rng,
    pub out: Outbox<SocketAddrV4>,
}

pub fn neighbour(n: u8) -> Contact<SocketAddrV4> {
    let mut id = [n; 20];
    id[0] = n << 3;
    Contact {
        id: Id::new(id),
        address: SocketAddrV4::new(Ipv4Addr::new(10, 0, n, 1), 6_881),
    }
}

impl World {
    pub fn new(config: Config, neighbours: u8) -> World {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut node = Node::new(Id::ZERO, Arc::new(config), 0, &mut rng);
        (1..=neighbours).for_each(|n| node.adopt(0, neighbour(n)));
        node.listens_at(4_321);
        World {
            node,
            now: SECOND,
            rng,
            out: Outbox::new(),
        }
    }

    /// Delivers a datagram and returns what the node sends.
    pub fn receive(&mut self, from: SocketAddrV4, datagram: &[u8]) -> Vec<(SocketAddrV4, Vec<u8>)> {
        let rng = &mut self.rng;
        let out = &mut self.out;
        self.node
            .receive(self.now, from, datagram, Sibling::None, rng, out);
        self.sent()
    }

    pub fn sent(&mut self) -> Vec<(SocketAddrV4, Vec<u8>)> {
        let sent = self.out.datagrams();
        let sent = sent.map(|(to, bytes)| (to, bytes.to_vec())).collect();
        self.out.clear();
        sent
    }

    pub fn start(&mut self, request: Request) -> Vec<(SocketAddrV4, Vec<u8>)> {
        let rng = &mut self.rng;
        let out = &mut self.out;
        let started = self.node.start(self.now, request, rng, out);
        started.expect("one more");
        self.sent()
    }
}

/// Decodes a query.
pub fn query(datagram: &[u8]) -> (&[u8], Query<'_>) {
    let message = Message::decode(datagram).expect("it is well-formed");
    match message.body {
        Body::Query(query) => (message.transaction, query),
        other => panic!("no query: {other:?}"),
    }
}

/// Sends the example query of BEP 5.
#[test]
fn bep_5_example_find_node_query_returns_eight_nodes() {
    let mut world = World::new(Config::default(), 20);
    for (ro, sent) in [("", 2), ("2:roi1e", 1)] {
        let request = format!(
            "d1:ad2:id20:abcdefghij01234567896:target20:mnopqrstuvwxyz123456e1:q9:find_node{ro}1:t2:aa1:y1:qe"
        );
        let responses = world.receive(OUTSIDER, request.as_bytes());
        // Who says that he answers nobody is not asked anything.
        assert_eq!(responses.len(), sent, "{responses:?}");
        let message = Message::decode(&responses[0].1).expect("it is well-formed");
        let Body::Reply(reply) = message.body else {
            panic!("{message:?}");
        };
        assert_eq!(reply.nodes.expect("nodes").count(), 8);
    }
}

/// Announces `from` as a peer of a torrent at the node.
pub fn announce(world: &mut World, from: SocketAddrV4, info_hash: Id) {
    let send = |world: &mut World, call| {
        let mut datagram = Vec::new();
        Message::query(b"aa", Query::new(Id::MAX, call)).encode(&mut datagram);
        world.receive(from, &datagram).swap_remove(0).1
    };
    let get = Call::GetPeers {
        info_hash,
        want: None,
        no_seeds: false,
        scrape: false,
    };
    let response = send(world, get);
    let Body::Reply(reply) = Message::decode(&response).expect("well-formed").body else {
        panic!("no reply");
    };
    let announce = Call::AnnouncePeer {
        info_hash,
        port: AnnouncedPort::Implied { fallback: None },
        token: reply.token.expect("a token"),
        is_seed: false,
    };
    send(world, announce);
    // So that nobody has asked too much.
    world.now += SECOND;
}

#[test]
fn every_response_fits_in_a_datagram() {
    let mut world = World::new(Config::default(), 30);
    for n in 0..60 {
        let from = SocketAddrV4::new(Ipv4Addr::new(198, 51, 100, n), 1_000);
        announce(&mut world, from, Id::MAX);
        announce(&mut world, from, Id::new([n; 20]));
    }
    let mut other = Node::new(Id::ZERO, Arc::new(Config::default()), 0, &mut world.rng);
    for n in 1..=30 {
        let ip = Ipv6Addr::new(0x2001, 0xdb8, n, 0, 0, 0, 0, 1);
        let address = SocketAddrV6::new(ip, 6_881, 0, 0);
        let id = neighbour(n as u8).id;
        other.adopt(world.now, Contact { id, address });
    }
    let target = Id::MAX;
    let want = Some(Want::BOTH);
    let get_peers = |scrape| Call::GetPeers {
        info_hash: target,
        want,
        no_seeds: false,
        scrape,
    };
    for call in [
        get_peers(false),
        get_peers(true),
        Call::FindNode { target, want },
        Call::SampleInfohashes { target, want },
    ] {
        let mut datagram = Vec::new();
        Message::query(b"aa", Query::new(Id::MAX, call)).encode(&mut datagram);
        let rng = &mut world.rng;
        let out = &mut world.out;
        let sibling = Sibling::V6(&other);
        world
            .node
            .receive(world.now, OUTSIDER, &datagram, sibling, rng, out);
        let responses = world.sent();
        let response = &responses.first().expect("an answer").1;
        assert!(
            response.len() <= REPLY_LIMIT_BYTES,
            "{call:?}: {}",
            response.len()
        );
        let Body::Reply(reply) = Message::decode(response).expect("well-formed").body else {
            panic!("{call:?} is refused");
        };
        assert!(reply.nodes.is_some() && reply.nodes6.is_some(), "{call:?}");
        match call {
            Call::GetPeers { scrape: false, .. } => assert!(reply.peers.iter().count() > 20),
            Call::GetPeers { .. } => assert!(reply.scrape.is_some()),
            Call::SampleInfohashes { .. } => {
                let samples = reply.samples.expect("samples");
                assert_eq!((samples.ids.count(), samples.total), (20, 61));
            }
            _ => {}
        }
    }
}

/// Answers for all neighbours until a lookup ends. `gives`: who gives a token; `has`: who has which version; `stores`:
/// how each answers a request to store. Returns those requests and the number of nodes that stored.
fn play(
    world: &mut World,
    request: Request,
    gives: impl Fn(u8) -> bool,
    has: impl Fn(u8) -> Option<i64>,
    stores: impl Fn(u8) -> Option<ErrorCode>,
) -> (Vec<(u8, Vec<u8>)>, u32) {
    let mut under_way = world.start(request);
    let mut store_requests = Vec::new();
    while let Some((to, datagram)) = under_way.pop() {
        let n = to.ip().octets()[2];
        let (transaction, incoming) = query(&datagram);
        let mut reply = Reply::new(neighbour(n).id);
        let mut rejection = None;
        match incoming.call {
            Call::AnnouncePeer { .. } | Call::Put(_) => {
                store_requests.push((n, datagram.clone()));
                rejection = stores(n);
            }
            _ => {
                reply.token = gives(n).then_some(&b"token"[..]);
                reply.item.sequence = has(n);
            }
        }
        let response = match rejection {
            Some(code) => Message::error(transaction, code.into()),
            None => Message::reply(transaction, reply),
        };
        let mut bytes = Vec::new();
        response.encode(&mut bytes);
        world.now += SECOND / 100;
        let rng = &mut world.rng;
        let out = &mut world.out;
        world
            .node
            .receive(world.now, to, &bytes, Sibling::None, rng, out);
        for event in std::mem::take(&mut world.out.events) {
            if let Event::Finished(finished) = event {
                return (store_requests, finished.stored);
            }
        }
        under_way.extend(world.sent());
    }
    panic!("the lookup does not end");
}

#[test]
fn announce_goes_to_the_closest_nodes_with_tokens_and_includes_a_port() {
    let mut world = World::new(Config::default(), 14);
    let request = Request::Announce {
        info_hash: Id::ZERO,
        port: None,
        is_seed: false,
    };
    let (store_requests, stored) = play(&mut world, request, |n| n > 3, |_| None, |_| None);
    let mut recipients: Vec<u8> = store_requests.iter().map(|(n, _)| *n).collect();
    recipients.sort_unstable();
    assert_eq!(
        (&recipients[..], stored),
        (&[4, 5, 6, 7, 8, 9, 10, 11][..], 8),
        "the closest that gave a token"
    );
    for (_, datagram) in &store_requests {
        let Call::AnnouncePeer { port, .. } = query(datagram).1.call else {
            panic!("it announces");
        };
        let fallback = std::num::NonZeroU16::new(4_321);
        assert_eq!(port, AnnouncedPort::Implied { fallback });
    }
}

#[test]
fn a_newer_item_reaches_nodes_that_missed_the_one_before() {
    let key = SecretKey::from_seed(&[7; 32]);
    let value = b"1:x".to_vec();
    let raw = Raw::parse(&value).expect("a string");
    let put = |cas| {
        Request::Put(PutRequest {
            mutable: Some(SignedPut {
                key: *key.public(),
                salt: Vec::new(),
                sequence: 6,
                signature: key.sign(b"", 6, raw).expect("it is small"),
                cas,
            }),
            value: value.clone(),
        })
    };
    let compared = |has: fn(u8) -> Option<i64>, cas| -> Vec<Option<i64>> {
        let mut world = World::new(Config::default(), 3);
        let (mut store_requests, _) = play(&mut world, put(cas), |_| true, has, |_| None);
        store_requests.sort_by_key(|(n, _)| *n);
        let cas = store_requests
            .iter()
            .map(|(_, datagram)| match query(datagram).1.call {
                Call::Put(Put { mutable, .. }) => mutable.expect("mutable").cas,
                other => panic!("{other:?}"),
            });
        cas.collect()
    };
    let missed = |n| (n < 3).then_some(if n == 1 { 5 } else { 3 });
    assert_eq!(compared(missed, Some(5)), [Some(5), Some(3), Some(5)]);
    // Where nobody has what is to be replaced, that is for the nodes to say.
    assert_eq!(compared(|_| Some(3), Some(5)), [Some(5); 3]);
    assert_eq!(compared(missed, None), [None; 3]);
}

/// Two nodes that begin an item at the same time store it at each other. The newer version is then at the one that
/// goes on from it, and nowhere else.
#[test]
fn cas_put_counts_the_local_version_when_updating_stale_nodes() {
    let mut world = World::new(Config::default(), 1);
    let key = SecretKey::from_seed(&[7; 32]);
    let value = Raw::parse(b"1:x").expect("a string");
    let sign = |sequence| key.sign(b"", sequence, value).expect("it is small");
    let send = |world: &mut World, call| {
        let mut datagram = Vec::new();
        Message::query(b"aa", Query::new(Id::MAX, call)).encode(&mut datagram);
        world.receive(OUTSIDER, &datagram).swap_remove(0).1
    };
    let get = Call::Get {
        target: mutable_target(key.public(), b""),
        sequence: None,
        want: None,
    };
    let response = send(&mut world, get);
    let Body::Reply(reply) = Message::decode(&response).expect("well-formed").body else {
        panic!("no reply");
    };
    let put = Call::Put(Put {
        token: reply.token.expect("a token"),
        value,
        mutable: Some(MutablePut {
            key: key.public(),
            salt: b"",
            sequence: 5,
            signature: &sign(5),
            cas: None,
        }),
    });
    send(&mut world, put);
    assert_eq!(world.node.items().len(), 1);
    let next = Request::Put(PutRequest {
        mutable: Some(SignedPut {
            key: *key.public(),
            salt: Vec::new(),
            sequence: 6,
            signature: sign(6),
            cas: Some(5),
        }),
        value: value.bytes().to_vec(),
    });
    let (store_requests, _) = play(&mut world, next, |_| true, |_| Some(3), |_| None);
    let Call::Put(Put { mutable, .. }) = query(&store_requests[0].1).1.call else {
        panic!("it puts");
    };
    assert_eq!(mutable.expect("mutable").cas, Some(3));
}

#[test]
fn a_node_learns_its_address_and_takes_another_id() {
    let mut world = World::new(
        Config {
            learns_address: true,
            ..Config::default()
        },
        9,
    );
    let mut seen = Vec::new();
    let target = Id::MAX;
    let mut under_way = world.start(Request::FindNode { target });
    let own = SocketAddrV4::new(Ipv4Addr::new(198, 51, 100, 7), 4_321);
    while let Some((to, datagram)) = under_way.pop() {
        let (transaction, _) = query(&datagram);
        let reply = Reply::new(neighbour(to.ip().octets()[2]).id);
        let response = Message::reply(transaction, reply).with_requester(own.into());
        let mut bytes = Vec::new();
        response.encode(&mut bytes);
        let rng = &mut world.rng;
        let out = &mut world.out;
        world
            .node
            .receive(world.now, to, &bytes, Sibling::None, rng, out);
        for event in std::mem::take(&mut world.out.events) {
            if let Event::SeenAt(address) = event {
                seen.push(address);
            }
        }
        under_way.extend(world.sent());
    }
    assert_eq!(seen, [own.into()]);
    let known = world.node.table().contacts().count();
    let rng = &mut world.rng;
    let out = &mut world.out;
    world.node.rename(world.now, Id::MAX, rng, out);
    world.node.check();
    assert_eq!(world.node.table().contacts().count(), known);
    assert_eq!(query(&world.sent()[0].1).1.id, Id::MAX);
}

#[test]
fn queries_to_one_neighbour_are_rate_limited() {
    let pace = Pace {
        per_second: 5,
        burst: 10,
    };
    let mut world = World::new(
        Config {
            pace: Some(pace),
            ..Config::default()
        },
        1,
    );
    let mut sent = 0;
    for n in 0..50 {
        let target = Id::new([n; 20]);
        sent += world.start(Request::FindNode { target }).len();
    }
    assert_eq!(sent, 10);
    let begun = world.now;
    while world.node.wake_at() < begun + 4 * SECOND {
        world.now = world.node.wake_at();
        let rng = &mut world.rng;
        let out = &mut world.out;
        world.node.wake(world.now, rng, out);
        sent += world.sent().len();
        let allowed = 10 + (world.now - begun) * 5 / SECOND;
        assert!(sent as u64 <= allowed, "{sent} after {}", world.now - begun);
    }
    assert!(sent >= 25, "{sent}");
}
