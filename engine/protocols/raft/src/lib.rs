//! Raft consensus as a pure state machine.
//!
//! This crate is fully deterministic: it has no networking, storage or threads, reads no clock, and uses only the
//! random number generator that it is given. Use `holdfast-replica` for a complete replicated state machine, or this
//! crate to drive the protocol yourself.
//!
//! The main types are [`Raft`] and [`Output`].
//!
//! These invariants are asserted after every step, in release builds too:
//! - Term and commit index never decrease, and a vote never changes within its term.
//! - Only entries that are committed and durable are applied, and only applied ones are compacted.
//! - A candidate or leader has voted for itself.
//! - A leader advances the commit index only to an entry of its own term, and no match index exceeds its last log
//!   index.

mod config;
mod configuration;
mod leader;
mod log;
mod message;
mod output;
mod progress;
pub mod quorum;
mod raft;
mod reads;
mod taken;

pub use config::{Config, ConfigError, Mutant};
pub use configuration::{Change, ChangeError, Configuration, GroupChange, Joint, Transition};
pub use message::{
    Body, Entry, HardState, Index, Membership, Message, Nanos, NodeId, SnapshotMeta, Term,
};
pub use output::{Event, Output, Persist};
pub use progress::{Mode, Progress};
pub use raft::{Proposal, ProposeError, Raft, ReadError, Recovered, Role, SnapshotStatus, Waiting};
