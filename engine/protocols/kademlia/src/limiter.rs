//! Rate limits on incoming queries and on the bytes sent in response.
//!
//! All limits use *virtual scheduling* (the generic cell rate algorithm, ITU-T I.371): a bucket stores only the time at
//! which it will be full again, so an idle bucket needs no updates.

use crate::Nanos;
use crate::expiry::SECOND;
use crate::source::Source;
use std::net::IpAddr;

/// The limits that a [`Limiter`] enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimits {
    /// The sustained query rate per source, per second. A source is an IPv4 address or an IPv6 /64 prefix.
    pub queries_per_second: u32,
    /// The query burst size per source.
    pub query_burst: u32,
    /// The time for which a source over its limit is blocked, in nanoseconds, or until its burst has refilled if that
    /// takes longer. If 0, only the excess queries are dropped. Further queries do not extend the block.
    pub block: Nanos,
    /// The maximum number of tracked sources. Recently active and blocked sources are never evicted; new sources that
    /// do not fit share `others_per_second`.
    pub sources: usize,
    /// The combined query rate per second, and the burst size, for all untracked sources.
    pub others_per_second: u32,
    /// The sustained response rate in bytes per second, excluding lower-layer headers.
    pub bytes_per_second: u32,
    /// The response burst size in bytes.
    pub byte_burst: u32,
}

impl RateLimits {
    /// No limits. Intended for a network whose nodes share one address.
    pub const NONE: RateLimits = RateLimits {
        queries_per_second: u32::MAX,
        query_burst: u32::MAX,
        block: 0,
        sources: 0,
        others_per_second: u32::MAX,
        bytes_per_second: u32::MAX,
        byte_burst: u32::MAX,
    };

    /// Returns the higher limits for a verified address. Such an address is not spoofed, and neighbours in a small
    /// network send many queries.
    pub(crate) fn for_proven(self) -> RateLimits {
        RateLimits {
            queries_per_second: self.queries_per_second.saturating_mul(PROVEN),
            query_burst: self.query_burst.saturating_mul(PROVEN),
            ..self
        }
    }
}

impl Default for RateLimits {
    /// Returns the defaults: five queries per second averaged over ten seconds, as in libtorrent but without its
    /// five-minute block; about 4,000 sources, which take at most 100 kB; and 8 Mbit/s.
    fn default() -> RateLimits {
        RateLimits {
            queries_per_second: 5,
            query_burst: 50,
            block: 0,
            sources: 4_096,
            others_per_second: 1_000,
            bytes_per_second: 1_000_000,
            byte_burst: 1_000_000,
        }
    }
}

/// The limit multiplier for a verified address.
const PROVEN: u32 = 10;
/// The minimum number of tracked sources that triggers a sweep of idle ones.
const SWEEP_FLOOR: u32 = 16;
/// The minimum capacity increment of the source table.
const GROWS_BY: usize = 8;
/// The minimum interval between sweeps of a full source table, in nanoseconds.
const SWEEP_INTERVAL: Nanos = SECOND / 10;

/// A rate limiter for incoming queries, per source, and for response bytes.
///
/// Only queries are limited, since the node itself solicited any responses. UDP source addresses can be spoofed, so an
/// attacker can get another address blocked, at the cost of a full burst per node.
///
/// A source whose bucket is full again is equivalent to an unseen one and is evicted. Only recently active and blocked
/// sources are therefore tracked.
#[derive(Clone, Debug, Default)]
pub struct Limiter {
    /// The tracked sources, sorted, 16 bytes each. There are normally a few dozen; under attack, an insertion moves at
    /// most 64 kB.
    sources: Vec<(Source, SourceState)>,
    /// The source count that triggers the next sweep; 0 means [`SWEEP_FLOOR`].
    sweep_above: u32,
    /// The earliest time for the next sweep of a full table.
    sweep_at: Nanos,
    others: Bucket,
    sent: Bucket,
}

/// The state of a source in one word: the time at which its bucket is full or, if the highest bit is set, the time at
/// which its block ends.
#[derive(Clone, Copy, Debug)]
struct SourceState(u64);

/// A token bucket, stored as the time at which it will be full again.
#[derive(Clone, Copy, Debug, Default)]
struct Bucket(Nanos);

impl Bucket {
    /// Consumes `count` tokens, if available, from a bucket with capacity `burst` that refills at `rate` per second. A
    /// full bucket grants any count, since a request larger than the capacity could otherwise never succeed.
    fn take(&mut self, now: Nanos, count: u32, rate: u32, burst: u32) -> bool {
        let span = |count: u32| u64::from(count) * SECOND / u64::from(rate.max(1));
        let missing = self.0.saturating_sub(now);
        let needed = missing.saturating_add(span(count));
        if missing > 0 && needed > span(burst) {
            return false;
        }
        self.0 = now.saturating_add(needed);
        true
    }
}

