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
mod queue;
mod quorum;
mod store;
mod writer;

pub use journal::{Journal, Progress, Ticket};
pub use merge::{MIGRATION, Merge, Merger, is_active, merged};
pub use queue::{Entry, Pending};
pub use quorum::Quorum;
pub use store::verify;

/// The data version that introduced journals.
pub const SINCE: u32 = 19;

/// A planted bug, used to check that the simulator detects it. Has an effect only with debug assertions enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mutant {
    /// A write is acknowledged without being written to the disk.
    NotWritten,
    /// A write that several nodes hold is merged once for each.
    MergedTwice,
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("plain data encodes")
}
