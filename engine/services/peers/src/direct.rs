//! In-process delivery of datagrams between local nodes, bypassing the network.

use crate::local::Local;
use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    ops::Range,
};

/// Maximum number of queued datagrams. Further ones are dropped, as with a full socket buffer.
const MAX_WAITING: usize = 65_536;

/// A datagram in flight.
pub(crate) struct Datagram {
    /// The destination socket.
    pub socket: u32,
    pub from: SocketAddr,
    /// The range of its payload in the batch's buffer.
    bytes: Range<usize>,
}

/// Datagrams and their payloads, in the order sent.
#[derive(Default)]
struct Batch {
    datagrams: VecDeque<Datagram>,
    bytes: Vec<u8>,
}

/// The queue of datagrams in flight.
#[derive(Default)]
pub(crate) struct Direct {
    /// The socket numbers by address.
    sockets: BTreeMap<SocketAddr, u32>,
    /// The batch being delivered, and the batch sent in the meantime. A buffer is reused once it is fully delivered.
    batches: [Batch; 2],
}

impl Direct {
    /// Creates a queue between these nodes. Nodes bound to a wildcard address use the network instead.
    pub fn of(locals: &[Local]) -> Direct {
        let mut sockets = BTreeMap::new();
        for (number, local) in (0..).zip(locals) {
            let v4 = local
                .v4
                .as_ref()
                .map(|family_state| SocketAddr::V4(family_state.address));
            let v6 = local
                .v6
                .as_ref()
                .map(|family_state| SocketAddr::V6(family_state.address));
            for (side, address) in [v4, v6].into_iter().enumerate() {
                if let Some(address) = address.filter(|address| !address.ip().is_unspecified()) {
                    sockets.insert(address, number * 2 + side as u32);
                }
            }
        }
        Direct {
            sockets,
            ..Direct::default()
        }
    }

    /// Queues a datagram for a local node. Returns false if the destination is not local or the source is a wildcard
    /// address.
    pub fn send(&mut self, from: SocketAddr, to: SocketAddr, bytes: &[u8]) -> bool {
        if from.ip().is_unspecified() {
            return false;
        }
        let Some(socket) = self.sockets.get(&to).copied() else {
            return false;
        };
        let batch = &mut self.batches[1];
        if batch.datagrams.len() < MAX_WAITING {
            let start = batch.bytes.len();
            batch.bytes.extend_from_slice(bytes);
            let bytes = start..batch.bytes.len();
            batch.datagrams.push_back(Datagram {
                socket,
                from,
                bytes,
            });
        }
        true
    }

    /// Removes and returns the next datagram.
    pub fn next(&mut self) -> Option<Datagram> {
        if self.batches[0].datagrams.is_empty() {
            self.batches[0].bytes.clear();
            self.batches.swap(0, 1);
        }
        self.batches[0].datagrams.pop_front()
    }

    /// Returns the payload of the most recently removed datagram.
    pub fn bytes(&self, datagram: &Datagram) -> &[u8] {
        &self.batches[0].bytes[datagram.bytes.clone()]
    }

    pub fn is_empty(&self) -> bool {
        self.batches.iter().all(|batch| batch.datagrams.is_empty())
    }
}
