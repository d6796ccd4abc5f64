//! Runs a service's tests on the runtime with only that service, over real sockets and files.
//!
//! Tests of commands, or of a killed process, start the `engine` binary with `holdfast-fixtures` instead.
//!
//! ```no_run
//! use holdfast_test_node::TestNode;
//!
//! let mut node = TestNode::start();
//! node.put("greeting", "hello");
//! node.restart();
//! assert_eq!(node.get("/v1/kv/keys/greeting").status, 200);
//! ```
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "tests use real sockets, threads and files"
)]

#[cfg(feature = "dht")]
pub mod dht;
mod http;
mod node;
pub mod site;
mod watch;

pub use http::{Endpoint, Response, connect, events, raw, read_head, wait_for};
pub use node::{TestNode, base_config};
pub use watch::Watch;

use std::time::Duration;

/// The time after which a test that waits fails. It is far longer than any operation takes.
pub const TIMEOUT: Duration = Duration::from_secs(60);
