//! Message framing.

use bytes::{Buf, Bytes, BytesMut};
use holdfast_api::Acceptor;
use holdfast_host::Stream;
use holdfast_sql::{Error, ErrorKind, Result};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The maximum size of a message.
const MAX_BYTES: usize = 64 << 20;
/// The maximum size of a message before authentication.
const MAX_FIRST_BYTES: usize = 10_000;
/// The I/O chunk size, which also limits read-ahead while a statement runs.
const CHUNK_BYTES: usize = 64 << 10;

pub(super) struct Wire {
    stream: Stream,
    input: BytesMut,
    /// The output buffer.
    pub out: Vec<u8>,
}

/// Writes a NUL-terminated string.
pub(super) fn text(text: &str, out: &mut Vec<u8>) {
    out.extend(text.bytes().filter(|byte| *byte != 0).chain([0]));
}

/// Writes a message.
pub(super) fn message(kind: u8, out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    out.extend([kind, 0, 0, 0, 0]);
    let start = out.len() - 4;
    body(out);
    let length = (out.len() - start) as u32;
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

impl Wire {
    pub fn new(stream: Stream) -> Wire {
        Wire {
            stream,
            input: BytesMut::new(),
            out: Vec::new(),
        }
    }

    /// Upgrades to TLS. Bytes received before the handshake are discarded, since an attacker could have injected them.
    pub async fn secured(mut self, acceptor: &dyn Acceptor) -> io::Result<Wire> {
        self.out.push(b'S');
        self.flush().await?;
        Ok(Wire::new(acceptor.accept(self.stream).await?))
    }

    pub fn send(&mut self, kind: u8, body: impl FnOnce(&mut Vec<u8>)) {
        message(kind, &mut self.out, body);
    }

    /// Sends an error (`E`) or a notice (`N`).
    pub fn send_diagnostic(&mut self, kind: u8, severity: &str, code: &str, words: &str) {
        self.send(kind, |out| {
            for (field, value) in [
                (b'S', severity),
                (b'V', severity),
                (b'C', code),
                (b'M', words),
            ] {
                out.push(field);
                text(value, out);
            }
            out.push(0);
        });
    }

    /// Sends a fatal error, which ends the connection.
    pub async fn fatal(&mut self, code: &str, words: &str) -> io::Result<()> {
        self.send_diagnostic(b'E', "FATAL", code, words);
        self.flush().await
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        // No timeout, since a client may legitimately pause between rows.
        self.stream
            .write_all(&std::mem::take(&mut self.out))
            .await?;
        self.stream.flush().await
    }

    /// Flushes the output buffer if it is large.
    pub async fn drain(&mut self) -> io::Result<()> {
        if self.out.len() >= CHUNK_BYTES {
            self.flush().await
        } else {
            Ok(())
        }
    }

    async fn read_more(&mut self) -> io::Result<()> {
        self.input.reserve(CHUNK_BYTES / 8);
        match self.stream.read_buf(&mut self.input).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    async fn fill(&mut self, length: usize) -> io::Result<()> {
        while self.input.len() < length {
            if !self.out.is_empty() {
                self.flush().await?;
            }
            self.read_more().await?;
        }
        Ok(())
    }

    /// Completes when the client disconnects.
    pub async fn closed(&mut self) {
        while self.input.len() < CHUNK_BYTES {
            if self.read_more().await.is_err() {
                return;
            }
        }
        std::future::pending().await
    }

    /// Returns the type of the next message, if it has arrived.
    pub fn next_kind(&self) -> Option<u8> {
        self.input.first().copied()
    }

    async fn body(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        self.fill(4).await?;
        let Some(length) = (self.input.get_u32() as usize)
            .checked_sub(4)
            .filter(|length| *length <= max_bytes)
        else {
            self.fatal(
                "08P01",
                &format!(
                    "invalid message length: not the PostgreSQL protocol, or the message exceeds {max_bytes} bytes"
                ),
            )
            .await?;
            return Err(io::ErrorKind::InvalidData.into());
        };
        self.fill(length).await?;
        Ok(self.input.split_to(length).freeze())
    }

    /// Reads a startup message, which has no type byte.
    pub async fn first_message(&mut self) -> io::Result<Bytes> {
        self.body(MAX_FIRST_BYTES).await
    }

    async fn message_within(&mut self, max_bytes: usize) -> io::Result<(u8, Bytes)> {
        self.fill(1).await?;
        Ok((self.input.get_u8(), self.body(max_bytes).await?))
    }

    pub async fn short_message(&mut self) -> io::Result<(u8, Bytes)> {
        self.message_within(MAX_FIRST_BYTES).await
    }

    pub async fn message(&mut self) -> io::Result<(u8, Bytes)> {
        self.message_within(MAX_BYTES).await
    }
}

/// A cursor over the unread part of a message body.
pub(super) struct Fields<'a>(pub &'a [u8]);

fn malformed() -> Error {
    ErrorKind::Invalid.because("malformed client message")
}

impl<'a> Fields<'a> {
    pub fn bytes(&mut self, length: usize) -> Result<&'a [u8]> {
        self.0.split_off(..length).ok_or_else(malformed)
    }

    pub fn int(&mut self) -> Result<i32> {
        Ok(self.bytes(4)?.get_i32())
    }

    pub fn short(&mut self) -> Result<u16> {
        Ok(self.bytes(2)?.get_u16())
    }

    pub fn text(&mut self) -> Result<&'a str> {
        let length = self
            .0
            .iter()
            .position(|byte| *byte == 0)
            .ok_or_else(malformed)?;
        utf8(&self.bytes(length + 1)?[..length])
    }

    /// Reads a count, followed by that many items.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        (0..self.short()?).map(|_| item(self)).collect()
    }
}

pub(super) fn utf8(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes)
        .map_err(|_| ErrorKind::Value.because("invalid UTF-8; no other encoding is supported"))
}
