//! The scenario harness: the [`Scenario`] trait, the [full lane](FullLane), and a simulated cluster with its operator.
//!
//! The cluster runs on `holdfast-runtime`, and has no service but the key-value store and API keys until a scenario adds
//! its own. So a scenario's crate links only what it tests. `holdfast-scenarios` lists all scenarios, and re-exports the
//! stable part of this crate; hidden modules may change.

#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod corruption;
#[doc(hidden)]
pub mod events;
#[doc(hidden)]
pub mod expect;
#[doc(hidden)]
pub mod full_lane;
mod inventory;
#[doc(hidden)]
pub mod mock;
mod planted_bugs;
#[doc(hidden)]
pub mod protobuf;
#[doc(hidden)]
pub mod record;
#[doc(hidden)]
pub mod rest;
mod scenario;
#[doc(hidden)]
pub mod worker;

pub use full_lane::FullLane;
#[doc(hidden)]
pub use holdfast_worker::info::describe;
pub use holdfast_worker::{BLACK_BOX, Outcome, Source};
#[doc(hidden)]
pub use inventory::inventory;
pub use planted_bugs::{Planted, Switch};
pub use scenario::{Run, Scenario};