impl SourceState {
    /// The blocked flag. No nanosecond clock reaches this bit.
    const BLOCKED: u64 = 1 << 63;

    /// Returns the state of an unblocked source with this bucket.
    fn admitted(bucket: Bucket) -> SourceState {
        SourceState(bucket.0.min(SourceState::BLOCKED - 1))
    }

    /// Returns the state of a source that is blocked until `until`.
    fn blocked(until: Nanos) -> SourceState {
        SourceState(until | SourceState::BLOCKED)
    }

    /// Returns the source's bucket, or `None` while it is blocked.
    fn bucket(self, now: Nanos) -> Option<Bucket> {
        let until = self.0 & !SourceState::BLOCKED;
        match self.0 & SourceState::BLOCKED {
            0 => Some(Bucket(until)),
            _ => (now >= until).then_some(Bucket::default()),
        }
    }

    /// Returns whether the state has expired and is equivalent to that of an unseen source.
    fn is_expired(self, now: Nanos) -> bool {
        self.0 & !SourceState::BLOCKED <= now
    }
}

impl Limiter {
    /// Returns whether to serve a query from `ip`. If not, the caller drops it silently.
    pub fn admit(&mut self, now: Nanos, ip: IpAddr, limits: &RateLimits) -> bool {
        let rate = limits.queries_per_second;
        let burst = limits.query_burst;
        let source = Source::of(ip);
        let found = |sources: &[(Source, SourceState)]| {
            sources.binary_search_by_key(&source, |(known, _)| *known)
        };
        if let Ok(index) = found(&self.sources) {
            let (_, seen) = &mut self.sources[index];
            let Some(mut bucket) = seen.bucket(now) else {
                return false;
            };
            let is_admitted = bucket.take(now, 1, rate, burst);
            *seen = if !is_admitted && limits.block > 0 {
                // A block ends with a full bucket, so a shorter one would raise the source's rate.
                SourceState::blocked(now.saturating_add(limits.block).max(bucket.0))
            } else {
                SourceState::admitted(bucket)
            };
            return is_admitted;
        }
        if !self.has_capacity(now, limits.sources) {
            let rate = limits.others_per_second;
            return self.others.take(now, 1, rate, rate);
        }
        let mut bucket = Bucket::default();
        let is_admitted = bucket.take(now, 1, rate, burst);
        debug_assert!(is_admitted, "a full bucket rejected a query");
        if self.sources.len() == self.sources.capacity() {
            // Grow in small steps while the table is small, as it is on most nodes.
            let more = (self.sources.len() / 2).max(GROWS_BY);
            self.sources.reserve_exact(more);
        }
        let index = found(&self.sources).unwrap_or_else(|index| index);
        self.sources
            .insert(index, (source, SourceState::admitted(bucket)));
        is_admitted
    }

    /// Returns whether a response of `bytes` may be sent now. If not, the caller drops it, since a delayed response is
    /// useless.
    pub fn admit_response(&mut self, now: Nanos, bytes: usize, limits: &RateLimits) -> bool {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let rate = limits.bytes_per_second;
        let burst = limits.byte_burst;
        self.sent.take(now, bytes, rate, burst)
    }

    /// Returns the number of tracked sources.
    pub fn source_count(&self) -> usize {
        self.sources.len()
    }

    /// Returns the heap usage in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.sources.capacity() * size_of::<(Source, SourceState)>()
    }

    /// Returns whether another source can be tracked, evicting idle ones first if a sweep is due. Sweeps are amortized:
    /// the next runs when the table has doubled or, if it is full, after an interval.
    fn has_capacity(&mut self, now: Nanos, limit: usize) -> bool {
        let is_full = self.sources.len() >= limit;
        let is_due = if is_full {
            now >= self.sweep_at
        } else {
            self.sources.len() >= self.sweep_above.max(SWEEP_FLOOR) as usize
        };
        if is_due {
            self.sources.retain(|(_, seen)| !seen.is_expired(now));
            if self.sources.len() < self.sources.capacity() / 4 {
                self.sources.shrink_to(2 * self.sources.len());
            }
            self.sweep_above = 2 * self.sources.len() as u32;
            self.sweep_at = now.saturating_add(SWEEP_INTERVAL);
        }
        self.sources.len() < limit
    }
}
