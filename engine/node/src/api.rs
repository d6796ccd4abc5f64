//! The HTTP interface. `/openapi.json` describes every path, and [`wire`](crate::wire) has the JSON types.
//!
//! A POST's body is JSON and its `Content-Type` says so. Requests of web pages of other origins (by their `Origin`) are
//! refused, unless `http.origins` lists them: a browser on the node's machine must not make everybody's page a client.
//!
//! Every refusal is a problem document (RFC 9457) whose `type` names its [`ProblemKind`](crate::http::ProblemKind); a parameter or member that is
//! not known is refused, since a misspelt limit must not go unnoticed. A command may carry a session's ticket
//! ([`SESSION_HEADER`]): retried with the same ticket, through whichever node, it is carried out once. With a ticket that
//! was used for another command it is refused.
//!
//! Where `auth.mode` is `keys`, everything but probes, `/openapi.json`, the console's files and gRPC reflection asks for an API key with the
//! scope of the operation ([`auth`](crate::auth)). Every answer names its request (`X-Request-Id`), every change that
//! is asked for is audited ([`audit`](crate::audit)), and where `limits.requests_per_second` says so, who asks too
//! often is refused and told when to come back.
//!
//! A list that a limit cut short has a `next`: the `cursor` of the query for the page after it, which a `Link` header
//! also leads to.
//!
//! A watch is a stream of JSON documents, one a line, or of server-sent events when `Accept` asks for
//! `text/event-stream`, which `Last-Event-ID` resumes.

use crate::supervision;
use holdfast_api::{Dispatcher, Handler, ReplyBody, grpc};
use holdfast_cluster::upkeep::Upkeep;
use holdfast_host::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use std::net::SocketAddr;

pub use holdfast_kv::api::SESSION_HEADER;

/// Answers the requests of a node's clients.
pub struct Api {
    pub(crate) dispatcher: Dispatcher,
    pub(crate) upkeep: Upkeep,
}

impl Api {
    /// From now on the node says that it is not ready, and its watches end with a line that says so.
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
        if let Some(problem) =
            supervision::rejection(&self.dispatcher.backend.host, &self.dispatcher.router, path)
        {
            let response = if grpc::is_call(request.headers()) {
                grpc::status(&problem).into_http().map(ReplyBody::Grpc)
            } else {
                problem.into_response_for(path, request.headers())
            };
            return Box::pin(std::future::ready(response));
        }
        // etcd's gateway audits its calls by itself.
        if request.uri().path().starts_with("/v3") {
            request.extensions_mut().insert(remote);
        }
        self.dispatcher.handle(request, remote)
    }
}
