//! The tables of experiments and their ramps, and the commands that change them.
//!
//! Invariants after every command:
//! - The plan of a started experiment never changes, and its traffic only grows.
//! - Running experiments in the same layer share no slot.
//! - An experiment's rules are installed in its flags if and only if it is running.

pub mod apply;
pub mod ramps;
pub mod record;

use apply::{FlagChange, FlagTables};
