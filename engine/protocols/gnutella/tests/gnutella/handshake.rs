//! Who becomes a neighbour, and whom a servent calls.

use crate::harness::{Harness, OK, address};
use holdfast_gnutella::{
    Config, Role, SECOND,
    handshake::Head,
    may_call,
    wire::{Bye, kind},
};

fn response_to(harness: &mut Harness, from: &str, greeting: &[u8]) -> Head {
    let link = harness.accept(from);
    harness.give(link, greeting);
    Head::parse(&harness.take(link))
        .expect("short")
        .expect("an answer")
        .0
}

#[test]
fn header_parser_accepts_folded_repeated_and_malformed_lines() {
    let text = b"GNUTELLA/0.6 503 Busy\nx-try: 1.2.3.4:1,\n\t5.6.7.8:2 2002-04-30T08:30Z\nno colon\nX-TRY:[::1]:3, 9.9.9.9:4\nA: caf\xe9\n\nrest";
    let (head, length) = Head::parse(text).expect("short").expect("whole");
    assert_eq!(
        (head.status(), &text[length..], head.get("a")),
        (Some(503), &b"rest"[..], Some("café"))
    );
    assert_eq!(
        Vec::from_iter(head.addresses("X-Try")),
        ["1.2.3.4:1", "5.6.7.8:2", "9.9.9.9:4"].map(address)
    );
}

#[test]
fn invalid_handshake_is_rejected_immediately_with_a_reason() {
    let long = [&b"GNUTELLA CONNECT/0.6\r\nX: "[..], &[b'x'; 9_000]].concat();
    for (greeting, line) in [
        (&b"\x16\x03"[..], "400 not a Gnutella handshake"),
        (b"GNUTELLA CONNECT/0.4\n\n", "505 version 0.6 is needed"),
        (&long, "400 no empty line within 8192 bytes of headers"),
    ] {
        assert_eq!(
            response_to(&mut Harness::new(Role::Ultrapeer), "8.8.8.8:1", greeting).line,
            format!("GNUTELLA/0.6 {line}")
        );
    }
}

#[test]
fn incomplete_handshake_times_out() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let link = harness.accept("8.8.8.8:1");
    harness.give(link, b"GNUTELLA CONN");
    harness.pass(11 * SECOND);
    assert_eq!(harness.end_of(link), Some("the handshake took too long"));
}

#[test]
fn leaf_and_full_ultrapeer_reject_with_x_try_ultrapeers() {
    let greeting = b"GNUTELLA CONNECT/0.6\r\nX-Ultrapeer: false\r\n\r\n";
    let mut leaf = Harness::new(Role::Leaf);
    let link = leaf.call("7.7.7.7:7");
    leaf.give(link, OK);
    let mut full = Harness::at(
        "9.9.9.9:1",
        Config {
            leaves: 0,
            ..Config::default()
        },
    );
    full.ultrapeer("7.7.7.7:7");
    full.ultrapeer("10.0.0.1:7");
    for mut harness in [leaf, full] {
        let rejection = response_to(&mut harness, "8.8.8.8:1", greeting);
        assert_eq!(
            (rejection.status(), rejection.get("X-Try-Ultrapeers")),
            (Some(503), Some("7.7.7.7:7")),
            "no private host"
        );
    }
}

#[test]
fn private_addresses_suggested_by_a_public_peer_are_ignored() {
    let mut harness = Harness::new(Role::Leaf);
    let link = harness.call("7.7.7.7:7");
    harness.give(link, b"GNUTELLA/0.6 503 Full\r\nX-Try-Ultrapeers: 127.0.0.1:22,10.0.0.1:80,169.254.1.1:80,0.0.0.0:1,6.6.6.6:0,5.5.5.5:5\r\n\r\n");
    assert_eq!(
        harness.end_of(link),
        Some("the peer rejected the handshake: 503 Full")
    );
    assert_eq!(
        harness.servent.known_hosts(),
        ["5.5.5.5:5", "7.7.7.7:7"].map(address)
    );
    assert!(
        may_call([10, 0, 0, 1].into(), address("192.168.0.1:1"))
            && !may_call([10, 0, 0, 1].into(), address("127.0.0.1:1"))
    );
}

#[test]
fn a_servent_does_not_connect_to_itself() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let call = harness.call("7.7.7.7:7");
    let greeting = harness.take(call);
    assert_eq!(
        response_to(&mut harness, "7.7.7.7:50000", &greeting).line,
        "GNUTELLA/0.6 503 this node has called itself"
    );
}

#[test]
fn a_full_ultrapeer_drops_a_young_neighbour_for_a_new_peer_but_not_for_a_crowd() {
    let mut harness = Harness::at(
        "9.9.9.9:1",
        Config {
            ultrapeers: 4,
            ..Config::default()
        },
    );
    let links: Vec<_> = (1..=8)
        .map(|host| harness.ultrapeer(&format!("7.7.7.{host}:1")))
        .collect();
    assert_eq!(harness.servent.peers().len(), 4);
    assert!(
        links[..2].iter().all(|old| harness.end_of(*old).is_none())
            && harness.end_of(links[7]).is_none()
    );
    assert_eq!(
        response_to(&mut harness, "8.8.8.8:1", b"GNUTELLA CONNECT/0.6\r\n\r\n").status(),
        Some(503)
    );
}

#[test]
fn a_silent_peer_is_pinged_and_then_closed() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let link = harness.leaf("8.8.8.8:1", &[]);
    harness.pass(80 * SECOND);
    assert_eq!(harness.sent(link, kind::PING).len(), 1);
    harness.pass(35 * SECOND);
    assert_eq!(
        Bye::read(&harness.sent(link, kind::BYE)[0].1),
        Ok(Bye {
            code: 405,
            text: b"no answer to a ping"
        })
    );
}
