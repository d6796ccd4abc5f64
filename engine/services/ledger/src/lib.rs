//! A replicated double-entry ledger that TigerBeetle's clients use.
//!
//! - [`Books`] is the ledger as the disk machine of a Raft group of its own. A request is one entry of its log, whatever the number of
//!   transfers in it.
//! - [`api`] has the operations over HTTP, which reach the books by a [`LedgerHandle`].
//! - [`TigerBeetleServer`] speaks TigerBeetle's client protocol. Clients of any node of the cluster see the same books.
//! - [`Client`] is a client in that protocol.
//! - [`LedgerSection`] is its part of a node's configuration.
//!
//! The rules are in the crate `holdfast-ledger`.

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
pub use section::LedgerSection;
pub use server::TigerBeetleServer;
