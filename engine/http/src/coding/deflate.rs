//! Decoders for gzip (RFC 1952) and the HTTP deflate coding: zlib (RFC 1950), or raw deflate (RFC 1951), which some
//! servers send instead.

use super::{CHUNK_BYTES, CodingError, Flow, Sink};
use compression_codecs::{
    DecodeV2, DeflateDecoder, GzipDecoder, ZlibDecoder,
    core::util::{PartialBuffer, WriteBuffer},
};
use std::ops::ControlFlow;

/// The first bytes of a gzip member: the magic number and the compression method.
const GZIP_PREFIX: [u8; 3] = [0x1f, 0x8b, 8];

/// The reason why [`decode`] has returned.
enum Progress {
    NeedsInput,
    /// The stream has ended. Any further input is not consumed.
    Ended,
    /// The sink accepts no more output.
    Stopped,
}

/// Consumes `input`, and passes the output to `sink` in chunks of at most [`CHUNK_BYTES`].
fn decode(
    decoder: &mut dyn DecodeV2,
    coding: &'static str,
    input: &mut &[u8],
    sink: &mut Sink<'_>,
) -> Result<Progress, CodingError> {
    let mut buffer = [0; CHUNK_BYTES];
    loop {
        let mut source = PartialBuffer::new(*input);
        let mut output = WriteBuffer::new_initialized(&mut buffer);
        let result = decoder.decode(&mut source, &mut output);
        let consumed = source.written().len();
        *input = &input[consumed..];

        // The output before an error is valid.
        let written = output.written();
        if !written.is_empty() && sink(written)?.is_break() {
            return Ok(Progress::Stopped);
        }
        if result.map_err(|error| CodingError::invalid(coding, error))? {
            return Ok(Progress::Ended);
        }
        // A full buffer may mean that more output is pending.
        if input.is_empty() && written.len() < CHUNK_BYTES {
            return Ok(Progress::NeedsInput);
        }
        if consumed == 0 && written.is_empty() {
            return Err(CodingError::invalid(coding, "the stream is corrupt"));
        }
    }
}

/// A decoder for one or more concatenated gzip members. Data after the last one is ignored as padding, as in browsers.
pub struct Gzip {
    /// The decoder of the current member.
    decoder: Box<GzipDecoder>,
    /// The number of bytes of the current member that match [`GZIP_PREFIX`].
    matched: usize,
    has_member: bool,
    is_padding: bool,
}

impl Gzip {
    pub fn new() -> Self {
        Gzip {
            decoder: Box::default(),
            matched: 0,
            has_member: false,
            is_padding: false,
        }
    }

    pub fn is_complete(&self) -> bool {
        // Trailing data shorter than the magic number is also padding.
        self.is_padding || (self.has_member && self.matched < 2)
    }

    pub fn push(&mut self, mut input: &[u8], sink: &mut Sink<'_>) -> Flow {
        while !input.is_empty() && !self.is_padding {
            let expected = &GZIP_PREFIX[self.matched..];
            let length = expected.len().min(input.len());
            if input[..length] != expected[..length] {
                if !self.has_member {
                    return Err(CodingError::invalid("gzip", "missing gzip header"));
                }
                self.is_padding = true;
                break;
            }
            self.matched += length;

            match decode(&mut *self.decoder, "gzip", &mut input, sink)? {
                Progress::NeedsInput => {}
                Progress::Ended => {
                    let reset = self.decoder.reinit();
                    reset.map_err(|error| CodingError::invalid("gzip", error))?;
                    self.matched = 0;
                    self.has_member = true;
                }
                Progress::Stopped => return Ok(ControlFlow::Break(())),
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// A decoder for zlib, or for raw deflate if the first two bytes are not a zlib header.
pub struct Deflate {
    first: Option<u8>,
    decoder: Option<Box<dyn DecodeV2 + Send + Sync>>,
    is_complete: bool,
}

impl Deflate {
    pub fn new() -> Self {
        Deflate {
            first: None,
            decoder: None,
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
        if let Some(decoder) = &mut self.decoder {
            match decode(&mut **decoder, "deflate", &mut input, sink)? {
                Progress::NeedsInput => {}
                Progress::Ended => self.is_complete = true,
                Progress::Stopped => return Ok(ControlFlow::Break(())),
            }
            return Ok(ControlFlow::Continue(()));
        }

        let Some(first) = self.first else {
            self.first = Some(input[0]);
            return self.push(&input[1..], sink);
        };
        // Compression method 8 and the two-byte header check (RFC 1950, section 2.2).
        let is_zlib = first & 0x0f == 8 && u16::from_be_bytes([first, input[0]]).is_multiple_of(31);
        if is_zlib {
            self.decoder = Some(Box::new(ZlibDecoder::new()));
        } else {
            self.decoder = Some(Box::new(DeflateDecoder::new()));
        }
        if self.push(&[first], sink)?.is_break() {
            return Ok(ControlFlow::Break(()));
        }
        self.push(input, sink)
    }
}
