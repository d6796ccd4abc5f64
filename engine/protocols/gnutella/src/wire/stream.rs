//! The two directions of a link after its handshake: messages in a stream of bytes that may be compressed.

use super::{HEADER_BYTES, Header, WireError, split};
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};
use std::ops::ControlFlow;

/// The bytes that are inflated at a time. A reader holds at most one message and one such piece.
const PIECE_BYTES: usize = 16 << 10;

/// Cuts a stream into messages.
#[derive(Debug, Default)]
pub struct Reader {
    /// The beginning of a message.
    pending: Vec<u8>,
    inflater: Option<Box<Decompress>>,
}

impl Reader {
    /// A reader of a stream that is one zlib stream.
    pub fn inflating() -> Reader {
        Reader {
            pending: Vec::new(),
            inflater: Some(Box::new(Decompress::new(true))),
        }
    }

    /// Hands `each` the messages that these bytes complete. After a break or an error the reader is of no more use.
    ///
    /// # Errors
    /// The stream cannot be followed.
    #[inline]
    pub fn read(
        &mut self,
        mut bytes: &[u8],
        mut each: impl FnMut(Header, &[u8]) -> ControlFlow<()>,
    ) -> Result<(), WireError> {
        if self.inflater.is_none() && self.pending.is_empty() {
            let Some(used) = hand_out(bytes, &mut each)? else {
                return Ok(());
            };
            self.pending.extend_from_slice(&bytes[used..]);
            return Ok(());
        }
        loop {
            let has_more = self.fill(&mut bytes)?;
            let Some(used) = hand_out(&self.pending, &mut each)? else {
                return Ok(());
            };
            self.pending.drain(..used);
            if !has_more {
                break;
            }
        }
        // Most links are idle most of the time.
        if self.pending.is_empty() {
            self.pending = Vec::new();
        }
        Ok(())
    }

    /// Moves one piece of `bytes` to the pending ones. Returns true if more may come of them.
    fn fill(&mut self, bytes: &mut &[u8]) -> Result<bool, WireError> {
        let Some(inflater) = &mut self.inflater else {
            let (piece, rest) = bytes.split_at(bytes.len().min(PIECE_BYTES));
            self.pending.extend_from_slice(piece);
            *bytes = rest;
            return Ok(!rest.is_empty());
        };
        let (start, taken, given) = (
            self.pending.len(),
            inflater.total_in(),
            inflater.total_out(),
        );
        let room = (bytes.len() * 8).clamp(1_024, PIECE_BYTES);
        self.pending.resize(start + room, 0);
        let status = inflater.decompress(bytes, &mut self.pending[start..], FlushDecompress::None);
        status.map_err(|_| WireError::Deflate)?;
        let (taken, given) = (
            (inflater.total_in() - taken) as usize,
            (inflater.total_out() - given) as usize,
        );
        self.pending.truncate(start + given);
        *bytes = &bytes[taken..];
        match (taken + given, bytes.is_empty()) {
            (0, false) => Err(WireError::Deflate),
            _ => Ok(!bytes.is_empty() || given == room),
        }
    }
}

/// Returns the length of the whole messages in `bytes`, or `None` after a break.
#[inline]
fn hand_out(
    bytes: &[u8],
    each: &mut impl FnMut(Header, &[u8]) -> ControlFlow<()>,
) -> Result<Option<usize>, WireError> {
    let mut used = 0;
    while let Some((header, payload)) = split(&bytes[used..])? {
        used += HEADER_BYTES + payload.len();
        if each(header, payload).is_break() {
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
            // The room is bounded, since some backends fill all spare capacity with zeros first.
            let (start, room) = (to.len(), bytes.len().min(4 << 10) + 256);
            to.resize(start + room, 0);
            let (taken, given) = (self.0.total_in(), self.0.total_out());
            let status = self
                .0
                .compress(bytes, &mut to[start..], flush)
                .expect("a stream that is open takes any bytes");
            let given = (self.0.total_out() - given) as usize;
            to.truncate(start + given);
            bytes = &bytes[(self.0.total_in() - taken) as usize..];
            let is_flushed = flush != FlushCompress::Finish && bytes.is_empty() && given < room;
            if is_flushed || status == Status::StreamEnd {
                return;
            }
        }
    }
}
