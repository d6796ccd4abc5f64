//! Serves gRPC methods whose messages are prost types.

use super::framing::{Messages, ReadError, response};
use crate::server::body::CHUNK_BYTES;
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use holdfast_http::grpc::{self as wire, PREFIX_BYTES, put_prefix};
use http::Response;
use prost::Message;
use std::{
    future::poll_fn,
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::{Code, Status, body::Body};

/// The default maximum size of a client message.
const MESSAGE_BYTES: usize = 4 << 20;

/// A call whose request has not been read yet.
pub struct Call {
    body: Body,
    limit: usize,
}

impl Call {
    /// Wraps the body of a request.
    pub fn new(body: Body) -> Call {
        let limit = MESSAGE_BYTES;
        Call { body, limit }
    }

    /// Sets the maximum size of a client message.
    #[must_use]
    pub fn with_limit(self, limit: usize) -> Call {
        Call { limit, ..self }
    }

    /// Serves a method with one request and one response.
    pub async fn unary<Q, A, W>(self, handler: impl FnOnce(Q) -> W) -> Response<Body>
    where
        Q: Message + Default,
        A: Message,
        W: Future<Output = Result<A, Status>>,
    {
        let reply = async { handler(decode(self.only_message().await?)?).await };
        respond_once(reply.await.map(|reply| {
            let mut frame = Vec::new();
            encode(&reply, &mut frame);
            frame
        }))
    }

    /// Serves a method with one request and a stream of responses.
    pub async fn stream<Q, A, S, W>(self, handler: impl FnOnce(Q) -> W) -> Response<Body>
    where
        Q: Message + Default,
        A: Message,
        S: Stream<Item = Result<A, Status>> + Send + 'static,
        W: Future<Output = Result<S, Status>>,
    {
        let replies = async { handler(decode(self.only_message().await?)?).await };
        respond_with_stream(replies.await)
    }

    /// Serves a method with a stream in each direction.
    pub fn duplex<Q, A, S>(self, handler: impl FnOnce(Requests<Q>) -> S) -> Response<Body>
    where
        A: Message,
        S: Stream<Item = Result<A, Status>> + Send + 'static,
    {
        respond_with_stream(Ok(handler(Requests {
            messages: Some(Messages::new(self.body, self.limit)),
            decoded: PhantomData,
        })))
    }

    /// Waits for the end of the request too, because responding earlier would reset the call.
    async fn only_message(self) -> Result<Bytes, Status> {
        let mut messages = Messages::new(self.body, self.limit);
        let first = poll_fn(|cx| messages.poll_next(cx)).await?;
        let second = poll_fn(|cx| messages.poll_next(cx)).await?;
        first
            .filter(|_| second.is_none())
            .ok_or_else(|| Status::internal("this method expects exactly one message"))
    }
}

/// The decoded messages of a client's stream. It ends after the first error.
pub struct Requests<Q> {
    messages: Option<Messages<Body>>,
    decoded: PhantomData<fn() -> Q>,
}

impl<Q: Message + Default> Stream for Requests<Q> {
    type Item = Result<Q, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(messages) = &mut self.messages else {
            return Poll::Ready(None);
        };
        let next = match ready!(messages.poll_next(cx)) {
            Err(ReadError::Body(status)) if status.code() == Code::Cancelled => None,
            next => next.transpose().map(|message| decode(message?)),
        };
        if !matches!(next, Some(Ok(_))) {
            self.messages = None;
        }
        Poll::Ready(next)
    }
}

impl From<ReadError<Status>> for Status {
    fn from(error: ReadError<Status>) -> Status {
        match error {
            // A client retries `RESOURCE_EXHAUSTED`, which these services return when the node is short of memory.
            ReadError::Rejected(status) if status.code == wire::Status::RESOURCE_EXHAUSTED => {
                Status::out_of_range(status.message)
            }
            ReadError::Rejected(status) => {
                Status::new(Code::from_i32(status.code.into()), status.message)
            }
            ReadError::Truncated => Status::internal("the request ends inside a message"),
            ReadError::Body(status) => status,
        }
    }
}

