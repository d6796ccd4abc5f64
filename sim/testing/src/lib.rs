//! Tests ordinary tokio code against a real Holdfast cluster, in a deterministic simulation.
//!
//! A test runs once per seed, under partitions, crashes, pauses and power cuts. The first failure is shrunk to the few
//! faults that matter, and printed. The crate's README is the manual.
//!
//! ```no_run
//! use holdfast_testing::{Sim, client::Condition, cluster, steps};
//! use std::time::Duration;
//!
//! #[holdfast_testing::test(seeds = 20)]
//! fn revisions_increase(sim: &mut Sim) {
//!     sim.client("writer", async {
//!         let (cluster, mut last) = (cluster(), 0);
//!         let mut steps = steps(Duration::from_millis(200));
//!         while steps.next().await.is_some() {
//!             if let Ok(reply) = cluster.put(b"key", "value", Condition::None).await {
//!                 assert!(reply.revision > last);
//!                 last = reply.revision;
//!             }
//!         }
//!     });
//! }
//! ```
#![allow(
    clippy::test_attr_in_doctest,
    reason = "the crate's entry point is a test attribute"
)]

#[cfg(not(madsim))]
compile_error!(
    "holdfast-testing needs the flag `--cfg=madsim`. Add these lines to .cargo/config.toml:\n[build]\nrustflags = [\"--cfg=madsim\"]"
);

mod machine;
pub mod net;
#[cfg(feature = "node")]
mod node;
mod os;
mod runtime;
mod sim;
mod simulation;

pub use holdfast_host::{Disk, Host, OpenMode};
#[cfg(feature = "node")]
pub use holdfast_node::client;
pub use holdfast_runner::{Found, search::RunError};
pub use holdfast_sim::plan::Recipe;
pub use holdfast_testing_macros::test;
pub use machine::{Steps, faults_ended, host, note, steps};
#[cfg(feature = "node")]
pub use node::{cluster, endpoints};
pub use sim::Sim;
pub use simulation::Simulation;
