//! Helpers for serving gRPC methods with hand-written message types.

use prost::Message;
use std::task::{Context, Poll};
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming, body::Body, codegen::Service, server::Grpc};
use tonic_prost::ProstCodec;

/// The default maximum size of a client message.
const MESSAGE_BYTES: usize = 4 << 20;

/// Adapts a function to the service interface that tonic calls.
struct Method<F>(F);

impl<F, Q, A, W> Service<Request<Q>> for Method<F>
where
    F: FnMut(Request<Q>) -> W,
    W: Future<Output = Result<Response<A>, Status>>,
{
    type Response = Response<A>;
    type Error = Status;
    type Future = W;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Q>) -> W {
        self.0(request)
    }
}

/// Serves a unary call.
pub async fn unary<Q, A, W>(
    request: http::Request<Body>,
    handler: impl FnMut(Request<Q>) -> W,
) -> http::Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    W: Future<Output = Result<Response<A>, Status>>,
{
    unary_up_to(MESSAGE_BYTES, request, handler).await
}

/// Serves a unary call whose request is at most `bytes` long.
pub async fn unary_up_to<Q, A, W>(
    bytes: usize,
    request: http::Request<Body>,
    handler: impl FnMut(Request<Q>) -> W,
) -> http::Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    W: Future<Output = Result<Response<A>, Status>>,
{
    let mut grpc = Grpc::new(ProstCodec::<A, Q>::default()).max_decoding_message_size(bytes);
    grpc.unary(Method(handler), request).await
}

/// Serves a server-streaming call.
pub async fn stream<Q, A, S, W>(
    request: http::Request<Body>,
    handler: impl FnMut(Request<Q>) -> W,
) -> http::Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    S: Stream<Item = Result<A, Status>> + Send + 'static,
    W: Future<Output = Result<Response<S>, Status>>,
{
    let mut grpc = Grpc::new(ProstCodec::<A, Q>::default());
    grpc.server_streaming(Method(handler), request).await
}

/// Serves a bidirectional streaming call.
pub async fn duplex<Q, A, S>(
    request: http::Request<Body>,
    handler: impl FnMut(Streaming<Q>) -> S + Send,
) -> http::Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    S: Stream<Item = Result<A, Status>> + Send + 'static,
{
    duplex_up_to(MESSAGE_BYTES, request, handler).await
}

/// Serves a bidirectional streaming call whose client messages are at most `bytes` long.
pub async fn duplex_up_to<Q, A, S>(
    bytes: usize,
    request: http::Request<Body>,
    mut handler: impl FnMut(Streaming<Q>) -> S + Send,
) -> http::Response<Body>
where
    Q: Message + Default + 'static,
    A: Message + 'static,
    S: Stream<Item = Result<A, Status>> + Send + 'static,
{
    let handler = |call: Request<Streaming<Q>>| {
        std::future::ready(Ok(Response::new(handler(call.into_inner()))))
    };
    let mut grpc = Grpc::new(ProstCodec::<A, Q>::default()).max_decoding_message_size(bytes);
    grpc.streaming(Method(handler), request).await
}
