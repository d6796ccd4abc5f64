//! Checks client histories, and runs programs that are written against a [`Host`].
//!
//! [`history`] checks the history of any system for linearizability and isolation.
//!
//! [`hunt`], [`replay`], [`Node`] and [`Log`] are deprecated: `holdfast-testing` does the same for any tokio code. They
//! remain as a layer over `holdfast-runner`, and need the flag `--cfg=madsim`.
#![allow(deprecated, reason = "the deprecated items use each other")]

mod compat;
pub mod history;
mod hunt;
mod log;
mod node;
mod watched;

pub use holdfast_host as host;
pub use holdfast_host::Host;
pub use holdfast_runner::{Divergence, Found, child, search};
pub use holdfast_sim as sim;
pub use holdfast_sim::{
    full::World,
    plan::{FaultPlan, Menu, Recipe},
};
pub use hunt::{hunt, replay};
pub use log::Log;
pub use node::Node;
