//! Unmodified crates in the simulator. Each test also runs its first seed twice, and compares the traces.

mod atomic_files;
mod gossip;
mod http;
mod pool;
mod raft;
mod store;

use std::hash::{BuildHasher, RandomState};

/// Returns a number below `limit`. The seeds of hashers come from the simulation.
fn random(limit: u64) -> u64 {
    RandomState::new().hash_one(0) % limit
}
