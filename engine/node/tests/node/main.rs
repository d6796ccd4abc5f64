//! Integration tests of the node.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the tests use real sockets, threads, processes and files"
)]

mod api;
#[path = "../../../services/kv/tests/on_node/etcd_flags.rs"]
mod etcd_flags;
mod process;
mod site;
