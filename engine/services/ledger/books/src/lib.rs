//! The ledger's on-disk state machine. [`Books`] applies the log of the ledger's Raft group, and stores the accounts,
//! the indexed history of transfers and the sessions of TigerBeetle clients. The accounting rules are in
//! `holdfast-ledger`; `holdfast-ledger-service` serves the ledger over HTTP and TigerBeetle's protocol.

mod answer;
mod archive;
#[doc(hidden)]
pub mod batches;
mod books;
#[doc(hidden)]
pub mod frame;
mod mutant;
#[doc(hidden)]
pub mod operation;
mod sessions;

#[doc(hidden)]
pub use answer::{Answer, Entry, Request};
pub use answer::{Change, results};
pub use archive::Whole;
pub use books::{Books, BooksOptions};
pub use mutant::Mutant;
#[doc(hidden)]
pub use sessions::Eviction;
