//! Experiments on a cluster.
//!
//! [`Experiments`] is a table service that stores the plans. Exposures and events are rows in a [`Store`], from which
//! the crate `holdfast-experiment` recomputes each report. [`ExperimentsHandle`] holds the node-local state.

mod analysis;
pub mod api;
mod combine;
mod guard;
mod handle;
mod intake;
mod launch;
mod lifecycle;
mod lookup;
mod progress;
mod rules;
mod table;
mod witness;

use apply::{Experiments, FlagChange, FlagRule, FlagTables};
pub use combine::Combiner;
pub use guard::Guard;
pub use handle::{ExperimentsHandle, ExperimentsSection, Reading, Refresh, Store};
pub use launch::MANIFEST;
use ramps::Ramps;
use record::{Experiment, State};
pub use table::Table;

use holdfast_experiments_state::{apply, ramps, record};
