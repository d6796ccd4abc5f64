//! Token buckets whose state fits in one machine word.

use crate::Nanos;

/// A rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// The time to refill one token.
    pub every: Nanos,
    /// The bucket capacity, in tokens.
    pub burst: u64,
}

impl Rate {
    /// Returns the maximum number of tokens that can be consumed within `time`.
    pub fn within(self, time: Nanos) -> u64 {
        self.burst + time / self.every.max(1)
    }
}

/// The state of one [`Rate`]: the time at which the bucket will be full again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bucket(Nanos);

impl Bucket {
    /// Consumes `units` tokens if they are available, and returns whether they were.
    #[inline]
    pub fn take(&mut self, now: Nanos, rate: Rate, units: u64) -> bool {
        let full_at = self
            .0
            .max(now)
            .saturating_add(units.saturating_mul(rate.every));
        let has_room = full_at - now <= rate.burst.saturating_mul(rate.every);
        if has_room {
            self.0 = full_at;
        }
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_bucket_allows_a_burst_then_limits_to_the_rate() {
        let mut bucket = Bucket::default();
        let rate = Rate {
            every: 10,
            burst: 3,
        };
        let admitted = (1_000..=1_100)
            .filter(|now| bucket.take(*now, rate, 1))
            .count();
        assert_eq!(admitted as u64, rate.within(100));
        assert!(
            !bucket.take(9_000, rate, 4),
            "idle time saves no more than the burst"
        );
    }
}
