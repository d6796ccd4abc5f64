//! The actions and events that a servent emits.

use crate::{Guid, Nanos, Role, Sha1};
use rand::Rng;
use std::{net::SocketAddrV4, ops::Range};

/// The id of one of a servent's connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(u32);

impl LinkId {
    const SLOT_BITS: u32 = crate::MAX_LINKS.ilog2();

    pub(crate) fn new(slot: usize, serial: u32) -> LinkId {
        LinkId(serial << Self::SLOT_BITS | slot as u32)
    }

    /// Returns a small index that is unique among the servent's open links.
    pub fn slot(self) -> usize {
        self.0 as usize % crate::MAX_LINKS
    }
}

/// The id of one of a servent's searches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SearchId(pub u64);

/// The context passed to each servent method call.
pub struct Turn<'a> {
    /// The current time on a monotonic clock.
    pub now: Nanos,
    /// The source of all randomness. It generates message ids, so untrusted peers should not be able to predict it.
    pub rng: &'a mut dyn Rng,
    /// The buffer that collects the servent's actions and events.
    pub out: &'a mut Outbox,
}

/// An operation that the driver must perform. Actions must be executed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Connect to an address, and report the outcome with [`connected`](crate::Servent::connected) or
    /// [`closed`](crate::Servent::closed).
    Connect {
        /// The id of the new link.
        link: LinkId,
        /// The address.
        to: SocketAddrV4,
    },
    /// Write bytes.
    Send {
        /// The link.
        link: LinkId,
        /// The range to write from [`Outbox::bytes`].
        range: Range<usize>,
    },
    /// Flush and close the link, or abort the connection attempt. The servent has already dropped its state for the
    /// link.
    Close {
        /// The link.
        link: LinkId,
    },
}

/// A host that has a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The address that the host advertises for downloads.
    pub address: SocketAddrV4,
    /// The host's servent id, for use with [`push`](crate::Servent::push).
    pub servent: Guid,
    /// Whether the host can be contacted directly. False if it reports being firewalled or if
    /// [`may_call`](crate::may_call) rejects its address.
    pub is_reachable: bool,
    /// The number of hops that the hit travelled.
    pub hops: u8,
}

/// A search result. Its name, size and hash are unverified until the file is downloaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The file's name.
    pub name: String,
    /// The file size in bytes.
    pub size: u64,
    /// The file's hash. Older servents omit it.
    pub sha1: Option<Sha1>,
    /// The file index at the source.
    pub index: u32,
    /// The host that has the file.
    pub source: Source,
}

/// The reason why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The requested number of results was reached.
    Enough,
    /// All reachable hosts were queried.
    Exhausted,
    /// The search timed out.
    TimedOut,
    /// The ultrapeers rejected the search or disconnected.
    Unserved,
}

/// An event reported to the driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A handshake succeeded.
    Opened {
        /// The link.
        link: LinkId,
        /// The peer's address.
        address: SocketAddrV4,
        /// The peer's role.
        role: Role,
    },
    /// A link closed, or a connection attempt or handshake failed.
    Closed {
        /// The link.
        link: LinkId,
        /// The peer's address.
        address: SocketAddrV4,
        /// Whether the handshake had completed.
        was_open: bool,
        /// The human-readable reason, free of control characters.
        reason: String,
    },
    /// A search received a new matching result.
    Found {
        /// The search.
        search: SearchId,
        /// The result.
        file: Found,
    },
    /// A search ended. No further results follow.
    Ended {
        /// The search.
        search: SearchId,
        /// The reason.
        ending: Ending,
    },
    /// A push arrived: a host that cannot connect to this servent requests an outgoing connection and a `GIV`.
    Pushed {
        /// The index of the requested file.
        index: u32,
        /// The address to connect to.
        to: SocketAddrV4,
    },
}

/// The actions and events of a servent. Many servents may share one.
#[derive(Clone, Debug, Default)]
pub struct Outbox {
    /// The actions, in order.
    pub actions: Vec<Action>,
    /// The bytes that [`Action::Send`] refers to.
    pub bytes: Vec<u8>,
    /// The events, in order.
    pub events: Vec<Event>,
}

impl Outbox {
    /// Clears the outbox, keeping its allocations.
    pub fn clear(&mut self) {
        self.actions.clear();
        self.bytes.clear();
        self.events.clear();
    }

    /// Queues the bytes that `write` appends. Consecutive writes to the same link are coalesced into one action.
    #[inline]
    pub(crate) fn send(&mut self, link: LinkId, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let start = self.bytes.len();
        write(&mut self.bytes);
        let end = self.bytes.len();
        if start == end {
            return 0;
        }

        match self.actions.last_mut() {
            Some(Action::Send { link: last, range }) if *last == link && range.end == start => {
                range.end = end
            }
            _ => self.actions.push(Action::Send {
                link,
                range: start..end,
            }),
        }
        end - start
    }
}

/// One open link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The link.
    pub link: LinkId,
    /// The peer's listen address if known, otherwise the remote address of the connection.
    pub address: SocketAddrV4,
    /// The peer's role.
    pub role: Role,
    /// The peer's `User-Agent`, without control characters.
    pub agent: String,
    /// Whether the peer initiated the connection.
    pub is_incoming: bool,
    /// Whether outgoing data is compressed.
    pub is_compressed: bool,
    /// Whether the peer's QRP table has been received.
    pub has_table: bool,
    /// The time at which the link was created.
    pub since: Nanos,
    /// The time at which the last message was received.
    pub last_received: Nanos,
    /// Bytes received, as counted on the wire.
    pub received: u64,
    /// Bytes sent, as counted on the wire.
    pub sent: u64,
}

/// A servent's counters since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Messages received.
    pub received: u64,
    /// Messages sent.
    pub sent: u64,
    /// New queries received.
    pub queries: u64,
    /// Duplicate queries received.
    pub duplicates: u64,
    /// Queries that matched local files.
    pub responded: u64,
    /// Incoming or outgoing messages dropped by a rate limit.
    pub throttled: u64,
    /// Messages dropped as malformed, forged or unknown.
    pub rejected: u64,
    /// Hits and pushes that could not be routed.
    pub unroutable: u64,
}
