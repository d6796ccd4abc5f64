//! The bounds on a node's concurrent work, its datagrams and its memory.

use super::{
    Checked, MINUTE, MS, SECOND, Subject, address, expect,
    lookups::{draw_contacts, peer_address},
    random_bytes, reply,
};
use holdfast_kademlia::{
    Config, Event, Id, MAX_REFRESHES, MAX_UNDER_WAY, Request,
    item::SecretKey,
    krpc::{Body, Call, Contact, ContactV4, ErrorCode, REPLY_LIMIT_BYTES},
    limiter::{Limiter, RateLimits},
};
use holdfast_sim::draw::SeededRng;
use std::collections::{BTreeMap, BTreeSet};

fn at_most(subject: &str, limit: usize, actual: usize) -> Checked {
    expect(subject, actual.min(limit), actual)
}

/// Checks that lookups fail at once, instead of waiting forever, when no query can be sent.
fn check_queries(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(
        Config {
            k: 32,
            alpha: 32,
            ..Config::default()
        },
        rng,
    );
    let target = Id::new(random_bytes(rng));
    let contacts = draw_contacts(32, target, rng);
    for _ in 0..=MAX_UNDER_WAY / 32 {
        subject.start(Request::FindNode { target }, &contacts);
    }
    let has_failed =
        matches!(&subject.out.events[..], [Event::Finished(end)] if end.closest.is_empty());
    expect(
        "the queries at the limit, and whether one more lookup fails",
        (MAX_UNDER_WAY, true),
        (subject.out.count(), has_failed),
    )?;
    subject.out.clear();
    expect(
        "the datagrams and events of a cleared outbox",
        (0, 0),
        (subject.out.count(), subject.out.events.len()),
    )
}

/// Checks that a table with many buckets is refreshed completely, a limited number at a time.
fn check_refreshes(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(
        Config {
            k: 1,
            ..Config::default()
        },
        rng,
    );
    let own = subject.node.id();
    let created = subject.now;
    let depth = rng.range(40, 70) as u32;
    for peer in 0..2 {
        let contact = Contact {
            id: own.with_flipped(depth + peer),
            address: peer_address(peer as usize),
        };
        subject.node.adopt(created, contact);
    }
    subject.now = subject.node.wake_at();
    subject.wake();
    let is_waiting = subject.node.wake_at() > subject.now;
    // The periodic self-lookup counts as a refresh, but one join may run besides.
    subject.now = created + 15 * MINUTE;
    subject.wake();
    let refreshes = subject.node.lookups();
    subject.join(&[]);
    subject.join(&[]);
    expect(
        "whether further refreshes wait, and the lookups before and after two joins",
        (true, MAX_REFRESHES, MAX_REFRESHES + 1),
        (is_waiting, refreshes, subject.node.lookups()),
    )?;

    let mut refreshed = BTreeSet::new();
    for _ in 0..20 {
        for sent in subject.take_sent(0, 0) {
            refreshed.extend(sent.target().map(|target| own.shared_bits(target)));
            subject.receive(
                sent.to,
                &sent.response(Body::Error(ErrorCode::Server.into())),
            );
            subject.node.check();
        }
        subject.wake();
    }
    expect(
        "a bucket that was not refreshed",
        None,
        (0..depth).find(|depth| !refreshed.contains(depth)),
    )
}

/// Checks that a response that is too long loses only its farthest contacts.
fn check_response_size(rng: &mut SeededRng) -> Checked {
    let mut subject = Subject::new(
        Config {
            k: 60,
            ..Config::default()
        },
        rng,
    );
    let target = Id::new(random_bytes(rng));
    let contacts = draw_contacts(*rng.pick(&[0, 36, 37, 38, 60]), target, rng);
    for contact in &contacts {
        subject.node.adopt(subject.now, *contact);
    }
    let response = subject.call(address(0, 1), Call::FindNode { target, want: None });
    at_most("the size of a response", REPLY_LIMIT_BYTES, response.len())?;
    let nodes = reply(&response).and_then(|reply| Some(Vec::from_iter(reply.nodes?.iter())));
    let capacity = (REPLY_LIMIT_BYTES - response.len()) / ContactV4::LEN;
    let count = contacts
        .len()
        .min(nodes.as_ref().map_or(0, Vec::len) + capacity);
    expect(
        "the contacts that fit in a response",
        Some(&contacts[..count]),
        nodes.as_deref(),
    )
}

