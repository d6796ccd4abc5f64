//! Queries, hits and pushes at an ultrapeer.

use crate::harness::{Harness, address, query, table};
use holdfast_gnutella::{
    Event, Guid, Role, SECOND, SearchCriteria, SearchError, Sha1,
    wire::{Bye, Extensions, Header, HitFile, Push, QueryHit, Vendor, kind},
};

/// A hit with so many files named `river song`.
fn hit(id: u8, from: &str, files: u32) -> Vec<u8> {
    let file = |index| HitFile {
        index,
        short_size: 1,
        name: b"river song",
        extensions: Extensions::default(),
    };
    let hit = QueryHit {
        address: address(from),
        speed: 0,
        files: (0..files).map(file).collect(),
        trailer: QueryHit::FIREWALLED,
        servent: Guid([7; 16]),
    };
    Header {
        id: Guid([id; 16]),
        kind: kind::HIT,
        ttl: 5,
        hops: 0,
    }
    .message(&hit.to_bytes())
}

fn lives(harness: &mut Harness, link: holdfast_gnutella::LinkId) -> Vec<(u8, u8)> {
    harness
        .sent(link, kind::QUERY)
        .iter()
        .map(|(header, _)| (header.ttl, header.hops))
        .collect()
}

#[test]
fn ttl_is_clamped_and_queries_with_excessive_ttl_are_dropped() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let [from, to] = ["7.7.7.1:1", "7.7.7.2:1"].map(|host| harness.ultrapeer(host));
    for (id, (ttl, hops)) in (0..).zip([(15, 0), (4, 5), (16, 0), (1, 0), (3, 200)]) {
        harness.give(from, &query(id, ttl, hops, "river"));
    }
    assert_eq!(lives(&mut harness, to), [(3, 1), (1, 6)]);
    assert_eq!(lives(&mut harness, from), []);
}

#[test]
fn qrp_tables_filter_queries_to_leaves_and_on_the_last_hop() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let [from, to] = ["7.7.7.1:1", "7.7.7.2:1"].map(|host| harness.ultrapeer(host));
    harness.give(to, &table(&["purple"]));
    let leaf = harness.leaf("7.7.7.3:1", &["quiet", "river"]);
    let cases = [
        ("Quiet RIVER", 2, 1, 0),
        ("quiet sea", 3, 0, 1),
        ("quiet river song", 2, 1, 0),
        ("purple", 2, 0, 1),
        ("a river", 1, 1, 0),
    ];
    for (id, (text, ttl, at_leaf, at_ultrapeer)) in (0..).zip(cases) {
        harness.give(from, &query(id, ttl, 0, text));
        assert_eq!(
            (
                lives(&mut harness, leaf).len(),
                lives(&mut harness, to).len()
            ),
            (at_leaf, at_ultrapeer),
            "{text}"
        );
    }
}

#[test]
fn duplicate_query_with_higher_ttl_is_forwarded_without_a_second_hit() {
    let mut harness = Harness::new(Role::Ultrapeer);
    harness.share(&["river.txt"]);
    let [first, other] = ["7.7.7.1:1", "7.7.7.2:1"].map(|host| harness.ultrapeer(host));
    [1, 3, 3, 2]
        .into_iter()
        .for_each(|ttl| harness.give(first, &query(1, ttl, 0, "river")));
    assert_eq!(
        (
            harness.sent(first, kind::HIT).len(),
            lives(&mut harness, other)
        ),
        (1, vec![(2, 1)])
    );
}

#[test]
fn four_space_index_query_from_a_neighbour_lists_all_files() {
    let mut harness = Harness::new(Role::Ultrapeer);
    harness.share(&["a.txt", "b.txt"]);
    let link = harness.ultrapeer("7.7.7.1:1");
    harness.give(
        link,
        &[
            query(1, 1, 0, "    "),
            query(2, 1, 1, "    "),
            query(3, 1, 0, "a"),
        ]
        .concat(),
    );
    let [(_, hit)] = &harness.sent(link, kind::HIT)[..] else {
        panic!("one hit")
    };
    assert_eq!(QueryHit::read(hit).map(|hit| hit.files.len()), Ok(2));
}

