//! The bodies of gRPC calls, as sequences of messages. Every service of the node uses them.

use crate::server::body::CHUNK_BYTES;
use bytes::Bytes;
use futures_util::Stream;
use holdfast_http::grpc::{Deframer, MEDIA_TYPE, Status};
use http::{HeaderMap, Response, header};
use hyper::body::{Body, Frame};
use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll, ready},
};

/// The reason why the next message of a request cannot be read. Each protocol words these in its own way.
#[derive(Debug)]
pub enum ReadError<E> {
    /// The prefix shows that the message is compressed or too large.
    Rejected(Status),
    /// The body ended inside a message.
    Truncated,
    /// The body failed.
    Body(E),
}

/// The encoded messages of a request.
pub struct Messages<B> {
    body: B,
    deframer: Deframer,
}

impl<B: Body<Data = Bytes> + Unpin> Messages<B> {
    /// Reads messages of at most `limit` bytes from `body`.
    pub fn new(body: B, limit: usize) -> Self {
        let deframer = Deframer::new(limit);
        Messages { body, deframer }
    }

    /// Polls for the next message. Returns `None` at the end of the client's stream.
    pub fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, ReadError<B::Error>>> {
        loop {
            if let Some(message) = self.deframer.message().map_err(ReadError::Rejected)? {
                return Poll::Ready(Ok(Some(message)));
            }
            match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
                Some(Ok(frame)) => self.deframer.push(frame.into_data().unwrap_or_default()),
                Some(Err(error)) => return Poll::Ready(Err(ReadError::Body(error))),
                None if self.deframer.is_empty() => return Poll::Ready(Ok(None)),
                None => return Poll::Ready(Err(ReadError::Truncated)),
            }
        }
    }
}

/// Builds a response from `chunks` of whole, framed messages. The first error ends it, and becomes its status. An error
/// instead of `chunks` is sent in the headers.
pub fn response<S>(chunks: Result<S, Status>) -> Response<tonic::body::Body>
where
    S: Stream<Item = Result<Bytes, Status>> + Send + Unpin + 'static,
{
    let mut response = Response::new(tonic::body::Body::empty());
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, MEDIA_TYPE);
    match chunks {
        Ok(chunks) => {
            *response.body_mut() = tonic::body::Body::new(ResponseBody {
                unsent: Bytes::new(),
                chunks: Some(chunks),
            });
        }
        Err(status) => Status::write(Err(&status), response.headers_mut()),
    }
    response
}

/// The messages of a response, followed by its status.
struct ResponseBody<S> {
    unsent: Bytes,
    /// `None` once the status has been sent.
    chunks: Option<S>,
}

impl<S: Stream<Item = Result<Bytes, Status>> + Unpin> Body for ResponseBody<S> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        while self.unsent.is_empty() {
            let Some(chunks) = &mut self.chunks else {
                return Poll::Ready(None);
            };
            match ready!(Pin::new(chunks).poll_next(cx)).transpose() {
                Ok(Some(chunk)) => self.unsent = chunk,
                end => {
                    let mut trailers = HeaderMap::new();
                    Status::write(end.as_ref().map(drop), &mut trailers);
                    self.chunks = None;
                    return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
                }
            }
        }

        let len = self.unsent.len().min(CHUNK_BYTES);
        Poll::Ready(Some(Ok(Frame::data(self.unsent.split_to(len)))))
    }

    fn is_end_stream(&self) -> bool {
        self.chunks.is_none()
    }
}
