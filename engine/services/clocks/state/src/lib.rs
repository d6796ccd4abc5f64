//! The tables of keys with siblings, counters and events, and the commands that change them.
//!
//! `holdfast-clocks` has the handlers, and re-exports the stable items.

pub mod command;
pub mod conditional;
pub mod counters;
pub mod events;
pub mod extended;
pub mod merge;
pub mod rules;
pub mod service;
pub mod storage;

use command::{ClocksError, Command, Event, Outcome, Stored, Values};
use service::Clocks;

/// The name of the service and of its schema.
pub const SERVICE_NAME: &str = "clocks";
