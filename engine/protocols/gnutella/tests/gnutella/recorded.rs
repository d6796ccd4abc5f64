//! Conversations with gtk-gnutella 1.2.3, from public data. The servent plays each side in turn.

use crate::harness::{Harness, messages};
use data_encoding::HEXLOWER;
use flate2::{Compression, write::ZlibEncoder};
use holdfast_gnutella::{
    Config, Event, LinkId, Role, SECOND, SearchCriteria, Sha1,
    handshake::Head,
    hash,
    qrp::Receiver,
    wire::{Bye, Header, Pong, Query, QueryHit, Reader, Vendor, ggep, kind},
};
use serde_json::Value;
use std::{io::Write, ops::ControlFlow};

struct Recording(Value);

#[allow(clippy::disallowed_methods, reason = "a test reads its data")]
fn read(name: &str) -> Option<Recording> {
    let path = holdfast_fixtures::public(&format!("gnutella/{name}.json"))?;
    Some(Recording(
        serde_json::from_slice(&std::fs::read(path).expect("readable")).expect("JSON"),
    ))
}

impl Recording {
    fn step(&self, number: usize) -> Vec<u8> {
        let step = &self.0["steps"][number - 1];
        match step["text"].as_str() {
            Some(text) => text.into(),
            None => HEXLOWER
                .decode(step["hex"].as_str().expect("hex").as_bytes())
                .expect("hex"),
        }
    }

    fn message(&self, number: usize) -> (Header, Vec<u8>) {
        messages(&self.step(number)).remove(0)
    }
}

/// A link that is compressed in both directions, as it was in the recordings.
struct Zlib {
    link: LinkId,
    encoder: ZlibEncoder<Vec<u8>>,
    reader: Reader,
}

impl Zlib {
    fn new(link: LinkId) -> Zlib {
        Zlib {
            link,
            encoder: ZlibEncoder::new(Vec::new(), Compression::best()),
            reader: Reader::inflating(),
        }
    }

    /// Gives the servent these messages byte by byte, and returns what it has said since the last time.
    fn exchange(&mut self, harness: &mut Harness, bytes: &[u8]) -> Vec<(Header, Vec<u8>)> {
        self.encoder
            .write_all(bytes)
            .and_then(|()| self.encoder.flush())
            .expect("memory takes all");
        std::mem::take(self.encoder.get_mut())
            .chunks(1)
            .for_each(|byte| harness.give(self.link, byte));
        let written = harness.take(self.link);
        self.receive(&written)
    }

    fn receive(&mut self, bytes: &[u8]) -> Vec<(Header, Vec<u8>)> {
        let mut received = Vec::new();
        let keep = |header, payload: &[u8]| {
            received.push((header, payload.to_vec()));
            ControlFlow::Continue(())
        };
        self.reader
            .read(bytes, keep)
            .expect("a zlib stream of messages");
        received
    }
}

/// We say what the recorded peer said, apart from the headers that are a matter of choice.
fn assert_same_head(ours: &[u8], recorded: &[u8]) {
    let [ours, recorded] =
        [ours, recorded].map(|bytes| Head::parse(bytes).expect("short").expect("whole").0);
    assert_eq!(ours.line, recorded.line);
    let is_choice = |name: &str| ["user-agent", "x-ultrapeer-needed"].contains(&name);
    for (name, value) in recorded.headers.iter().filter(|(name, _)| !is_choice(name)) {
        assert_eq!(ours.get(name), Some(value.as_str()), "{name}");
    }
}

#[test]
fn qrp_hash_matches_the_specification_test_vectors() {
    let Some(Recording(Value::Array(cases))) = read("qrp-hashes") else {
        return;
    };
    for case in &cases {
        let slot = hash(case["word"].as_str().expect("a word"))
            >> (32 - case["bits"].as_u64().expect("bits"));
        assert_eq!(case["slot"], slot, "{case}");
    }
}

