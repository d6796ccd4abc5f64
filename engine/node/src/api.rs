//! The HTTP API. `/openapi.json` describes every path, and [`wire`](crate::wire) has the JSON types.
//!
//! The body of a POST is JSON, with a matching `Content-Type`. Cross-origin requests from web pages (identified by
//! `Origin`) are rejected unless `http.origins` lists the origin. Otherwise any page opened in a browser on the node's
//! machine could act as a client.
//!
//! Every error is a problem document (RFC 9457) whose `type` names its [`ProblemKind`](crate::http::ProblemKind).
//! Unknown parameters and fields are rejected, so that a misspelt limit does not go unnoticed. A command may carry a
//! session ticket ([`SESSION_HEADER`]); when retried with the same ticket through any node, it is executed only once. A
//! ticket already used for a different command is rejected.
//!
//! If `auth.mode` is `keys`, everything except probes, `/openapi.json`, the console's files and gRPC reflection
//! requires an API key with the operation's scope ([`auth`](crate::auth)). Every response carries a request ID
//! (`X-Request-Id`), and every requested change is audited ([`audit`](crate::audit)). If `limits.requests_per_second`
//! is set, requests above that rate are rejected with the time at which to retry.
//!
//! A list truncated by a limit has a `next` field, which is the `cursor` for the next page. A `Link` header also points
//! to that page.
//!
//! A watch is a stream of JSON documents, one per line. If `Accept` requests `text/event-stream`, it is a stream of
//! server-sent events, which can be resumed with `Last-Event-ID`.

use holdfast_api::{Handler, ReplyBody};
use holdfast_host::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use std::net::SocketAddr;

pub use holdfast_kv::api::SESSION_HEADER;

/// The handler for a node's client requests.
pub struct Api(pub(crate) holdfast_runtime::Api);

impl Api {
    /// Marks the node as not ready and ends its watches with a closing message.
    pub fn begin_drain(&self) {
        self.0.begin_drain();
    }
}

impl Handler for Api {
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        self.0.handle(request, remote)
    }

    fn is_probe(&self, path: &str) -> bool {
        self.0.is_probe(path)
    }
}
