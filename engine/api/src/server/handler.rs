//! The interface between the server and the code that handles its requests.

use crate::server::body::ReplyBody;
use holdfast_host::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use std::net::SocketAddr;

/// A request handler.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request from the client at `remote`. The future is dropped if the client disconnects.
    fn handle(
        &self,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>>;

    /// Returns whether requests for this path are served even beyond the connection limit.
    fn is_probe(&self, _path: &str) -> bool {
        false
    }
}
