//! A dual-stack node as a server: the contacts in its responses, its write tokens, and its trust in verified addresses.

use super::{Checked, MINUTE, SECOND, Subject, address, expect, random_bytes, reply};
use holdfast_kademlia::{
    Config, Id, MAX_SEEDS, Message, Node, Sibling,
    bloom::BloomFilter,
    krpc::{AnnouncedPort, Body, Call, Contact, Endpoint, Query, Reply, Want},
    limiter::RateLimits,
};
use holdfast_sim::draw::SeededRng;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{SocketAddr, SocketAddrV4, SocketAddrV6},
    sync::Arc,
};

/// The number of queries in flight at which a node stops pinging unknown peers.
const MAX_PROBES: usize = 16;

fn closest<A: Endpoint>(node: &Node<A>, target: Id, is_requested: bool) -> Vec<Contact<A>> {
    let mut contacts = Vec::from_iter(node.table().contacts().filter(|_| is_requested));
    contacts.sort_by_key(|contact| contact.id.distance(target));
    contacts.truncate(node.config().k);
    contacts
}

pub fn encode(message: Message<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    bytes
}

/// Returns the two instances of a node, with some contacts each.
fn dual_stack(config: &Config, rng: &mut SeededRng) -> (Subject, Node<SocketAddrV6>) {
    let mut subject = Subject::new(config.clone(), rng);
    let mut sibling = Node::new(
        subject.node.id(),
        Arc::new(config.clone()),
        subject.now,
        &mut subject.rng,
    );
    for source in 100..120_u8 {
        let id = Id::new(random_bytes(rng));
        let v6 = SocketAddrV6::new([source; 16].into(), 1, 0, 0);
        subject.node.adopt(
            subject.now,
            Contact {
                id,
                address: address(source, 1),
            },
        );
        sibling.adopt(subject.now, Contact { id, address: v6 });
    }

    (subject, sibling)
}

fn draw_search(target: Id, rng: &mut SeededRng) -> (Call<'static>, Option<Want>) {
    let want = *rng.pick(&[
        None,
        Some(Want::IPV4),
        Some(Want::IPV6),
        Some(Want::BOTH),
        Some(Want::default()),
    ]);
    let call = *rng.pick(&[
        Call::FindNode { target, want },
        Call::Get {
            target,
            sequence: None,
            want,
        },
        Call::SampleInfohashes { target, want },
        Call::Unknown {
            method: b"vote",
            target,
            want,
        },
        Call::GetPeers {
            info_hash: target,
            want,
            no_seeds: false,
            scrape: false,
        },
    ]);
    (call, want)
}

fn check_response(
    response: &[u8],
    from: SocketAddrV4,
    version: Option<[u8; 4]>,
    v4: Vec<Contact<SocketAddrV4>>,
    v6: Vec<Contact<SocketAddrV6>>,
) -> Checked {
    let envelope = Message::decode(response)
        .ok()
        .map(|message| (message.requester, message.version));
    expect(
        "the address and the version in a response",
        Some((
            Some(from.into()),
            version.as_ref().map(|version| &version[..]),
        )),
        envelope,
    )?;
    let lists = |reply: Reply<'_>| {
        let v4 = reply.nodes.map(|nodes| Vec::from_iter(nodes.iter()));
        (
            v4.unwrap_or_default(),
            reply
                .nodes6
                .map(|nodes| Vec::from_iter(nodes.iter()))
                .unwrap_or_default(),
        )
    };
    expect(
        "the contacts in a response",
        Some((v4, v6)),
        reply(response).map(lists),
    )?;
    Ok(())
}

