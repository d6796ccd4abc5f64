//! A replicated double-entry ledger, compatible with TigerBeetle clients.
//!
//! - [`Books`] is the on-disk state machine of the ledger's own Raft group. A request is one log entry, however many
//!   transfers it contains.
//! - [`api`] has the HTTP operations, which access the ledger through a [`LedgerHandle`].
//! - [`TigerBeetleServer`] implements TigerBeetle's client protocol. Clients see the same ledger on every node.
//! - [`Client`] is a client for that protocol.
//! - [`LedgerConfig`] is the ledger's section of the node configuration.
//!
//! The accounting rules are in the `holdfast-ledger` crate.

mod account_cache;
mod answer;
pub mod api;
mod archive;
mod batches;
mod books;
mod client;
mod compat;
mod frame;
mod handle;
mod journal;
mod launch;
mod mutant;
mod operation;
mod section;
mod server;
mod sessions;

pub use answer::{Change, results};
pub use archive::Whole;
pub use books::{Books, BooksOptions};
pub use client::{Client, Evicted};
pub use compat::*;
pub use handle::LedgerHandle;
pub use journal::Journal;
pub use launch::{LedgerTestHooks, MANIFEST};
pub use mutant::Mutant;
pub use section::LedgerConfig;
pub use server::TigerBeetleServer;
