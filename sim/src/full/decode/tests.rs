use super::*;
use crate::draw::{Domain, SeededRng};

const REQUESTS: &[u8] = b"PUT /a HTTP/1.1\r\nContent-Length: 6\r\n\r\nx\n  y.\
    POST /b HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n\
    GET /c?d HTTP/1.1\r\nhost: e\r\n\r\n";
const FRAMES: &[u8] =
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x02\0\x01\0\0\0\x03ab";

/// Returns valid streams of a client, with their messages.
fn streams() -> Vec<(Vec<u8>, Vec<&'static str>)> {
    vec![
        (
            REQUESTS.to_vec(),
            vec![
                "PUT /a x y.",
                "POST /b",
                "POST /b ab",
                "POST /b (end of the body)",
                "GET /c?d",
            ],
        ),
        (
            FRAMES.to_vec(),
            vec![
                "HTTP/2 preface",
                "HTTP/2 SETTINGS",
                "HTTP/2 DATA (end of stream 3)",
            ],
        ),
    ]
}

fn split<'a>(mut bytes: &'a [u8], rng: &mut SeededRng) -> Vec<&'a [u8]> {
    let limit = rng.range(2, 100);
    let mut segments = Vec::new();
    while !bytes.is_empty() {
        let length = bytes.len().min(rng.range(1, limit) as usize);
        segments.extend(bytes.split_off(..length));
    }
    segments
}

#[test]
fn any_split_of_a_stream_gives_the_same_messages() {
    for (bytes, expected) in streams() {
        for seed in 0..200 {
            let mut decoder = Decoder::default();
            let segments =
                split(&bytes, &mut SeededRng::new(seed, Domain::Workload, 0)).into_iter();
            let messages = segments.flat_map(|segment| decoder.messages(End::Client, segment));
            assert_eq!(Vec::from_iter(messages), expected, "seed {seed}");
        }
    }
}

#[test]
fn a_corrupt_stream_is_still_labelled_with_its_size() {
    for (valid, _) in streams() {
        for seed in 0..500 {
            let mut rng = SeededRng::new(seed, Domain::Workload, 0);
            let mut bytes = valid.clone();
            for _ in 0..1 << rng.range(0, 9) {
                bytes[rng.range(0, valid.len() as u64) as usize] = rng.bits() as u8;
            }
            let mut decoder = Decoder::default();
            for segment in split(&bytes, &mut rng) {
                let size = format!("{} bytes", segment.len());
                for end in End::BOTH {
                    assert!(decoder.label(end, segment).ends_with(&size), "seed {seed}");
                }
            }
        }
    }
}

#[test]
fn a_response_is_labelled_with_its_request() {
    let head = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n";
    let mut decoder = Decoder::default();
    decoder.label(End::Client, b"HEAD /a HTTP/1.1\r\n\r\n");
    assert_eq!(decoder.label(End::Server, head), "HEAD /a -> 200, 38 bytes");
    decoder.label(End::Client, b"GET /a HTTP/1.1\r\n\r\n");
    assert_eq!(
        decoder.label(End::Server, head),
        "part of an HTTP message, 38 bytes"
    );
    assert_eq!(
        decoder.label(End::Server, b"\0\x01"),
        "GET /a -> 200 (binary), 2 bytes"
    );
}

#[test]
fn undecoded_protocols_are_labelled_with_their_size() {
    let label = |bytes: &[u8]| Decoder::default().label(End::Client, bytes);
    assert_eq!(label(b"hello, world"), "12 bytes");
    assert_eq!(label(b"EHLO there\r\n"), "12 bytes");
    assert_eq!(label(b"\x16\x03\x01\0\x01a"), "TLS, 6 bytes");
}
