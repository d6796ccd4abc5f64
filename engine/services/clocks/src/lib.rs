//! Keys that keep concurrent writes as siblings, and events from other systems with their vector clocks.
//!
//! A write replaces only the values that the client has read, as identified by the *context* of that read. Concurrently
//! written values remain siblings until a client resolves them. [`api`] defines the operations, and [`riak`] a
//! Riak-compatible HTTP interface to the same keys.

pub mod api;
pub mod fold;
mod journal;
mod keys;
mod problem;
pub mod riak;
mod scopes;

pub use command::{ClocksError, Command, Event, Outcome, Stored, Values};
pub use keys::ClocksLauncher;
pub use service::Clocks;

use holdfast_clocks_state::{
    SERVICE_NAME, command, conditional, counters, events, extended, merge, rules, service, storage,
};
