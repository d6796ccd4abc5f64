//! The ledger's on-disk state machine. [`Books`] applies the log of the ledger's Raft group, and stores the accounts,
//! the indexed history of transfers and the sessions of TigerBeetle clients. The accounting rules are in
//! `holdfast-ledger`; `holdfast-ledger-service` serves the ledger over HTTP and TigerBeetle's protocol.

mod archive;
pub mod batches;
mod books;
mod execute;
pub mod frame;
pub mod operation;
mod request;
mod sessions;

pub use archive::Whole;
pub use archive::{FinishedJob, Job};
pub use books::Counts;
pub use books::{Books, BooksOptions};
pub use execute::{Change, results};
pub use execute::{Entry, Response};
pub use request::Request;
pub use sessions::Eviction;