#[test]
fn recorded_messages_round_trip() {
    let mut checked = 0;
    for recording in ["gtk-gnutella-as-leaf", "leaf-to-gtk-gnutella"].map(read) {
        let Some(recording) = recording else { return };
        let steps = recording.0["steps"].as_array().expect("steps");
        for number in (1..=steps.len()).filter(|number| steps[number - 1]["hex"].is_string()) {
            let (header, payload) = recording.message(number);
            let again = match header.kind {
                kind::PONG => Pong::read(&payload).map(Pong::to_bytes),
                kind::QUERY => Query::read(&payload).map(Query::to_bytes),
                kind::HIT => QueryHit::read(&payload).map(|hit| hit.to_bytes()),
                kind::BYE => Bye::read(&payload).map(Bye::to_bytes),
                kind::VENDOR => Vendor::read(&payload).map(Vendor::to_bytes),
                _ => Ok(payload.clone()),
            };
            assert_eq!(
                header.message(&again.expect("it is read")),
                recording.step(number),
                "step {number}"
            );
            checked += 1;
        }
    }
    assert_eq!(checked, 28);
}

#[test]
fn an_ultrapeer_serves_the_recorded_leaf() {
    let Some(recording) = read("gtk-gnutella-as-leaf") else {
        return;
    };
    let mut harness = Harness::at("127.0.0.1:6421", Config::default());
    let link = harness.accept("127.0.0.1:50000");
    harness.give(link, &recording.step(1));
    assert_same_head(&harness.take(link), &recording.step(2));
    harness.give(link, &recording.step(3));
    let mut leaf = Zlib::new(link);
    leaf.exchange(
        &mut harness,
        &[5, 6, 10, 11, 12, 13, 14]
            .map(|step| recording.step(step))
            .concat(),
    );

    // The recorded pong lacks the mark of an ultrapeer in its last four bytes.
    let [(header, pong)] = &leaf.exchange(&mut harness, &recording.step(8))[..] else {
        panic!("one pong")
    };
    assert_eq!(
        header.message(pong),
        [&recording.step(9)[..33], &[8, 0, 0, 0]].concat()
    );

    // The recorded query comes from another ultrapeer, and the leaf's hit goes back there.
    let other = harness.ultrapeer("127.0.0.1:7000");
    harness.give(other, &crate::harness::query(1, 1, 0, "purple elephant"));
    harness.give(other, &recording.step(7));
    let (query_header, query) = recording.message(7);
    assert_eq!(
        leaf.exchange(&mut harness, &recording.step(15)),
        [(
            Header {
                hops: 1,
                ..query_header
            },
            query
        )]
    );
    let (hit_header, hit) = recording.message(15);
    assert_eq!(
        harness.sent(other, kind::HIT),
        [(
            Header {
                ttl: 5,
                hops: 1,
                ..hit_header
            },
            hit
        )]
    );

    assert_eq!(leaf.exchange(&mut harness, &recording.step(20)), []);
    assert_eq!(
        harness.end_of(link),
        Some("the peer sent bye: 200 Servent shutdown")
    );
}

/// Our table has the slots of the recorded one, and one more for the file's hash.
fn assert_recorded_table(recording: &Recording, sent: &[(Header, Vec<u8>)], sha1: Sha1) {
    assert_eq!(sent[0].1, recording.message(5).1, "the reset");
    assert_eq!(
        sent[1].1[..5],
        recording.message(6).1[..5],
        "the patch, before its compressed data"
    );
    let slots = |parts: [&[u8]; 2]| {
        let mut receiver = Receiver::default();
        assert!(parts.iter().all(|part| receiver.take(part).is_ok()));
        receiver
            .table()
            .expect("a table")
            .slots()
            .collect::<Vec<u32>>()
    };
    let theirs = slots([&recording.message(5).1, &recording.message(6).1]);
    assert_eq!(
        recording.0["leaf_table"]["set"],
        Value::from(theirs.clone())
    );
    let mut with_hash = [theirs, vec![hash(&sha1.urn()) >> 18]].concat();
    with_hash.sort_unstable();
    assert_eq!(slots([&sent[0].1, &sent[1].1]), with_hash);
}

