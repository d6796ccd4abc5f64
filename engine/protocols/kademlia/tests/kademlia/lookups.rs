//! Tests single lookups among scripted neighbours: what the node sends, and what it reports.

use crate::neighbours::{SECOND, World, neighbour, query};
use holdfast_kademlia::{
    Config, Event, Finished, Id, LookupId, MAX_PEERS, Nanos, PutRequest, Request, Sibling,
    SignedPut,
    bencode::Raw,
    item::{SecretKey, immutable_target},
    krpc::{Body, Call, Contact, Contacts, ErrorCode, Message, Reply, Samples},
    pace::Pace,
    secure_id,
};
use std::{assert_matches, collections::BTreeMap, net::SocketAddrV4};

const MS: Nanos = 1_000_000;
/// A lookup to which lower-numbered neighbours are closer.
const FIND: Request = Request::FindNode { target: Id::ZERO };

/// The traffic and the results of a lookup.
struct Outcome {
    /// The queries, each with its time since the start and its neighbour.
    sent: Vec<(Nanos, u8, Vec<u8>)>,
    events: Vec<Event<SocketAddrV4>>,
    finished: Finished<SocketAddrV4>,
}

/// Runs a lookup to its end. `respond` returns a neighbour's latency and response, if it has one.
fn run<'a>(
    world: &mut World,
    request: Request,
    respond: impl Fn(u8, Call<'_>) -> Option<(Nanos, Body<'a>)>,
) -> Outcome {
    let began = world.now;
    let mut sent = Vec::new();
    let mut events = Vec::new();
    let mut responses = BTreeMap::new();
    let started = (world.node).start(began, request, &mut world.rng, &mut world.out);
    started.expect("the request is valid");
    while world.now < began + 60 * SECOND {
        events.append(&mut world.out.events);
        if let Some(Event::Finished(finished)) = events.pop_if(|e| matches!(e, Event::Finished(_)))
        {
            return Outcome {
                sent,
                events,
                finished: *finished,
            };
        }
        for (to, datagram) in world.sent() {
            let n = to.ip().octets()[2];
            let message = Message::decode(&datagram).expect("it is well-formed");
            if let Some((latency, body)) = respond(n, query(&datagram).1.call) {
                let mut bytes = Vec::new();
                Message { body, ..message }.encode(&mut bytes);
                responses.insert((world.now + latency, sent.len()), (to, bytes));
            }
            sent.push((world.now - began, n, datagram));
        }
        let World {
            node,
            now,
            rng,
            out,
        } = world;
        *now = node.wake_at();
        match responses.first_entry().filter(|next| next.key().0 <= *now) {
            Some(next) => {
                let ((at, _), (from, bytes)) = next.remove_entry();
                *now = at;
                node.receive(at, from, &bytes, Sibling::None, rng, out);
            }
            None => node.wake(*now, rng, out),
        }
    }
    panic!("the lookup does not end");
}

/// Returns a neighbour's reply with the fields that `fill` sets. It takes as many milliseconds as the neighbour's number.
fn reply<'a>(n: u8, fill: impl FnOnce(&mut Reply<'a>)) -> Option<(Nanos, Body<'a>)> {
    let mut reply = Reply::new(neighbour(n).id);
    fill(&mut reply);
    Some((Nanos::from(n) * MS, Body::Reply(reply)))
}

#[test]
fn silent_contacts_are_queried_alpha_at_a_time_and_retried_once() {
    let mut world = World::new(Config::default(), 4);
    let outcome = run(&mut world, FIND, |_, _| None);
    let queries = Vec::from_iter(outcome.sent.iter().map(|(at, n, _)| (at / SECOND, *n)));
    assert_eq!(queries[..4], [(0, 1), (0, 2), (0, 3), (1, 4)]);
    assert_eq!((queries.len(), outcome.finished.closest.len()), (8, 0));
    assert_eq!(world.node.health(world.now).bad, 4);
}

#[test]
fn the_closest_node_is_found_despite_a_slow_or_lost_response() {
    for (latency, queries) in [(Some(1_500 * MS), 1), (None, 2)] {
        let is_first = std::cell::Cell::new(true);
        let outcome = run(&mut World::new(Config::default(), 6), FIND, |n, _| {
            let (usual, body) = reply(n, |_| ())?;
            if n == 1 && is_first.replace(false) {
                return Some((latency?, body));
            }
            Some((usual, body))
        });
        assert_eq!(outcome.finished.closest[0], neighbour(1));
        assert_eq!(
            outcome.sent.iter().filter(|sent| sent.1 == 1).count(),
            queries
        );
    }
}

