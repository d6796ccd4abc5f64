//! Experiments on a cluster.
//!
//! [`Experiments`] is a table service that stores the plans. Exposures and events are rows in a [`Store`], from which
//! the crate `holdfast-experiment` recomputes each report. [`ExperimentsHandle`] holds the node-local state.
//!
//! Invariants after every command:
//! - The plan of a started experiment never changes, and its traffic only grows.
//! - Running experiments in the same layer share no slot.
//! - An experiment's rules are installed in its flags if and only if it is running.

mod analysis;
pub mod api;
mod apply;
mod combine;
mod compat;
mod guard;
mod handle;
mod intake;
mod launch;
mod lifecycle;
mod ramps;
mod record;
mod rules;
mod witness;

pub use apply::{Experiments, FlagChange, FlagRule, FlagTables};
pub use compat::*;
pub use guard::Guard;
pub use handle::{ExperimentsHandle, ExperimentsSection, Reading, Refresh, Store, Table};
pub use launch::MANIFEST;
pub use ramps::Ramps;
pub use record::{Experiment, State};
