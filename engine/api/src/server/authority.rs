//! Accepts a URL as the `:authority` of HTTP/2 requests, as the Go clients of etcd 3.4 send it.
//!
//! The `h2` crate resets such a stream, and has no hook. So `://` is replaced in the incoming bytes, by three characters
//! with the same length both plain and Huffman-coded. Frame lengths and HPACK's table sizes then stay valid. Nothing
//! uses the authority of an HTTP/2 request.

use bytes::{Buf, BytesMut};
use hyper::rt::{Read, ReadBuf, ReadBufCursor, Write};
use std::{
    io,
    ops::Range,
    pin::Pin,
    task::{Context, Poll, ready},
};

const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
/// The largest frame that the server accepts.
const MAX_FRAME_BYTES: usize = 16 << 10;
const HEADERS: u8 = 1;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
/// The index of `:authority` in HPACK's static table.
const AUTHORITY: usize = 1;
const REPLACEMENT: &[u8; 3] = b"q..";
/// The Huffman codes of `http` and `https` with their lengths in bits, and the 19 bits of `://` and of its replacement.
#[allow(clippy::unusual_byte_groupings, reason = "one group per character")]
const CODED_SCHEMES: [(u64, u32); 2] = [
    (0b100111_01001_01001_101011, 22),
    (0b100111_01001_01001_101011_01000, 27),
];
#[allow(clippy::unusual_byte_groupings, reason = "one group per character")]
const CODED_SEPARATOR: u64 = 0b1011100_011000_011000;
#[allow(clippy::unusual_byte_groupings, reason = "one group per character")]
const CODED_REPLACEMENT: u64 = 0b1110110_010111_010111;
const SEPARATOR_BITS: u32 = 19;

/// A connection. It is passed through from the first request that has an ordinary authority.
pub(super) struct Tolerant<T> {
    io: T,
    buffer: BytesMut,
    /// The offset in `buffer` of the next frame to inspect, which may not have arrived. `None` once none needs it.
    next_frame: Option<usize>,
    has_replaced: bool,
}

impl<T> Tolerant<T> {
    pub fn new(io: T) -> Self {
        Tolerant {
            io,
            buffer: BytesMut::new(),
            next_frame: Some(PREFACE_BYTES),
            has_replaced: false,
        }
    }

    /// Inspects the buffered frames, and returns the number of bytes that can be passed on.
    fn inspect(&mut self) -> usize {
        while let Some(start) = self.next_frame {
            let rest = self.buffer.get_mut(start..).unwrap_or_default();
            let Some((&mut [a, b, c, kind, flags, ..], payload)) =
                rest.split_first_chunk_mut::<FRAME_HEADER_BYTES>()
            else {
                return start.min(self.buffer.len());
            };
            let length = u32::from_be_bytes([0, a, b, c]) as usize;
            if kind == HEADERS && length <= MAX_FRAME_BYTES {
                let Some(payload) = payload.get_mut(..length) else {
                    return start;
                };
                let skipped =
                    usize::from(flags & PADDED != 0) + 5 * usize::from(flags & PRIORITY != 0);
                self.has_replaced |= payload.get_mut(skipped..).and_then(replace).is_some();
            }
            let is_done = kind == HEADERS && !self.has_replaced;
            self.next_frame = (!is_done).then_some(start + FRAME_HEADER_BYTES + length);
        }
        self.buffer.len()
    }
}