/// Checks the contacts of each family in responses (BEP 32), and which unknown peers are pinged (BEP 43).
pub fn check_contacts(rng: &mut SeededRng) -> Checked {
    let version = rng.chance(0.5).then_some(*b"HF01");
    let config = Config {
        k: rng.range(2, 9) as usize,
        version,
        read_only: rng.chance(0.1),
        ..Config::default()
    };
    let (mut subject, sibling) = dual_stack(&config, rng);
    let mut pings = 0;
    for source in 0..24 {
        let from = address(source, 1);
        let target = Id::new(random_bytes(rng));
        let (call, want) = draw_search(target, rng);
        let mut v4 = closest(&subject.node, target, want.is_none_or(|want| want.ipv4));
        let v6 = closest(&sibling, target, want.is_some_and(|want| want.ipv6));
        // A response does not list the requesting node.
        let id = if !v4.is_empty() && rng.chance(0.3) {
            v4.remove(0).id
        } else {
            Id::MAX
        };
        let query = Query {
            id,
            is_read_only: rng.chance(0.2),
            call,
        };
        subject.out.clear();
        let datagram = encode(Message::query(b"t", query));
        subject.node.receive(
            subject.now,
            from,
            &datagram,
            Sibling::V6(&sibling),
            &mut subject.rng,
            &mut subject.out,
        );

        let is_pinged = !config.read_only && !query.is_read_only && pings < MAX_PROBES;
        pings += usize::from(is_pinged);
        let count = usize::from(!config.read_only) + usize::from(is_pinged);
        expect(
            "the datagrams to an unknown peer, and the queries in flight",
            (count, pings),
            (subject.out.count(), subject.node.queries()),
        )?;
        let Some((_, response)) = subject.out.datagrams().next() else {
            continue;
        };
        check_response(response, from, version, v4, v6)?;
    }
    Ok(())
}

fn check_swarm(
    subject: &mut Subject,
    from: SocketAddrV4,
    info_hash: Id,
    peers: &BTreeMap<SocketAddr, (bool, u64)>,
) -> Checked {
    let of = |is_seed: bool| {
        BTreeSet::from_iter(
            peers
                .iter()
                .filter(|(_, peer)| peer.0 == is_seed)
                .map(|(peer, _)| *peer),
        )
    };
    let response = subject.call(from, get_peers(info_hash, true, false));
    expect(
        "the peers that are not seeds",
        Some(of(false)),
        reply(&response).map(|reply| reply.peers.iter().collect()),
    )?;
    let filters =
        [true, false].map(|is_seed| BloomFilter::from_iter(of(is_seed).iter().map(SocketAddr::ip)));
    let response = subject.call(from, get_peers(info_hash, false, true));
    let scrape = reply(&response)
        .and_then(|reply| reply.scrape)
        .map(|scrape| [scrape.seeds, scrape.peers].map(BloomFilter::from));
    expect(
        "the filters in a response",
        (!peers.is_empty()).then_some(filters),
        scrape,
    )?;
    Ok(())
}

fn get_peers(info_hash: Id, no_seeds: bool, scrape: bool) -> Call<'static> {
    Call::GetPeers {
        info_hash,
        want: None,
        no_seeds,
        scrape,
    }
}

/// Checks that a token is valid for its host and torrent for five to ten minutes, and what announces then show.
pub fn check_announces(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(
        Config {
            rates: RateLimits::NONE,
            ..Config::default()
        },
        rng,
    );
    let info_hash = Id::new(random_bytes(rng));

    let mut peers = BTreeMap::<SocketAddr, (bool, u64)>::new();
    for source in 0..8 {
        let fault = rng.range(0, 8);
        let response = subject.call(
            address(source + u8::from(fault == 0), 2),
            get_peers(if fault == 1 { Id::ZERO } else { info_hash }, false, false),
        );
        let token = reply(&response)
            .and_then(|reply| reply.token)
            .unwrap_or_default();
        subject.now += if fault == 2 {
            10 * MINUTE
        } else {
            *rng.pick(&[0, MINUTE, 5 * MINUTE])
        };
        let from = address(source, 1);
        let is_seed = rng.chance(0.5);
        let port = AnnouncedPort::Implied { fallback: None };
        let response = subject.call(
            from,
            Call::AnnouncePeer {
                info_hash,
                port,
                token,
                is_seed,
            },
        );
        expect(
            "whether a token is accepted",
            fault > 2,
            reply(&response).is_some(),
        )?;
        peers.extend((fault > 2).then_some((
            SocketAddr::V4(from),
            (is_seed, subject.now + subject.node.config().peers.lifetime),
        )));
        peers.retain(|_, (_, expiry)| *expiry > subject.now);

        check_swarm(&mut subject, from, info_hash, &peers)?;
    }
    Ok(())
}

