//! Tests of the engine's libraries on the simulated disk and network.

mod blobs;
mod http;
mod politeness;
#[path = "../../../../sim/tests/sim/full/processes.rs"]
mod processes;
mod sqlite;
mod world;