fn decode<Q: Message + Default>(message: Bytes) -> Result<Q, Status> {
    Q::decode(message).map_err(|error| Status::internal(error.to_string()))
}

fn encode(message: &impl Message, frames: &mut Vec<u8>) {
    let len = message.encoded_len();
    frames.reserve(PREFIX_BYTES + len);
    put_prefix(len, frames);
    message.encode(frames).expect("a vector grows as needed");
}

fn to_wire(status: Status) -> wire::Status {
    wire::Status::new(status.code() as u16, status.message())
}

fn respond_once(frame: Result<Vec<u8>, Status>) -> Response<Body> {
    let chunks = frame.map(|frame| stream::iter([Ok(frame.into())]));
    response(chunks.map_err(to_wire))
}

fn respond_with_stream<A: Message>(
    replies: Result<impl Stream<Item = Result<A, Status>> + Send + 'static, Status>,
) -> Response<Body> {
    let chunks = replies.map(|replies| {
        let mut replies = Box::pin(replies.fuse());
        let mut failure = None;
        // Messages that are ready together share a chunk, so that a long list does not cost a write for each.
        stream::poll_fn(move |cx| {
            let mut chunk = Vec::new();
            while failure.is_none() && chunk.len() < CHUNK_BYTES {
                match replies.as_mut().poll_next(cx) {
                    Poll::Ready(Some(Ok(reply))) => encode(&reply, &mut chunk),
                    Poll::Ready(Some(Err(status))) => failure = Some(to_wire(status)),
                    Poll::Pending if chunk.is_empty() => return Poll::Pending,
                    Poll::Pending | Poll::Ready(None) => break,
                }
            }
            Poll::Ready(if chunk.is_empty() {
                failure.take().map(Err)
            } else {
                Some(Ok(chunk.into()))
            })
        })
        .boxed()
    });
    response(chunks.map_err(to_wire))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::{BodyExt, Full};

    fn call(body: Vec<u8>) -> Call {
        Call::new(Body::new(Full::new(Bytes::from(body)))).with_limit(20)
    }

    fn frames(texts: &[&str]) -> Vec<u8> {
        let mut frames = Vec::new();
        for text in texts {
            encode(&(*text).to_owned(), &mut frames);
        }
        frames
    }

    /// Returns the framed messages and the status code.
    async fn read(response: Response<Body>) -> (Vec<u8>, Code) {
        let (head, body) = response.into_parts();
        let body = body.collect().await.expect("errors are in the trailers");
        let end = body.trailers().unwrap_or(&head.headers);
        let code = Status::from_header_map(end).expect("a status").code();
        (body.to_bytes().into(), code)
    }

    #[tokio::test]
    async fn unary_call_takes_exactly_one_valid_message() {
        let echo = |body| call(body).unary(|text: String| async { Ok(text) });
        let one = frames(&["one"]);
        assert_eq!(read(echo(one.clone()).await).await, (one.clone(), Code::Ok));

        for (body, code) in [
            (frames(&[]), Code::Internal),
            (frames(&["one", "two"]), Code::Internal),
            (one[..one.len() - 1].to_vec(), Code::Internal),
            (wire::framed(b"\xff").into(), Code::Internal),
            (frames(&["longer than the limit"]), Code::OutOfRange),
            ([&[1], &one[1..]].concat(), Code::Unimplemented),
        ] {
            assert_eq!(read(echo(body).await).await, (Vec::new(), code));
        }
    }

    #[tokio::test]
    async fn stream_delivers_the_messages_before_its_error() {
        let echo = |body| call(body).duplex(|requests: Requests<String>| requests);
        let valid = frames(&["one", "", "two"]);
        assert_eq!(read(echo(valid.clone())).await, (valid.clone(), Code::Ok));

        let invalid = frames(&["one", "", "two", "longer than the limit", "three"]);
        assert_eq!(read(echo(invalid)).await, (valid, Code::OutOfRange));
    }
}
