//! The tables of keys with siblings, counters and events, and the commands that change them.
//!
//! `holdfast-clocks` has the handlers, and re-exports the stable items.
#![doc(hidden)]

pub mod command;
pub mod conditional;
pub mod counters;
pub mod events;
pub mod extended;
pub mod merge;
pub mod mutant;
pub mod rules;
pub mod service;
pub mod storage;

use command::{ClocksError, Command, Event, Outcome, Stored, Values};
use mutant::Mutant;
use service::Clocks;

pub const SERVICE_NAME: &str = "clocks";
