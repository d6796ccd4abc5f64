//! Reads a request body within its size limit, its timeout and the memory budget.

use crate::{
    budget::Reservation,
    protocol::problem::{Problem, ProblemKind},
};
use bytes::Bytes;
use holdfast_host::Host;
use http::{HeaderMap, header};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use std::{pin::pin, time::Duration};
use tokio::sync::OwnedSemaphorePermit;

/// The maximum number of bytes drained from an unread request body.
const DRAIN_BYTES: usize = 16 << 20;
/// The timeout for draining a body.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// The same limits for a request that its client should retry, and whose response must therefore arrive.
const RETRYABLE_DRAIN: (usize, Duration) = (1 << 30, Duration::from_secs(30));
/// The number of copies of a body that a request holds: as received, decoded, and in its command.
const BODY_COPIES: u64 = 3;
/// The size above which a paced write waits for its turn.
const PACED_BYTES: usize = 256 << 10;

/// A request's body.
pub struct Upload {
    body: Incoming,
    /// Whether the client sent `Expect: 100-continue` and is still waiting for the interim response.
    awaits_continue: bool,
    /// Whether reading the body timed out.
    is_late: bool,
    memory: Option<Reservation>,
    is_paced: bool,
    turn: Option<OwnedSemaphorePermit>,
}

impl Upload {
    /// Wraps the body of the request with `headers`.
    pub fn new(headers: &HeaderMap, body: Incoming) -> Self {
        let expects = headers.get(header::EXPECT);
        Upload {
            body,
            awaits_continue: expects
                .is_some_and(|e| e.as_bytes().eq_ignore_ascii_case(b"100-continue")),
            is_late: false,
            memory: None,
            is_paced: false,
            turn: None,
        }
    }

    /// Returns the request's memory reservation, from which a buffered body is taken.
    pub fn memory(&mut self, host: &Host) -> &Reservation {
        self.memory
            .get_or_insert_with(|| Reservation::new(host, ""))
    }

    pub(crate) fn set_memory(&mut self, memory: Reservation) {
        self.memory = Some(memory);
    }

    /// Makes a large request wait, once its body is read, until its service has finished the previous one.
    pub(crate) fn pace(&mut self) {
        self.is_paced = true;
    }

    async fn await_turn(&mut self, host: &Host, body: Bytes) -> Bytes {
        if self.is_paced && body.len() > PACED_BYTES {
            self.turn = Box::pin(self.memory(host).write_turn(host)).await;
        }
        body
    }

    /// Reserves the memory for `bytes` more of a buffered body.
    async fn reserve(&mut self, host: &Host, bytes: usize) -> Result<(), Problem> {
        self.memory(host)
            .grow(host, bytes as u64 * BODY_COPIES)
            .await
    }

    /// Checks the declared length before anything is read, reserves memory for it, and returns it.
    async fn begin(&mut self, host: &Host, limit: usize) -> Result<usize, Problem> {
        if self.announced() > limit as u64 {
            return Err(too_large(limit));
        }
        let announced = self.announced() as usize;
        self.reserve(host, announced).await?;
        self.awaits_continue = false;
        Ok(announced)
    }

    /// Appends a chunk to a body, of which `announced` bytes are already reserved.
    async fn append(
        &mut self,
        host: &Host,
        all: &mut Vec<u8>,
        chunk: &[u8],
        (announced, limit): (usize, usize),
    ) -> Result<(), Problem> {
        if all.len() + chunk.len() > limit {
            return Err(too_large(limit));
        }
        if announced == 0 {
            // Boxed, because the futures of all handlers would otherwise have room for it.
            Box::pin(self.reserve(host, chunk.len())).await?;
        }
        all.reserve_exact(announced.saturating_sub(all.len()));
        all.extend_from_slice(chunk);
        Ok(())
    }

    async fn read_frames(
        &mut self,
        host: &Host,
        announced: usize,
        limit: usize,
    ) -> Result<Bytes, Problem> {
        let mut all = Vec::new();
        // A body that arrives in one frame is not copied.
        let mut single_frame = None;
        while let Some(frame) = self.body.frame().await {
            let frame = frame
                .map_err(|error| Problem::bad_request(format!("the body is malformed: {error}")))?;
            let Ok(data) = frame.into_data() else {
                continue;
            };
            if data.len() == announced && announced > 0 {
                single_frame = Some(data);
            } else {
                self.append(host, &mut all, &data, (announced, limit))
                    .await?;
            }
        }
        Ok(single_frame.unwrap_or_else(|| all.into()))
    }

