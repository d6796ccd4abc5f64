//! Message framing and optional compression for both directions of a link after the handshake.

use super::{HEADER_BYTES, Header, WireError, split};
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use std::ops::ControlFlow;

/// The number of bytes inflated at a time. A reader buffers at most one message and one such chunk.
const CHUNK_BYTES: usize = 16 << 10;

/// Splits a byte stream into messages.
#[derive(Debug, Default)]
pub struct Reader {
    /// The buffered prefix of an incomplete message.
    pending: Vec<u8>,
    inflater: Option<Box<Decompress>>,
}

impl Reader {
    /// Creates a reader for a zlib-compressed stream.
    pub fn inflating() -> Reader {
        Reader {
            pending: Vec::new(),
            inflater: Some(Box::new(Decompress::new(true))),
        }
    }

    /// Calls `on_message` for every message that these bytes complete. The reader must not be used after a break or an error.
    ///
    /// # Errors
    /// Fails if the stream cannot be decoded.
    #[inline]
    pub fn read(
        &mut self,
        mut bytes: &[u8],
        mut on_message: impl FnMut(Header, &[u8]) -> ControlFlow<()>,
    ) -> Result<(), WireError> {
        if self.inflater.is_none() && self.pending.is_empty() {
            let Some(used) = dispatch(bytes, &mut on_message)? else {
                return Ok(());
            };
            self.pending.extend_from_slice(&bytes[used..]);
            return Ok(());
        }
        loop {
            let has_more = self.fill(&mut bytes)?;
            let Some(used) = dispatch(&self.pending, &mut on_message)? else {
                return Ok(());
            };
            self.pending.drain(..used);
            if !has_more {
                break;
            }
        }
        // Free the buffer, since most links are idle most of the time.
        if self.pending.is_empty() {
            self.pending = Vec::new();
        }
        Ok(())
    }

    /// Moves one chunk of `bytes` into the pending buffer. Returns whether more data may be available.
    fn fill(&mut self, bytes: &mut &[u8]) -> Result<bool, WireError> {
        let Some(inflater) = &mut self.inflater else {
            let (chunk, rest) = bytes.split_at(bytes.len().min(CHUNK_BYTES));
            self.pending.extend_from_slice(chunk);
            *bytes = rest;
            return Ok(!rest.is_empty());
        };
        let start = self.pending.len();
        let consumed = inflater.total_in();
        let produced = inflater.total_out();
        let capacity = (bytes.len() * 8).clamp(1_024, CHUNK_BYTES);
        self.pending.resize(start + capacity, 0);
        let status = inflater.decompress(bytes, &mut self.pending[start..], FlushDecompress::None);
        status.map_err(|_| WireError::Deflate)?;
        let consumed = (inflater.total_in() - consumed) as usize;
        let produced = (inflater.total_out() - produced) as usize;
        self.pending.truncate(start + produced);
        *bytes = &bytes[consumed..];
        match (consumed + produced, bytes.is_empty()) {
            (0, false) => Err(WireError::Deflate),
            _ => Ok(!bytes.is_empty() || produced == capacity),
        }
    }
}

/// Calls `on_message` for the complete messages in `bytes` and returns their total length, or `None` after a break.
#[inline]
fn dispatch(
    bytes: &[u8],
    on_message: &mut impl FnMut(Header, &[u8]) -> ControlFlow<()>,
) -> Result<Option<usize>, WireError> {
    let mut used = 0;
    while let Some((header, payload)) = split(&bytes[used..])? {
        used += HEADER_BYTES + payload.len();
        if on_message(header, payload).is_break() {
            return Ok(None);
        }
    }
    Ok(Some(used))
}

/// Writes one zlib stream.
#[derive(Debug)]
pub(crate) struct Deflater(Compress);

impl Deflater {
    pub fn new(level: Compression) -> Deflater {
        Deflater(Compress::new(level, true))
    }

    pub fn write(&mut self, mut bytes: &[u8], flush: FlushCompress, to: &mut Vec<u8>) {
        loop {
            // Limit the output space, since some backends first zero all spare capacity.
            let start = to.len();
            let capacity = bytes.len().min(4 << 10) + 256;
            to.resize(start + capacity, 0);
            let consumed = self.0.total_in();
            let produced = self.0.total_out();
            let status = self
                .0
                .compress(bytes, &mut to[start..], flush)
                .expect("compressing to an open stream cannot fail");
            let produced = (self.0.total_out() - produced) as usize;
            to.truncate(start + produced);
            bytes = &bytes[(self.0.total_in() - consumed) as usize..];
            let is_flushed =
                flush != FlushCompress::Finish && bytes.is_empty() && produced < capacity;
            if is_flushed || status == Status::StreamEnd {
                return;
            }
        }
    }
}
