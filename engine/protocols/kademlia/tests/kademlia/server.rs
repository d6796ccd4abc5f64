//! Tests a node as a server: the contacts in its responses, its rate limits, and its timers.

use crate::neighbours::{OUTSIDER, SECOND, World, announce, neighbour, query};
use holdfast_kademlia::{
    Config, Id, MAX_SEEDS, Node, Sibling,
    bencode::Raw,
    item::immutable_target,
    krpc::{Body, Call, Contact, ContactV4, Message, Put, Query, REPLY_LIMIT_BYTES, Reply, Want},
    limiter::RateLimits,
};
use std::{
    net::{SocketAddrV4, SocketAddrV6},
    sync::Arc,
};

fn encode(message: Message<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    bytes
}

/// Encodes the query of a read-only node, which is not pinged in return.
fn request(id: Id, call: Call<'_>) -> Vec<u8> {
    let mut query = Query::new(id, call);
    query.is_read_only = true;
    encode(Message::query(b"aa", query))
}

fn reply(datagram: &[u8]) -> Reply<'_> {
    match Message::decode(datagram).expect("it is well-formed").body {
        Body::Reply(reply) => reply,
        other => panic!("no reply: {other:?}"),
    }
}

/// Sends a datagram fifty times at once. Returns the number of responses.
fn flood(world: &mut World, datagram: &[u8]) -> usize {
    (0..50)
        .flat_map(|_| world.receive(OUTSIDER, datagram))
        .count()
}

#[test]
fn a_response_lists_the_requested_families_without_the_requester() {
    let config = Config {
        version: Some(*b"HF01"),
        ..Config::default()
    };
    let mut world = World::new(config.clone(), 3);
    let mut sibling = Node::new(Id::ZERO, Arc::new(config), 0, &mut world.rng);
    let address = SocketAddrV6::new([0x20_u8; 16].into(), 1, 0, 0);
    let target = Id::MAX;
    sibling.adopt(
        0,
        Contact {
            id: target,
            address,
        },
    );
    for (want, v4, v6) in [
        (None, 2, 0),
        (Some(Want::IPV4), 2, 0),
        (Some(Want::IPV6), 0, 1),
        (Some(Want::BOTH), 2, 1),
    ] {
        let method = b"vote";
        for call in [
            Call::FindNode { target, want },
            Call::Unknown {
                method,
                target,
                want,
            },
        ] {
            let datagram = request(neighbour(1).id, call);
            let World {
                node,
                now,
                rng,
                out,
            } = &mut world;
            node.receive(*now, OUTSIDER, &datagram, Sibling::V6(&sibling), rng, out);
            let (_, response) = world.sent().swap_remove(0);
            let message = Message::decode(&response).expect("it is well-formed");
            assert_eq!(message.requester, Some(OUTSIDER.into()));
            assert_eq!(message.version, Some(&b"HF01"[..]));
            let reply = reply(&response);
            assert_eq!(reply.nodes.map_or(0, |nodes| nodes.count()), v4, "{call:?}");
            assert_eq!(
                reply.nodes6.map_or(0, |nodes| nodes.count()),
                v6,
                "{call:?}"
            );
        }
    }
}

#[test]
fn a_response_that_is_too_long_loses_only_its_farthest_contacts() {
    let config = Config {
        k: 60,
        ..Config::default()
    };
    let mut world = World::new(config, 60);
    let target = Id::ZERO;
    let datagram = request(Id::MAX, Call::FindNode { target, want: None });
    let (_, response) = world.receive(OUTSIDER, &datagram).swap_remove(0);
    assert!(REPLY_LIMIT_BYTES - response.len() < ContactV4::LEN);
    let listed = Vec::from_iter(reply(&response).nodes.expect("nodes").iter());
    let mut contacts = Vec::from_iter(world.node.table().contacts());
    contacts.sort_by_key(|contact| contact.id);
    assert_eq!(listed, contacts[..listed.len()]);
}

#[test]
fn a_read_only_node_does_not_respond() {
    let config = Config {
        read_only: true,
        ..Config::default()
    };
    let ping = encode(Message::query(b"aa", Query::new(Id::MAX, Call::Ping)));
    assert_eq!(flood(&mut World::new(config, 3), &ping), 0);
}

