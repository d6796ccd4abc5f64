//! The settings and workloads of the scenario `raft-kv`, and its fast lane. `holdfast-scenarios` has the rest.
//!
//! The loop of the fast lane is generic, so its code is made here. This crate is small enough to be compiled in one piece, which
//! lets the compiler inline that loop, and it does not wait for the node.

pub mod fast;
mod requests;
pub mod settings;
pub mod workload;
