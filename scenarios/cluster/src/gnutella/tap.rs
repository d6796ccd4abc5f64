//! Reads one direction of a connection as its receiver would.

use holdfast_gnutella::{
    handshake::Head,
    wire::{Header, Reader},
};
use std::ops::ControlFlow;

pub(crate) type Message = (Header, Vec<u8>);

#[derive(Debug)]
pub(crate) struct Tap {
    /// The number of handshake parts still expected.
    heads: u8,
    pending: Vec<u8>,
    /// `None` until the handshake completes, and after a malformed message.
    reader: Option<Reader>,
    pub is_compressed: bool,
}

impl Tap {
    /// Creates a tap that expects `heads` handshake parts: two from the initiator, or one from the other side.
    pub fn after_heads(heads: u8) -> Tap {
        Tap {
            heads,
            pending: Vec::new(),
            reader: None,
            is_compressed: false,
        }
    }

    /// Adds the messages that these bytes complete to `messages`.
    ///
    /// # Errors
    /// Fails if the bytes violate the protocol.
    pub fn read(&mut self, bytes: &[u8], messages: &mut Vec<Message>) -> Result<(), String> {
        self.pending.extend_from_slice(bytes);
        while self.heads > 0 {
            let Some((head, length)) =
                Head::parse(&self.pending).map_err(|error| error.to_string())?
            else {
                return Ok(());
            };
            self.pending.drain(..length);
            self.heads -= 1;
            self.is_compressed = head.lists("Content-Encoding", "deflate");
            let reader = || {
                if self.is_compressed {
                    Reader::inflating()
                } else {
                    Reader::default()
                }
            };
            self.reader = (self.heads == 0).then(reader);
        }
        let bytes = std::mem::take(&mut self.pending);
        if let Some(mut reader) = self.reader.take() {
            let keep = |header, payload: &[u8]| {
                messages.push((header, payload.to_vec()));
                ControlFlow::Continue(())
            };
            reader
                .read(&bytes, keep)
                .map_err(|error| error.to_string())?;
            self.reader = Some(reader);
        }
        Ok(())
    }
}
