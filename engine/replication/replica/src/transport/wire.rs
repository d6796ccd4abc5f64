//! The frame format of connections between replicas.
//!
//! ```text
//! byte 0       version (1)
//!      1..5    length of the body, little endian
//!      5..9    CRC-32C of the body
//!      9..     body: postcard, a Hello first, then Messages
//! ```

use crate::node::epochs::Epoch;
use holdfast_raft::NodeId;
use serde::{Serialize, de::DeserializeOwned};

/// The frame format's version.
pub const VERSION: u8 = 1;
/// Size of the frame header, in bytes.
pub const HEADER_BYTES: usize = 9;
/// Maximum size of a frame body. Appends and snapshot chunks are much smaller.
pub const MAX_BODY_BYTES: usize = 16 << 20;
/// Maximum body size of a [`Hello`], which has ten integers.
pub const MAX_HELLO_BYTES: usize = 100;

/// The handshake frame, sent first on every connection. It identifies the caller, the intended recipient and the
/// cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The cluster's identity.
    pub cluster: u64,
    /// The caller's node id.
    pub from: NodeId,
    /// The intended recipient's node id.
    pub to: NodeId,
    /// The caller's [data id](crate::Members::data_id), or zero if it is unknown. In that case the frame ends before
    /// this field.
    pub data_id: u64,
    /// The number of the requested group. The first group is 0.
    pub group: u64,
    /// The caller's data directory id.
    pub directory_id: u64,
    /// The data directory id that the caller expects of the recipient, or zero if it is unknown.
    pub expected: u64,
    /// The recipient's last epoch that the caller has seen. Only a recipient that has announced one can decode it.
    pub seen: Option<Epoch>,
}

impl Hello {
    /// Appends the frame to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let names = (self.cluster, self.from, self.to);
        let later = (self.data_id, self.group, self.directory_id, self.expected);
        match (later, self.seen) {
            ((0, 0, ..), None) => encode(&names, out),
            ((0, 0, ..), Some(seen)) => encode(&(names, [0_u64; 4], seen), out),
            (later, None) => encode(&(names, later), out),
            (later, Some(seen)) => encode(&(names, later, seen), out),
        }
    }

    /// Decodes a frame's body. See [`decode`].
    pub fn decode(header: &[u8; HEADER_BYTES], body: &[u8]) -> Result<Hello, FrameError> {
        let decoded = decode(header, body)
            .map(|(names, later, seen)| (names, later, Some(seen)))
            .or_else(|_| decode(header, body).map(|(names, later)| (names, later, None)))
            .or_else(|_| decode(header, body).map(|names| (names, (0, 0, 0, 0), None)));
        let ((cluster, from, to), (data_id, group, directory_id, expected), seen) = decoded?;
        Ok(Hello {
            cluster,
            from,
            to,
            data_id,
            group,
            directory_id,
            expected,
            seen,
        })
    }
}

/// An error from decoding a frame. The connection is closed, because any further data is unreliable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The peer uses a different protocol or a newer version.
    #[error("unsupported frame version {0}, expected {VERSION}")]
    Version(u8),
    /// The frame exceeds the size limit.
    #[error("frame of {len} bytes exceeds the limit of {limit}")]
    TooLong {
        /// The body length in bytes.
        len: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The frame was corrupted in transit.
    #[error("frame checksum does not match")]
    Checksum,
    /// The body does not decode as the expected type.
    #[error("malformed frame: {0}")]
    Malformed(String),
}

/// Appends one frame to `out`.
///
/// # Panics
/// Panics if the body is larger than [`MAX_BODY_BYTES`]. The configured limits keep messages below that size.
pub fn encode<T: Serialize>(body: &T, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    postcard::to_extend(body, out).expect("messages encode");
    let len = out.len() - start - HEADER_BYTES;
    assert!(
        len <= MAX_BODY_BYTES,
        "a message of {len} bytes exceeds the frame size limit"
    );
    let checksum = crc32c::crc32c(&out[start + HEADER_BYTES..]);
    out[start] = VERSION;
    out[start + 1..start + 5].copy_from_slice(&(len as u32).to_le_bytes());
    out[start + 5..start + 9].copy_from_slice(&checksum.to_le_bytes());
}

/// Returns the body length from a header. Fails if it exceeds `limit`, which must be at most [`MAX_BODY_BYTES`].
pub fn body_len(header: &[u8; HEADER_BYTES], limit: usize) -> Result<usize, FrameError> {
    assert!(limit <= MAX_BODY_BYTES);
    if header[0] != VERSION {
        return Err(FrameError::Version(header[0]));
    }
    let len = u32::from_le_bytes(header[1..5].try_into().expect("four bytes")) as usize;
    if len > limit {
        return Err(FrameError::TooLong { len, limit });
    }
    Ok(len)
}

