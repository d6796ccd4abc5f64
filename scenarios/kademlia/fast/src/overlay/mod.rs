//! The fast lane for overlays: thousands to a million DHT nodes as a single value, driven by an event heap.
//!
//! There are no tasks, futures or threads. An [`Overlay`] holds every [`Node`], every datagram in flight and every
//! timer, and `Clone` copies all of it. The nodes run the production code; only the network, churn and Byzantine
//! behaviour are modelled.
//!
//! It is designed to be small and fast: all nodes share one [`Outbox`](holdfast_kademlia::Outbox), an event takes 16
//! bytes, each node has one timer, and datagram buffers are reused. A node's address is derived from its index
//! ([`Addresses`]) and a link's delay from its pair of nodes, so neither needs memory.
//!
//! Connection-based overlays, such as Gnutella, use the same addresses, delays and timers, with [`Streams`] between
//! their nodes.
//!
//! [`Node`]: holdfast_kademlia::Node

mod address;
mod adversary;
mod census;
mod datagrams;
mod fill;
mod peer;
mod script;
mod setup;
mod streams;
mod transport;
mod watch;
mod world;

#[cfg(test)]
mod tests;

pub use address::{Addresses, MAX_NETWORK_BITS, PORT};
pub use adversary::{Adversary, Honest, Post};
pub use census::Census;
pub use datagrams::Datagrams;
pub use peer::{Chance, Timer};
pub use script::Script;
pub use setup::{Ids, Links, Setup};
pub use streams::{Buffer, End, Happening, Streams};
pub use transport::Counts;
pub use watch::Watch;
pub use world::{BEGIN, Ended, Overlay};
