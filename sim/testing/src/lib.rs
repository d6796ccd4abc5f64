//! Tests ordinary tokio code in a deterministic simulation, with or without a real Holdfast cluster.
//!
//! A test runs once per seed, under partitions, crashes, pauses, power cuts and clock faults. The first failure is shrunk
//! to the few faults that matter, and printed. The crate's README is the manual.
//!
//! # Examples
//!
//! A server must be reachable again once the faults have ended:
//!
//! ```no_run,test_harness
//! use holdfast_testing::{Sim, faults_ended};
//! use tokio::{io::{AsyncReadExt, AsyncWriteExt}, net::{TcpListener, TcpStream}};
//!
//! #[holdfast_testing::test]
//! fn the_server_recovers(sim: &mut Sim) {
//!     sim.machine("server", || async {
//!         let listener = TcpListener::bind("0.0.0.0:7").await.unwrap();
//!         while let Ok((mut stream, _)) = listener.accept().await {
//!             stream.write_u8(42).await.ok();
//!         }
//!     });
//!     sim.client("client", async {
//!         faults_ended().await;
//!         let mut stream = TcpStream::connect("server:7").await.unwrap();
//!         assert_eq!(stream.read_u8().await.unwrap(), 42);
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

pub mod faults;
mod found;
mod machine;
#[cfg(feature = "node")]
mod node;
mod register;
mod runtime;
mod sim;
mod simulation;
mod tally;

pub use found::Found;
#[cfg(feature = "node")]
pub use holdfast_client as client;
pub use holdfast_host::{Disk, Host, OpenMode};
pub use holdfast_sim::{plan::Recipe, runner::RunError};
pub use holdfast_testing_macros::test;
pub use machine::{Steps, faults_ended, host, note, steps};
#[cfg(feature = "node")]
pub use node::{cluster, endpoints};
pub use register::Register;
pub use sim::Sim;
pub use simulation::Simulation;

/// Compiles the Rust examples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Manual;
