//! Paces the queries sent to each node. libtorrent blocks a sender for minutes after fifty queries in ten seconds, so
//! queries over the limit are delayed.

use crate::{
    krpc::Endpoint,
    output::LookupId,
    time::{Nanos, SECOND},
};
use std::collections::{BTreeMap, BTreeSet};

/// The rate limit on queries to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// The sustained rate, in queries per second.
    pub per_second: u32,
    /// The burst size, in queries.
    pub burst: u32,
}

impl Default for Pace {
    /// Returns a rate slightly below libtorrent's limit.
    fn default() -> Pace {
        Pace {
            per_second: 4,
            burst: 40,
        }
    }
}

/// The rate multiplier for nodes that run the same client and version, which have higher limits.
const SAME_CLIENT_FACTOR: u32 = 10;
/// The maximum number of such nodes tracked.
const MAX_KNOWN: usize = 1_024;
/// The number of tracked destinations above which idle ones are evicted.
const SWEEP_ABOVE: usize = 64;

/// Tracks recent queries by destination, and holds delayed ones.
#[derive(Clone, Debug)]
pub(crate) struct Pacer<A> {
    /// The time at which each destination's token bucket is full again (see [`crate::limiter`]).
    buckets: BTreeMap<A, Nanos>,
    sweep_above: usize,
    /// The nodes that run the same client and version.
    same_client: BTreeSet<A>,
    /// The delayed queries, ordered by send time.
    waiting: BTreeMap<(Nanos, u64), Waiting<A>>,
    next: u64,
    /// The time at which a query was last counted or released.
    last_used: Nanos,
}

/// A delayed query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Waiting<A> {
    pub to: A,
    pub datagram: Vec<u8>,
    pub transaction: u32,
    /// The lookup that the query belongs to.
    pub lookup: Option<LookupId>,
}

impl<A> Default for Pacer<A> {
    fn default() -> Self {
        Pacer {
            buckets: BTreeMap::new(),
            sweep_above: SWEEP_ABOVE,
            same_client: BTreeSet::new(),
            waiting: BTreeMap::new(),
            next: 0,
            last_used: 0,
        }
    }
}

impl<A: Endpoint> Pacer<A> {
    /// Counts a query to `to` and returns how long to delay it.
    pub fn delay(&mut self, now: Nanos, to: A, pace: Pace) -> Nanos {
        if self.buckets.len() >= self.sweep_above {
            self.buckets.retain(|_, full_at| *full_at > now);
            self.sweep_above = SWEEP_ABOVE.max(2 * self.buckets.len());
        }
        self.last_used = now;
        let span = self.span(to, pace);
        let full_at = self.buckets.entry(to).or_default();
        *full_at = now.max(*full_at) + span;
        full_at.saturating_sub(now + Self::burst_window(pace))
    }

    /// Returns the time that an empty bucket needs to fill, which is the same at both rates.
    fn burst_window(pace: Pace) -> Nanos {
        SECOND / u64::from(pace.per_second.max(1)) * u64::from(pace.burst.max(1))
    }

    /// Returns the time that the bucket of `to` needs to refill one token.
    fn span(&self, to: A, pace: Pace) -> Nanos {
        let factor = if self.same_client.contains(&to) {
            SAME_CLIENT_FACTOR
        } else {
            1
        };
        SECOND / u64::from(pace.per_second.saturating_mul(factor).max(1))
    }

    /// Records whether `from` runs the same client and version.
    pub fn meet(&mut self, from: A, is_same_client: bool) {
        if !is_same_client {
            self.same_client.remove(&from);
        } else if self.same_client.len() < MAX_KNOWN {
            self.same_client.insert(from);
        }
    }

    /// Holds a query until `until`.
    pub fn hold(&mut self, until: Nanos, query: Waiting<A>) {
        self.waiting.insert((until, self.next), query);
        self.next += 1;
    }

    /// Drops the delayed queries of a lookup and refunds their tokens. Returns their transaction ids.
    pub fn forget(&mut self, lookup: LookupId, pace: Pace) -> Vec<u32> {
        let all = self
            .waiting
            .extract_if(.., |_, query| query.lookup == Some(lookup));
        let cancelled: Vec<(A, u32)> = all
            .map(|(_, query)| (query.to, query.transaction))
            .collect();
        for (to, _) in &cancelled {
            // The other delayed queries keep their send times, so only the tokens after the last of them are free.
            let last = self.waiting.iter().rfind(|(_, query)| query.to == *to);
            let empty_at = last.map_or(0, |((at, _), _)| *at).max(self.last_used);
            if let Some(full_at) = self.buckets.get_mut(to) {
                *full_at = (*full_at).min(empty_at + Self::burst_window(pace));
            }
        }
        cancelled
            .into_iter()
            .map(|(_, transaction)| transaction)
            .collect()
    }

