//! The released ways to serve gRPC through tonic's codec. The node's own services do not use them.

#![allow(deprecated)]

use crate::server::grpc::{MESSAGE_BYTES, Reflection};
use prost::Message;
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming, body::Body, codegen::Service, server::Grpc};
use tonic_prost::ProstCodec;
use tonic_reflection::pb::{v1, v1alpha};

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

#[doc(hidden)]
#[deprecated(note = "use `tonic::server::Grpc`")]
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

#[doc(hidden)]
#[deprecated(note = "use `tonic::server::Grpc`")]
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

#[doc(hidden)]
#[deprecated(note = "use `tonic::server::Grpc`")]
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

#[doc(hidden)]
#[deprecated(note = "use `tonic::server::Grpc`")]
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

#[doc(hidden)]
#[deprecated(note = "use `tonic::server::Grpc`")]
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

/// Both versions of the protocol have the same encoding.
fn transcode<T: Message + Default>(message: &impl Message) -> T {
    T::decode(&*message.encode_to_vec()).expect("the same fields")
}

macro_rules! reflection {
    ($($version:ident)*) => { $(
        #[tonic::async_trait]
        impl $version::server_reflection_server::ServerReflection for Reflection {
            type ServerReflectionInfoStream =
                Pin<Box<dyn Stream<Item = Result<$version::ServerReflectionResponse, Status>> + Send>>;

            async fn server_reflection_info(
                &self,
                request: Request<Streaming<$version::ServerReflectionRequest>>,
            ) -> Result<Response<Self::ServerReflectionInfoStream>, Status> {
                let reflection = self.clone();
                let responses = request.into_inner().map(move |message| {
                    Ok(transcode(&reflection.respond(transcode(&message?))?))
                });
                Ok(Response::new(Box::pin(responses)))
            }
        }
    )* };
}

reflection! { v1 v1alpha }
