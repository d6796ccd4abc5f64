//! Connections between overlay nodes: ordered byte streams with the same delays as datagrams between the same pair.
//!
//! [`Streams`] is protocol-agnostic. Its owner holds the nodes, submits their writes, and takes [`Happening`]s out in
//! time order.

use super::{Datagrams, Links, transport::below};
use holdfast_sim::{
    draw::{Domain, draw, unit},
    heap::{EventHeap, Ties},
};

/// The delay that a lost segment adds to its connection, in nanoseconds.
const RETRANSMISSION_NS: u64 = 200_000_000;

/// One end of a connection. Its number is reused once both ends are closed and nothing is in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct End(u32);

impl End {
    /// Returns the other end of the same connection.
    pub fn far(self) -> End {
        End(self.0 ^ 1)
    }

    /// Returns a small index that is unique among open ends.
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

/// An event at an open end, or an event scheduled by the owner.
#[derive(Debug)]
pub enum Happening<E> {
    /// An incoming connection. The owner responds with [`accept`](Streams::accept) or [`close`](Streams::close), or
    /// ignores it.
    Called(End),
    /// The connection was accepted.
    Connected(End),
    /// Bytes arrive. The owner may [`recycle`](Streams::recycle) the buffer.
    Bytes(End, Buffer),
    /// The remote end was closed.
    Closed(End),
    /// An event that the owner [scheduled](Streams::plan).
    Own(E),
}

/// Received bytes.
#[derive(Debug)]
pub struct Buffer {
    /// The bytes.
    pub bytes: Vec<u8>,
    name: u32,
}

#[derive(Clone, Copy, Debug)]
enum Signal {
    Call,
    Accept,
    Bytes(u32),
    Close,
}

#[derive(Clone, Copy, Debug)]
enum Event<E> {
    Reach(End, Signal),
    Own(E),
}

#[derive(Clone, Copy, Debug, Default)]
struct EndState {
    node: u32,
    /// The number of signals in flight to this end.
    awaited: u32,
    /// The time at which the last of them arrives.
    busy_until: u64,
    is_open: bool,
    /// Whether a signal to this end was permanently lost, so that no later one arrives.
    is_severed: bool,
}

/// All connections of an overlay, and its owner's scheduled events.
#[derive(Clone, Debug)]
pub struct Streams<E> {
    seed: u64,
    links: Links,
    now: u64,
    heap: EventHeap<Event<E>>,
    buffers: Datagrams,
    ends: Vec<EndState>,
    free: Vec<End>,
    parts: Vec<u8>,
}

impl<E: Copy> Streams<E> {
    /// Creates an instance with no connections, at time `now`.
    pub fn new(seed: u64, links: Links, now: u64) -> Self {
        Streams {
            seed,
            links,
            now,
            heap: EventHeap::new(Ties::Inserted),
            buffers: Datagrams::default(),
            ends: Vec::new(),
            free: Vec::new(),
            parts: Vec::new(),
        }
    }

    /// Returns the current time in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Returns the node that owns this end.
    pub fn node(&self, end: End) -> u32 {
        self.ends[end.index()].node
    }

    /// Schedules an event for the owner.
    pub fn plan(&mut self, at: u64, event: E) {
        self.heap.push(at, Event::Own(event));
    }

    /// Partitions the overlay: `parts` gives each node's partition, and an empty list heals it. A connection that loses
    /// bytes to a partition stays blocked in that direction permanently.
    pub fn cut(&mut self, parts: Vec<u8>) {
        self.parts = parts;
    }

    /// Opens a connection, and returns the initiator's end.
    pub fn call(&mut self, from: u32, to: u32) -> End {
        let end = self.free.pop().unwrap_or_else(|| {
            self.ends.extend([EndState::default(); 2]);
            End(self.ends.len() as u32 - 2)
        });
        for (end, node) in [(end, from), (end.far(), to)] {
            self.ends[end.index()] = EndState {
                node,
                // The remote end opens when the connection request arrives.
                is_open: end.0.is_multiple_of(2),
                ..EndState::default()
            };
        }
        self.signal(end, |_| Signal::Call);
        end
    }

    /// Accepts an incoming connection.
    pub fn accept(&mut self, end: End) {
        self.signal(end, |_| Signal::Accept);
    }

    /// Writes bytes, which arrive as one chunk.
    #[inline]
    pub fn write(&mut self, end: End, bytes: &[u8]) {
        self.signal(end, |buffers| Signal::Bytes(buffers.keep(bytes)));
    }

    /// Closes an end. The remote end is notified after all written data has arrived.
    pub fn close(&mut self, end: End) {
        self.signal(end, |_| Signal::Close);
        self.abandon(end);
    }

    /// Closes an end without notifying the peer, as on power loss.
    pub fn abandon(&mut self, end: End) {
        self.ends[end.index()].is_open = false;
        self.release(end);
    }