#[test]
fn hits_and_pushes_are_routed_and_forged_ones_are_dropped() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let requester = harness.ultrapeer("7.7.7.1:1");
    let leaf = harness.leaf("7.7.7.3:1", &["river"]);
    harness.give(requester, &query(1, 1, 0, "river"));
    harness.give(
        leaf,
        &[
            hit(2, "7.7.7.3:1", 1),
            hit(1, "6.6.6.6:80", 1),
            hit(1, "7.7.7.3:1", 1),
        ]
        .concat(),
    );
    assert_eq!(harness.sent(requester, kind::HIT).len(), 1);
    let push = |servent, to| {
        Header {
            id: Guid([9; 16]),
            kind: kind::PUSH,
            ttl: 3,
            hops: 0,
        }
        .message(
            &Push {
                servent,
                index: 4,
                address: address(to),
            }
            .to_bytes(),
        )
    };
    let known = Guid([7; 16]);
    let own = harness.servent.id();
    for (servent, to) in [
        (known, "5.5.5.5:5"),
        (known, "10.0.0.1:22"),
        (Guid([8; 16]), "5.5.5.5:5"),
        (own, "127.0.0.1:22"),
        (own, "5.5.5.5:5"),
    ] {
        harness.give(requester, &push(servent, to));
    }
    assert_eq!(harness.sent(leaf, kind::PUSH).len(), 1);
    let pushed: Vec<_> = harness
        .events
        .iter()
        .filter(|event| matches!(event, Event::Pushed { .. }))
        .collect();
    assert_eq!(
        pushed,
        [&Event::Pushed {
            index: 4,
            to: address("5.5.5.5:5")
        }]
    );
}

#[test]
fn dynamic_query_stops_after_hits_from_enough_hosts_or_on_leaf_request() {
    let stop = Header::direct(Guid([1; 16]), kind::VENDOR).message(
        &Vendor {
            name: (*b"BEAR", 12, 1),
            data: &[0xff; 2],
        }
        .to_bytes(),
    );
    let of_five: Vec<u8> = (1..=5)
        .flat_map(|host| hit(1, &format!("6.6.6.{host}:1"), 10))
        .collect();
    for (hits, word, continues) in [
        (hit(1, "6.6.6.1:1", 60), &[][..], true),
        (of_five, &[], false),
        (Vec::new(), &stop, false),
    ] {
        let mut harness = Harness::new(Role::Ultrapeer);
        let neighbour = harness.ultrapeer("7.7.7.1:1");
        let leaf = harness.leaf("7.7.7.3:1", &[]);
        harness.give(leaf, &query(1, 3, 0, "river"));
        harness.pass(SECOND);
        assert_eq!(lives(&mut harness, neighbour), [(1, 1)], "the probe");
        harness.give(neighbour, &hits);
        harness.give(leaf, word);
        harness.pass(30 * SECOND);
        assert_eq!(!lives(&mut harness, neighbour).is_empty(), continues);
    }
}

#[test]
fn flooding_leaf_is_disconnected_and_temporarily_banned() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let leaf = harness.leaf("7.7.7.3:1", &[]);
    (0..=255).for_each(|id| harness.give(leaf, &query(id, 3, 0, "river")));
    assert_eq!(
        Bye::read(&harness.sent(leaf, kind::BYE)[0].1).map(|bye| bye.code),
        Ok(429)
    );
    assert_eq!(
        harness.act(|servent, turn| servent.accepted(turn, address("7.7.7.3:2"))),
        None
    );
    harness.pass(600 * SECOND);
    harness.accept("7.7.7.3:2");
}

#[test]
fn search_is_rejected_without_peers_with_bad_length_or_over_the_limit() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let search = |harness: &mut Harness, criteria: SearchCriteria| {
        harness
            .act(|servent, turn| servent.search(turn, &criteria))
            .err()
    };
    assert_eq!(
        search(&mut harness, SearchCriteria::words("river")),
        Some(SearchError::NoPeers)
    );
    harness.ultrapeer("7.7.7.1:1");
    assert_eq!(
        search(&mut harness, SearchCriteria::words("* a")),
        Some(SearchError::TooShort)
    );
    assert_eq!(
        search(&mut harness, SearchCriteria::words("river ".repeat(50))),
        Some(SearchError::TooLong)
    );
    let rejections: Vec<_> = (0..20)
        .filter_map(|_| search(&mut harness, SearchCriteria::file(Sha1([1; 20]))))
        .collect();
    assert_eq!(rejections, [SearchError::TooMany; 4]);
}

#[test]
fn private_address_in_a_remote_hit_is_masked_for_a_local_leaf() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let outsider = harness.ultrapeer("7.7.7.1:1");
    let leaf = harness.leaf("10.0.0.2:1", &[]);
    harness.give(leaf, &query(1, 3, 0, "river"));
    harness.give(outsider, &hit(1, "10.0.0.3:22", 1));
    let passed = harness.sent(leaf, kind::HIT);
    assert_eq!(
        QueryHit::read(&passed[0].1).map(|hit| hit.address),
        Ok(address("0.0.0.0:22"))
    );
}
