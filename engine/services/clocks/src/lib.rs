//! Keys that keep concurrent writes beside each other, and events of other systems with their vector clocks.
//!
//! A write replaces the values that its author has read, and no others: the *context* of a read says which those are. Values
//! that were written without knowledge of each other stay as siblings until somebody resolves them. [`api`] has the
//! operations, [`riak`] the HTTP interface of Riak for the same keys.

pub mod api;
mod command;
mod compat;
mod conditional;
mod events;
mod mutant;
pub mod riak;
mod service;

pub use command::{ClocksError, Command, Event, Outcome, Stored, Values};
pub use compat::*;
pub use mutant::Mutant;
pub use service::Clocks;
