//! Integration tests of the node.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the tests use real sockets, threads, processes and files"
)]

mod api;
mod config;
mod etcd_flags;
mod process;
mod services;
