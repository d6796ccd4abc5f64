//! Tests of the engine's libraries on the simulated disk and network.

mod blobs;
mod http;
mod politeness;
mod sqlite;
mod world;