/// Verifies a frame's body against its header and decodes it.
pub fn decode<T: DeserializeOwned>(
    header: &[u8; HEADER_BYTES],
    body: &[u8],
) -> Result<T, FrameError> {
    if crc32c::crc32c(body).to_le_bytes() != header[5..9] {
        return Err(FrameError::Checksum);
    }
    let (message, rest) = postcard::take_from_bytes(body)
        .map_err(|error| FrameError::Malformed(error.to_string()))?;
    if !rest.is_empty() {
        let reason = format!("{} trailing bytes", rest.len());
        return Err(FrameError::Malformed(reason));
    }
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Message;
    use bytes::Bytes;
    use holdfast_raft::SnapshotMeta;
    use proptest::{collection::vec, prelude::*};
    use std::assert_matches;

    fn chunk(bytes: Vec<u8>) -> Message {
        Message::SnapshotChunk {
            from: 1,
            term: 2,
            meta: SnapshotMeta::default(),
            total: 3,
            checksum: 4,
            offset: 5,
            bytes: Bytes::from(bytes),
        }
    }

    /// A frame around any body, right in everything else.
    fn frame(body: &[u8]) -> [u8; HEADER_BYTES] {
        let mut header = [VERSION; HEADER_BYTES];
        header[1..5].copy_from_slice(&(body.len() as u32).to_le_bytes());
        header[5..].copy_from_slice(&crc32c::crc32c(body).to_le_bytes());
        header
    }

    #[test]
    fn body_with_trailing_bytes_is_rejected() {
        let mut body = postcard::to_vec(&chunk(vec![1, 2])).expect("messages encode");
        assert_eq!(decode(&frame(&body), &body), Ok(chunk(vec![1, 2])));
        body.push(0);
        let result = decode::<Message>(&frame(&body), &body);
        assert_matches!(result, Err(FrameError::Malformed(_)));
    }

    #[test]
    fn frame_size_limit_is_inclusive() {
        let header = |len: usize| {
            let mut header = [VERSION; HEADER_BYTES];
            header[1..5].copy_from_slice(&(len as u32).to_le_bytes());
            header
        };
        for limit in [MAX_BODY_BYTES, MAX_HELLO_BYTES] {
            assert_eq!(body_len(&header(limit), limit), Ok(limit));
            let len = limit + 1;
            let expected = Err(FrameError::TooLong { len, limit });
            assert_eq!(body_len(&header(len), limit), expected);
        }
    }

    #[test]
    #[should_panic(expected = "a message of")]
    fn encoding_an_oversized_message_panics() {
        encode(&chunk(vec![0; MAX_BODY_BYTES]), &mut Vec::new());
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn random_frames_are_rejected_unless_the_checksum_matches(header in any::<[u8; HEADER_BYTES]>(), body in vec(any::<u8>(), 0..200)) {
            let _ = body_len(&header, MAX_BODY_BYTES);
            let is_right = header[5..] == frame(&body)[5..];
            prop_assert!(is_right || decode::<Message>(&header, &body) == Err(FrameError::Checksum));
        }

        #[test]
        fn decoding_random_bodies_does_not_panic(body in vec(any::<u8>(), 0..200)) {
            let _ = decode::<Message>(&frame(&body), &body);
            let _ = Hello::decode(&frame(&body), &body);
        }

        #[test]
        fn decoding_a_mutated_body_does_not_panic(at in any::<usize>(), byte in any::<u8>()) {
            let mut body = postcard::to_vec(&chunk(vec![1, 2, 3])).expect("messages encode");
            let at = at % body.len();
            body[at] = byte;
            let _ = decode::<Message>(&frame(&body), &body);
        }
    }

    #[test]
    fn frames_round_trip_and_corruption_is_detected() {
        for (data_id, group, directory_id) in
            [(0, 0, 0), (u64::MAX, 0, 5), (u64::MAX, u64::MAX, u64::MAX)]
        {
            // The longest there is.
            let hello = Hello {
                cluster: u64::MAX,
                from: u64::MAX,
                to: u64::MAX - 1,
                data_id,
                group,
                directory_id,
                expected: directory_id,
                seen: (group != 0).then_some(Epoch {
                    series: u64::MAX,
                    counter: u64::MAX,
                    run: u64::MAX,
                }),
            };
            let mut bytes = vec![0xaa];
            hello.encode(&mut bytes);
            let (header, body) = bytes[1..]
                .split_first_chunk::<HEADER_BYTES>()
                .expect("header");
            assert_eq!(body_len(header, MAX_HELLO_BYTES), Ok(body.len()));
            assert_eq!(Hello::decode(header, body), Ok(hello));
            for at in 0..body.len() {
                let mut corrupted = body.to_vec();
                corrupted[at] ^= 4;
                assert_eq!(Hello::decode(header, &corrupted), Err(FrameError::Checksum));
            }
        }
    }

    #[test]
    fn headers_with_a_wrong_version_or_excessive_length_are_rejected() {
        let limit = MAX_BODY_BYTES;
        assert_eq!(
            body_len(b"GET / HTT", limit),
            Err(FrameError::Version(b'G'))
        );
        let mut long = [0xff; HEADER_BYTES];
        long[0] = VERSION;
        let len = u32::MAX as usize;
        let expected = Err(FrameError::TooLong { len, limit });
        assert_eq!(body_len(&long, limit), expected);
    }
}
