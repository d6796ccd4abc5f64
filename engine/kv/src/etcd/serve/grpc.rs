//! The gRPC transport.

use super::{Etcd, Reply};
use bytes::Bytes;
use holdfast_api::{
    ClientName, Handler, ReplyBody,
    grpc::{GrpcServices, Messages, MeteredBody, ReadError, response, timeout},
};
use holdfast_etcd::{Code, Error, Method};
use holdfast_host::BoxFuture;
use holdfast_http::grpc::{PREFIX_BYTES, Status};
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use std::{
    collections::VecDeque,
    future::poll_fn,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
};
use tokio_stream::Stream;

/// The margin by which a message may exceed `etcd.request_bytes` before gRPC itself rejects it, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// The number of copies of a message that a call holds: as received, decoded, in its command, and in the log entry.
const MEMORY_FACTOR: u64 = 4;

/// The request messages of one call.
pub(super) enum Requests {
    Coming(Messages<MeteredBody>, Etcd),
    Read(VecDeque<Bytes>),
}

impl Requests {
    /// Polls for the next message. Returns `None` at the end of the client's stream.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Error>> {
        let (messages, etcd) = match self {
            Requests::Read(all) => return Poll::Ready(Ok(all.pop_front())),
            Requests::Coming(messages, etcd) => (messages, etcd),
        };
        let next = ready!(messages.poll_next(cx)).map_err(to_error)?;
        if let Some(message) = &next {
            let len = (PREFIX_BYTES + message.len()) as u64;
            etcd.calls.received_bytes.fetch_add(len, Ordering::Relaxed);
        }
        Poll::Ready(Ok(next))
    }

    /// Returns the next message. Cancellation safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        poll_fn(|cx| self.poll_next(cx)).await
    }

    /// Returns the next message if it has already arrived.
    pub async fn waiting(&mut self) -> Result<Option<Bytes>, Error> {
        poll_fn(|cx| match self.poll_next(cx) {
            Poll::Pending => Poll::Ready(Ok(None)),
            ready => ready,
        })
        .await
    }

    /// Returns the single request of a call without client streaming. Waits for the end of the stream, since responding
    /// earlier would reset the call.
    pub async fn only(&mut self) -> Result<Bytes, Error> {
        match (self.next().await?, self.next().await?) {
            (Some(message), None) => Ok(message),
            _ => Err(Error::new(
                Code::Internal,
                "this method expects exactly one message",
            )),
        }
    }
}

/// Words a failure as etcd does.
fn to_error(error: ReadError<tonic::Status>) -> Error {
    match error {
        ReadError::Rejected(status) => Error::new(Code::of(status.code), status.message),
        ReadError::Truncated => Error::new(Code::Internal, "unexpected EOF"),
        ReadError::Body(status) if status.code() == tonic::Code::ResourceExhausted => {
            Error::TOO_MANY_REQUESTS
        }
        ReadError::Body(_) => Error::new(Code::Cancelled, "context canceled"),
    }
}

fn to_status(error: Error) -> Status {
    Status::new(error.code as u16, error.text)
}

/// The chunks of a reply, which count as sent when they are taken.
struct Chunks {
    reply: Reply,
    etcd: Etcd,
}

impl Stream for Chunks {
    type Item = Result<Bytes, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = match &mut self.reply {
            Reply::One(all) => (!all.is_empty()).then(|| Ok(std::mem::take(all))),
            Reply::Many(chunks) => ready!(chunks.poll_recv(cx)),
        };
        if let Some(Ok(chunk)) = &next {
            let sent = &self.etcd.calls.sent_bytes;
            sent.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        }
        Poll::Ready(next.map(|chunk| chunk.map_err(to_status)))
    }
}

impl Etcd {
    /// Adds etcd's services to those of a node.
    pub fn add_to(&self, services: GrpcServices) -> GrpcServices {
        let add =
            |all: GrpcServices, name: &&'static str| all.with_handler(name, Arc::new(self.clone()));
        Method::SERVICES.iter().fold(services, add)
    }

    /// Authenticates the client and handles the call. Counts it, and audits it if it requests a change.
    pub(super) async fn call(
        &self,
        method: Method,
        (headers, remote): (&HeaderMap, SocketAddr),
        name: Option<&ClientName>,
        requests: Requests,
    ) -> Result<Reply, Error> {
        let mut witness = self.witness(method, remote);
        let result = match self.identify(method, headers, name).await {
            Ok(caller) => {
                witness.knows(&caller);
                let has_unknown_name = caller.has_unknown_name;
                let result = if witness.is_administrative() {
                    Box::pin(witness.administer(caller, requests)).await
                } else {
                    self.dispatch(method, caller, requests).await
                };
                match result {
                    Err(error) if has_unknown_name && error == Error::USER_EMPTY => {
                        Err(Error::PERMISSION_DENIED)
                    }
                    result => result,
                }
            }
            Err(error) => Err(error),
        };
        witness.ends(result.as_ref().err());
        result
    }

    async fn take(&self, request: Request<Incoming>, remote: SocketAddr) -> Result<Reply, Error> {
        let (head, body) = request.into_parts();
        let Some(method) = Method::of_path(head.uri.path()) else {
            let text = format!("unknown method {}", head.uri.path());
            return Err(Error::new(Code::Unimplemented, text));
        };
        let limit = self.parts.config.request_bytes as usize + OVERHEAD_BYTES;
        let body = MeteredBody::new(&self.host, "kv", MEMORY_FACTOR, body);
        let call = self.call(
            method,
            (&head.headers, remote),
            head.extensions.get(),
            Requests::Coming(Messages::new(body, limit), self.clone()),
        );
        let call = std::pin::pin!(call);
        match timeout(&head.headers) {
            None => call.await,
            Some(time) => self.host.timeout(time, call).await.unwrap_or_else(|_| {
                Err(Error::new(
                    Code::DeadlineExceeded,
                    "context deadline exceeded",
                ))
            }),
        }
    }
}

impl Handler for Etcd {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let chunks = self.take(request, remote).await.map(|reply| Chunks {
                reply,
                etcd: self.clone(),
            });
            response(chunks.map_err(to_status)).map(ReplyBody::Grpc)
        })
    }
}
