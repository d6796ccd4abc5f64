//! The REST interface, on a node without other services.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the tests use real sockets, threads and files"
)]

mod commands;
mod conditions;
mod key_sets;
mod leases;
mod types;
mod watches;
