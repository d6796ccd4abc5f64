//! The full lane: the real async engine on simulated machines.
//!
//! madsim provides the executor, nodes whose tasks can be killed, and interception of libc's clock and entropy. Time
//! and randomness come from this crate, and the network, disk and clock models are shared with the fast lane. A single
//! event queue holds packets, timers and the plan's faults. One task, the pump, runs when no other task can: it
//! advances simulated time to the earliest event and dispatches everything due then. Another, the injector, applies the
//! plan's faults to machines.
//!
//! The two main types are [`World`], which controls the simulation from outside and injects faults, and the
//! [`Host`](holdfast_host::Host) that is passed to the process on each machine. [`run`] creates a world and runs it to
//! completion.
//!
//! # Examples
//!
//! [`Settings`] hold a [`Plan`](crate::plan::Plan), which is executed automatically. The scenario first
//! creates one machine per node of the plan; their processes are rerun after each restart. It may then create clients,
//! which faults do not target, as in the [crate's example](crate#examples). Here, a machine loses power and restarts:
//!
//! ```
//! use holdfast_sim::full::{self, Settings};
//! use holdfast_sim::plan::{FaultKind, Target};
//!
//! const MS: u64 = 1_000_000;
//! let mut settings = Settings::default();
//! let power_cut = FaultKind::PowerCut { targets: vec![Target::All] };
//! settings.plan.add(100 * MS, Some(300 * MS), power_cut);
//!
//! let ended = full::run(settings, |world| async move {
//!     let server = world.machine("server", |_host| std::future::pending());
//!     world.until_end().await;
//!     world.incarnation(server)
//! });
//! assert_eq!(ended.output, Some(2));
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

// Modules import in one direction: plain state (`command`, `connection`, `ports`, `fault_state`, `settings`), then `core`,
// which holds it, then `world`, the handle to it. All others add behaviour to these two.
mod command;
mod connection;
mod context;
mod core;
pub mod decode;
mod delays;
mod disk;
mod effects;
mod endpoint;
mod entropy;
mod event_queue;
mod events;
mod fault_state;
mod faults;
mod gate;
mod host;
mod keepalive;
mod logs;
mod machines;
mod net;
mod outcomes;
mod partitions;
mod ports;
mod record;
mod run;
mod settings;
mod statements;
mod steps;
mod stream;
mod tasks;
mod transport;
mod triggers;
mod world;

pub use self::core::{Counts, LEADER, OnPanic};
pub use connection::Keepalive;
pub use context::ProcessContext;
pub use disk::NodeDisk;
pub use entropy::intercept_syscalls;
pub use fault_state::{Coverage, FaultId};
pub use outcomes::{FaultEffect, FaultOutcome};
pub use run::{Ended, run};
pub use settings::{MARKS, Settings};
pub use steps::ClientSteps;
pub use world::{Returned, World};
