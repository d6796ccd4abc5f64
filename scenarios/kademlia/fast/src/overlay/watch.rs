//! Observers of an overlay.

use holdfast_kademlia::{Id, Node};
use std::net::SocketAddrV4;

/// Observes every datagram of an overlay, and keeps whatever state it needs.
pub trait Watch: Clone {
    /// Called when an honest node sends a datagram, whether or not it arrives.
    fn sent(&mut self, at: u64, from: u32, to: SocketAddrV4, datagram: &[u8]) {
        let _ = (at, from, to, datagram);
    }

    /// Called when a datagram with the claimed source `from` reaches an honest node, before the node handles it.
    fn delivered(&mut self, at: u64, from: u32, to: u32, datagram: &[u8]) {
        let _ = (at, from, to, datagram);
    }

    /// Called after a node has handled a datagram and sent the resulting messages.
    fn acted(&mut self, at: u64, node: u32, core: &Node<SocketAddrV4>) {
        let _ = (at, node, core);
    }

    /// Called when an honest node's timer expires, before the node handles it.
    fn woken(&mut self, at: u64, node: u32) {
        let _ = (at, node);
    }

    /// Called when a node's table is prefilled with a contact, as if `other` had responded with `id`.
    fn adopted(&mut self, node: u32, other: u32, id: Id) {
        let _ = (node, other, id);
    }

    /// Returns whether [`run_until`](super::Overlay::run_until) should stop early.
    fn has_seen_enough(&self) -> bool {
        false
    }

    /// Called when a node starts or restarts under `id`, with empty state.
    fn began(&mut self, at: u64, node: u32, id: Id) {
        let _ = (at, node, id);
    }
}

/// The no-op observer.
impl Watch for () {}
