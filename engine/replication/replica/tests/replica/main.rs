//! Integration tests of the replica.

mod durable;
mod handle;
mod leader_change;
mod panics;
