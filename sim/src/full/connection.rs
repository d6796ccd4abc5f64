//! Kernel state of streams: both ends of every simulated connection.
//!
//! Application operations are in [`endpoint`](super::endpoint), and packet handling is in
//! [`transport`](super::transport).

use super::{
    decode::{Decoder, End},
    event_queue::Key,
};
use bytes::Bytes;
use std::{collections::VecDeque, io::ErrorKind, net::SocketAddr, task::Waker, time::Duration};

/// Maximum number of bytes in flight or unread in one direction of a stream.
pub(super) const WINDOW: u64 = 64 * 1024;
/// Largest payload of one segment.
pub(super) const SEGMENT: usize = 1460;
/// An acknowledgement or window update that covers this many bytes is sent immediately.
pub(super) const ACK_AT_ONCE: u64 = WINDOW / 4;
pub(super) const MILLISECOND: u64 = 1_000_000;
pub(super) const SECOND: u64 = 1_000 * MILLISECOND;
/// Smaller acknowledgements wait this long to be piggybacked on a segment.
pub(super) const DELAYED_ACK: u64 = 40 * MILLISECOND;
/// The initial retransmission timeout. It doubles up to [`MAX_RETRANSMIT_TIMEOUT`].
pub(super) const INITIAL_RETRANSMIT_TIMEOUT: u64 = 200 * MILLISECOND;
pub(super) const MAX_RETRANSMIT_TIMEOUT: u64 = 10 * SECOND;
/// The initial retry interval of a connection request. It doubles up to [`MAX_RETRANSMIT_TIMEOUT`].
pub(super) const CONNECT_RETRY: u64 = SECOND;
/// A stream or connection request that gets no acknowledgement for this long fails with `TimedOut`.
pub(super) const CONNECTION_TIMEOUT: u64 = 60 * SECOND;
/// The time that a closed end waits for the peer's FIN.
pub(super) const LINGER: u64 = 60 * SECOND;
/// One in this many reads is shortened to a random length.
pub(super) const SHORT_READ_ONE_IN: u64 = 8;
/// One in this many writes is shortened to a random length.
pub(super) const SHORT_WRITE_ONE_IN: u64 = 16;

/// Identifies a connection. It is stale once both ends have released it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionKey {
    pub(super) slot: u32,
    pub(super) generation: u32,
}

/// The keepalive options of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// The time without a packet from the peer after which the first probe is sent.
    pub idle: Duration,
    /// The time between two probes.
    pub interval: Duration,
    /// The number of probes without a response after which the stream fails.
    pub probes: u32,
}

/// The keepalive state of one end of a stream.
pub(super) struct KeepaliveTimer {
    pub(super) options: Keepalive,
    pub(super) enabled_at: u64,
    pub(super) next_check: Key,
}

/// Packets without payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Control {
    /// Requests a connection (SYN).
    Request,
    /// Accepts a connection (SYN-ACK).
    Grant,
    /// Resets a connection that does not exist, or no longer exists, at the sender (RST).
    Reset,
    /// Requests an acknowledgement.
    Probe,
}

/// An acknowledgement: the receive state of one end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ack {
    /// All bytes before this offset have arrived in order.
    pub(super) arrived: u64,
    /// The right edge of the receive window.
    pub(super) edge: u64,
    /// Whether there is a gap: data beyond `arrived` was received, but the byte at `arrived` was not.
    pub(super) hole: bool,
}

/// The state of a connection in one end's kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SocketState {
    /// Not yet created, already closed, or lost in a power cut.
    Absent,
    /// The connection request has been sent.
    Connecting,
    /// Held by the application, or waiting to be accepted.
    Open,
    /// Closed by the application; the kernel is still delivering the last bytes.
    Orphan,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SegmentState {
    Flying,
    Lost,
    Arrived,
}

pub(super) struct Segment {
    pub(super) payload: Bytes,
    pub(super) fin: bool,
    pub(super) flight: SegmentState,
    pub(super) ack: Ack,
    /// The decoded payload, while a timeline is recorded.
    pub(super) label: Option<Box<str>>,
}

/// One end of a connection.
pub(super) struct Side {
    pub(super) node: u32,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    pub(super) presence: SocketState,
    /// Whether this end was ever open. An end is never opened twice.
    pub(super) opened: bool,
    /// Whether an application handle, possibly of a dead process, refers to this end.
    pub(super) handle: bool,
    pub(super) error: Option<ErrorKind>,

    pub(super) wire: VecDeque<Segment>,
    /// Number of the segment at the front of `wire`.
    pub(super) wire_first: u64,
    pub(super) sent: u64,
    pub(super) acked: u64,
    pub(super) edge: u64,
    pub(super) fin_sent: bool,
    pub(super) writer: Option<Waker>,
    /// The time at which `acked` last advanced, or at which data first became outstanding.
    pub(super) progress_at: u64,
    /// The time of the last packet from the peer.
    pub(super) last_received_at: u64,
    pub(super) retries: u32,
    pub(super) timer: bool,
    pub(super) keepalive: Option<Box<KeepaliveTimer>>,

