//! The gRPC transport.

use super::{Etcd, Reply};
use bytes::Bytes;
use holdfast_api::{
    ClientName, Handler, ReplyBody,
    grpc::{GrpcServices, MeteredBody, timeout},
};
use holdfast_etcd::{Code, Error, Method};
use holdfast_host::BoxFuture;
use holdfast_http::grpc::{Deframer, MEDIA_TYPE, Status};
use http::{HeaderMap, Request, Response, header};
use hyper::body::{Body, Frame, Incoming};
use std::{
    collections::VecDeque,
    convert::Infallible,
    future::poll_fn,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
};

/// The margin by which a message may exceed `etcd.request_bytes` before gRPC itself rejects it, as in etcd.
const OVERHEAD_BYTES: usize = 512 << 10;
/// The maximum bytes of a response written at once. The client's pace is measured by how fast it consumes these chunks.
const CHUNK_BYTES: usize = 64 << 10;
/// The number of copies of a message that a call holds: as received, decoded, in its command, and in the log entry.
const MEMORY_FACTOR: u64 = 4;

/// The request messages of one call.
pub(super) enum Requests {
    Coming(MeteredBody, Deframer, Etcd),
    Read(VecDeque<Bytes>),
}

impl Requests {
    /// Polls for the next message. Returns `None` at the end of the client's stream.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Error>> {
        let (body, messages, etcd) = match self {
            Requests::Read(all) => return Poll::Ready(Ok(all.pop_front())),
            Requests::Coming(body, messages, etcd) => (body, messages, etcd),
        };
        loop {
            let to_error = |status: Status| Error::new(Code::of(status.code), status.message);
            if let Some(message) = messages.message().map_err(to_error)? {
                return Poll::Ready(Ok(Some(message)));
            }
            match ready!(Pin::new(&mut *body).poll_frame(cx)) {
                Some(Ok(frame)) => {
                    let data = frame.into_data().unwrap_or_default();
                    let received = &etcd.calls.received_bytes;
                    received.fetch_add(data.len() as u64, Ordering::Relaxed);
                    messages.push(data);
                }
                None if messages.is_empty() => return Poll::Ready(Ok(None)),
                None => return Poll::Ready(Err(Error::new(Code::Internal, "unexpected EOF"))),
                Some(Err(status)) if status.code() == tonic::Code::ResourceExhausted => {
                    return Poll::Ready(Err(Error::TOO_MANY_REQUESTS));
                }
                Some(Err(_)) => {
                    return Poll::Ready(Err(Error::new(Code::Cancelled, "context canceled")));
                }
            }
        }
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

fn write_end(end: Result<(), Error>, trailers: &mut HeaderMap) {
    let end = end.map_err(|error| Status::new(error.code as u16, error.text));
    Status::write(end.as_ref().copied(), trailers);
}

/// A response body: the messages, followed by the status.
struct ResponseBody {
    left: Bytes,
    rest: Option<Reply>,
    etcd: Etcd,
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        while self.left.is_empty() {
            let next = match &mut self.rest {
                None => return Poll::Ready(None),
                Some(Reply::One(all)) => (!all.is_empty()).then(|| Ok(std::mem::take(all))),
                Some(Reply::Many(chunks)) => ready!(chunks.poll_recv(cx)),
            };
            match next.transpose() {
                Ok(Some(chunk)) => self.left = chunk,
                end => {
                    let mut trailers = HeaderMap::new();
                    write_end(end.map(drop), &mut trailers);
                    self.rest = None;
                    return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
                }
            }
        }
        let chunk = if self.left.len() > CHUNK_BYTES {
            self.left.split_to(CHUNK_BYTES)
        } else {
            std::mem::take(&mut self.left)
        };
        let sent = &self.etcd.calls.sent_bytes;
        sent.fetch_add(chunk.len() as u64, Ordering::Relaxed);
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_none()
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
        let messages = Deframer::new(self.parts.config.request_bytes as usize + OVERHEAD_BYTES);
        let body = MeteredBody::new(&self.host, "kv", MEMORY_FACTOR, body);
        let call = self.call(
            method,
            (&head.headers, remote),
            head.extensions.get(),
            Requests::Coming(body, messages, self.clone()),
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
            let mut headers = HeaderMap::new();
            let mut response_body = tonic::body::Body::empty();
            headers.insert(header::CONTENT_TYPE, MEDIA_TYPE);
            match self.take(request, remote).await {
                Ok(reply) => {
                    response_body = tonic::body::Body::new(ResponseBody {
                        left: Bytes::new(),
                        rest: Some(reply),
                        etcd: self.clone(),
                    });
                }
                Err(error) => write_end(Err(error), &mut headers),
            }
            let mut response = Response::new(ReplyBody::Grpc(response_body));
            *response.headers_mut() = headers;
            response
        })
    }
}
