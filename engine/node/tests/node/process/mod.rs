//! The binary `engine` as an operator meets it: how it starts, what it refuses, how it stops, what survives.

mod agreement;
mod audit;
mod backup;
mod bounds;
mod cli;
mod cluster;
mod console;
mod curl;
mod demo;
mod deploy;
mod encryption;
mod engine;
mod folder;
mod integrity;
mod large;
mod life;
mod listeners;
mod load;
mod members;
mod people;
mod readme;
mod released;
mod schemathesis;
mod service;
mod tasks;
mod telemetry;

// Tests of one service are in its directory. They are linked here, so that one test binary contains the node.
#[path = "../../../../services/blobs/tests/on_node/process.rs"]
mod blobs;
#[path = "../../../../services/peers/tests/on_node/process.rs"]
mod dht;
#[path = "../../../../services/discovery/tests/on_node/process.rs"]
mod discovery;
#[path = "../../../../services/documents/tests/on_node/process.rs"]
mod documents;
#[path = "../../../../services/kv/tests/on_node/process_etcd_flags.rs"]
mod etcd_flags;
#[path = "../../../../services/gnutella/tests/on_node/process.rs"]
mod gnutella;
#[path = "../../../../services/keys/tests/on_node/process.rs"]
mod keys;
#[path = "../../../../services/links/tests/on_node/process.rs"]
mod links;
