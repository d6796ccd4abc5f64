//! Gnutella 0.6 as a state machine without I/O: a search by words in a network that has no index.
//!
//! A [`Servent`] is one node. Its driver tells it of connections, bytes and time, and carries out the [`Action`]s in its
//! [`Outbox`]. A servent reads no clock, opens no socket, and draws all chance from the generator that it is handed.
//!
//! A servent keeps these promises, whatever its peers send:
//! - It answers a query once, and never sends it back on the link that brought it.
//! - Each hop lowers a query's TTL, and TTL and hops together never exceed [`wire::MAX_LIFE`].
//! - Every buffer, table and cache has a bound, and every link a budget in each direction.
//! - It closes a link that breaks the protocol, and says why.
//!
//! Files travel over HTTP, outside this crate. `README.md` beside this crate has the limits and the extensions.

mod budget;
mod config;
pub mod handshake;
mod hosts;
mod ids;
mod library;
mod mutant;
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
pub use mutant::Mutant;
pub use output::{
    Action, Counts, Ending, Event, Found, LinkId, Outbox, PeerInfo, SearchId, Source, Turn,
};
pub use servent::{MAX_SEARCHES, MAX_TEXT_BYTES, Refused, Servent, USUAL_RESULTS, Wanted};
pub use words::{Keywords, hash};

/// A moment or a length of time, nanoseconds.
pub type Nanos = u64;

/// One second.
pub const SECOND: Nanos = 1_000_000_000;
