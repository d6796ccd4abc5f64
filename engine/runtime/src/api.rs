//! The handler of the client port.

use crate::supervision;
use holdfast_api::{Dispatcher, Handler, ReplyBody, grpc};
use holdfast_cluster::maintenance::Maintenance;
use holdfast_host::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use std::net::SocketAddr;

/// The handler for a node's client requests.
pub struct Api {
    /// Routes requests to the services.
    pub dispatcher: Dispatcher,
    /// Monitors and stops the services.
    pub maintenance: Maintenance,
}

impl Api {
    /// Marks the node as not ready and ends its watches with a closing message.
    pub fn begin_drain(&self) {
        holdfast_cluster::api::begin_drain(&self.dispatcher.parts);
    }
}

impl Handler for Api {
    fn handle(
        &self,
        mut request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        let path = request.uri().path();
        if let Some(problem) = supervision::rejection(self, path) {
            let response = if grpc::is_call(request.headers()) {
                grpc::status(&problem).into_http().map(ReplyBody::Grpc)
            } else {
                problem.into_response_for(path, request.headers())
            };
            return Box::pin(std::future::ready(response));
        }
        // The etcd gateway audits its own calls.
        if request.uri().path().starts_with("/v3") {
            request.extensions_mut().insert(remote);
        }
        self.dispatcher.handle(request, remote)
    }

    fn is_probe(&self, path: &str) -> bool {
        self.dispatcher.is_probe(path)
    }
}