    /// Returns the time at which the first delayed query is due.
    pub fn due(&self) -> Option<Nanos> {
        self.waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// Takes the next delayed query that is due.
    pub fn take_due(&mut self, now: Nanos) -> Option<Waiting<A>> {
        self.last_used = now;
        let first = self.waiting.first_entry()?;
        let (due, _) = *first.key();
        if due > now {
            return None;
        }
        Some(first.remove())
    }

    /// Returns the heap usage in bytes, excluding B-tree overhead.
    pub fn heap_bytes(&self) -> usize {
        let waiting = self.waiting.values().map(|query| query.datagram.len());
        let entry_bytes = size_of::<((Nanos, u64), Waiting<A>)>();
        self.buckets.len() * size_of::<(A, Nanos)>()
            + self.same_client.len() * size_of::<A>()
            + self.waiting.len() * entry_bytes
            + waiting.sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, SocketAddrV4};

    fn address(port: u16) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
    }

    #[test]
    fn after_a_burst_queries_follow_at_the_rate() {
        let mut pacer = Pacer::default();
        let pace = Pace {
            per_second: 5,
            burst: 3,
        };
        let mut delays = |now, to| -> Vec<Nanos> {
            let delays = (0..6).map(|_| pacer.delay(now, address(to), pace));
            delays.map(|delay| delay / (SECOND / 5)).collect()
        };
        assert_eq!(delays(SECOND, 1), [0, 0, 0, 1, 2, 3]);
        assert_eq!(delays(SECOND, 2), [0, 0, 0, 1, 2, 3], "each has its own");
        assert_eq!(delays(10 * SECOND, 1), [0, 0, 0, 1, 2, 3], "all is over");
        pacer.meet(address(3), true);
        let delays = (0..50).map(|_| pacer.delay(SECOND, address(3), pace));
        assert_eq!(
            delays.filter(|delay| *delay == 0).count(),
            30,
            "of our kind"
        );
    }

    #[test]
    fn cancelled_queries_release_their_send_slots() {
        let mut pacer = Pacer::default();
        let pace = Pace {
            per_second: 5,
            burst: 3,
        };
        for n in 0..100 {
            let delay = pacer.delay(SECOND, address(1), pace);
            if delay > 0 {
                let query = query(1, n, Some(LookupId(n.into())));
                pacer.hold(SECOND + delay, query);
            }
        }
        let cancelled = (0..100).map(|n| pacer.forget(LookupId(n), pace).len());
        assert_eq!((cancelled.sum::<usize>(), pacer.due()), (97, None));
        assert_eq!(pacer.delay(SECOND, address(1), pace), SECOND / 5);
    }

    #[test]
    fn a_cancellation_does_not_free_the_send_time_of_a_later_query() {
        let mut pacer = Pacer::default();
        let pace = Pace {
            per_second: 1,
            burst: 1,
        };
        for n in 0..3 {
            let delay = pacer.delay(SECOND, address(1), pace);
            if delay > 0 {
                pacer.hold(SECOND + delay, query(1, n, Some(LookupId(n.into()))));
            }
        }

        assert_eq!(pacer.forget(LookupId(1), pace), [1]);
        assert_eq!(pacer.due(), Some(3 * SECOND));
        assert_eq!(pacer.delay(SECOND, address(1), pace), 3 * SECOND);
    }

    fn query(port: u16, transaction: u32, lookup: Option<LookupId>) -> Waiting<SocketAddrV4> {
        Waiting {
            to: address(port),
            datagram: vec![port as u8],
            transaction,
            lookup,
        }
    }

    #[test]
    fn delayed_queries_are_sent_in_order_and_idle_buckets_are_swept() {
        let mut pacer = Pacer::default();
        for port in [3, 1, 2] {
            pacer.hold(u64::from(port) * SECOND, query(port, 0, None));
        }
        assert_eq!((pacer.due(), pacer.take_due(0)), (Some(SECOND), None));
        let sent: Vec<u8> = std::iter::from_fn(|| pacer.take_due(2 * SECOND))
            .map(|query| query.datagram[0])
            .collect();
        assert_eq!((sent, pacer.due()), (vec![1, 2], Some(3 * SECOND)));
        for n in 0..10_000 {
            let now = u64::from(n) * SECOND;
            pacer.delay(now, address(n), Pace::default());
        }
        assert!(pacer.buckets.len() <= SWEEP_ABOVE);
    }
}
