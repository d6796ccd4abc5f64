//! Decodes the frames that a replica sends to a peer.

use crate::labels::describe_message;
use holdfast_replica::{
    Message,
    wire::{self, HEADER_BYTES, Hello, MAX_BODY_BYTES},
};
use holdfast_sim::full::decode::{DETECTION_BYTES, Parsed, PeerParser};

/// Recognises a stream from one replica to another; see [`Settings::peer_protocol`](holdfast_sim::full::Settings).
pub fn detect_peer_protocol(start: &[u8; DETECTION_BYTES]) -> Option<Box<dyn PeerParser>> {
    match start {
        [wire::VERSION, _, 0, 0, 0] => Some(Box::new(Parser::default())),
        _ => None,
    }
}

#[derive(Default)]
struct Parser {
    hello: Option<Hello>,
}

impl PeerParser for Parser {
    fn parse(&mut self, bytes: &[u8]) -> Parsed {
        let Some((header, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Parsed::Incomplete;
        };
        let Ok(length) = wire::body_len(header, MAX_BODY_BYTES) else {
            return Parsed::Invalid;
        };
        let Some(body) = rest.get(..length) else {
            return Parsed::Incomplete;
        };

        let label = if let Some(hello) = &self.hello {
            match wire::decode::<Message>(header, body) {
                Ok(message) if message.from() == hello.from => {
                    describe_message(&message) + &group(hello)
                }
                // Gossip, file transfers and status queries use the same frames.
                _ => "peer message".to_owned(),
            }
        } else {
            let Ok(hello) = Hello::decode(header, body) else {
                return Parsed::Invalid;
            };
            self.hello = Some(hello);
            format!("peer handshake from node {}{}", hello.from, group(&hello))
        };
        Parsed::Consumed(HEADER_BYTES + length, Some(label))
    }
}

fn group(hello: &Hello) -> String {
    match hello.group {
        0 => String::new(),
        group => format!(" in group {group}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_sim::{
        draw::{Domain, SeededRng},
        full::decode::{Decoder, End},
    };

    fn peer_stream() -> Vec<u8> {
        let hello = wire::Hello {
            cluster: 9,
            from: 1,
            to: 2,
            data_id: 5,
            group: 4,
            directory_id: 0,
            expected: 0,
            seen: None,
        };
        let message = holdfast_raft::Message {
            from: 1,
            to: 2,
            term: 3,
            body: holdfast_raft::Body::Appended { matched: 17 },
        };
        let mut bytes = Vec::new();
        hello.encode(&mut bytes);
        wire::encode(&Message::Raft(message), &mut bytes);
        wire::encode(&"gossip", &mut bytes);
        bytes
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
        let bytes = peer_stream();
        let expected = [
            "peer handshake from node 1 in group 4",
            "appended @17 (term 3) in group 4",
            "peer message",
        ];
        for seed in 0..200 {
            let mut decoder = Decoder::new(Some(detect_peer_protocol));
            let segments =
                split(&bytes, &mut SeededRng::new(seed, Domain::Workload, 0)).into_iter();
            let messages = segments.flat_map(|segment| decoder.messages(End::Client, segment));
            assert_eq!(Vec::from_iter(messages), expected, "seed {seed}");
        }
    }

    #[test]
    fn a_corrupt_stream_is_still_labelled_with_its_size() {
        let valid = peer_stream();
        for seed in 0..500 {
            let mut rng = SeededRng::new(seed, Domain::Workload, 0);
            let mut bytes = valid.clone();
            for _ in 0..1 << rng.range(0, 9) {
                bytes[rng.range(0, valid.len() as u64) as usize] = rng.bits() as u8;
            }
            let mut decoder = Decoder::new(Some(detect_peer_protocol));
            for segment in split(&bytes, &mut rng) {
                let size = format!("{} bytes", segment.len());
                for end in [End::Client, End::Server] {
                    assert!(decoder.label(end, segment).ends_with(&size), "seed {seed}");
                }
            }
        }
    }
}