/// Reads an HPACK integer whose first byte has `bits` bits of it.
fn integer(block: &[u8], at: &mut usize, bits: u32) -> Option<usize> {
    let mut next = || block.get(*at).copied().inspect(|_| *at += 1);
    let max = (1 << bits) - 1;
    let mut value = usize::from(next()?) & max;
    if value < max {
        return Some(value);
    }
    for shift in [0, 7, 14] {
        let byte = next()?;
        value += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Reads an HPACK string. Returns whether it is Huffman-coded, and its position.
fn string(block: &[u8], at: &mut usize) -> Option<(bool, Range<usize>)> {
    let is_coded = *block.get(*at)? >= 0x80;
    let length = integer(block, at, 7)?;
    *at += length;
    (*at <= block.len()).then(|| (is_coded, *at - length..*at))
}

/// Finds the authority in a header block. Returns `None` unless it was a URL.
fn replace(block: &mut [u8]) -> Option<()> {
    let at = &mut 0;
    loop {
        let (bits, is_literal) = match *block.get(*at)? {
            0x80.. => (7, false),
            0x40.. => (6, true),
            0x20.. => (5, false),
            _ => (4, true),
        };
        let index = integer(block, at, bits)?;
        if !is_literal {
            continue;
        }
        let is_authority = match index {
            0 => block[string(block, at)?.1] == *b":authority",
            index => index == AUTHORITY,
        };
        match string(block, at)? {
            (true, value) if is_authority => return replace_coded(&mut block[value]),
            (false, value) if is_authority => return replace_plain(&mut block[value]),
            _ => {}
        }
    }
}

fn replace_plain(value: &mut [u8]) -> Option<()> {
    let schemes = [&b"http://"[..], b"https://"];
    let end = schemes.iter().find(|it| value.starts_with(it))?.len();
    value[end - REPLACEMENT.len()..end].copy_from_slice(REPLACEMENT);
    Some(())
}

fn replace_coded(value: &mut [u8]) -> Option<()> {
    let head: &mut [u8; 8] = value.first_chunk_mut()?;
    let bits = u64::from_be_bytes(*head);
    let shift = CODED_SCHEMES.into_iter().find_map(|(scheme, length)| {
        let shift = u64::BITS - length - SEPARATOR_BITS;
        (bits >> shift == scheme << SEPARATOR_BITS | CODED_SEPARATOR).then_some(shift)
    })?;
    *head = (bits ^ (CODED_SEPARATOR ^ CODED_REPLACEMENT) << shift).to_be_bytes();
    Some(())
}

impl<T: Read + Unpin> Read for Tolerant<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut out: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            let length = this.inspect().min(out.remaining());
            if length > 0 || out.remaining() == 0 {
                out.put_slice(&this.buffer[..length]);
                this.buffer.advance(length);
                this.next_frame = this.next_frame.map(|start| start - length);
                return Poll::Ready(Ok(()));
            }
            if this.next_frame.is_none() {
                this.buffer = BytesMut::new();
                return Pin::new(&mut this.io).poll_read(cx, out);
            }

            let mut chunk = [0; 4096];
            let mut chunk = ReadBuf::new(&mut chunk);
            ready!(Pin::new(&mut this.io).poll_read(cx, chunk.unfilled()))?;
            if chunk.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.buffer.extend_from_slice(chunk.filled());
        }
    }
}

impl<T: Write + Unpin> Write for Tolerant<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a connection's bytes up to the end of a request with this authority, after `:method` and `:scheme`.
    fn request(length_flag: u8, authority: &[u8]) -> Vec<u8> {
        let block = [
            &[0x83, 0x86, 0x41, length_flag | authority.len() as u8],
            authority,
        ]
        .concat();
        let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        let header = [0, 0, block.len() as u8, HEADERS, 4, 0, 0, 0, 1];
        [&[b'P'; PREFACE_BYTES][..], &settings, &header, &block].concat()
    }

    fn passed(bytes: &[u8], chunk_bytes: usize) -> Vec<u8> {
        let (mut connection, mut output) = (Tolerant::new(()), Vec::new());
        for chunk in bytes.chunks(chunk_bytes) {
            connection.buffer.extend_from_slice(chunk);
            let length = connection.inspect();
            output.extend(connection.buffer.split_to(length));
            connection.next_frame = connection.next_frame.map(|start| start - length);
        }
        output
    }

    #[test]
    fn only_the_separator_of_a_url_is_replaced() {
        // `https://www.example.com`, from RFC 7541, C.6.1.
        let coded = b"\x9d\x29\xad\x17\x18\x63\xc7\x8f\x0b\x97\xc8\xe9\xae\x82\xae\x43\xd3";
        let replaced = [b"\x9d\x29\xad\x1d\x97\x5f", &coded[6..]].concat();
        for chunk_bytes in [1, 7, 100] {
            let pass = |flag, authority: &[u8]| passed(&request(flag, authority), chunk_bytes);
            assert_eq!(pass(0, b"http://a:1"), request(0, b"httpq..a:1"));
            assert_eq!(pass(0, b"http:1"), request(0, b"http:1"));
            assert_eq!(pass(0x80, coded), request(0x80, &replaced));
        }
    }

    proptest::proptest! {
        #[test]
        fn other_header_blocks_are_unchanged(block: Vec<u8>) {
            let mut changed = block.clone();
            assert!(replace(&mut changed).is_some() || changed == block);
        }
    }
}
