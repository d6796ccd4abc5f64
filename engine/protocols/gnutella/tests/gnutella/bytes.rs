//! Any bytes: the readers do not panic, and the servent's answer is bounded.

use crate::harness::{Harness, messages, query, table};
use flate2::{Compression, write::ZlibEncoder};
use holdfast_gnutella::{
    Guid, Role, Sha1,
    wire::{Bye, Extensions, Header, HitFile, Pong, Push, Query, QueryHit, Vendor, ggep, kind},
};
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use std::io::Write;

pub fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        rng_seed: RngSeed::Fixed(6346),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

/// Bytes of which many mean something in the protocol.
fn likely(max_len: usize) -> impl Strategy<Value = Vec<u8>> {
    vec(
        prop_oneof![
            any::<u8>(),
            0..3_u8,
            prop::sample::select(&b"\xc3\x1c\x40\x41\x81\xe1H"[..])
        ],
        0..max_len,
    )
}

fn any_message() -> impl Strategy<Value = Vec<u8>> {
    let kinds = prop::sample::select(&[0, 1, 0x30, 0x31, 0x40, 0x80, 0x81, 0x99][..]);
    let random = (0..3_u8, kinds, any::<u8>(), 0..3_u8, likely(80));
    prop_oneof![
        random.prop_map(|(id, kind, ttl, hops, payload)| Header {
            id: Guid([id; 16]),
            kind,
            ttl,
            hops
        }
        .message(&payload)),
        (any::<u8>(), 0..9_u8, 0..2_u8).prop_map(|(id, ttl, hops)| query(id, ttl, hops, "river")),
        Just(table(&["river"])),
    ]
}

#[test]
fn ggep_length_encoding_matches_the_specification() {
    for (length, expected) in [
        (0, &[0x40][..]),
        (63, &[0x7f]),
        (64, &[0x81, 0x40]),
        (4_095, &[0xbf, 0x7f]),
        (4_096, &[0x81, 0x80, 0x40]),
    ] {
        let mut block = Vec::new();
        ggep::write(&[("X", &vec![1; length])], &mut block);
        assert_eq!(
            block[..block.len() - length],
            [&[0xc3, 0x81, b'X'], expected].concat()
        );
    }
}

#[test]
fn a_deflated_extension_is_inflated_up_to_its_limit() {
    for (length, is_read) in [(1_000, true), (100_000, false)] {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
        encoder
            .write_all(&vec![7; length])
            .expect("memory takes all");
        let mut block = Vec::new();
        ggep::write(&[("XML", &encoder.finish().expect("it ends"))], &mut block);
        block[1] |= 0x20;
        assert_eq!(
            ggep::find(&block, "XML").map(|data| data.len()),
            is_read.then_some(length)
        );
    }
}

#[test]
fn a_compressed_flood_is_closed_before_it_is_all_inflated() {
    let mut harness = Harness::new(Role::Ultrapeer);
    let link = harness.accept("8.8.8.8:1");
    harness.give(
        link,
        b"GNUTELLA CONNECT/0.6\r\n\r\nGNUTELLA/0.6 200 OK\r\nContent-Encoding: deflate\r\n\r\n",
    );
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    let message = Header {
        id: Guid::default(),
        kind: 0x99,
        ttl: 1,
        hops: 1,
    }
    .message(&[0; 60_000]);
    (0..200)
        .try_for_each(|_| encoder.write_all(&message))
        .expect("memory takes all");
    harness.give(link, &encoder.finish().expect("it ends"));
    assert_eq!(harness.end_of(link), Some("too much traffic"));
    assert!(harness.servent.counts().received < 150);
}

proptest! {
    #![proptest_config(seeded(512))]

    #[test]
    fn parsers_do_not_panic_and_valid_payloads_round_trip(payload in likely(120)) {
        let _ = (Pong::read(&payload).map(|pong| pong.is_of_ultrapeer()), Push::read(&payload), Bye::read(&payload));
        if let Ok(query) = Query::read(&payload) {
            query.extensions.sha1();
            prop_assert_eq!(&query.to_bytes(), &payload);
        }
        if let Ok(hit) = QueryHit::read(&payload) {
            let _ = Vec::from_iter(hit.files.iter().map(|file| (file.size(), file.extensions.sha1())));
            prop_assert_eq!(&hit.to_bytes(), &payload);
        }
        if let Ok(vendor) = Vendor::read(&payload) {
            prop_assert_eq!(&vendor.to_bytes(), &payload);
        }
        let block = [&[ggep::MAGIC], &payload[..]].concat();
        prop_assert!(ggep::read(&block).map(|extension| extension?.data()).count() <= block.len());
    }

    #[test]
    fn ggep_round_trips_any_data_without_emitting_nul_bytes(data in likely(600), run in 250..260_usize) {
        let (other, mut block) = ([vec![1; run], vec![0]].concat(), Vec::new());
        ggep::write(&[("A", &data), ("LONGNAME", &other)], &mut block);
        prop_assert!(!block.contains(&0));
        prop_assert_eq!((ggep::find(&block, "A"), ggep::find(&block, "LONGNAME")), (Some(data.into()), Some(other.into())));
    }

    #[test]
    fn query_hit_round_trips_any_file_size(size in any::<u64>(), shift in 0..64_u32) {
        let (short_size, extensions) = HitFile::describe(size >> shift, Sha1([0; 20]));
        let file = HitFile { index: 0, short_size, name: b"", extensions: Extensions(&extensions) };
        prop_assert_eq!((file.size(), file.extensions.sha1(), extensions.contains(&0)), (size >> shift, Some(Sha1([0; 20])), false));
    }

    #[test]
    fn garbage_input_closes_the_link_with_a_short_error(noise in vec(any::<u8>(), 100..300), is_open in any::<bool>()) {
        let mut harness = Harness::new(Role::Ultrapeer);
        let link = if is_open { harness.ultrapeer("8.8.8.8:1") } else { harness.accept("8.8.8.8:1") };
        harness.give(link, &noise);
        let sent = harness.take(link);
        let reason = harness.end_of(link).expect("it is closed");
        prop_assert!(sent.len() < 100 && String::from_utf8_lossy(&sent).contains(reason));
    }

    #[test]
    fn output_is_independent_of_chunking_and_does_not_amplify_message_count(all in vec(any_message(), 1..30), chunk in 1..60_usize, is_leaf in any::<bool>()) {
        let stream = all.concat();
        let [unchunked, chunked] = [stream.len(), chunk].map(|chunk| {
            let mut harness = Harness::new(Role::Ultrapeer);
            harness.share(&["river.txt"]);
            let link = if is_leaf { harness.leaf("8.8.8.8:1", &[]) } else { harness.ultrapeer("8.8.8.8:1") };
            let other = harness.open("7.7.7.7:1", "");
            stream.chunks(chunk).for_each(|chunk| harness.give(link, chunk));
            (messages(&harness.take(link)), messages(&harness.take(other)), harness.end_of(link).is_some())
        });
        prop_assert_eq!(&unchunked, &chunked);
        let (back, onward, is_closed) = unchunked;
        prop_assert!(back.len() <= all.len() && onward.len() <= all.len());
        prop_assert_eq!(is_closed, back.last().is_some_and(|(header, _)| header.kind == kind::BYE));
        prop_assert!(onward.iter().all(|(header, _)| header.ttl < 7 && header.hops > 0));
    }
}
