use super::*;
use proptest::{prelude::*, test_runner::RngSeed};
use tokio::io::AsyncWriteExt;

/// `:method: POST`, `:scheme: http` and `:path: /`.
const START: &[u8] = &[0x83, 0x86, 0x84];

fn frame(kind: u8, flags: u8, stream_id: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    let stream_id = stream_id.to_be_bytes();
    [&length[1..], &[kind, flags], &stream_id, payload].concat()
}

fn string(text: &str) -> Vec<u8> {
    let mut encoded = Vec::new();
    hpack::put_integer(0, 7, text.len(), &mut encoded);
    [&encoded, text.as_bytes()].concat()
}

fn rewritten(input: &[u8], chunk_bytes: usize) -> Frames {
    let mut frames = Frames::new(MARGIN_BYTES);
    for chunk in input.chunks(chunk_bytes) {
        frames.push(chunk);
    }
    frames
}

/// Sends header blocks, split into frames. Returns the `host` and `x` fields of each request as `h2` decodes them.
fn received(blocks: &[Vec<u8>], fragment_bytes: usize, chunk_bytes: usize) -> Vec<[String; 2]> {
    let mut input = [PREFACE, &frame(4, 0, 0, &[])].concat();
    for (block, stream_id) in blocks.iter().zip((1..).step_by(2)) {
        let first = [&[2, 0, 0, 0, 0, 9], START, &[0, 0]].concat();
        input.extend(frame(HEADERS, PADDED | PRIORITY, stream_id, &first));
        for fragment in block.chunks(fragment_bytes) {
            input.extend(frame(CONTINUATION, 0, stream_id, fragment));
        }
        input.extend(frame(CONTINUATION, END_HEADERS, stream_id, &[]));
        input.extend(frame(0, 1, stream_id, b"body"));
    }
    let output = rewritten(&input, chunk_bytes).output;

    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(async {
        let (mut client, server) = tokio::io::duplex(1 << 20);
        client.write_all(&output).await.unwrap();
        let mut server = h2::server::handshake(server).await.unwrap();
        let mut requests = Vec::new();
        for _ in blocks {
            // All input is buffered, so a request that is not ready was reset.
            let accept = std::future::poll_fn(|cx| Poll::Ready(server.poll_accept(cx)));
            let Poll::Ready(Some(Ok((request, _)))) = tokio::task::unconstrained(accept).await
            else {
                panic!("request {} was rejected", requests.len());
            };
            requests.push(["host", "x"].map(|name| {
                let value = request.headers().get(name);
                value.map_or("none", |value| value.to_str().unwrap()).into()
            }));
        }
        requests
    })
}

#[test]
fn every_encoding_of_an_authority_becomes_the_host() {
    // From RFC 7541, C.6.1.
    let coded = b"\x91\x9d\x29\xad\x17\x18\x63\xc7\x8f\x0b\x97\xc8\xe9\xae\x82\xae\x43\xd3";
    let coded_name = b"\x00\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f";
    let list = "#initially=[http://a:1;b:2]";
    let long = "/".repeat(20_000);
    #[rustfmt::skip]
    let cases = [
        ([&b"\x41"[..], coded, b"\x40\x01x\x01a"].concat(), ["https://www.example.com", "a"]),
        (vec![0x80 | 63, 0x80 | 62], ["https://www.example.com", "a"]),
        ([&[0x7f, 0], &string(list)[..], &[0x80 | 63]].concat(), [list, "a"]),
        (vec![0x80 | 62, 0x7f, 0, 1, b'b'], [list, "b"]),
        (vec![0x41, 0], ["", "none"]),
        (vec![0x81], ["", "none"]),
        ([&coded_name[..], &string("/run/etcd.sock")].concat(), ["/run/etcd.sock", "none"]),
        ([&b"\x10\x0a:authority"[..], &string("unix:///a b")].concat(), ["unix:///a b", "none"]),
        (b"\x01\x01a\x00\x04host\x01b".to_vec(), ["a", "none"]),
        ([&[1], &string(&long)[..]].concat(), [&long, "none"]),
        (vec![], ["none", "none"]),
    ];
    let (blocks, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    for (fragment_bytes, chunk_bytes) in [(3, 1), (1000, 7), (MAX_FRAME_BYTES, 1 << 20)] {
        assert_eq!(received(&blocks, fragment_bytes, chunk_bytes), expected);
    }
}

#[test]
fn malformed_and_endless_blocks_fail_the_connection() {
    let open = frame(HEADERS, 0, 1, START);
    for frames in [
        frame(HEADERS, END_HEADERS, 1, &[0x80 | 62]),
        frame(HEADERS, END_HEADERS, 1, &[0x81, 0x81]),
        frame(HEADERS, END_HEADERS | PADDED, 1, &[9, 0x83]),
        frame(CONTINUATION, END_HEADERS, 1, START),
        [open.clone(), frame(0, 0, 1, &[])].concat(),
        [open.clone(), frame(CONTINUATION, END_HEADERS, 3, &[])].concat(),
        [open, frame(CONTINUATION, 0, 1, &[]).repeat(20_000)].concat(),
    ] {
        let frames = rewritten(&[PREFACE, &frames].concat(), 100);
        assert!(frames.state == State::Failed && frames.output == PREFACE);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The client indexes every field, and evicts entries as RFC 7541 requires.
    #[test]
    fn indexes_stay_valid_across_evictions(requests in prop::collection::vec([0..12_usize, 0..12], 1..40)) {
        let mut table: Vec<(&str, String)> = Vec::new();
        let expected = Vec::from_iter(requests.iter().map(|sizes| sizes.map(|size| "/".repeat(size * 60))));
        let blocks = Vec::from_iter(expected.iter().map(|values| {
            let mut block = Vec::new();
            for field in [":authority", "x"].into_iter().zip(values.clone()) {
                if let Some(position) = table.iter().position(|entry| *entry == field) {
                    hpack::put_integer(0x80, 7, 62 + position, &mut block);
                    continue;
                }
                block.extend([vec![0x40], string(field.0), string(&field.1)].concat());
                table.insert(0, field);
                while table.iter().map(|(name, value)| name.len() + value.len() + 32).sum::<usize>() > 4096 {
                    table.pop();
                }
            }
            block
        }));
        prop_assert_eq!(received(&blocks, 100, 1000), expected);
    }

    #[test]
    fn arbitrary_bytes_never_panic_and_other_protocols_are_unchanged(bytes: Vec<u8>, flags: u8) {
        rewritten(&[PREFACE, &frame(HEADERS, flags, 1, &bytes), &bytes].concat(), 5);
        let request = [&b"PUT "[..], &bytes].concat();
        prop_assert_eq!(&rewritten(&request, 1).output[..], &request[..]);
    }
}
