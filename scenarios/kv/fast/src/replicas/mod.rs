//! The fast lane: replicas and their clients as a single value, driven by an event heap.
//!
//! There are no tasks, futures or threads. A [`Cluster`] holds every node's disk, clock and process and every message
//! in flight. `Clone` copies all of it, so a run can be saved, branched and rewound.

mod admission;
mod branches;
mod calls;
mod chains;
mod client;
mod cluster;
mod display;
mod faults;
mod messages;
mod node;
mod quorums;
mod replication;
mod resources;
mod states;
mod storage;
mod targeted_faults;
mod transport;
mod verdict;
mod workload;

pub use client::ClientOptions;
pub use cluster::{Cluster, Counts, MARKS, Setup};
pub use workload::{Operation, Workload};
