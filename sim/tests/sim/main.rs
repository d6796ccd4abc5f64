//! Integration tests of the simulator.

mod blobs;
mod fast;
mod full;
mod linearizability;
mod plan;
mod raft_checker;
mod sqlite;
