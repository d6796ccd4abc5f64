//! The REST interface of a node on this operating system, spoken to over raw sockets: what is refused, and how; that
//! watches keep what they promise; that no bytes kill the node.

mod access;
mod auth;
mod budgets;
mod client;
mod conventions;
mod groups;
mod hostile;
mod limits;
mod manual;
mod node;
mod openapi;
mod panics;
mod prefixes;
mod proxy;
mod rate;
mod released;
mod schema;
mod tls;

// Tests of one service are in its directory. They are linked here, so that one test binary contains the node.
#[path = "../../../../services/blobs/tests/on_node/api.rs"]
mod blobs;
#[path = "../../../../services/kv/tests/on_node/api_commands.rs"]
mod commands;
#[path = "../../../../services/peers/tests/on_node/api.rs"]
mod dht;
#[path = "../../../../services/discovery/tests/on_node/api.rs"]
mod discovery;
#[path = "../../../../services/kv/tests/on_node/api_leases.rs"]
mod leases;
#[path = "../../../../services/links/tests/on_node/api.rs"]
mod links;
#[path = "../../../../services/kv/tests/on_node/api_watches.rs"]
mod watches;
