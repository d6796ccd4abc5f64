use serde::{Deserialize, Serialize};

/// A [`HybridClock`] timestamp. Causally later events have greater timestamps, regardless of physical clock skew.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct HybridTime {
    /// The highest wall-clock time observed, in nanoseconds since the epoch.
    pub wall: u64,
    /// The logical counter, which orders events with the same `wall`.
    pub count: u32,
}

/// The error returned for a timestamp that is too far ahead of the local clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timestamp is {ahead_ns} ns ahead of the local clock; the limit is {bound_ns} ns")]
pub struct TooFarAhead {
    /// The offset of the timestamp from the local clock.
    pub ahead_ns: u64,
    /// The maximum accepted skew.
    pub bound_ns: u64,
}

/// A hybrid logical clock (Kulkarni et al., 2014).
#[derive(Clone, Copy, Debug)]
pub struct HybridClock {
    last: HybridTime,
    max_skew_ns: u64,
}

impl HybridClock {
    /// Creates a clock that accepts timestamps up to `max_skew_ns` ahead of the local clock.
    pub fn new(max_skew_ns: u64) -> HybridClock {
        HybridClock {
            last: HybridTime::default(),
            max_skew_ns,
        }
    }

    /// Returns the timestamp of a local event. `wall` is the current wall-clock time.
    pub fn tick(&mut self, wall: u64) -> HybridTime {
        self.last = match (wall > self.last.wall, self.last.count.checked_add(1)) {
            (true, _) => HybridTime { wall, count: 0 },
            (false, Some(count)) => HybridTime { count, ..self.last },
            (false, None) => HybridTime {
                wall: self.last.wall + 1,
                count: 0,
            },
        };
        self.last
    }

    /// Returns the receive timestamp of a message that was sent at `sent`.
    ///
    /// # Errors
    /// Returns [`TooFarAhead`] if `sent` exceeds the maximum skew. The clock is left unchanged.
    pub fn receive(&mut self, wall: u64, sent: HybridTime) -> Result<HybridTime, TooFarAhead> {
        let ahead_ns = sent.wall.saturating_sub(wall);
        if ahead_ns > self.max_skew_ns {
            return Err(TooFarAhead {
                ahead_ns,
                bound_ns: self.max_skew_ns,
            });
        }
        self.last = self.last.max(sent);
        Ok(self.tick(wall))
    }
}
