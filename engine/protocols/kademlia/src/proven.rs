//! Verified addresses: those that have responded to a datagram sent to them.

use crate::{
    krpc::Endpoint,
    time::{MINUTE, Nanos},
};

/// The minimum time for which a response verifies an address. The maximum is twice this, since the address may be
/// reassigned.
const PERIOD: Nanos = 10 * MINUTE;
/// The capacity increment of the address list.
const GROWS_BY: usize = 16;

/// A bounded set of recently verified addresses. It records only which of the last two periods each was verified in.
#[derive(Clone, Debug)]
pub(crate) struct Proven<A> {
    /// Two sorted lists: the addresses verified in this period, and those verified only in the previous one.
    current: Vec<A>,
    before: Vec<A>,
    /// The index of the current period.
    period: u32,
}

impl<A> Default for Proven<A> {
    fn default() -> Self {
        Proven {
            current: Vec::new(),
            before: Vec::new(),
            period: 0,
        }
    }
}

impl<A: Endpoint> Proven<A> {
    pub fn has(&self, now: Nanos, address: A) -> bool {
        let is_in = |list: &[A]| list.binary_search(&address).is_ok();
        match period(now) - self.period {
            0 => is_in(&self.current) || is_in(&self.before),
            1 => is_in(&self.current),
            _ => false,
        }
    }

    pub fn add(&mut self, now: Nanos, address: A, limit: usize) {
        self.turn(now);
        let Err(index) = self.current.binary_search(&address) else {
            return;
        };
        if let Ok(index) = self.before.binary_search(&address) {
            self.before.remove(index);
        }
        if self.current.len() == self.current.capacity() {
            self.current.reserve_exact(GROWS_BY);
        }
        self.current.insert(index, address);
        if self.current.len() + self.before.len() > limit {
            // Entries within a period have no age order, so pick a pseudo-random victim based on the new address.
            if self.before.is_empty() {
                self.current.remove(match index {
                    0 => self.current.len() - 1,
                    _ => index - 1,
                });
            } else {
                self.before.remove(index % self.before.len());
            }
        }
    }

    /// Advances the period and drops expired addresses.
    fn turn(&mut self, now: Nanos) {
        let period = period(now);
        match period - self.period {
            0 => return,
            1 => self.before = std::mem::take(&mut self.current),
            _ => {
                self.before = Vec::new();
                self.current = Vec::new();
            }
        }
        self.before.shrink_to_fit();
        self.period = period;
    }

    pub fn heap_bytes(&self) -> usize {
        (self.current.capacity() + self.before.capacity()) * size_of::<A>()
    }
}

fn period(time: Nanos) -> u32 {
    u32::try_from(time / PERIOD).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::SECOND;
    use std::net::{Ipv4Addr, SocketAddrV4};

    fn address(port: u16) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
    }

    #[test]
    fn proven_addresses_expire_and_are_bounded() {
        let mut proven = Proven::default();
        for port in 1..=3 {
            proven.add(u64::from(port) * SECOND, address(port), 2);
        }
        let now = 4 * SECOND;
        let known = (1..=3).filter(|port| proven.has(now, address(*port)));
        assert_eq!(known.count(), 2);
        assert!(proven.has(now, address(3)), "the last one is among them");
        assert!(proven.has(now + PERIOD, address(3)));
        assert!(!proven.has(now + 2 * PERIOD, address(3)));
    }

    #[test]
    fn a_repeat_responder_is_trusted_for_longer_and_stored_once() {
        let mut proven = Proven::default();
        for half in 0..10 {
            let now = half * PERIOD / 2;
            proven.add(now, address(1), 8);
            assert!(proven.has(now + PERIOD, address(1)));
            assert_eq!(proven.current.len() + proven.before.len(), 1);
        }
        proven.add(100 * PERIOD, address(2), 8);
        assert!(!proven.has(100 * PERIOD, address(1)));
        assert_eq!((proven.current.len(), proven.before.len()), (1, 0));
    }

    #[test]
    fn entries_of_the_previous_period_are_evicted_first() {
        let mut proven = Proven::default();
        for port in 0..100 {
            proven.add(0, address(1 + port), 100);
        }
        for port in 0..60 {
            proven.add(PERIOD, address(1_000 + port), 100);
            assert!(proven.current.is_sorted() && proven.before.is_sorted());
            assert!(proven.current.len() + proven.before.len() <= 100);
        }
        assert!((0..60).all(|port| proven.has(PERIOD, address(1_000 + port))));
        assert_eq!(proven.before.len(), 40);
    }
}