#[test]
fn leaf_query_hit_matches_the_recorded_leaf() {
    let Some(recording) = read("gtk-gnutella-as-leaf") else {
        return;
    };
    let (_, recorded) = recording.message(15);
    let recorded = QueryHit::read(&recorded).expect("a hit");
    let sha1 = recorded.files[0].extensions.sha1().expect("a hash");
    assert_eq!(
        recorded.files[0]
            .extensions
            .ggep("TT")
            .map(|root| root.len()),
        Some(24)
    );
    let mut harness = Harness::at(
        "127.0.0.1:6411",
        Config {
            role: Role::Leaf,
            table_bits: 14,
            ..Config::default()
        },
    );
    let file = holdfast_gnutella::SharedFile {
        name: "quiet river song.txt".into(),
        size: 35,
        sha1,
    };
    harness.act(|servent, turn| {
        servent.set_library(turn, holdfast_gnutella::Library::new(vec![file.into()]))
    });
    let link = harness.call("127.0.0.1:6421");
    harness.take(link);
    harness.give(link, &recording.step(2));
    let written = harness.take(link);
    let confirmation = recording.step(3);
    assert_eq!(written[..confirmation.len()], confirmation);

    let mut ultrapeer = Zlib::new(link);
    let sent = ultrapeer.receive(&written[confirmation.len()..]);
    assert_recorded_table(&recording, &sent, sha1);

    let [(header, pong)] = &ultrapeer.exchange(&mut harness, &recording.step(4))[..] else {
        panic!("one pong")
    };
    let (recorded_header, recorded_pong) = recording.message(14);
    assert_eq!(
        (*header, &pong[..]),
        (recorded_header, &recorded_pong[..14]),
        "all but the extensions"
    );
    assert_eq!(
        ggep::find(&recorded_pong[14..], "VC").as_deref(),
        Some(&b"GTKG\x83"[..])
    );

    let [(header, hit)] = &ultrapeer.exchange(&mut harness, &recording.step(7))[..] else {
        panic!("one hit")
    };
    let hit = QueryHit::read(hit).expect("a hit");
    let theirs = recorded.files[0];
    assert_eq!(
        (header.id, header.hops, hit.address),
        (recording.message(7).0.id, 0, recorded.address)
    );
    assert_eq!(
        (hit.files.len(), hit.files[0].name, hit.files[0].size()),
        (1, theirs.name, theirs.size())
    );
    assert!(
        theirs.extensions.0.starts_with(hit.files[0].extensions.0),
        "the same URN"
    );
}

#[test]
fn a_leaf_searches_through_the_recorded_ultrapeer() {
    let Some(recording) = read("leaf-to-gtk-gnutella") else {
        return;
    };
    let mut harness = Harness::at(
        "127.0.0.1:6397",
        Config {
            role: Role::Leaf,
            table_bits: 16,
            ..Config::default()
        },
    );
    let link = harness.call("127.0.0.1:6411");
    assert_same_head(&harness.take(link), &recording.step(1));
    harness.give(link, &recording.step(2));
    let mut ultrapeer = Zlib::new(link);
    let sent = ultrapeer.receive(
        harness
            .take(link)
            .strip_prefix(&recording.step(3)[..])
            .expect("the confirmation"),
    );
    assert_eq!(sent[0].1, recording.message(4).1, "the reset");
    assert_eq!(
        ultrapeer.exchange(
            &mut harness,
            &[7, 8, 9, 10].map(|step| recording.step(step)).concat()
        ),
        []
    );

    let mut ids = Vec::new();
    for (words, step) in [("sketch notes", 11), ("purple elephant", 12)] {
        harness
            .act(|servent, turn| servent.search(turn, &SearchCriteria::words(words)))
            .expect("it begins");
        let [(header, query)] = &ultrapeer.exchange(&mut harness, &[])[..] else {
            panic!("one query")
        };
        assert_eq!(
            header.message(query)[16..],
            recording.step(step)[16..],
            "all but the random id"
        );
        ids.push(header.id);
    }
    ultrapeer.exchange(
        &mut harness,
        &[&ids[0].0, &recording.step(13)[16..]].concat(),
    );
    harness.pass(30 * SECOND);
    let [
        Event::Opened { .. },
        Event::Found { file, .. },
        Event::Ended { .. },
        Event::Ended { .. },
    ] = &harness.events[..]
    else {
        panic!("{:?}", harness.events);
    };
    assert_eq!(
        (file.name.as_str(), file.size, file.index, file.sha1),
        ("sketch notes.txt", 25, 7, None)
    );
    assert_eq!(
        (file.source.address.to_string(), file.source.is_reachable),
        ("127.0.0.1:6398".into(), true)
    );
}