    pub(super) received: VecDeque<Bytes>,
    pub(super) unread: u64,
    pub(super) arrived: u64,
    pub(super) fin_received: bool,
    pub(super) reader: Option<Waker>,
    pub(super) advertised: Ack,
    pub(super) ack_timer: bool,
    /// The number of random draws that this end has made.
    pub(super) rng: u64,
    /// The number of packets that this end has sent.
    pub(super) packets: u64,
}

impl Side {
    pub(super) fn new(
        node: u32,
        local: SocketAddr,
        remote: SocketAddr,
        presence: SocketState,
        now: u64,
    ) -> Self {
        Side {
            node,
            local,
            remote,
            presence,
            opened: presence != SocketState::Absent,
            handle: false,
            error: None,
            wire: VecDeque::new(),
            wire_first: 0,
            sent: 0,
            acked: 0,
            edge: WINDOW,
            fin_sent: false,
            writer: None,
            progress_at: now,
            last_received_at: now,
            retries: 0,
            timer: false,
            keepalive: None,
            received: VecDeque::new(),
            unread: 0,
            arrived: 0,
            fin_received: false,
            reader: None,
            advertised: Ack {
                arrived: 0,
                edge: WINDOW,
                hole: false,
            },
            ack_timer: false,
            rng: 0,
            packets: 0,
        }
    }

    /// Returns whether the kernel has state for this end.
    pub(super) fn present(&self) -> bool {
        self.presence != SocketState::Absent
    }

    pub(super) fn ack(&self) -> Ack {
        Ack {
            arrived: self.arrived,
            edge: self.arrived - self.unread + WINDOW,
            hole: false,
        }
    }

    /// Returns the retransmission timeout, measured from `progress_at` or the last attempt.
    pub(super) fn timeout(&self) -> u64 {
        let first = match self.presence {
            SocketState::Connecting => CONNECT_RETRY,
            _ => INITIAL_RETRANSMIT_TIMEOUT,
        };
        (first << self.retries.min(16)).min(MAX_RETRANSMIT_TIMEOUT)
    }

    /// Returns whether any sent data is unacknowledged.
    pub(super) fn outstanding(&self) -> bool {
        self.acked < self.sent
    }
}

pub(super) struct Connection {
    /// The client's node and that node's connection count, so that it is independent of other nodes.
    pub(super) serial: u64,
    pub(super) sides: [Side; 2],
    /// Exists only while a timeline is recorded.
    pub(super) decoder: Option<Box<Decoder>>,
}

/// All simulated connections.
pub(super) struct Connections {
    pub(super) slots: Vec<(u32, Option<Box<Connection>>)>,
    pub(super) free: Vec<u32>,
}

impl Connections {
    pub(super) fn new() -> Self {
        Connections {
            slots: Vec::new(),
            free: Vec::new(),
        }
    }

    pub(super) fn insert(&mut self, serial: u64, sides: [Side; 2]) -> ConnectionKey {
        let connection = Some(Box::new(Connection {
            serial,
            sides,
            decoder: None,
        }));
        match self.free.pop() {
            Some(slot) => {
                let entry = &mut self.slots[slot as usize];
                entry.1 = connection;
                ConnectionKey {
                    slot,
                    generation: entry.0,
                }
            }
            None => {
                self.slots.push((0, connection));
                ConnectionKey {
                    slot: u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 connections"),
                    generation: 0,
                }
            }
        }
    }

    pub(super) fn get(&mut self, key: ConnectionKey) -> Option<&mut Connection> {
        let (generation, connection) = self.slots.get_mut(key.slot as usize)?;
        if *generation != key.generation {
            return None;
        }
        connection.as_deref_mut()
    }

    pub(super) fn side(&mut self, key: ConnectionKey, end: End) -> Option<&mut Side> {
        Some(&mut self.get(key)?.sides[end as usize])
    }

    /// Returns the number of connections not yet freed.
    pub(super) fn live(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Returns the open end on `node` that has these addresses.
    pub(super) fn find(
        &mut self,
        node: u32,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> Option<(ConnectionKey, End)> {
        self.on_node(node).into_iter().find(|(key, end)| {
            self.side(*key, *end).is_some_and(|side| {
                (side.local, side.remote, side.presence) == (local, remote, SocketState::Open)
            })
        })
    }

    /// Returns the connection ends on one node, in a deterministic order.
    pub(super) fn on_node(&self, node: u32) -> Vec<(ConnectionKey, End)> {
        let mut found = Vec::new();
        for (slot, (generation, connection)) in self.slots.iter().enumerate() {
            let Some(connection) = connection else {
                continue;
            };
            let key = ConnectionKey {
                slot: slot as u32,
                generation: *generation,
            };
            for end in End::BOTH {
                let side = &connection.sides[end as usize];
                if side.node == node && side.present() {
                    found.push((key, end));
                }
            }
        }
        found
    }
}
