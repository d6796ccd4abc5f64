//! A replicated double-entry ledger, compatible with TigerBeetle clients.
//!
//! - [`Books`](holdfast_ledger_books::Books) is the on-disk state machine of the ledger's own Raft group. A request is
//!   one log entry, however many transfers it contains.
//! - [`api`] has the HTTP operations, which access the ledger through a [`LedgerHandle`].
//! - [`TigerBeetleServer`] implements TigerBeetle's client protocol. Clients see the same ledger on every node.
//! - [`Client`] is a client for that protocol.
//! - [`LedgerConfig`] is the ledger's section of the node configuration.
//!
//! The accounting rules are in the `holdfast-ledger` crate, and `Books` is defined in `holdfast-ledger-books`.

mod account_cache;
pub mod api;
mod client;
mod frame;
mod handle;
mod jobs;
mod launch;
mod metrics;
mod section;
mod server;

pub use client::{Client, Evicted};
pub use handle::LedgerHandle;
pub use launch::{LedgerTestHooks, MANIFEST, RESET_TIME};
pub use section::LedgerConfig;
pub use server::TigerBeetleServer;
