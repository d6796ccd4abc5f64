//! Finds bugs in your own distributed programs.
//!
//! Write a program against [`Host`], which provides its clock, network, disk, tasks and random numbers. [`hunt`] runs
//! it on simulated machines, seed by seed, while injecting network partitions, process crashes and power failures
//! during writes. It stops at the first seed that violates a property, shrinks that run as far as possible, and
//! summarizes it in a few lines.
//!
//! [`Node`] provides what most protocols need: messaging between named machines, a log that survives power cuts, and
//! invariant checks. `examples/two_phase_commit.rs` is a complete program that contains a bug and finds it.
//!
//! A crate that depends on this one needs the following `.cargo/config.toml`:
//!
//! ```toml
//! [build]
//! rustflags = ["--cfg=madsim"]
//! ```

pub mod child;
mod divergence;
mod found;
pub mod history;
mod hunt;
mod log;
mod node;
pub mod search;
mod watched;

pub use divergence::Divergence;
pub use found::Found;
pub use holdfast_host as host;
pub use holdfast_host::Host;
pub use holdfast_sim as sim;
pub use holdfast_sim::{
    full::World,
    plan::{FaultPlan, Menu, Recipe},
};
pub use hunt::{hunt, replay};
pub use log::Log;
pub use node::Node;
