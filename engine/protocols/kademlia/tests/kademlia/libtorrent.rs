//! What libtorrent sends is understood. The datagrams are real: see `fixtures/kademlia/README.md`.

use crate::fixtures;
use holdfast_kademlia::Id;
use holdfast_kademlia::bloom::BloomFilter;
use holdfast_kademlia::item::{Found, MutableItem, immutable_target, mutable_target};
use holdfast_kademlia::krpc::{AnnouncedPort, Body, Call, Message, Query, Reply};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// Where the queries came from that libtorrent answered.
const REQUESTER: &str = "127.0.200.1:30000";
/// The torrent that they were about.
const TORRENT: Id = Id::new(*b"mnopqrstuvwxyz123456");

struct Recording(BTreeMap<String, Vec<u8>>);

impl Recording {
    fn message(&self, name: &str) -> Message<'_> {
        let name = format!("libtorrent-{name}");
        let datagram = self
            .0
            .get(&name)
            .unwrap_or_else(|| panic!("{name} is there"));
        Message::decode(datagram).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    fn query(&self, name: &str) -> Query<'_> {
        match self.message(name).body {
            Body::Query(query) => query,
            other => panic!("{name}: {other:?}"),
        }
    }

    fn reply(&self, name: &str) -> Reply<'_> {
        match self.message(name).body {
            Body::Reply(reply) => reply,
            other => panic!("{name}: {other:?}"),
        }
    }
}

fn load_recording() -> Recording {
    Recording(fixtures::corpus())
}

#[test]
fn recorded_datagrams_decode_with_the_libtorrent_version() {
    let recording = load_recording();
    let names = recording
        .0
        .keys()
        .filter_map(|name| name.strip_prefix("libtorrent-"));
    let names: Vec<&str> = names.collect();
    assert!(names.len() >= 30, "{}", names.len());
    for name in names {
        let message = recording.message(name);
        assert_eq!(message.version, Some(&b"LT\x02\x11"[..]), "{name}");
        match message.body {
            Body::Query(query) => {
                assert_eq!(query.is_read_only, name.ends_with("read-only"), "{name}");
                assert_ne!(query.id, Id::ZERO);
            }
            Body::Reply(_) | Body::Error(_) => {
                let from: SocketAddr = if name.ends_with("ipv6") {
                    "[::1]:30001".parse().expect("an address")
                } else {
                    REQUESTER.parse().expect("an address")
                };
                assert_eq!(message.requester, Some(from), "{name}");
                assert_eq!(message.transaction, b"aa", "{name}");
            }
        }
    }
}

#[test]
fn recorded_error_codes_match_the_beps() {
    let recording = load_recording();
    for (name, number) in [
        ("announce_peer-error-token", 203),
        ("unknown-without-target-error", 203),
        ("put-error-value", 205),
        ("put-error-signature", 206),
        ("put-error-salt", 207),
        ("put-error-cas", 301),
    ] {
        match recording.message(name).body {
            Body::Error(error) => assert_eq!(error.code.number(), number, "{name}"),
            other => panic!("{name}: {other:?}"),
        }
    }
}

#[test]
fn recorded_replies_decode_to_the_expected_nodes_and_peers() {
    let recording = load_recording();
    for name in [
        "find_node-reply",
        "unknown-with-target-reply",
        "get_peers-reply-nodes",
    ] {
        let nodes: Vec<_> = recording
            .reply(name)
            .nodes
            .expect("it has nodes")
            .iter()
            .collect();
        assert_eq!(nodes.len(), 8, "{name}");
        for node in nodes {
            // Node `n` of that network listens on 127.0.n.1:20000+n-1; the requester is a node too.
            let number = node.address.ip().octets()[2];
            let is_requester = node.address.to_string() == REQUESTER;
            assert!(is_requester || node.address.port() == 19_999 + u16::from(number));
        }
    }
    let both = recording.reply("find_node-reply-both-families");
    assert_eq!(both.nodes.map(|nodes| nodes.count()), Some(8));
    assert_eq!(both.nodes6.map(|nodes| nodes.iter().count()), Some(8));
    let six = recording.reply("find_node-reply-ipv6");
    assert!(six.nodes.is_none() && six.nodes6.is_some());

    let peer = |name| recording.reply(name).peers.iter().collect::<Vec<_>>();
    assert_eq!(
        peer("get_peers-reply-peers"),
        ["127.0.200.1:6881".parse().expect("one")]
    );
    assert_eq!(
        peer("get_peers-reply-peers-ipv6"),
        ["[::1]:6881".parse().expect("one")]
    );
    assert!(recording.reply("get_peers-reply-nodes").token.is_some());

    let scrape = recording
        .reply("get_peers-reply-scrape")
        .scrape
        .expect("it was asked for");
    let peers = BloomFilter::from(scrape.peers);
    assert!(peers.may_contain("127.0.200.1".parse().expect("an address")));
    assert!((peers.estimate() - 1.0).abs() < 0.01);
    assert_eq!(BloomFilter::from(scrape.seeds), BloomFilter::new());

    let samples = recording
        .reply("sample_infohashes-reply")
        .samples
        .expect("it was asked for");
    assert!(samples.ids.iter().eq([TORRENT]));
    assert_eq!((samples.interval, samples.total), (21_600, 1));
}

#[test]
fn recorded_get_replies_contain_the_stored_items() {
    let recording = load_recording();
    let value = holdfast_kademlia::bencode::Raw::parse(b"12:Hello World!").expect("a value");
    let item = recording.reply("get-reply-immutable").item;
    let found = Found::verify(&item, immutable_target(value), b"");
    assert_eq!(found, Ok(Found::Immutable(value)));

    let item = recording.reply("get-reply-mutable").item;
    let key = item.key.expect("it has a key");
    let found = Found::verify(&item, mutable_target(key, b"foobar"), b"foobar");
    let Ok(Found::Mutable(found)) = found else {
        panic!("{found:?}")
    };
    assert_eq!((found.value, found.sequence), (value, 1));

    // What is not newer than what was asked for has a sequence number alone.
    let old = recording.reply("get-reply-mutable-not-newer").item;
    assert_eq!(
        (old.value, old.key, old.signature, old.sequence),
        (None, None, None, Some(1))
    );
    assert_eq!(recording.reply("get-reply-nothing").item.sequence, None);
}

#[test]
fn recorded_put_and_announce_queries_decode_and_verify() {
    let recording = load_recording();
    let Call::Put(put) = recording.query("put-mutable").call else {
        panic!("it puts")
    };
    let mutable = put.mutable.expect("it is mutable");
    assert_eq!((mutable.salt, mutable.cas), (&b"salt"[..], None));
    assert_eq!(MutableItem::of_put(mutable, put.value).verify(), Ok(()));
    let Call::Put(put) = recording.query("put").call else {
        panic!("it puts")
    };
    assert_eq!(
        (put.value.bytes(), put.mutable),
        (&b"9:some text"[..], None)
    );

    match recording.query("announce_peer").call {
        Call::AnnouncePeer {
            info_hash,
            port: AnnouncedPort::Given(port),
            token,
            is_seed,
        } => {
            assert_eq!((info_hash, port.get(), is_seed), (TORRENT, 6881, true));
            assert_eq!(token, b"12345678");
        }
        other => panic!("{other:?}"),
    }
    match recording.query("sample_infohashes").call {
        Call::SampleInfohashes { target, want } => assert_eq!((target, want), (TORRENT, None)),
        other => panic!("{other:?}"),
    }
}
