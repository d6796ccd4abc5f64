//! Gnutella 0.6 as a sans-I/O state machine: keyword search in a network without a central index.
//!
//! A [`Servent`] is one node. Its driver feeds it connection events, received bytes and the current time, and executes
//! the [`Action`]s in its [`Outbox`]. A servent reads no clock, opens no socket, and takes all randomness from the
//! supplied generator.
//!
//! A servent maintains these invariants regardless of what its peers send:
//! - It responds to a query at most once, and never forwards it on the link it arrived on.
//! - Each hop decrements a query's TTL, and TTL plus hops never exceeds [`wire::MAX_LIFE`].
//! - Every buffer, table and cache is bounded, and every link is rate-limited in both directions.
//! - It closes a link that violates the protocol, and reports the reason.
//!
//! Files are transferred over HTTP, outside this crate. The crate's `README.md` lists the limits and extensions.
//!
//! # Examples
//!
//! An ultrapeer completes the handshake with a leaf. A real driver would carry the bytes over TCP.
//!
//! ```
//! use holdfast_gnutella::{Config, Event, Outbox, Role, Servent, Turn};
//! use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
//! use std::sync::Arc;
//!
//! let mut rng = ChaCha8Rng::seed_from_u64(1);
//! let mut out = Outbox::default();
//! let mut turn = Turn { now: 0, rng: &mut rng, out: &mut out };
//! let mut ultrapeer = Servent::new(Arc::new(Config::default()), "192.0.2.1:6346".parse()?, &mut turn);
//!
//! let link = ultrapeer.accepted(&mut turn, "198.51.100.1:50000".parse()?).expect("a slot is free");
//! ultrapeer.received(&mut turn, link, b"GNUTELLA CONNECT/0.6\r\nX-Ultrapeer: False\r\n\r\n");
//! assert!(turn.out.bytes.starts_with(b"GNUTELLA/0.6 200 OK"));
//!
//! ultrapeer.received(&mut turn, link, b"GNUTELLA/0.6 200 OK\r\n\r\n");
//! assert!(matches!(turn.out.events[..], [Event::Opened { role: Role::Leaf, .. }]));
//! # Ok::<(), std::net::AddrParseError>(())
//! ```

mod budget;
mod config;
pub mod handshake;
mod hosts;
mod ids;
mod library;
mod output;
pub mod qrp;
mod routes;
mod servent;
pub mod wire;
mod words;

pub use budget::Rate;
pub use config::{Config, MAX_LINKS, Role, Strategy};
pub use hosts::may_call;
pub use ids::{Guid, MalformedSha1, Sha1};
pub use library::{Library, MAX_FILES, SharedFile};
pub use output::{
    Action, Counts, Ending, Event, Found, LinkId, Outbox, PeerInfo, SearchId, Source, Turn,
};
pub use servent::{
    MAX_SEARCHES, MAX_TEXT_BYTES, SearchCriteria, SearchError, Servent, USUAL_RESULTS,
};
pub use words::{Keywords, hash};

/// An instant or a duration, in nanoseconds.
pub type Nanos = u64;

/// One second.
pub const SECOND: Nanos = 1_000_000_000;