#[test]
fn a_lookup_reports_its_referral_chain_and_an_exhausted_budget() {
    let contacts = [1, 2, 3].map(neighbour);
    for (lookup_queries, hops, path) in [(3, 3, 6 * MS), (2, 2, 5 * MS)] {
        let config = Config {
            lookup_queries,
            ..Config::default()
        };
        let mut world = World::new(config, 0);
        world.node.adopt(0, neighbour(3));
        let Outcome { finished, .. } = run(&mut world, FIND, |n, _| {
            let closer = &contacts[usize::from(n.max(2) - 2)..][..1];
            reply(n, |reply| reply.nodes = Some(Contacts::from(closer)))
        });
        assert_eq!(finished.closest, contacts[3 - lookup_queries..]);
        assert_eq!((finished.hops, finished.replies), (hops, hops));
        assert_eq!(
            [finished.path, finished.nearest_after, finished.took],
            [path; 3]
        );
        assert_eq!(finished.is_cut_short, lookup_queries == 2);
        let step = finished.steps[1];
        assert_eq!(
            (
                step.contact,
                step.named_by,
                step.queried_after,
                step.responded_after
            ),
            (neighbour(2), Some(0), 3 * MS, Some(5 * MS))
        );
    }
}

#[test]
fn disjoint_paths_run_in_parallel_and_share_no_node() {
    let config = Config {
        paths: 2,
        alpha: 1,
        ..Config::default()
    };
    let contacts = Vec::from_iter((1..=12).map(neighbour));
    let Outcome { mut finished, .. } = run(&mut World::new(config, 4), FIND, |n, _| {
        reply(n, |reply| reply.nodes = Some(Contacts::from(&contacts[..])))
    });
    let first = finished.steps.iter().filter(|step| step.queried_after == 0);
    assert!(first.map(|step| step.path).eq([0, 1]));
    finished.steps.sort_by_key(|step| step.contact.id);
    assert!(
        finished
            .steps
            .is_sorted_by(|a, b| a.contact.id < b.contact.id)
    );
}

#[test]
fn a_put_returns_each_token_and_counts_rejections_by_code() {
    let key = SecretKey::from_seed(&[7; 32]);
    let value = b"1:x".to_vec();
    let signature = key.sign(b"", 6, Raw::parse(&value).expect("a string"));
    let signature = signature.expect("it is small");
    let mutable = Some(SignedPut {
        key: *key.public(),
        salt: Vec::new(),
        sequence: 6,
        signature,
        cas: None,
    });
    let token = |n: u8| &[9_u8; 64][..usize::from(n) * 12];
    let request = Request::Put(PutRequest { value, mutable });
    let Outcome { mut finished, .. } =
        run(&mut World::new(Config::default(), 5), request, |n, call| {
            let Call::Put(put) = call else {
                return reply(n, |reply| {
                    reply.token = Some(token(n));
                    reply.item.sequence = Some(6);
                    // This neighbour rejects the put only because it already has the item.
                    reply.item.signature = (n == 2).then_some(&signature);
                });
            };
            assert_eq!(put.token, token(n));
            match n {
                1 => reply(n, |_| ()),
                2..=4 => Some((MS, Body::Error(ErrorCode::SequenceTooLow.into()))),
                _ => None,
            }
        });
    finished.rejections.sort_unstable();
    assert_eq!(
        (finished.stored, finished.rejections),
        (2, vec![(0, 1), (302, 2)])
    );
    assert!(finished.took > finished.found_after + SECOND);
}

#[test]
fn an_announce_skips_ids_that_violate_bep_42_unless_they_are_the_majority() {
    for (secure, stored) in [(2, 2), (1, 4)] {
        let mut world = World::new(Config::default(), 0);
        let mut ids = Vec::new();
        for n in 0..4 {
            let address = SocketAddrV4::new([20, 0, n, 1].into(), 1);
            let id = secure_id::generate((*address.ip()).into(), &mut world.rng);
            let id = if n < secure { id } else { id.with_flipped(0) };
            world.node.adopt(0, Contact { id, address });
            ids.push(id);
        }
        let request = Request::Announce {
            info_hash: Id::MAX,
            port: None,
            is_seed: false,
        };
        let outcome = run(&mut world, request, |n, _| {
            reply(n, |reply| {
                reply.id = ids[usize::from(n)];
                reply.token = Some(b"token");
            })
        });
        assert_eq!(outcome.finished.stored, stored);
    }
}

