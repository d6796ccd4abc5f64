use crate::{Problem, ProblemKind, Socket};
use bytes::{Bytes, BytesMut};
use holdfast_host::{BoxFuture, Host};
use http::{HeaderMap, header};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::sync::mpsc;

/// The maximum number of bytes drained from an unread request body.
const DRAIN_BYTES: usize = 16 << 20;
/// The timeout for draining a body.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// The maximum size of a response chunk. A client's progress is measured by the chunks it reads.
const CHUNK_BYTES: usize = 64 << 10;

/// A response body.
pub enum ReplyBody {
    /// The unsent part of an in-memory body; `None` once it is all sent.
    Full(Option<Bytes>),
    /// A stream of chunks that ends when the sender is dropped.
    Stream(mpsc::Receiver<Bytes>),
    /// A stream of chunks in which an error aborts the connection, so that the client can detect truncation.
    Fallible(mpsc::Receiver<Result<Bytes, BrokenOff>>),
    /// A gRPC response, including trailers.
    Grpc(tonic::body::Body),
    /// A wrapped body that ends early when the future completes.
    Until(Box<ReplyBody>, BoxFuture<'static, ()>),
    /// A bidirectional WebSocket in place of a body. Only valid for upgrade requests.
    Socket(Talk),
}

/// A WebSocket handler, which runs until either side disconnects.
pub type Talk = Box<dyn FnOnce(Socket) -> BoxFuture<'static, ()> + Send>;

/// The error for a response that cannot be completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the response was aborted")]
pub struct BrokenOff;

impl ReplyBody {
    /// Creates an in-memory body.
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        ReplyBody::Full((!bytes.is_empty()).then_some(bytes))
    }

    /// Makes the body end early when `end` completes. An in-memory body is unaffected.
    #[must_use]
    pub fn until(self, end: impl Future<Output = ()> + Send + 'static) -> ReplyBody {
        match self {
            ReplyBody::Full(_) => self,
            ReplyBody::Socket(talk) => {
                ReplyBody::Socket(Box::new(move |socket| talk(socket.until(Box::pin(end)))))
            }
            other => ReplyBody::Until(Box::new(other), Box::pin(end)),
        }
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = BrokenOff;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BrokenOff>>> {
        match &mut *self {
            ReplyBody::Full(left) => Poll::Ready(left.take().map(|mut bytes| {
                let chunk = bytes.split_to(bytes.len().min(CHUNK_BYTES));
                *left = (!bytes.is_empty()).then_some(bytes);
                Ok(Frame::data(chunk))
            })),
            ReplyBody::Stream(chunks) => chunks
                .poll_recv(cx)
                .map(|chunk| chunk.map(|bytes| Ok(Frame::data(bytes)))),
            ReplyBody::Fallible(chunks) => chunks
                .poll_recv(cx)
                .map(|chunk| chunk.map(|bytes| bytes.map(Frame::data))),
            ReplyBody::Grpc(body) => Pin::new(body).poll_frame(cx).map_err(|_| BrokenOff),
            ReplyBody::Until(body, end) => match end.as_mut().poll(cx) {
                Poll::Ready(()) => {
                    *self = ReplyBody::Full(None);
                    Poll::Ready(None)
                }
                Poll::Pending => Pin::new(&mut **body).poll_frame(cx),
            },
            ReplyBody::Socket(_) => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            ReplyBody::Full(left) => left.is_none(),
            ReplyBody::Grpc(body) => body.is_end_stream(),
            ReplyBody::Until(body, _) => body.is_end_stream(),
            ReplyBody::Socket(_) => true,
            ReplyBody::Stream(_) | ReplyBody::Fallible(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            ReplyBody::Full(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |b| b.len() as u64))
            }
            _ => SizeHint::default(),
        }
    }
}

/// A request's body.
pub struct Upload {
    body: Incoming,
    /// Whether the client sent `Expect: 100-continue` and is still waiting for the interim response.
    awaits_continue: bool,
    /// Whether reading the body timed out.
    is_late: bool,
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
        }
    }

    /// Reads the whole body: at most `limit` bytes, within `timeout`.
    pub async fn read(
        &mut self,
        host: &Host,
        limit: usize,
        timeout: Duration,
    ) -> Result<Bytes, Problem> {
        // Reject an excessive declared length before reading anything.
        if self.body.size_hint().lower() > limit as u64 {
            return Err(too_large(limit));
        }
        self.awaits_continue = false;
        match host
            .timeout(timeout, read_frames(&mut self.body, limit))
            .await
        {
            Ok(read) => read,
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
        let (mut all, mut since) = (Vec::new(), host.now());
        while let Some(chunk) = self
            .piece(
                host,
                limit as u64,
                timeout.saturating_sub(host.now().since(since)),
            )
            .await?
        {
            if (all.len() + chunk.len()) >> 20 > all.len() >> 20 {
                since = host.now();
            }
            all.extend_from_slice(&chunk);
            if all.len() > limit {
                return Err(too_large(limit));
            }
        }
        Ok(all.into())
    }

    /// Reads the next chunk within `timeout`; returns `None` at the end. `limit` applies only to the
    /// declared length: the caller must bound the total size.
    pub async fn piece(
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
    pub async fn drain(mut self, host: &Host) {
        if self.awaits_continue || self.is_late || self.body.is_end_stream() {
            return;
        }
        let drained = async {
            let mut left = DRAIN_BYTES;
            while let Some(Ok(frame)) = self.body.frame().await {
                let len = frame.data_ref().map_or(0, Bytes::len);
                match left.checked_sub(len) {
                    Some(rest) => left = rest,
                    None => return,
                }
            }
        };
        // A slower client still gets the response.
        let _ = host.timeout(DRAIN_TIME, drained).await;
    }
}

async fn read_frames(body: &mut Incoming, limit: usize) -> Result<Bytes, Problem> {
    let mut first = Bytes::new();
    let mut rest = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let frame = frame
            .map_err(|error| Problem::bad_request(format!("the body is malformed: {error}")))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        if first.len() + rest.len() + data.len() > limit {
            return Err(too_large(limit));
        }
        if first.is_empty() {
            first = data;
        } else {
            rest.extend_from_slice(&data);
        }
    }
    if rest.is_empty() {
        return Ok(first);
    }
    Ok([first, rest.freeze()].concat().into())
}

fn too_large(limit: usize) -> Problem {
    Problem::new(
        ProblemKind::TooLarge,
        format!("the body is larger than {limit} bytes"),
    )
    .with("limit", limit)
}
