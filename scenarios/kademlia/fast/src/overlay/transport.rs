//! The network between the nodes: delay, loss and datagrams in flight.

use super::{Datagrams, Links};
use holdfast_sim::{
    draw::{Domain, draw, unit},
    heap::EventHeap,
    trace::Trace,
};

/// The counters of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Events popped from the heap, including stale wake-ups.
    pub events: u64,
    /// Wake-ups superseded by another one.
    pub stale: u64,
    /// Wake-ups of honest nodes.
    pub wakes: u64,
    /// Datagrams that honest nodes sent.
    pub sent: u64,
    /// Total size of those datagrams, in bytes.
    pub sent_bytes: u64,
    /// Datagrams from any sender that reached a live node.
    pub delivered: u64,
    /// Datagrams lost in transit.
    pub lost: u64,
    /// Datagrams dropped by a partition, or because the sender is muted.
    pub blocked: u64,
    /// Datagrams sent to a dead node or an unassigned address.
    pub unheard: u64,
    /// Nodes that have joined, including Byzantine ones.
    pub came: u64,
    /// Nodes that have died.
    pub died: u64,
}

/// An event in the heap.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Arrive { from: u32, to: u32, datagram: u32 },
    Wake { node: u32 },
    Leave { node: u32, incarnation: u32 },
}

/// The datagram transport. It is separate from the nodes so that both can be borrowed at once.
#[derive(Clone, Debug)]
pub(super) struct Transport {
    pub seed: u64,
    pub links: Links,
    pub heap: EventHeap<Event>,
    pub datagrams: Datagrams,
    pub counts: Counts,
    pub trace: Trace,
    /// The partition of each node. Nodes beyond the end of the list are in partition 0.
    pub parts: Vec<u8>,
}

impl Transport {
    pub fn part(&self, node: u32) -> u8 {
        self.parts.get(node as usize).copied().unwrap_or(0)
    }

    /// Transmits a datagram.
    #[inline]
    pub fn transmit(&mut self, now: u64, from: u32, to: u32, datagram: &[u8]) {
        if !self.parts.is_empty() && self.part(from) != self.part(to) {
            self.counts.blocked += 1;
            return;
        }
        let link = (u64::from(from) << 32) | u64::from(to);
        let Links {
            jitter_ns, loss, ..
        } = self.links;
        // The time serves as the draw counter, so no state is needed and pairs are independent.
        if loss > 0.0 && unit(draw(self.seed, Domain::Packet, link, now)) < loss {
            self.counts.lost += 1;
            return;
        }
        let mut delay = self.links.delay(self.seed, from, to);
        if jitter_ns > 0 {
            delay += below(draw(self.seed, Domain::Stream, link, now), jitter_ns + 1);
        }
        let datagram = self.datagrams.keep(datagram);
        let event = Event::Arrive { from, to, datagram };
        self.heap.push(now + delay, event);
    }
}

/// Maps `bits` to a number below `bound`.
#[inline]
pub(super) fn below(bits: u64, bound: u64) -> u64 {
    ((u128::from(bits) * u128::from(bound)) >> 64) as u64
}
