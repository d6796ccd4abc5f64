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
//! # Example
//!
//! A single-node group elects itself and commits one entry.
//!
//! ```
//! use bytes::Bytes;
//! use holdfast_raft::{Config, Membership, Nanos, Output, Raft, Recovered, Role};
//! use rand::SeedableRng;
//! use rand_chacha::ChaCha8Rng;
//!
//! /// Processes all outputs and returns the applied payloads.
//! fn drain(raft: &mut Raft, now: Nanos) -> Vec<Bytes> {
//!     let mut applied = Vec::new();
//!     while let Some(output) = raft.poll_output() {
//!         match output {
//!             // A real host first syncs the write to disk and sends the messages in `write.after`.
//!             Output::Persist(write) => raft.handle_persisted(now, write.id),
//!             Output::Apply(entries) => {
//!                 for entry in entries {
//!                     applied.push(entry.payload);
//!                     raft.handle_applied(now, entry.index);
//!                 }
//!             }
//!             _ => {}
//!         }
//!     }
//!     applied
//! }
//!
//! let config = Config {
//!     id: 1,
//!     membership: Membership { voters: vec![1], learners: vec![] },
//!     election_timeout: 1_000_000_000,
//!     heartbeat_interval: 100_000_000,
//!     max_inflight_messages: 256,
//!     max_inflight_bytes: 8 << 20,
//!     max_append_bytes: 1 << 20,
//!     max_uncommitted_bytes: 64 << 20,
//!     max_apply_bytes: 1 << 20,
//!     max_pending_reads: 1024,
//!     pre_vote: true,
//!     check_quorum: true,
//!     lease_reads: false,
//!     max_clock_drift_ppm: 0,
//!     mutant: None,
//! };
//! let mut raft = Raft::new(config, Recovered::default(), ChaCha8Rng::seed_from_u64(7), 0)?;
//!
//! // The election timeout expires. The new leader commits a no-op entry.
//! let now = raft.timeout().expect("a voter has an election timer");
//! raft.handle_timeout(now);
//! assert_eq!(drain(&mut raft, now), [Bytes::new()]);
//! assert_eq!(raft.role(), Role::Leader);
//!
//! let command = Bytes::from_static(b"set x 1");
//! raft.propose(now, vec![command.clone()])?;
//! assert_eq!(drain(&mut raft, now), [command]);
//! assert_eq!(raft.commit(), 2);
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

pub use config::{Config, ConfigError, Mutant};
pub use configuration::{Change, ChangeError, Configuration, GroupChange, Joint, Transition};
pub use evicted::LogRead;
pub use message::{
    Body, Entry, HardState, Index, Membership, Message, Nanos, NodeId, SnapshotMeta, Term,
};
pub use output::{Event, Output, Persist};
pub use progress::{Mode, Progress};
pub use raft::{Proposal, ProposeError, Raft, ReadError, Recovered, Role, SnapshotStatus, Waiting};
