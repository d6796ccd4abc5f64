//! Decoders for gzip (RFC 1952) and the HTTP deflate coding: zlib (RFC 1950), or raw deflate (RFC 1951), which some
//! servers send instead.

use super::{CHUNK_BYTES, CodingError, Flow, Sink};
use flate2::{Crc, Decompress, FlushDecompress, Status};
use std::ops::ControlFlow;

/// The number of bytes consumed, and whether the stream has ended.
struct Inflated {
    consumed: usize,
    is_end: bool,
    is_stopped: bool,
}

fn inflate(
    inflater: &mut Decompress,
    coding: &'static str,
    input: &[u8],
    sink: &mut Sink<'_>,
) -> Result<Inflated, CodingError> {
    let mut output = [0; CHUNK_BYTES];
    let mut consumed = 0;
    loop {
        let before_in = inflater.total_in();
        let before_out = inflater.total_out();
        let status = inflater
            .decompress(&input[consumed..], &mut output, FlushDecompress::None)
            .map_err(|error| CodingError::invalid(coding, error))?;
        let input_used = (inflater.total_in() - before_in) as usize;
        let written = (inflater.total_out() - before_out) as usize;
        consumed += input_used;
        let is_stopped = written > 0 && sink(&output[..written])?.is_break();
        let is_end = status == Status::StreamEnd;
        // The inflater may emit buffered output without consuming input, and a full buffer may mean that more output is
        // pending.
        let is_starved = consumed == input.len() && written < output.len();
        if input_used == 0 && written == 0 && !is_end && !is_starved {
            return Err(CodingError::invalid(coding, "the stream is corrupt"));
        }
        if is_stopped || is_end || is_starved {
            return Ok(Inflated {
                consumed,
                is_end,
                is_stopped,
            });
        }
    }
}

/// Maximum size of a gzip member's header, which includes the file name and comment.
const MAX_HEADER_BYTES: usize = 64 * 1024;

const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;
const FLAGS_RESERVED: u8 = 0xe0;

/// A decoder for one or more concatenated gzip members.
pub struct Gzip {
    part: Part,
    members: usize,
}

enum Part {
    /// The header bytes received so far.
    Header(Vec<u8>),
    Data(Box<Decompress>, Crc),
    /// The bytes of the eight-byte trailer received so far.
    Trailer(Vec<u8>, Crc),
    /// Trailing data after a member. It is ignored as padding, as in browsers.
    Padding,
}

impl Gzip {
    pub fn new() -> Self {
        Gzip {
            part: Part::Header(Vec::new()),
            members: 0,
        }
    }

    pub fn is_complete(&self) -> bool {
        match &self.part {
            // Trailing data shorter than the gzip magic number is also padding.
            Part::Header(bytes) => self.members > 0 && bytes.len() < 2,
            Part::Data(..) | Part::Trailer(..) => false,
            Part::Padding => true,
        }
    }

