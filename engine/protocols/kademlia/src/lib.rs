//! The BitTorrent DHT, a Kademlia network: its wire protocol and its storage.
//!
//! This crate performs no I/O: the caller supplies bytes, time and random number generators. Network input is never
//! trusted: every response is bounded, malformed input yields a typed error, and nothing panics.
//!
//! The central types are [`Id`] and the [`Message`] of [`krpc`], which is decoded from a datagram without allocating
//! and encoded into a reusable buffer. [`bencode`] is the encoding of both messages and stored values. The DHT stores
//! peers, which [`bloom`] counts across nodes (BEP 33), and items ([`item`], BEP 44), some of which point to torrents
//! ([`magnet`], BEP 46). A node's storage is in [`peers`] and [`items`], protected by a rate [`limiter`] and by write
//! [`token`]s. [`secure_id`] binds node ids to addresses (BEP 42).
//!
//! # Examples
//!
//! A [`Node`] bootstraps from another one. A real driver would carry the datagrams over UDP.
//!
//! ```
//! use holdfast_kademlia::{Config, Id, Node, Outbox, Sibling};
//! use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
//! use std::net::SocketAddrV4;
//!
//! let now = 0;
//! let rng = &mut ChaCha8Rng::seed_from_u64(1);
//! let seed_address: SocketAddrV4 = "192.0.2.1:6881".parse()?;
//! let node_address: SocketAddrV4 = "198.51.100.1:6881".parse()?;
//! let mut seed = Node::new(Id::random(rng), Config::default().into(), now, rng);
//! let mut node = Node::new(Id::random(rng), Config::default().into(), now, rng);
//!
//! let mut queries = Outbox::new();
//! let mut responses = Outbox::new();
//! node.join(now, &[seed_address], rng, &mut queries);
//! for (_, query) in queries.datagrams() {
//!     seed.receive(now, node_address, query, Sibling::None, rng, &mut responses);
//! }
//! for (_, response) in responses.datagrams() {
//!     node.receive(now, seed_address, response, Sibling::None, rng, &mut queries);
//! }
//! assert!(node.table().contacts().any(|contact| contact.id == seed.id()));
//! # Ok::<(), std::net::AddrParseError>(())
//! ```

pub mod bencode;
pub mod bloom;
mod config;
mod expiry;
mod external_address;
mod hex;
mod id;
pub mod item;
pub mod items;
pub mod krpc;
pub mod limiter;
mod lookup;
pub mod magnet;
mod node;
mod output;
pub mod pace;
pub mod peers;
mod proven;
mod request;
mod rpc;
mod saved;
pub mod secure_id;
mod server;
mod source;
mod table;
mod time;
pub mod token;

pub use config::{Config, MAX_PATHS};
pub use expiry::SWEEP_INTERVAL;
pub use id::{Distance, Id, IdError};
pub use krpc::Message;
pub use lookup::MAX_PEERS;
pub use node::{LookupError, MAX_REFRESHES, MAX_SEEDS, Node};
pub use output::{Event, Finished, LookupId, Outbox, Step};
pub use request::{PutRequest, Request, SignedPut};
pub use rpc::MAX_UNDER_WAY;
pub use saved::{SAVED_LIMIT_BYTES, Saved, SavedError};
pub use server::Sibling;
pub use table::{
    BAD_AFTER, ContactOutcome, Health, MAX_REPLACEMENTS, QUESTIONABLE_AFTER, REFRESH_AFTER,
    RoundTrips, Table,
};
pub use time::Nanos;
