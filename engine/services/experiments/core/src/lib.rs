//! Experiment logic from plan to report, without I/O.
//!
//! A [`Plan`] is written by the user, and a [`Design`] is a validated plan. [`Assignment`] turns it into a flag rule.
//! An analysis has three steps: [`Exposed`] collects exposures, [`Join`] collects events, and [`Join::report`] returns
//! the [`Report`].
//!
//! Invariants:
//! - A report does not depend on row order, on duplicate exposures, or on duplicate events that have an ID. It is
//!   bit-identical on every machine.
//! - A unit counts for a metric only after its window has closed. Each look therefore adds new units and changes no
//!   earlier ones, as sequential tests require. Only a percentile cap is recomputed from all units that count.

mod admission;
mod aliases;
mod assignment;
pub mod calibration;
mod compare;
mod contrast;
mod design;
mod error;
mod format;
mod join;
mod page;
mod phases;
pub mod plan;
mod quality;
mod quantity;
mod ratio;
pub mod report;
mod resolution;
mod rollout;
mod segments;
mod series;
mod sizing;
mod sql;
mod strata;
mod sums;
mod table;
mod text;
mod verdict;

pub use admission::Admission;
pub use aliases::{ALIAS_EVENT, Aliases};
pub use assignment::{Assigner, Assignment, SLOTS, Skip};
pub use design::Design;
pub use error::PlanError;
pub use join::{Exposed, Horizon, Join};
pub use phases::Timeline;
pub use plan::Plan;
pub use quantity::{Share, Span};
pub use report::Report;
pub use sizing::{Need, Sizing};
pub use sql::{EVENTS, EXPOSURES};
pub use sums::{SumsError, analyse_sums};
pub use table::{Aggregation, TableOptions, analyse_table};
