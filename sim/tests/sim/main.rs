//! Integration tests of the simulator.

mod full;
mod linearizability;
mod plan;
