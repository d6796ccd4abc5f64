//! The full lane: the real async engine on simulated machines.
//!
//! madsim provides the executor, nodes whose tasks can be killed, and interception of libc's clock and entropy. Time
//! and randomness come from this crate, and the network, disk and clock models are shared with the fast lane. A single
//! event queue holds packets, timers and the plan's faults. One task, the pump, runs when no other task can: it
//! advances simulated time to the earliest event and dispatches everything due then. Another, the marshal, applies the
//! plan's faults to machines.
//!
//! The two main types are [`World`], which controls the simulation from outside and injects faults, and the
//! [`Host`](holdfast_host::Host) that is passed to the process on each machine. [`run`] creates a world and runs it to
//! completion.
//!
//! # Example
//!
//! [`Settings`] hold a [`FaultPlan`](crate::plan::FaultPlan), which is executed automatically. The scenario first
//! creates one machine per node of the plan; their processes are rerun after each restart. It then creates clients,
//! which faults do not target, and waits for the end:
//!
//! ```
//! use holdfast_sim::{full::{self, Settings}, plan::FaultPlan};
//! use std::time::Duration;
//!
//! let plan = FaultPlan::quiet("greeting", 7, 1, 1_000_000_000);
//! let ended = full::run(Settings::new(plan, 1), |world| async move {
//!     world.machine("server", |host| async move {
//!         let socket = host.network.bind("0.0.0.0:7".parse().unwrap()).await.unwrap();
//!         loop {
//!             let mut buffer = [0; 16];
//!             let (length, from) = socket.receive(&mut buffer).await.unwrap();
//!             socket.send_to(&buffer[..length], from).await.unwrap();
//!         }
//!     });
//!     let outside = world.clone();
//!     let client = world.client("client", move |host| async move {
//!         let server = host.network.resolve("server", 7).await.unwrap()[0];
//!         let socket = host.network.bind("0.0.0.0:0".parse().unwrap()).await.unwrap();
//!         let mut responses = 0;
//!         while !outside.is_quiescing() {
//!             socket.send_to(b"hello", server).await.unwrap();
//!             let mut buffer = [0; 16];
//!             let response = socket.receive(&mut buffer);
//!             let response = host.timeout(Duration::from_millis(100), response).await;
//!             responses += u32::from(response.is_ok());
//!         }
//!         responses
//!     });
//!     world.until_end().await;
//!     client.await.expect("the client does not panic")
//! });
//! assert!(ended.output > Some(1_000));
//! assert!(ended.failures.is_empty());
//! ```
//!
//! # Model guarantees
//!
//! *Streams* behave like TCP as applications see it. A lost packet is retransmitted and delays later data. A partition
//! stalls the stream until it heals or both ends time out (`TimedOut`, after a minute). The kernel closes or resets the
//! streams of a killed process. A machine without power does not respond, and after rebooting it resets unknown
//! connections. Reads and writes are randomly short. *Datagrams* are lost, duplicated, delayed and reordered according
//! to the plan.
//!
//! *Disk jobs* run inline, one at a time, and their device time elapses before the caller continues. A planned power
//! cut occurs between jobs or, equally often, between two operations of one job.
//!
//! *A process* that has ended performs no more I/O, even from destructors. One that exits on its own is restarted after
//! a delay, as a supervisor would do.
//!
//! To compare two runs, use a separate OS process for each: libraries keep process-wide counters, so the third run in a
//! process may differ from the first. Within one process, every run at least gets a fresh thread.

mod connection;
mod context;
mod core;
mod decode;
mod disk;
mod effects;
mod endpoint;
mod entropy;
mod event_queue;
mod events;
mod faults;
mod gate;
mod host;
mod logs;
mod net;
mod outcomes;
mod partitions;
mod record;
mod run;
mod statements;
mod steps;
mod stream;
mod tasks;
mod transport;
mod world;

pub use self::core::Counts;
#[doc(hidden)]
pub use self::{context::ProcessContext, entropy::intercept_futex};
pub use events::Coverage;
#[doc(hidden)]
pub use outcomes::{FaultEffect, FaultId, FaultOutcome};
pub use run::{Ended, Settings, run};
pub use steps::ClientSteps;
pub use tasks::OnPanic;
pub use world::{LEADER, MARKS, Returned, World};
