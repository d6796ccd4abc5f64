//! The things that a servent asks for and tells.

use crate::{Guid, Nanos, Role, Sha1};
use rand::RngCore;
use std::{net::SocketAddrV4, ops::Range};

/// The name of one connection of a servent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(u32);

impl LinkId {
    const SLOT_BITS: u32 = crate::MAX_LINKS.ilog2();

    pub(crate) fn new(slot: usize, serial: u32) -> LinkId {
        LinkId(serial << Self::SLOT_BITS | slot as u32)
    }

    /// A small number that no other open link of the servent has.
    pub fn slot(self) -> usize {
        self.0 as usize % crate::MAX_LINKS
    }
}

/// The name of one search of a servent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SearchId(pub u64);

/// The context of one call of a servent.
pub struct Turn<'a> {
    /// The time by a clock that never goes back.
    pub now: Nanos,
    /// The source of all chance. Message ids come from it, so strangers should not be able to predict it.
    pub rng: &'a mut dyn RngCore,
    /// The place for the servent's actions and events.
    pub out: &'a mut Outbox,
}

/// Something that the driver must do, in the order given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Call an address, and report with [`connected`](crate::Servent::connected) or [`closed`](crate::Servent::closed).
    Connect {
        /// The name of the new link.
        link: LinkId,
        /// The address.
        to: SocketAddrV4,
    },
    /// Write bytes.
    Send {
        /// The link.
        link: LinkId,
        /// Their place in [`Outbox::bytes`].
        range: Range<usize>,
    },
    /// Write what is left and close the link, or give up calling. The servent has forgotten the link.
    Close {
        /// The link.
        link: LinkId,
    },
}

/// A host that has a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The address that it gives for downloads.
    pub address: SocketAddrV4,
    /// Its id, for [`push`](crate::Servent::push).
    pub servent: Guid,
    /// Whether it may be called. False if it says that it is firewalled, or if [`may_call`](crate::may_call) forbids its address.
    pub is_reachable: bool,
    /// The hops that its hit took.
    pub hops: u8,
}

/// One result of a search. Nothing but a download proves that name, size and hash are true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The file's name.
    pub name: String,
    /// Its length in bytes.
    pub size: u64,
    /// Its hash. Old servents give none.
    pub sha1: Option<Sha1>,
    /// Its number at the source.
    pub index: u32,
    /// The host that has it.
    pub source: Source,
}

/// The reason why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It has the results that it wanted.
    Enough,
    /// Everybody within reach was asked.
    Exhausted,
    /// Its time is over.
    TimedOut,
    /// Its ultrapeers refused it or went away.
    Unserved,
}

/// News for the driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A handshake succeeded.
    Opened {
        /// The link.
        link: LinkId,
        /// The peer's address.
        address: SocketAddrV4,
        /// The peer's part.
        role: Role,
    },
    /// A link ended, or a call or a handshake failed.
    Closed {
        /// The link.
        link: LinkId,
        /// The peer's address.
        address: SocketAddrV4,
        /// Whether its handshake had succeeded.
        was_open: bool,
        /// The reason, for people. It has no control characters.
        reason: String,
    },
    /// A search has a new result that matches it.
    Found {
        /// The search.
        search: SearchId,
        /// The result.
        file: Found,
    },
    /// A search is over. No results follow.
    Ended {
        /// The search.
        search: SearchId,
        /// The reason.
        ending: Ending,
    },
    /// Somebody who cannot call this servent asks it to call back and say `GIV`.
    Pushed {
        /// The number of the file that is wanted.
        index: u32,
        /// The address to call.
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
    /// Empties it and keeps its memory.
    pub fn clear(&mut self) {
        self.actions.clear();
        self.bytes.clear();
        self.events.clear();
    }

    /// Sends the bytes that `write` appends. Bytes for one link that follow each other become one action.
    #[inline]
    pub(crate) fn send(&mut self, link: LinkId, write: impl FnOnce(&mut Vec<u8>)) -> usize {
        let start = self.bytes.len();
        write(&mut self.bytes);
        let end = self.bytes.len();
        match self.actions.last_mut() {
            _ if start == end => {}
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
    /// The address at which the peer listens, or else the one from which it called.
    pub address: SocketAddrV4,
    /// The peer's part.
    pub role: Role,
    /// The peer's `User-Agent`, without control characters.
    pub agent: String,
    /// Whether the peer called us.
    pub is_incoming: bool,
    /// Whether we compress what we send to it.
    pub is_compressed: bool,
    /// Whether its routing table has arrived.
    pub has_table: bool,
    /// The moment at which the link began.
    pub since: Nanos,
    /// The moment at which its last message came.
    pub heard: Nanos,
    /// The bytes that came, as on the wire.
    pub received: u64,
    /// The bytes that went, as on the wire.
    pub sent: u64,
}

/// The work of a servent since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Messages that came.
    pub received: u64,
    /// Messages that went.
    pub sent: u64,
    /// Queries that were new.
    pub queries: u64,
    /// Queries that had come before.
    pub duplicates: u64,
    /// Queries that its own files answered.
    pub answered: u64,
    /// Messages that were not taken or not sent, because a budget was used up.
    pub throttled: u64,
    /// Messages that were dropped as malformed, forged or unknown.
    pub rejected: u64,
    /// Hits and pushes that had no way to go on.
    pub unroutable: u64,
}
