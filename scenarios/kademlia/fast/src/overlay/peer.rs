//! The simulator's state for one node.

use holdfast_kademlia::{Id, Node};
use holdfast_sim::draw::{Domain, SeededRng};
use rand::TryRng;
use std::{convert::Infallible, net::SocketAddrV4};

/// A node's random number generator. It takes 16 bytes, and each word is a function of seed, node, incarnation and
/// counter.
#[derive(Clone, Debug)]
pub struct Chance(SeededRng);

impl Chance {
    /// Creates the generator for one incarnation of a node.
    pub fn new(seed: u64, node: u32, incarnation: u32) -> Self {
        let process = (u64::from(node) << 32) | u64::from(incarnation);
        Chance(SeededRng::new(seed, Domain::Entropy, process))
    }
}

impl TryRng for Chance {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.0.bits() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.bits())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            let word = self.0.bits().to_le_bytes();
            chunk.copy_from_slice(&word[..chunk.len()]);
        }
        Ok(())
    }
}

/// The kind of a node.
#[derive(Clone, Debug)]
pub(super) enum PeerKind {
    /// A dead node.
    Dead,
    /// An honest node.
    Honest(Box<Node<SocketAddrV4>>),
    /// A node controlled by the adversary.
    Adversary,
}

/// One node.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub id: Id,
    pub kind: PeerKind,
    pub chance: Chance,
    pub incarnation: u32,
    /// Whether all its outgoing datagrams are dropped.
    pub is_mute: bool,
    pub timer: Timer,
    /// Its index in the list of live nodes.
    pub alive_index: u32,
}

/// The gap in nanoseconds beyond which a wake-up counts as distant. It is longer than a node's query timeout.
const LATE_NS: u64 = 10_000_000_000;

/// The valid pending wake-ups of one node. Any others in the heap are stale.
///
/// Two are tracked because a briefly active node requests many near wake-ups, and then returns to its earlier distant
/// deadline, whose event is still in the heap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timer {
    near: u64,
    far: u64,
}

impl Timer {
    /// A timer with no pending wake-up.
    pub const UNSET: Timer = Timer {
        near: u64::MAX,
        far: u64::MAX,
    };

    /// Requests a wake-up no later than `at`. Returns whether an event must be pushed onto the heap.
    #[inline]
    pub fn set(&mut self, at: u64) -> bool {
        if at >= self.near {
            return false;
        }
        // If both pending wake-ups are distant, drop the later one: it is requested again when the earlier one fires.
        // If the earlier one is near, drop that instead, since its stale event leaves the heap soon.
        if self.far == u64::MAX || self.near - at > LATE_NS {
            self.far = self.near;
        }
        self.near = at;
        true
    }

    /// Handles a wake-up popped from the heap. Returns whether it is still valid.
    #[inline]
    pub fn ring(&mut self, at: u64) -> bool {
        if at != self.near {
            return false;
        }
        self.near = self.far;
        self.far = u64::MAX;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timer_fires_once_and_does_not_schedule_a_distant_deadline_twice() {
        let mut timer = Timer::UNSET;
        assert!(timer.set(900), "the far one");
        assert!(timer.set(5) && !timer.set(6), "woken too early is no harm");
        assert!(timer.ring(5) && !timer.ring(5));
        assert!(!timer.set(900), "it waits already");
        assert!(timer.set(7) && timer.set(6));
        assert!(timer.ring(6) && !timer.ring(7), "the one between is stale");
        assert!(timer.ring(900));
        let late = |n| n * LATE_NS;
        assert!(timer.set(late(9)) && timer.set(late(5)) && timer.set(1));
        assert!(
            timer.ring(1) && !timer.set(late(5)),
            "the earlier of two late ones waits"
        );
        assert!(timer.ring(late(5)) && timer.set(late(9)));
        assert!(timer.ring(late(9)));
        assert!(!timer.ring(u64::MAX - 1) && timer == Timer::UNSET);
    }
}
