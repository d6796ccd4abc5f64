//! Reading response bodies within size limits.

use crate::{
    CodingError, Decoder, FetchError, Head, Limits, Stage, Transferred,
    error::{self, Context},
};
use bytes::Bytes;
use holdfast_host::Host;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use std::{ops::ControlFlow, time::Duration};

/// Maximum number of bytes drained from an unwanted body so that the connection can be reused.
const DRAIN_BYTES: u64 = 64 * 1024;
/// Timeout for draining an unwanted body.
const DRAIN_TIME: Duration = Duration::from_millis(250);
/// Decoded size that is allowed regardless of the compression ratio, so that small repetitive bodies are not treated as
/// decompression bombs.
const FREE_DECODED_BYTES: u64 = 1 << 20;

/// The policy for how much of a body to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyPolicy {
    /// Discards the body without checking its content codings.
    Discard,
    /// Reads and decodes the whole body. A body larger than `max` bytes is an error.
    Collect {
        /// Maximum size in bytes.
        max: u64,
    },
    /// Reads only the first `max` decoded bytes. The response to a longer body is marked as truncated.
    Prefix {
        /// Maximum size in bytes.
        max: u64,
    },
}

/// The result of reading a body.
pub(crate) struct ReadBody {
    pub bytes: Bytes,
    pub is_truncated: bool,
    pub transferred: Transferred,
    /// Whether the body was read to its end, so that the connection can be reused.
    pub is_at_end: bool,
}

/// A body reader with the client's limits and clock.
pub(crate) struct Reader<'a> {
    pub host: &'a Host,
    pub limits: &'a Limits,
    /// Timeout for each chunk.
    pub timeout: Duration,
}

impl Reader<'_> {
    /// Reads as much of `body` as the policy requires.
    pub async fn read(
        &self,
        head: &Head,
        mut body: Incoming,
        policy: BodyPolicy,
    ) -> Result<ReadBody, FetchError> {
        let (max, is_prefix) = match policy {
            BodyPolicy::Discard => return Ok(self.discard(body).await),
            BodyPolicy::Collect { max } => (max, false),
            BodyPolicy::Prefix { max } => (max, true),
        };
        let too_large = FetchError::BodyTooLarge {
            limit: self.limits.max_encoded,
        };
        // Reject a body whose declared length is too large before reading any of it.
        if !is_prefix && body.size_hint().lower() > self.limits.max_encoded {
            return Err(too_large);
        }
        let mut decoder = Decoder::for_headers(&head.headers)?;
        let mut output = Output {
            bytes: Vec::new(),
            max: max.min(self.limits.max_decoded),
            max_ratio: self.limits.max_ratio,
            transferred: Transferred::default(),
            stopped: None,
        };
        while let Some(chunk) = self.next(&mut body).await? {
            output.transferred.encoded += chunk.len() as u64;
            if output.transferred.encoded > self.limits.max_encoded {
                return if is_prefix {
                    Ok(output.finish(true, false))
                } else {
                    Err(too_large)
                };
            }
            let pushed = decoder.push(&chunk, &mut |chunk| output.take(chunk));
            // A corrupt chunk fails the whole body, including the data that is already decoded.
            if pushed?.is_continue() {
                continue;
            }
            if matches!(output.stopped, Some(Stopped::Bomb)) {
                return Err(FetchError::Bomb {
                    encoded: output.transferred.encoded,
                    ratio: self.limits.max_ratio,
                });
            }
            if !is_prefix {
                return Err(FetchError::DecodedTooLarge { limit: output.max });
            }
            let is_at_end = self.drain(&mut body).await;
            return Ok(output.finish(true, is_at_end));
        }
        decoder.finish()?;
        Ok(output.finish(false, true))
    }

    async fn discard(&self, mut body: Incoming) -> ReadBody {
        let is_truncated = !body.is_end_stream();
        let is_at_end = self.drain(&mut body).await;
        ReadBody {
            bytes: Bytes::new(),
            is_truncated,
            transferred: Transferred::default(),
            is_at_end,
        }
    }

    /// Drains the rest of the body if it is small and arrives quickly. Returns whether the end was reached.
    async fn drain(&self, body: &mut Incoming) -> bool {
        if body.is_end_stream() {
            return true;
        }
        if body.size_hint().lower() > DRAIN_BYTES {
            return false;
        }
        let drained = async {
            let mut left = DRAIN_BYTES;
            while let Some(frame) = body.frame().await {
                let Ok(frame) = frame else { return false };
                let len = frame.data_ref().map_or(0, Bytes::len) as u64;
                match left.checked_sub(len) {
                    Some(rest) => left = rest,
                    None => return false,
                }
            }
            true
        };
        let timeout = DRAIN_TIME.min(self.timeout);
        self.host.timeout(timeout, drained).await.unwrap_or(false)
    }

    /// Returns the next chunk of data, or `None` at the end. Trailers are skipped.
    async fn next(&self, body: &mut Incoming) -> Result<Option<Bytes>, FetchError> {
        let context = Context {
            stage: Stage::Body,
            timeout: self.timeout,
            max_head_bytes: self.limits.max_head_bytes,
            max_head_fields: self.limits.max_head_fields,
        };
        let read = async {
            loop {
                match body.frame().await {
                    None => return Ok(None),
                    Some(Err(error)) => return Err(error::from_hyper(&error, context)),
                    Some(Ok(frame)) => match frame.into_data() {
                        Ok(data) if data.is_empty() => {}
                        Ok(data) => return Ok(Some(data)),
                        Err(_trailers) => {}
                    },
                }
            }
        };
        let late = FetchError::Timeout {
            stage: Stage::Body,
            after: self.timeout,
        };
        self.host
            .timeout(self.timeout, read)
            .await
            .unwrap_or(Err(late))
    }
}

/// The reason the output stopped accepting data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stopped {
    Full,
    Bomb,
}

struct Output {
    bytes: Vec<u8>,
    max: u64,
    max_ratio: u64,
    transferred: Transferred,
    stopped: Option<Stopped>,
}

impl Output {
    fn take(&mut self, chunk: &[u8]) -> ControlFlow<()> {
        let decoded = self.transferred.decoded + chunk.len() as u64;
        self.transferred.decoded = decoded;
        let allowed = self.transferred.encoded.saturating_mul(self.max_ratio);
        if decoded > allowed.max(FREE_DECODED_BYTES) {
            self.stopped = Some(Stopped::Bomb);
            return ControlFlow::Break(());
        }
        let remaining = self.max - self.bytes.len() as u64;
        if chunk.len() as u64 > remaining {
            self.bytes.extend_from_slice(&chunk[..remaining as usize]);
            self.stopped = Some(Stopped::Full);
            return ControlFlow::Break(());
        }
        self.bytes.extend_from_slice(chunk);
        ControlFlow::Continue(())
    }

    fn finish(self, is_truncated: bool, is_at_end: bool) -> ReadBody {
        ReadBody {
            bytes: self.bytes.into(),
            is_truncated,
            transferred: self.transferred,
            is_at_end,
        }
    }
}

impl From<CodingError> for FetchError {
    fn from(error: CodingError) -> Self {
        match error {
            CodingError::Unknown(coding) => FetchError::UnknownCoding { coding },
            CodingError::Invalid { coding, detail } => FetchError::BadCoding { coding, detail },
        }
    }
}
