//! A node's output: datagrams to send, and events for its driver.

use crate::{
    Id,
    krpc::{Contact, Endpoint},
    time::Nanos,
};
use std::ops::Range;

/// The id of one of a node's lookups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LookupId(pub u64);

/// An event that a node reports to its driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<A> {
    /// A lookup found peers that it had not reported before.
    Peers {
        /// The lookup.
        lookup: LookupId,
        /// The peers' addresses, of either family.
        peers: Vec<std::net::SocketAddr>,
    },
    /// A lookup found and verified an item, or a newer version than it reported before.
    Item {
        /// The lookup.
        lookup: LookupId,
        /// The value, bencoded.
        value: Vec<u8>,
        /// The sequence number and signature, for a mutable item.
        version: Option<(i64, [u8; crate::krpc::SIGNATURE_LEN])>,
    },
    /// A lookup received a sample of infohashes (BEP 51).
    Samples {
        /// The lookup.
        lookup: LookupId,
        /// The node that returned the sample.
        from: Contact<A>,
        /// The sampled infohashes.
        ids: Vec<Id>,
        /// The total number of infohashes that the node stores.
        total: u64,
        /// The time until the sample is refreshed, in seconds.
        interval: u32,
    },
    /// A lookup finished.
    Finished(Box<Finished<A>>),
    /// This node's external address, as observed by other nodes (BEP 42).
    SeenAt(std::net::SocketAddr),
}

/// The result of a lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finished<A> {
    /// The lookup.
    pub lookup: LookupId,
    /// The target id.
    pub target: Id,
    /// Up to k of the closest nodes that responded, closest first.
    pub closest: Vec<Contact<A>>,
    /// The queries, in the order in which they were sent.
    pub steps: Vec<Step<A>>,
    /// The number of responses received.
    pub replies: u32,
    /// The total duration, including the store phase.
    pub took: Nanos,
    /// The time taken to find the closest nodes.
    pub found_after: Nanos,
    /// The time until the closest node responded.
    pub nearest_after: Nanos,
    /// The total round-trip time along the referral chain to the closest node: the duration of an ideal sequential
    /// lookup.
    pub path: Nanos,
    /// The number of nodes in that chain.
    pub hops: u32,
    /// The number of nodes that acknowledged the store request.
    pub stored: u32,
    /// The rejected store requests, as pairs of error code and count (BEP 5, BEP 44).
    pub rejections: Vec<(i64, u32)>,
    /// Whether the query budget ran out before the lookup converged.
    pub is_cut_short: bool,
}

/// One query of a lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step<A> {
    /// The queried node.
    pub contact: Contact<A>,
    /// The earlier step that returned this node, or `None` if it came from the routing table.
    pub named_by: Option<u16>,
    /// The index of the lookup path.
    pub path: u8,
    /// The time of the query, relative to the start of the lookup.
    pub queried_after: Nanos,
    /// The time of the response, relative to the start of the lookup, or `None` if there was none.
    pub responded_after: Option<Nanos>,
}

/// A reusable buffer for a node's outgoing datagrams and events, which the driver drains.
#[derive(Clone, Debug)]
pub struct Outbox<A> {
    pub(crate) bytes: Vec<u8>,
    datagrams: Vec<(A, Range<u32>)>,
    /// Scratch space for building responses.
    pub(crate) contacts: Vec<Contact<A>>,
    /// The events, in order.
    pub events: Vec<Event<A>>,
}

impl<A> Default for Outbox<A> {
    fn default() -> Self {
        Outbox {
            bytes: Vec::new(),
            datagrams: Vec::new(),
            contacts: Vec::new(),
            events: Vec::new(),
        }
    }
}

impl<A: Endpoint> Outbox<A> {
    /// Creates an empty outbox.
    pub fn new() -> Self {
        Outbox::default()
    }

    /// Returns the outgoing datagrams in order, each with its destination.
    pub fn datagrams(&self) -> impl Iterator<Item = (A, &[u8])> {
        self.datagrams
            .iter()
            .map(|(to, range)| (*to, &self.bytes[range.start as usize..range.end as usize]))
    }

    /// Returns the number of outgoing datagrams.
    pub fn count(&self) -> usize {
        self.datagrams.len()
    }

    /// Removes all datagrams and events.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.datagrams.clear();
        self.events.clear();
    }

    /// Removes the last datagram, which starts at offset `start`, if there is one.
    pub(crate) fn take_back(&mut self, start: usize) {
        if self.bytes.len() > start {
            self.bytes.truncate(start);
            self.datagrams.pop();
        }
    }

    /// Queues the bytes that `write` appends as one datagram.
    pub(crate) fn send(&mut self, to: A, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len() as u32;
        write(&mut self.bytes);
        let end = self.bytes.len() as u32;
        if end > start {
            self.datagrams.push((to, start..end));
        }
    }
}
