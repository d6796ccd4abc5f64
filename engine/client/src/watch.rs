use super::{Call, Client, ClientError, Effect, Opened, Retries, key_set_query};
use crate::wire::{KeySet, WatchEvent, WatchLine};
use bytes::BytesMut;
use holdfast_api::{Problem, ProblemKind};
use holdfast_host::{BoxFuture, Host, Moment};
use http::Method;
use http_body_util::BodyExt;
use std::time::Duration;

/// Maximum size of a line, which holds the events of one revision.
const MAX_LINE_BYTES: usize = 64 << 20;
/// Minimum time to wait for a line, however long the watch went unpolled: data received in the meantime still has to be
/// read.
const MIN_READ_TIMEOUT: Duration = Duration::from_millis(100);

/// An item delivered by a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchItem {
    /// All changes that one revision made to the watched keys.
    Events {
        /// The revision, which is higher than that of every earlier item.
        revision: u64,
        /// The events, in the order in which they occurred.
        events: Vec<WatchEvent>,
    },
    /// All events up to this revision have been delivered.
    Progress {
        /// The revision.
        revision: u64,
    },
}

/// A watch that survives connection and node failures. It resumes on another node after the last delivered revision, so
/// no event is missed or duplicated.
pub struct Watch {
    client: Client,
    keys: KeySet,
    /// The first revision not yet delivered; `None` until a node has reported the start revision.
    next: Option<u64>,
    lines: Option<Lines>,
    /// The number of times a node has accepted the watch.
    connections: u64,
}

impl Watch {
    pub(super) fn new(client: Client, keys: KeySet, from: Option<u64>) -> Self {
        Watch {
            client,
            keys,
            next: from,
            lines: None,
            connections: 0,
        }
    }

    /// Returns the first revision not yet delivered, or `None` before the first node has responded.
    pub fn next_revision(&self) -> Option<u64> {
        self.next
    }

    /// Returns the number of times a node has accepted this watch. A value above one means that it was resumed.
    pub fn connections(&self) -> u64 {
        self.connections
    }

    /// Waits for the next item. Cancel safe: dropping the future loses no events, and a later call resumes.
    ///
    /// # Errors
    /// [`ProblemKind::Compacted`] if events are permanently lost; read the keys again. Otherwise the error from the
    /// last node tried, once the client's [`Retry`](super::Retry) policy is exhausted. The retry period starts at the
    /// first failure, so a watch may be idle for any time before that.
    #[expect(clippy::should_implement_trait, reason = "an iterator does not wait")]
    pub fn next(&mut self) -> BoxFuture<'_, Result<WatchItem, ClientError>> {
        Box::pin(async move {
            let client = self.client.clone();
            let mut retries = Retries::new(&client);
            loop {
                match self.read_next().await {
                    Ok(item) => return Ok(item),
                    Err(error) => {
                        self.lines = None;
                        retries.after(error).await?;
                    }
                }
            }
        })
    }

    async fn read_next(&mut self) -> Result<WatchItem, ClientError> {
        loop {
            if self.lines.is_none() {
                self.lines = Some(self.connect().await?);
                self.connections += 1;
            }
            // The connection stays in `self` while awaited, so that dropping this future keeps it open.
            let lines = self.lines.as_mut().expect("connected above");
            let client = &self.client;
            let idle = client.host().now().since(lines.received_at);
            let left = client.config().watch_silence.saturating_sub(idle);
            let line = client
                .host()
                .timeout(left.max(MIN_READ_TIMEOUT), lines.next(client.host()))
                .await
                .unwrap_or(Err(LineError::TimedOut))
                .map_err(|error| ClientError::Unknown(error.to_string()))?;
            match line {
                WatchLine::Created { from_revision, .. } => {
                    self.next.get_or_insert(from_revision);
                }
                WatchLine::Events { revision, events } => {
                    let is_new = self.next.is_none_or(|next| revision >= next);
                    if !is_new {
                        return Err(ClientError::Unknown(format!(
                            "the watch delivered revision {revision} twice"
                        )));
                    }
                    self.next = Some(revision + 1);
                    return Ok(WatchItem::Events { revision, events });
                }
                WatchLine::Progress { revision } => {
                    self.next = self.next.max(Some(revision + 1));
                    return Ok(WatchItem::Progress { revision });
                }
                WatchLine::Compacted { compact_revision } => {
                    let problem = Problem::new(
                        ProblemKind::Compacted,
                        "the requested events have been compacted",
                    )
                    .with("compact_revision", compact_revision);
                    return Err(ClientError::Rejected(problem));
                }
                WatchLine::Closing { detail } => return Err(ClientError::Unknown(detail)),
            }
        }
    }

    async fn connect(&self) -> Result<Lines, ClientError> {
        let mut target = format!("/v1/kv/watch?{}", key_set_query(&self.keys));
        if let Some(from) = self.next {
            target.push_str(&format!("&from_revision={from}"));
        }
        let call = Call::new(Method::GET, target, Effect::Read);
        Ok(Lines {
            opened: self.client.open(&call).await?,
            buffer: BytesMut::new(),
            searched: 0,
            received_at: self.client.host().now(),
        })
    }
}

/// The reason that the next line of a watch cannot be read.
#[derive(Debug, thiserror::Error)]
enum LineError {
    #[error("the watch timed out")]
    TimedOut,
    #[error("the watch ended")]
    Ended,
    #[error("the watch was interrupted: {0}")]
    Interrupted(hyper::Error),
    #[error("a watch line exceeds {MAX_LINE_BYTES} bytes")]
    TooLong,
    #[error("cannot decode a watch line: {0}")]
    Decode(serde_json::Error),
}

/// A response body that is read line by line.
struct Lines {
    opened: Opened,
    buffer: BytesMut,
    /// The length of the buffer prefix known to contain no newline.
    searched: usize,
    received_at: Moment,
}

impl Lines {
    async fn next(&mut self, host: &Host) -> Result<WatchLine, LineError> {
        loop {
            let mut rest = self.buffer[self.searched..].iter();
            if let Some(at) = rest.position(|b| *b == b'\n') {
                let line = self.buffer.split_to(self.searched + at + 1);
                self.searched = 0;
                return serde_json::from_slice(&line).map_err(LineError::Decode);
            }
            self.searched = self.buffer.len();
            let frame = self.opened.body.frame().await;
            self.received_at = host.now();
            let frame = frame
                .ok_or(LineError::Ended)?
                .map_err(LineError::Interrupted)?;
            if let Some(data) = frame.data_ref() {
                if self.buffer.len() + data.len() > MAX_LINE_BYTES {
                    return Err(LineError::TooLong);
                }
                self.buffer.extend_from_slice(data);
            }
        }
    }
}