#[test]
fn unknown_senders_are_pinged_once_and_only_a_few_at_a_time() {
    let mut world = World::new(Config::default(), 0);
    for n in 1..=30 {
        let ping = encode(Message::query(
            b"aa",
            Query::new(neighbour(n).id, Call::Ping),
        ));
        let sent = [(); 2].map(|()| world.receive(neighbour(n).address, &ping).len());
        assert_eq!(sent, [1 + usize::from(n <= 16), 1], "{n}");
    }
}

#[test]
fn invalid_queries_are_rate_limited_and_a_verified_address_gets_ten_times_the_rate() {
    let mut config = Config::default();
    config.rates.query_burst = 2;
    let mut world = World::new(config, 0);
    assert_eq!(flood(&mut world, b"d1:q4:ping1:t2:aa1:y1:qe"), 2);

    world.now += SECOND;
    let ping = encode(Message::query(b"aa", Query::new(Id::MAX, Call::Ping)));
    let (_, probe) = world.receive(OUTSIDER, &ping).swap_remove(1);
    let pong = encode(Message::reply(query(&probe).0, Reply::new(Id::MAX)));
    world.receive(OUTSIDER, &pong);
    for (pause, responses) in [(SECOND, 20), (20 * 60 * SECOND, 2)] {
        world.now += pause;
        assert_eq!(flood(&mut world, &request(Id::MAX, Call::Ping)), responses);
    }
}

#[test]
fn responses_beyond_the_byte_limit_are_dropped() {
    let ping = request(Id::MAX, Call::Ping);
    let size = World::new(Config::default(), 0).receive(OUTSIDER, &ping)[0]
        .1
        .len();
    let rates = RateLimits {
        bytes_per_second: 100,
        byte_burst: 7 * size as u32 / 2,
        ..RateLimits::NONE
    };
    let config = Config {
        rates,
        ..Config::default()
    };
    assert_eq!(flood(&mut World::new(config, 0), &ping), 3);
}

#[test]
fn timers_free_the_memory_of_expired_items_and_peers() {
    let mut world = World::new(Config::default(), 0);
    announce(&mut world, OUTSIDER, Id::MAX);
    let value = Raw::parse(b"1:x").expect("a string");
    let get = Call::Get {
        target: immutable_target(value),
        sequence: None,
        want: None,
    };
    let (_, response) = world
        .receive(OUTSIDER, &request(Id::MAX, get))
        .swap_remove(0);
    let put = Call::Put(Put {
        token: reply(&response).token.expect("a token"),
        value,
        mutable: None,
    });
    world.receive(OUTSIDER, &request(Id::MAX, put));
    let bytes = |node: &Node<_>| [node.items().heap_bytes(), node.peers().heap_bytes()];
    assert!(!bytes(&world.node).contains(&0));
    let World {
        node,
        now,
        rng,
        out,
    } = &mut world;
    while node.wake_at() < *now + node.config().items.lifetime + 120 * SECOND {
        node.wake(node.wake_at(), rng, out);
    }
    assert_eq!(bytes(node), [0, 0]);
}

#[test]
fn a_bounded_number_of_silent_bootstrap_addresses_is_retried_every_few_seconds() {
    let mut world = World::new(Config::default(), 0);
    let seeds: Vec<SocketAddrV4> = (1..50).map(|n| neighbour(n).address).collect();
    (world.node).join(world.now, &seeds, &mut world.rng, &mut world.out);
    let mut rounds = Vec::new();
    while world.now < 120 * SECOND {
        let queried = Vec::from_iter(world.sent().into_iter().map(|(to, _)| to));
        if !queried.is_empty() {
            assert_eq!(queried, seeds[..MAX_SEEDS]);
            rounds.push(world.now / SECOND);
        }
        world.now = world.node.wake_at();
        world.node.wake(world.now, &mut world.rng, &mut world.out);
    }
    let pauses = Vec::from_iter(rounds.windows(2).map(|pair| pair[1] - pair[0]));
    assert_eq!(pauses[..5], [5, 10, 15, 15, 15]);
}
