//! An experiment from its plan to its report, without any I/O.
//!
//! A [`Plan`] is what a person writes, and a [`Design`] is a plan that was checked. [`Assignment`] turns it into the rule of a flag.
//! An analysis has three steps: [`Exposed`] takes exposures, [`Join`] takes events, and [`Join::report`] gives the [`Report`].
//!
//! These hold:
//! - A report does not depend on the order of the rows, on repeated exposures, or on repeated events that have an id. It has the same
//!   bits on every machine.
//! - A unit counts for a metric only when its window is over. So each look adds new units and changes no earlier ones, as sequential
//!   tests require.

mod assignment;
pub mod calibration;
mod compare;
mod design;
mod join;
mod mutant;
mod page;
pub mod plan;
mod quantity;
mod ratio;
pub mod report;
mod series;
mod sizing;
mod sql;
mod text;
mod verdict;

pub use assignment::{Assigner, Assignment, SLOTS, Skip};
pub use design::Design;
pub use holdfast_events as events;
pub use join::{Exposed, Horizon, Join};
pub use mutant::Mutant;
pub use plan::Plan;
pub use quantity::{Share, Span};
pub use report::Report;
pub use sizing::{Need, Sizing};
pub use sql::{EVENTS, EXPOSURES};