    pub fn push(&mut self, mut input: &[u8], sink: &mut Sink<'_>) -> Flow {
        while !input.is_empty() {
            match &mut self.part {
                Part::Header(bytes) => {
                    bytes.push(input[0]);
                    input = &input[1..];
                    match header_end(bytes) {
                        Header::Complete => {
                            let data = Box::new(Decompress::new(false));
                            self.part = Part::Data(data, Crc::new());
                        }
                        Header::Incomplete if bytes.len() < MAX_HEADER_BYTES => {}
                        Header::Incomplete | Header::Invalid if self.members > 0 => {
                            self.part = Part::Padding;
                        }
                        Header::Incomplete | Header::Invalid => {
                            return Err(CodingError::invalid("gzip", "missing gzip header"));
                        }
                    }
                }
                Part::Data(inflater, crc) => {
                    let inflated = inflate(inflater, "gzip", input, &mut |chunk| {
                        crc.update(chunk);
                        sink(chunk)
                    })?;
                    if inflated.is_stopped {
                        return Ok(ControlFlow::Break(()));
                    }
                    input = &input[inflated.consumed..];
                    if inflated.is_end {
                        let crc = std::mem::take(crc);
                        self.part = Part::Trailer(Vec::new(), crc);
                    }
                }
                Part::Trailer(bytes, crc) => {
                    let len = input.len().min(8 - bytes.len());
                    bytes.extend_from_slice(&input[..len]);
                    input = &input[len..];
                    if bytes.len() == 8 {
                        check_trailer(bytes, crc)?;
                        self.members += 1;
                        self.part = Part::Header(Vec::new());
                    }
                }
                Part::Padding => return Ok(ControlFlow::Continue(())),
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

fn check_trailer(bytes: &[u8], crc: &Crc) -> Result<(), CodingError> {
    let word = |at: usize| {
        let word: [u8; 4] = bytes[at..at + 4].try_into().expect("four bytes");
        u32::from_le_bytes(word)
    };
    if word(0) != crc.sum() || word(4) != crc.amount() {
        return Err(CodingError::invalid("gzip", "checksum mismatch"));
    }
    Ok(())
}

enum Header {
    Complete,
    Incomplete,
    Invalid,
}

/// Checks whether `bytes` is a complete header (RFC 1952, section 2.3). Called after each received byte.
fn header_end(bytes: &[u8]) -> Header {
    let mark = [0x1f, 0x8b, 8];
    let common = bytes.len().min(mark.len());
    if bytes[..common] != mark[..common] {
        return Header::Invalid;
    }
    if bytes.len() < 10 {
        return Header::Incomplete;
    }
    let flags = bytes[3];
    if flags & FLAGS_RESERVED != 0 {
        return Header::Invalid;
    }
    let mut at = 10;
    if flags & FLAG_EXTRA != 0 {
        let Some(len) = bytes.get(at..at + 2) else {
            return Header::Incomplete;
        };
        at += 2 + usize::from(u16::from_le_bytes([len[0], len[1]]));
    }
    for flag in [FLAG_NAME, FLAG_COMMENT] {
        if flags & flag != 0 {
            let rest = bytes.get(at..).unwrap_or_default();
            match rest.iter().position(|&byte| byte == 0) {
                Some(end) => at += end + 1,
                None => return Header::Incomplete,
            }
        }
    }
    if flags & FLAG_HEADER_CRC != 0 {
        at += 2;
    }
    if bytes.len() >= at {
        Header::Complete
    } else {
        Header::Incomplete
    }
}

/// A decoder for zlib, or for raw deflate if the first two bytes are not a zlib header.
pub struct Deflate {
    first: Option<u8>,
    inflater: Option<Box<Decompress>>,
    is_complete: bool,
}

impl Deflate {
    pub fn new() -> Self {
        Deflate {
            first: None,
            inflater: None,
            is_complete: false,
        }
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    pub fn push(&mut self, mut input: &[u8], sink: &mut Sink<'_>) -> Flow {
        if self.is_complete || input.is_empty() {
            return Ok(ControlFlow::Continue(()));
        }
        if self.inflater.is_none() {
            let Some(first) = self.first else {
                self.first = Some(input[0]);
                return self.push(&input[1..], sink);
            };
            // Compression method 8 and the two-byte header check (RFC 1950, section 2.2).
            let is_zlib =
                first & 0x0f == 8 && u16::from_be_bytes([first, input[0]]).is_multiple_of(31);
            self.inflater = Some(Box::new(Decompress::new(is_zlib)));
            if self.inflate(&[first], sink)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        while !input.is_empty() && !self.is_complete {
            let (chunk, rest) = input.split_at(input.len().min(CHUNK_BYTES));
            input = rest;
            if self.inflate(chunk, sink)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn inflate(&mut self, input: &[u8], sink: &mut Sink<'_>) -> Flow {
        let inflater = self.inflater.as_mut().expect("made before the first byte");
        let inflated = inflate(inflater, "deflate", input, sink)?;
        self.is_complete = inflated.is_end;
        Ok(if inflated.is_stopped {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    }
}