/// Checks that an idle node reserves little memory, and that its timers free what has expired.
fn check_memory(rng: &mut SeededRng) -> Checked {
    let mut config = Config {
        k: 100,
        rates: RateLimits::NONE,
        ..Config::default()
    };
    (config.peers.lifetime, config.items.lifetime) = (2 * MINUTE, 5 * MINUTE);
    let mut subject = Subject::new(config, rng);
    let empty = subject.node.bytes();
    subject.put_version(&SecretKey::from_seed(&[1; 32]), 1);
    subject.announce(address(0, 1), Id::MAX);
    subject.call(
        address(0, 1),
        Call::SampleInfohashes {
            target: Id::MAX,
            want: None,
        },
    );
    for expected in [(0, 1), (0, 0)] {
        subject.now = subject.node.wake_at();
        subject.wake();
        let node = &subject.node;
        expect(
            "the torrents and items after their lifetime",
            expected,
            (node.peers().torrent_count(), node.items().len()),
        )?;
    }
    subject.call(
        address(0, 1),
        Call::SampleInfohashes {
            target: Id::MAX,
            want: None,
        },
    );
    expect(
        "the memory of empty stores",
        (0, 0),
        (
            subject.node.peers().heap_bytes(),
            subject.node.items().heap_bytes(),
        ),
    )?;
    subject.start(Request::FindNode { target: Id::MAX }, &[]);
    at_most(
        "the memory of an empty node with one verified address",
        empty + 16 * 6,
        subject.node.bytes(),
    )?;

    // A clone has no spare capacity. The table grows by 8 contacts, and the verified addresses by 16.
    for source in 1..rng.range(10, 80) as u8 {
        subject.verify(address(source, 1), Id::new(random_bytes(rng)));
        subject.wake();
        let node = &subject.node;
        let exact = subject.node.clone();
        let spare = node.table().heap_bytes() - exact.table().heap_bytes();
        at_most("the spare bytes of a table", 7 * 40, spare)?;
        at_most(
            "the other spare bytes of an idle node",
            15 * 6,
            node.bytes() - exact.bytes() - spare,
        )?;
    }
    Ok(())
}

/// Checks that idle sources are evicted when their number has doubled or, in a full table, every tenth of a second.
fn check_sources(rng: &mut SeededRng) -> Checked {
    let limits = RateLimits {
        queries_per_second: 5,
        sources: *rng.pick(&[3, 20, 200]),
        ..RateLimits::default()
    };
    let mut limiter = Limiter::default();
    let mut idle_at = BTreeMap::new();
    let mut now = SECOND;
    let mut swept_at = 0;
    let mut survivors = 0;
    let mut pause = 0;
    let mut peak = 0;
    for source in 0..=u8::MAX {
        if rng.chance(0.03) {
            pause = *rng.pick(&[0, 10, 50, 200]) * MS;
        }
        now += pause;
        let is_due = if idle_at.len() == limits.sources {
            now - swept_at >= 100 * MS
        } else {
            idle_at.len() >= 16.max(2 * survivors)
        };
        if is_due {
            idle_at.retain(|_, at| *at > now);
            (swept_at, survivors) = (now, idle_at.len());
            peak = peak.min(4 * survivors + 3);
        }
        idle_at.extend((idle_at.len() < limits.sources).then_some((source, now + 200 * MS)));
        peak = peak.max(idle_at.len());
        limiter.admit(now, (*address(source, 1).ip()).into(), &limits);
        expect("the tracked sources", idle_at.len(), limiter.source_count())?;
        at_most(
            "the memory of the tracked sources",
            16 * (peak + 8.max(peak / 2)),
            limiter.heap_bytes(),
        )?;
    }
    Ok(())
}

pub fn check(rng: &mut SeededRng) -> Checked {
    check_queries(rng)?;
    check_refreshes(rng)?;
    check_response_size(rng)?;
    check_memory(rng)?;
    (0..4).try_for_each(|_| check_sources(rng))
}