#[test]
fn a_lookup_reports_each_peer_once_up_to_a_limit() {
    let config = Config {
        k: 20,
        ..Config::default()
    };
    let peers =
        Vec::from_iter((1..4_000).map(|port| SocketAddrV4::new([20, 0, 0, 1].into(), port)));
    let request = Request::GetPeers {
        info_hash: Id::ZERO,
        no_seeds: false,
    };
    let outcome = run(&mut World::new(config, 20), request, |n, _| {
        reply(n, |reply| {
            reply.peers = peers[usize::from(n) * 150..][..200].into()
        })
    });
    let mut reported = Vec::from_iter(outcome.events.into_iter().flat_map(|event| match event {
        Event::Peers { peers, .. } => peers,
        other => panic!("{other:?}"),
    }));
    reported.sort_unstable();
    assert!(reported.len() == MAX_PEERS && reported.is_sorted_by(|a, b| a < b));
}

#[test]
fn the_first_intact_copy_of_an_immutable_item_ends_a_get() {
    let [intact, corrupt] = [b"i1e", b"i2e"].map(|value| Raw::parse(value).expect("an integer"));
    let request = Request::Get {
        target: immutable_target(intact),
        salt: Vec::new(),
        is_mutable: false,
    };
    let outcome = run(&mut World::new(Config::default(), 3), request, |n, _| {
        reply(n, |reply| {
            reply.item.value = Some(if n == 1 { corrupt } else { intact })
        })
    });
    assert_matches!(&outcome.events[..], [Event::Item { value, .. }] if value == b"i1e");
    assert_eq!(outcome.finished.took, 2 * MS);
}

#[test]
fn a_sample_is_reported_with_its_source() {
    let ids = [Id::MAX];
    let samples = Samples {
        ids: ids[..].into(),
        interval: 60,
        total: 7,
    };
    let request = Request::Sample { target: Id::ZERO };
    let outcome = run(&mut World::new(Config::default(), 2), request, |n, _| {
        reply(n, |reply| reply.samples = (n == 2).then_some(samples))
    });
    let expected = Event::Samples {
        lookup: LookupId(0),
        from: neighbour(2),
        ids: ids.to_vec(),
        total: 7,
        interval: 60,
    };
    assert_eq!(outcome.events, [expected]);
}

#[test]
fn queries_are_padded_and_carry_the_version_and_the_read_only_flag() {
    let config = Config {
        read_only: true,
        version: Some(*b"HF01"),
        ..Config::default()
    };
    let target = Id::MAX;
    let get_peers = Request::GetPeers {
        info_hash: target,
        no_seeds: true,
    };
    let get = Request::Get {
        target,
        salt: Vec::new(),
        is_mutable: false,
    };
    let sample = Request::Sample { target };
    for (request, length) in [(FIND, 320), (get_peers, 720), (get, 1_024), (sample, 1_024)] {
        let (_, datagram) = World::new(config.clone(), 1).start(request).swap_remove(0);
        let message = Message::decode(&datagram).expect("it is well-formed");
        let (_, query) = query(&datagram);
        assert_eq!(
            (message.version, datagram.len()),
            (Some(&b"HF01"[..]), length)
        );
        assert!(
            query.is_read_only
                && !matches!(
                    query.call,
                    Call::GetPeers {
                        no_seeds: false,
                        ..
                    }
                )
        );
    }
}

#[test]
fn a_neighbour_with_the_same_version_is_queried_ten_times_as_fast() {
    for (version, burst) in [(None, 2), (Some(*b"HF01"), 20)] {
        let config = Config {
            version,
            pace: Some(Pace {
                per_second: 1,
                burst: 2,
            }),
            ..Config::default()
        };
        let mut world = World::new(config, 1);
        // The response repeats the version of the query.
        run(&mut world, FIND, |n, _| reply(n, |_| ()));
        world.now += 10 * SECOND;
        assert_eq!((0..30).flat_map(|_| world.start(FIND)).count(), burst);
    }
}
