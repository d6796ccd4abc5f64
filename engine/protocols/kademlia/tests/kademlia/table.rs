//! Tests the routing table against BEP 5, and its round-trip estimates against RFC 6298.

use crate::neighbours::{SECOND, neighbour};
use holdfast_kademlia::{
    Config, ContactOutcome, Id, MAX_REPLACEMENTS, QUESTIONABLE_AFTER, REFRESH_AFTER, RoundTrips,
    Table,
    krpc::{Contact, ContactV4},
};
use std::net::SocketAddrV4;

const MS: u64 = 1_000_000;

fn config(k: usize) -> Config {
    Config {
        k,
        ..Config::default()
    }
}

/// Returns the table of the id zero after responses from these neighbours, one per second.
fn table_of(neighbours: impl IntoIterator<Item = u8>, config: &Config) -> Table<SocketAddrV4> {
    let mut table = Table::new(Id::ZERO, 0);
    for (n, second) in neighbours.into_iter().zip(1..) {
        table.record_response(second * SECOND, neighbour(n), None, config);
    }
    table
}

#[test]
fn a_full_bucket_pings_its_least_recently_seen_contact_once_it_is_questionable() {
    let config = config(1);
    let mut table = table_of([16, 17], &config);
    let late = QUESTIONABLE_AFTER + 3 * SECOND;
    for (now, n, pinged) in [
        (3 * SECOND, 18, None),
        (late, 19, Some(16)),
        (late, 20, None),
    ] {
        let outcome = table.record_response(now, neighbour(n), None, &config);
        assert_eq!(outcome, ContactOutcome::Spare(pinged.map(neighbour)), "{n}");
    }
    table.record_response(late, neighbour(16), None, &config);
    let health = table.health(late);
    assert_eq!((health.good, health.questionable, health.bad), (1, 1, 0));
}

#[test]
fn a_contact_that_fails_twice_in_a_row_yields_to_the_newest_replacement() {
    let config = config(2);
    let mut table = table_of(16..23, &config);
    assert_eq!(table.health(0).replacements, config.k);
    let failing = neighbour(16);
    assert_eq!(table.failed(&failing), None);
    table.record_response(9 * SECOND, failing, None, &config);
    assert_eq!(table.failed(&failing), None, "a response resets the count");
    assert!(!table.has_room_for(neighbour(22).id, &config));

    assert_eq!(table.failed(&failing), Some(neighbour(22)));
    assert!(table.bad().eq([failing]) && table.has_room_for(neighbour(22).id, &config));
    let outcome = table.record_response(9 * SECOND, neighbour(22), None, &config);
    assert_eq!(outcome, ContactOutcome::Entered);
    assert!(table.contacts().eq([17, 18, 19, 22].map(neighbour)));
}

#[test]
fn the_replacement_cache_is_bounded_across_buckets() {
    let config = config(4);
    let mut table = Table::new(Id::ZERO, 0);
    for depth in 0..30 {
        for n in 0..20 {
            let id = Id::ZERO.with_flipped(depth).with_flipped(100 + n);
            let address = SocketAddrV4::new([10, 0, depth as u8, n as u8].into(), 1);
            table.record_response(0, Contact { id, address }, None, &config);
        }
    }
    table.check(&config);
    assert_eq!(table.health(0).replacements, MAX_REPLACEMENTS);
}

#[test]
fn an_id_moves_only_from_a_bad_address_and_an_address_has_one_id() {
    let config = config(8);
    let mut table = table_of([1], &config);
    let moved = Contact {
        address: neighbour(2).address,
        ..neighbour(1)
    };
    assert_eq!(
        table.record_response(0, moved, None, &config),
        ContactOutcome::Excluded
    );
    for _ in 0..2 {
        table.failed(&moved);
        assert!(!table.is_deserted(), "another address has failed");
        table.failed(&neighbour(1));
    }
    assert!(table.is_deserted());
    for contact in [moved, neighbour(2)] {
        table.record_response(0, contact, None, &config);
        assert!(table.contacts().eq([contact]));
    }
}

#[test]
fn contacts_per_host_and_subnet_are_limited_except_in_private_networks() {
    let config = config(8);
    for (network, expected) in [(20, &[1, 3, 5][..]), (10, &[1, 2, 3, 4, 5])] {
        let mut table = Table::new(Id::ZERO, 0);
        for (n, subnet, host) in [(1, 0, 1), (2, 0, 1), (3, 0, 2), (4, 0, 3), (5, 1, 1)] {
            let contact = Contact {
                id: neighbour(n).id,
                address: SocketAddrV4::new([network, 0, subnet, host].into(), n.into()),
            };
            table.record_response(0, contact, None, &config);
        }
        let ports = Vec::from_iter(table.contacts().map(|contact| contact.address.port()));
        assert_eq!(ports, expected);
    }
}

#[test]
fn the_closest_contacts_are_sorted_by_distance_and_include_bad_ones_only_on_request() {
    let config = config(3);
    let mut table = table_of(1..32, &config);
    let bad = neighbour(4);
    table.failed(&bad);
    table.failed(&bad);
    for target in (0..32).map(|n| neighbour(n).id) {
        for (count, with_bad) in [(1, false), (5, false), (5, true), (99, false)] {
            let eligible = table
                .contacts()
                .filter(|contact| with_bad || *contact != bad);
            let mut expected: Vec<ContactV4> = eligible.collect();
            expected.sort_by_key(|contact| contact.id.distance(target));
            expected.truncate(count);
            let mut closest = Vec::new();
            table.closest(target, count, with_bad, &mut closest);
            assert_eq!(closest, expected, "{target}");
        }
    }
}

#[test]
fn a_bucket_is_stale_once_after_fifteen_minutes_without_a_response() {
    let config = config(1);
    let mut table = table_of([16, 1], &config);
    table.record_response(100 * SECOND, neighbour(16), None, &config);
    for (depth, touched) in [(1, 2 * SECOND), (0, 100 * SECOND)] {
        let due = table.stale_at();
        assert!(due.abs_diff(touched + REFRESH_AFTER) < SECOND, "{depth}");
        let stale = [due - 1, due, due].map(|now| table.take_stale(now));
        assert_eq!(stale, [None, Some(depth), None]);
    }
}

#[test]
fn round_trip_estimates_follow_rfc_6298_and_timeouts_are_bounded() {
    let estimate = |samples: &[u64]| {
        let mut trips = RoundTrips::default();
        samples.iter().for_each(|ms| trips.measured(ms * MS));
        trips.mean().zip(trips.soft_timeout(4))
    };
    assert_eq!(estimate(&[]), None);
    assert_eq!(estimate(&[80]), Some((80 * MS, 240 * MS)));
    // The mean moves by an eighth of the error, and the variation by a quarter of the way to it.
    assert_eq!(estimate(&[80, 160]), Some((90 * MS, 290 * MS)));
    assert_eq!(estimate(&[1]), Some((MS, 50 * MS)));
    assert_eq!(estimate(&[60_000]), Some((8 * SECOND, 2 * SECOND)));
}
