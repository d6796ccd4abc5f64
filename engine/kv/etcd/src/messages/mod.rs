//! The messages. Methods whose messages have the same fields share one type.

mod auth;
mod cluster;
mod kv;
mod lease;
mod watch;

pub use {auth::*, cluster::*, kv::*, lease::*, watch::*};

use crate::field::messages;

messages! {
    /// The responding member, and the store's revision at the time of the response.
    ResponseHeader { 1 cluster_id: u64, 2 member_id: u64, 3 revision: i64, 4 raft_term: u64 }
    /// A request without fields.
    Empty {}
    /// A response with only a header.
    Done { 1 header: Option<ResponseHeader> }
}
