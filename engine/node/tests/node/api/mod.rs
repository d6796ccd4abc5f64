//! The REST interface of a node on this operating system, spoken to over raw sockets: the conventions that all services
//! share, and that no input kills the node. The tests of one service are in its own crate.

mod access;
mod auth;
mod budgets;
mod client;
mod conventions;
mod dht_client;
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
mod schema;
mod tls;
