//! Accepts any `:authority` in HTTP/2 requests.
//!
//! gRPC clients send URLs, endpoint lists and socket paths there. The `h2` crate resets a stream whose authority is not
//! a URI authority, and has no hook. So each incoming header block is rewritten to carry the value as `host`, as a
//! gateway to HTTP/1.1 does (RFC 9113, section 8.3.1).

mod hpack;
#[cfg(test)]
mod tests;

use bytes::{Buf, BufMut, BytesMut};
use holdfast_host::{RawStream, Stream};
use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
/// The default of `SETTINGS_MAX_FRAME_SIZE`, which the server does not raise.
const MAX_FRAME_BYTES: usize = 16 << 10;
/// The margin by which a header block may exceed twice the limit on heads, so that the server can respond with 431.
const MARGIN_BYTES: usize = 8 * MAX_FRAME_BYTES;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;

/// Wraps the server's end of a connection, so that HTTP/2 requests have `host` in place of `:authority`. Other protocols
/// pass unchanged. Reading fails if a header block is malformed, or far larger than `max_head_bytes`.
pub fn as_host(stream: Stream, max_head_bytes: usize) -> Stream {
    let frames = Frames::new(2 * max_head_bytes + MARGIN_BYTES);
    Stream::new(Rewritten { stream, frames })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// This many bytes of the preface have arrived.
    Preface(usize),
    /// The connection is not HTTP/2.
    Transparent,
    FrameHeader,
    /// This many bytes remain of a frame that is passed on unchanged.
    Payload(usize),
    /// A frame with a part of a header block is being buffered, up to this size.
    Fragment(usize),
    Failed,
}

/// A header block whose last frame has not arrived.
struct Block {
    flags: u8,
    stream_id: [u8; 4],
    priority: Vec<u8>,
    fields: Vec<u8>,
    /// Includes frame headers and padding, so that empty frames count too.
    received_bytes: usize,
}

/// Rewrites the bytes that a client sends.
struct Frames {
    state: State,
    frame: Vec<u8>,
    block: Option<Block>,
    table: hpack::Table,
    max_block_bytes: usize,
    output: BytesMut,
}

impl Frames {
    fn new(max_block_bytes: usize) -> Frames {
        Frames {
            state: State::Preface(0),
            frame: Vec::new(),
            block: None,
            table: hpack::Table::default(),
            max_block_bytes,
            output: BytesMut::new(),
        }
    }

    fn push(&mut self, mut input: &[u8]) {
        while !input.is_empty() && self.state != State::Failed {
            self.state = self.step(&mut input).unwrap_or(State::Failed);
        }
    }

    /// Consumes some input and returns the next state, or `None` on a protocol error.
    fn step(&mut self, input: &mut &[u8]) -> Option<State> {
        let mut take = |limit: usize| input.split_off(..limit.min(input.len()));
        let size = match self.state {
            State::Failed => return None,
            State::Transparent => {
                self.output.put_slice(take(usize::MAX)?);
                return Some(State::Transparent);
            }
            State::Preface(offset) => {
                let bytes = take(PREFACE.len() - offset)?;
                self.output.put_slice(bytes);
                return Some(match PREFACE[offset..].strip_prefix(bytes) {
                    None => State::Transparent,
                    Some([]) => State::FrameHeader,
                    Some(_) => State::Preface(offset + bytes.len()),
                });
            }
            State::Payload(remaining) => {
                let bytes = take(remaining)?;
                self.output.put_slice(bytes);
                return Some(payload_state(remaining - bytes.len()));
            }
            State::FrameHeader => FRAME_HEADER_BYTES,
            State::Fragment(size) => size,
        };

        self.frame.extend_from_slice(take(size - self.frame.len())?);
        if self.frame.len() < size {
            return Some(self.state);
        }
        let length = (&self.frame[..]).get_uint(3) as usize;
        if ![HEADERS, CONTINUATION].contains(&self.frame[3]) {
            if self.block.is_some() {
                return None;
            }
            self.output.put_slice(&self.frame);
            self.frame.clear();
            return Some(payload_state(length));
        }
        if size < FRAME_HEADER_BYTES + length {
            let state = State::Fragment(FRAME_HEADER_BYTES + length);
            return (length <= MAX_FRAME_BYTES).then_some(state);
        }
        self.add_fragment()?;
        self.frame.clear();
        Some(State::FrameHeader)
    }

    /// Adds the buffered frame to its header block, and emits the block if it is complete.
    fn add_fragment(&mut self) -> Option<()> {
        let (header, mut payload) = self.frame.split_first_chunk::<FRAME_HEADER_BYTES>()?;
        let [_, _, _, kind, flags, stream_id @ ..] = *header;
        let mut block = match (kind, self.block.take()) {
            (CONTINUATION, Some(block)) if block.stream_id == stream_id => block,
            (HEADERS, None) => {
                if flags & PADDED != 0 {
                    let padding = usize::from(*payload.split_off_first()?);
                    payload = &payload[..payload.len().checked_sub(padding)?];
                }
                let priority_bytes = PRIORITY_BYTES * usize::from(flags & PRIORITY != 0);
                Block {
                    flags: flags & !(PADDED | END_HEADERS),
                    stream_id,
                    priority: payload.split_off(..priority_bytes)?.to_vec(),
                    fields: Vec::new(),
                    received_bytes: 0,
                }
            }
            _ => return None,
        };
        block.fields.extend_from_slice(payload);
        block.received_bytes += self.frame.len();
        if block.received_bytes > self.max_block_bytes {
            return None;
        }
        if flags & END_HEADERS == 0 {
            self.block = Some(block);
            return Some(());
        }

        let mut rewritten = block.priority;
        self.table.rewrite(&block.fields, &mut rewritten)?;
        let mut rest = &rewritten[..];
        let mut kind = HEADERS;
        let mut flags = block.flags;
        while flags & END_HEADERS == 0 {
            let payload = rest.split_off(..rest.len().min(MAX_FRAME_BYTES))?;
            let end = if rest.is_empty() { END_HEADERS } else { 0 };
            self.output.put_uint(payload.len() as u64, 3);
            self.output.put_slice(&[kind, flags | end]);
            self.output.put_slice(&block.stream_id);
            self.output.put_slice(payload);
            kind = CONTINUATION;
            flags = end;
        }
        Some(())
    }
}

fn payload_state(remaining: usize) -> State {
    match remaining {
        0 => State::FrameHeader,
        _ => State::Payload(remaining),
    }
}

struct Rewritten {
    stream: Stream,
    frames: Frames,
}

impl RawStream for Rewritten {
    fn local_addr(&self) -> SocketAddr {
        self.stream.local_addr()
    }

    fn peer_addr(&self) -> SocketAddr {
        self.stream.peer_addr()
    }
}

impl AsyncRead for Rewritten {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Rewritten { stream, frames } = self.get_mut();
        while frames.output.is_empty() {
            if frames.state == State::Failed {
                let reason = "malformed or oversized HTTP/2 header block";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, reason)));
            }
            let start = buffer.filled().len();
            ready!(Pin::new(&mut *stream).poll_read(cx, buffer))?;
            let input = &buffer.filled()[start..];
            if input.is_empty() || frames.state == State::Transparent {
                return Poll::Ready(Ok(()));
            }
            frames.push(input);
            buffer.set_filled(start);
        }

        let length = frames.output.len().min(buffer.remaining());
        buffer.put_slice(&frames.output[..length]);
        frames.output.advance(length);
        if frames.output.is_empty() {
            // An idle connection holds no buffer.
            frames.output = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Rewritten {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
