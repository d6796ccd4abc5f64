//! The scenario harness: the [`Scenario`] trait, the [full lane](FullLane), and a simulated cluster with its operator.
//!
//! The cluster runs on `holdfast-runtime`, and has no service but the key-value store and API keys until a scenario adds
//! its own. So a scenario's crate links only what it tests. `holdfast-scenarios` lists all scenarios.

pub mod client;
pub mod cluster;
pub mod corruption;
pub mod events;
pub mod expect;
pub mod full_lane;
mod inventory;
pub mod mock;
mod planted_bugs;
pub mod protobuf;
pub mod replicas;
pub mod rest;
mod scenario;
pub mod worker;

pub use full_lane::{FullLane, run_world};
pub use inventory::inventory;
pub use planted_bugs::Planted;
pub use scenario::Scenario;
