//! Writes that need no quorum, for services whose writes commute.
//!
//! A [`Journal`] syncs a write to this node's disk. If the write is not committed soon, the node exchanges it with the members that
//! it can reach. Any node that holds it and has a leader proposes it, and the [`Merger`] applies it to the tables exactly once. It
//! then leaves all journals. A local read combines the tables with the [pending](Pending) writes.
//!
//! `README.md` has the protocol and its invariants.

mod commit;
mod exchange;
mod health;
mod journal;
mod merge;
mod message;
mod queue;
mod quorum;
mod start;
mod store;
mod writer;

pub use journal::{Journal, Progress, Ticket};
pub use merge::{Merge, Merger};
pub use queue::Pending;
pub use quorum::Quorum;
pub use store::verify;

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data encodes")
}