impl Subject {
    /// Makes the node ping an address, and responds. Returns whether it pinged.
    pub fn verify(&mut self, from: SocketAddrV4, id: Id) -> bool {
        self.exchange(
            from,
            &encode(Message::query(b"t", Query::new(id, Call::Ping))),
        );
        let ping = self
            .out
            .datagrams()
            .filter_map(|(_, datagram)| Message::decode(datagram).ok())
            .find(|message| matches!(message.body, Body::Query(_)));
        let response = ping.map(|ping| encode(Message::reply(ping.transaction, Reply::new(id))));

        response
            .map(|response| self.exchange(from, &response))
            .is_some()
    }
}

/// Checks that an address that has responded gets ten times the rate for 10 to 20 minutes, and that few are remembered.
pub fn check_verified(rng: &mut SeededRng) -> Checked {
    let rates = RateLimits {
        queries_per_second: 1,
        query_burst: 1,
        sources: 16,
        ..RateLimits::NONE
    };
    let limit = rng.range(1, 6) as usize;
    let mut subject = Subject::new(
        Config {
            rates,
            proven: limit,
            ..Config::default()
        },
        rng,
    );
    let mut verified = BTreeMap::<u8, u64>::new();
    for _ in 0..12 {
        subject.now += *rng.pick(&[2 * SECOND, 2 * SECOND, 4 * MINUTE, 9 * MINUTE, 20 * MINUTE]);
        let source = rng.range(0, 4) as u8;
        let is_new = subject.verify(address(source, 1), Id::new([source; 20]));
        verified.extend(is_new.then_some((source, subject.now)));
        subject.now += 2 * SECOND;

        let is_trusted =
            |source: &u8| (0..2).all(|_| !subject.call(address(*source, 1), Call::Ping).is_empty());
        let trusted = BTreeSet::from_iter((0..4).filter(is_trusted));
        let within = |age: u64| {
            BTreeSet::from_iter(
                verified
                    .iter()
                    .filter(|(_, at)| subject.now - **at < age)
                    .map(|(source, _)| *source),
            )
        };
        let recent = within(10 * MINUTE);
        let possible = within(20 * MINUTE);
        let is_complete = if limit >= 4 {
            recent.is_subset(&trusted)
        } else {
            !is_new || trusted.contains(&source)
        };
        expect(
            "whether the trusted addresses include the recently verified, exclude all others, and are within the limit",
            [true; 3],
            [
                is_complete,
                trusted.is_subset(&possible),
                trusted.len() <= limit,
            ],
        )?;
    }
    Ok(())
}

/// Checks that a node keeps querying silent bootstrap addresses, with a backoff from 5 to 15 seconds.
pub fn check_bootstrap(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(Config::default(), rng);
    let mut retained = BTreeSet::<SocketAddrV4>::new();
    for _ in 0..rng.range(1, 3) {
        let seeds =
            Vec::from_iter((0..rng.range(1, 33)).map(|_| address(rng.range(0, 250) as u8, 1)));
        for seed in &seeds {
            retained.extend((retained.len() < MAX_SEEDS).then_some(*seed));
        }
        subject
            .node
            .join(subject.now, &seeds, &mut subject.rng, &mut subject.out);
    }
    let mut rounds = Vec::<u64>::new();
    for _ in 0..60 {
        let mut queried = Vec::from_iter(subject.out.datagrams().map(|(to, _)| to));
        queried.sort_unstable();
        if !queried.is_empty() {
            expect(
                "the queried bootstrap addresses",
                Vec::from_iter(retained.iter().copied()),
                queried,
            )?;
            rounds.push(subject.now);
        }
        subject.out.clear();
        subject.now = subject.node.wake_at();
        subject
            .node
            .wake(subject.now, &mut subject.rng, &mut subject.out);
    }
    let pauses = Vec::from_iter(
        rounds
            .windows(2)
            .take(5)
            .map(|pair| (pair[1] - pair[0]) / SECOND),
    );
    let first: u64 = pauses.first().map_or(5, |first| (*first).clamp(5, 10));
    let expected = Vec::from_iter([1_u64, 2, 4, 8, 16].map(|factor| (first * factor).min(15)));
    expect(
        "the seconds between attempts to bootstrap",
        expected,
        pauses,
    )
}