    /// Reads the whole body: at most `limit` bytes, within `timeout`.
    pub async fn read(
        &mut self,
        host: &Host,
        limit: usize,
        timeout: Duration,
    ) -> Result<Bytes, Problem> {
        let announced = self.begin(host, limit).await?;
        let memory = self.memory(host).clone();
        let read = memory
            .receive(pin!(host.timeout(
                timeout,
                pin!(self.read_frames(host, announced, limit))
            )))
            .await;
        match read {
            Ok(read) => Ok(self.await_turn(host, read?).await),
            Err(_) => {
                self.is_late = true;
                let seconds = timeout.as_secs_f64();
                let detail = format!("timed out reading the request body after {seconds} s");
                Err(Problem::new(ProblemKind::RequestTimeout, detail))
            }
        }
    }

    /// Returns the declared content length, or 0 if there is none.
    pub fn announced(&self) -> u64 {
        self.body.size_hint().lower()
    }

    /// Reads a whole body of declared length. `timeout` applies to each mebibyte.
    pub async fn read_long(
        &mut self,
        host: &Host,
        limit: usize,
        timeout: Duration,
    ) -> Result<Bytes, Problem> {
        let announced = self.begin(host, limit).await?;
        let mut all = Vec::new();
        let mut since = host.now();
        while let Some(chunk) = self
            .next_chunk(
                host,
                limit as u64,
                timeout.saturating_sub(host.now().since(since)),
            )
            .await?
        {
            if (all.len() + chunk.len()) >> 20 > all.len() >> 20 {
                since = host.now();
            }
            self.append(host, &mut all, &chunk, (announced, limit))
                .await?;
        }
        Ok(self.await_turn(host, all.into()).await)
    }

    /// Reads the next chunk within `timeout`; returns `None` at the end. `limit` applies only to the
    /// declared length: the caller must bound the total size.
    pub async fn next_chunk(
        &mut self,
        host: &Host,
        limit: u64,
        timeout: Duration,
    ) -> Result<Option<Bytes>, Problem> {
        if self.body.size_hint().lower() > limit {
            return Err(too_large(limit as usize));
        }
        self.awaits_continue = false;
        loop {
            let Ok(frame) = host.timeout(timeout, self.body.frame()).await else {
                self.is_late = true;
                let detail = "the request body is arriving too slowly";
                return Err(Problem::new(ProblemKind::RequestTimeout, detail));
            };
            match frame {
                None => return Ok(None),
                Some(Err(error)) => {
                    let detail = format!("the body is malformed: {error}");
                    return Err(Problem::bad_request(detail));
                }
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }

    /// Discards the rest of the body, within limits, before the response is sent. Closing a connection with incoming
    /// data resets it, and a client that is still sending would never see the error.
    pub async fn drain(self, host: &Host) {
        self.discard(host, (DRAIN_BYTES, DRAIN_TIME)).await;
    }

    /// Like [`drain`](Self::drain), before a response that tells the client to retry.
    pub(crate) async fn drain_for_retry(self, host: &Host) {
        self.discard(host, RETRYABLE_DRAIN).await;
    }

    async fn discard(mut self, host: &Host, (max_bytes, timeout): (usize, Duration)) {
        self.memory = None;
        self.turn = None;
        if self.awaits_continue || self.is_late || self.body.is_end_stream() {
            return;
        }
        let drained = async {
            let mut left = max_bytes;
            while let Some(Ok(frame)) = self.body.frame().await {
                let len = frame.data_ref().map_or(0, Bytes::len);
                match left.checked_sub(len) {
                    Some(rest) => left = rest,
                    None => return,
                }
            }
        };
        // A slower client still gets the response.
        let _ = host.timeout(timeout, Box::pin(drained)).await;
    }
}

fn too_large(limit: usize) -> Problem {
    Problem::new(
        ProblemKind::TooLarge,
        format!("the body is larger than {limit} bytes"),
    )
    .with("limit", limit)
}
