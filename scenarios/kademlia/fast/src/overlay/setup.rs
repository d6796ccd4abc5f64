//! The configuration of an overlay.

use super::transport::below;
use holdfast_kademlia::Config;
use holdfast_sim::draw::{Domain, draw};
use std::sync::Arc;

/// The method of generating node ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ids {
    /// Fully random.
    Random,
    /// Random, but constrained by the address (BEP 42).
    Secure,
}

/// The delay and loss of datagrams.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Links {
    /// Minimum and maximum one-way delay between two nodes, in nanoseconds. It is uniform across pairs, symmetric, and
    /// constant for each pair.
    pub delay_ns: (u64, u64),
    /// Maximum extra delay in nanoseconds, drawn uniformly for each datagram.
    pub jitter_ns: u64,
    /// The probability that a datagram is lost.
    pub loss: f64,
}

impl Links {
    /// Returns the one-way delay between two nodes without jitter, in nanoseconds.
    #[inline]
    pub fn delay(&self, seed: u64, node: u32, other: u32) -> u64 {
        let pair = (u64::from(node.min(other)) << 32) | u64::from(node.max(other));
        let (low, high) = self.delay_ns;
        low + below(draw(seed, Domain::Link, pair, 0), high - low + 1)
    }
}

impl Default for Links {
    /// Returns links with delays of 20 to 100 ms and no loss, like a healthy internet path.
    fn default() -> Self {
        Links {
            delay_ns: (20_000_000, 100_000_000),
            jitter_ns: 0,
            loss: 0.0,
        }
    }
}

/// The configuration of an overlay.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The seed for all random choices.
    pub seed: u64,
    /// The configuration shared by all honest nodes.
    pub config: Arc<Config>,
    /// The delay and loss of datagrams.
    pub links: Links,
    /// The method of generating node ids.
    pub ids: Ids,
    /// The base-2 logarithm of the number of nodes per /24 network; at most
    /// [`MAX_NETWORK_BITS`](super::MAX_NETWORK_BITS).
    pub network_bits: u32,
}
