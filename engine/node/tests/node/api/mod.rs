//! The REST interface of a node on this operating system, spoken to over raw sockets: what is refused, and how; that
//! watches keep what they promise; that no bytes kill the node.

mod access;
mod auth;
mod blobs;
mod client;
mod commands;
mod conventions;
mod dht;
mod discovery;
mod groups;
mod hostile;
mod leases;
mod limits;
mod links;
mod manual;
mod node;
mod openapi;
mod panics;
mod proxy;
mod rate;
mod schema;
mod tls;
mod watches;
