//! Response bodies.

use crate::server::socket::Socket;
use bytes::Bytes;
use holdfast_host::BoxFuture;
use hyper::body::{Body, Frame, SizeHint};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio::sync::mpsc;

/// The maximum size of a response chunk. A client's progress is measured by the chunks it reads.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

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
            ReplyBody::Socket(session) => {
                ReplyBody::Socket(Box::new(move |socket| session(socket.until(Box::pin(end)))))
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
