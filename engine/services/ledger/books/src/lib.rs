//! The ledger's on-disk state machine. [`Books`] applies the log of the ledger's Raft group, and stores the accounts,
//! the indexed history of transfers and the sessions of TigerBeetle clients. The accounting rules are in
//! `holdfast-ledger`; `holdfast-ledger-service` serves the ledger over HTTP and TigerBeetle's protocol.

mod archive;
#[doc(hidden)]
pub mod batches;
mod books;
mod execute;
#[doc(hidden)]
pub mod frame;
mod mutant;
#[doc(hidden)]
pub mod operation;
mod request;
mod sessions;

pub use archive::Whole;
#[doc(hidden)]
pub use archive::{FinishedJob, Job};
#[doc(hidden)]
pub use books::Counts;
pub use books::{Books, BooksOptions};
pub use execute::{Change, results};
#[doc(hidden)]
pub use execute::{Entry, Response};
pub use mutant::Mutant;
#[doc(hidden)]
pub use request::Request;
#[doc(hidden)]
pub use sessions::Eviction;