    /// Returns a buffer to the pool for reuse.
    #[inline]
    pub fn recycle(&mut self, mut buffer: Buffer) {
        // Otherwise occasional long messages would eventually enlarge every buffer.
        if buffer.bytes.capacity() > 256 {
            buffer.bytes = Vec::new();
        }
        self.buffers.give_back(buffer.name, buffer.bytes);
    }

    /// Returns the next event due by `until`. If there is none, advances the time to `until`.
    #[inline]
    pub fn next(&mut self, until: u64) -> Option<Happening<E>> {
        while let Some((at, event)) = self.heap.pop_due(until) {
            self.now = at;
            let (end, signal) = match event {
                Event::Own(event) => return Some(Happening::Own(event)),
                Event::Reach(end, signal) => (end, signal),
            };
            let state = &mut self.ends[end.index()];
            state.awaited -= 1;
            state.is_open |= matches!(signal, Signal::Call);
            let is_open = state.is_open;
            let happening = match signal {
                Signal::Call => Happening::Called(end),
                Signal::Accept => Happening::Connected(end),
                Signal::Close => Happening::Closed(end),
                Signal::Bytes(name) => {
                    let bytes = self.buffers.take(name);
                    Happening::Bytes(end, Buffer { bytes, name })
                }
            };
            if is_open {
                return Some(happening);
            }
            if let Happening::Bytes(_, buffer) = happening {
                self.recycle(buffer);
            }
            self.release(end);
        }
        self.now = self.now.max(until);
        None
    }

    fn release(&mut self, end: End) {
        let is_done = |end: End| {
            let state = &self.ends[end.index()];
            !state.is_open && state.awaited == 0
        };
        if is_done(end) && is_done(end.far()) {
            self.free.push(End(end.0 & !1));
        }
    }

    #[inline]
    fn signal(&mut self, end: End, make: impl FnOnce(&mut Datagrams) -> Signal) {
        let from = self.node(end);
        let to = self.node(end.far());
        let part = |node: u32| self.parts.get(node as usize).copied().unwrap_or(0);
        let far = &mut self.ends[end.far().index()];
        far.is_severed |= part(from) != part(to);
        if far.is_severed {
            return;
        }
        let seed = self.seed;
        let now = self.now;
        let links = self.links;
        let link = (u64::from(from) << 32) | u64::from(to);
        let mut delay = links.delay(seed, from, to);
        if links.jitter_ns > 0 {
            delay += below(draw(seed, Domain::Stream, link, now), links.jitter_ns + 1);
        }
        if links.loss > 0.0 && unit(draw(seed, Domain::Packet, link, now)) < links.loss {
            delay += RETRANSMISSION_NS;
        }
        far.busy_until = far.busy_until.max(now + delay);
        far.awaited += 1;
        let event = Event::Reach(end.far(), make(&mut self.buffers));
        self.heap.push(far.busy_until, event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn connected(links: Links) -> (Streams<()>, End) {
        let mut streams = Streams::new(1, links, 0);
        let end = streams.call(0, 1);
        assert_matches!(streams.next(u64::MAX), Some(Happening::Called(far)) if far == end.far());
        streams.accept(end.far());
        assert_matches!(streams.next(u64::MAX), Some(Happening::Connected(own)) if own == end);
        (streams, end)
    }

    #[test]
    fn bytes_arrive_in_order_and_before_the_close() {
        let (mut streams, end) = connected(Links {
            jitter_ns: 50_000_000,
            loss: 0.3,
            ..Links::default()
        });
        let mut arrived = Vec::new();
        for byte in 0..=200 {
            match byte {
                200 => streams.close(end),
                _ => streams.write(end, &[byte]),
            }
            let until = streams.now() + if byte == 200 { 1 << 40 } else { 1_000_000 };
            while let Some(happening) = streams.next(until) {
                match happening {
                    Happening::Bytes(_, buffer) => arrived.extend(buffer.bytes),
                    _ => arrived.push(200),
                }
            }
        }
        assert_eq!(arrived, Vec::from_iter(0..=200));
        streams.close(end.far());
        assert!(streams.next(1 << 41).is_none());
        assert_eq!(streams.call(2, 3), end, "the ends are used again");
    }

    #[test]
    fn stream_direction_delivers_nothing_after_losing_bytes() {
        let (mut streams, end) = connected(Links::default());
        streams.cut(vec![0, 1]);
        streams.write(end, b"lost");
        streams.cut(Vec::new());
        streams.write(end, b"after the gap");
        streams.write(end.far(), b"back");
        assert_matches!(streams.next(1 << 40), Some(Happening::Bytes(_, buffer)) if buffer.bytes == b"back");
        assert!(streams.next(1 << 40).is_none());
    }
}
