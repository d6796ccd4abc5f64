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
//!
//! # Examples
//!
//! A single-node group elects itself and commits a command.
//!
//! ```
//! use holdfast_raft::{Config, Event, Output, Raft, Recovered, Role};
//! use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
//!
//! let now = 0;
//! let rng = ChaCha8Rng::seed_from_u64(7);
//! let mut raft = Raft::new(Config::new(1, vec![1]), Recovered::default(), rng, now)?;
//! raft.campaign(now);
//!
//! let mut applied = Vec::new();
//! while let Some(output) = raft.poll_output() {
//!     match output {
//!         Output::Event(Event::Role { role: Role::Leader, .. }) => {
//!             raft.propose(now, vec!["set x 1".into()])?;
//!         }
//!         // A real host first syncs the write to disk and sends the messages in `write.after`.
//!         Output::Persist(write) => raft.handle_persisted(now, write.id),
//!         Output::Apply(entries) => {
//!             applied.extend(entries);
//!             raft.handle_applied(now, applied.last().unwrap().index);
//!         }
//!         _ => {}
//!     }
//! }
//! assert_eq!(applied.last().unwrap().payload, "set x 1");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod config;
mod configuration;
mod dedup;
mod evicted;
mod leader;
mod log;
mod message;
mod output;
mod progress;
pub mod quorum;
mod raft;
mod reads;

pub use config::{Config, ConfigError};
pub use configuration::{Change, ChangeError, Configuration, GroupChange, Joint, Transition};
pub use evicted::LogRead;
pub use message::{
    Body, Entry, HardState, Index, Membership, Message, Nanos, NodeId, SnapshotMeta, Term,
};
pub use output::{Event, Output, Persist};
pub use progress::{Mode, Progress};
pub use raft::{Proposal, ProposeError, Raft, ReadError, Recovered, Role, SnapshotStatus, Waiting};
