//! Experiments on a cluster.
//!
//! [`Experiments`] is a service of tables that keeps the plans. Exposures and events are rows of a [`Store`], and each report is worked
//! out anew from these by the crate `holdfast-experiment`. [`ExperimentsHandle`] has the things that one node does beside the tables.
//!
//! These hold after every command:
//! - The plan of an experiment that was started never changes.
//! - Running experiments of one layer have no slot in common.
//! - An experiment's flags have its rules exactly while it runs.

pub mod api;
mod apply;
mod compat;
mod guard;
mod handle;
mod intake;
mod launch;
mod lifecycle;
mod record;
mod witness;

pub use apply::{Experiments, FlagChange, FlagRule, FlagTables};
pub use compat::*;
pub use guard::Guard;
pub use handle::{ExperimentsHandle, ExperimentsSection, Reading, Refresh, Store, Table};
pub use launch::MANIFEST;
pub use record::{Experiment, State};
