//! The clocks of one node: they map the simulation's true time to the times that the node reads.
//!
//! Each machine has one oscillator, fast or slow by some parts per million, that drives two clocks. The monotonic clock
//! counts from process start; the wall clock has an offset and can be stepped. Nodes never see true time, which is in
//! nanoseconds since the simulation began.

use holdfast_host::{Moment, UnixTime};
use serde::{Deserialize, Serialize};

/// The initial state of one node's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClockProfile {
    /// The wall clock's initial offset from true time, in nanoseconds. Negative means behind.
    #[serde(default)]
    pub offset_ns: i64,
    /// The drift of both clocks relative to true time, in parts per million. Negative means slower.
    #[serde(default)]
    pub drift_ppm: i32,
}

/// True time begins at this instant of UTC: 2026-01-01T00:00:00Z.
pub const WORLD_BEGINS: UnixTime = UnixTime::from_nanos(1_767_225_600_000_000_000);

/// Maximum clock drift in parts per million: half or one and a half times true speed.
pub const MAX_DRIFT_PPM: i32 = 500_000;

const MILLION: u64 = 1_000_000;

/// One node's clocks. Time is piecewise linear, so a rate change never makes a clock jump.
///
/// After [`set_drift`](NodeClock::set_drift), a timer scheduled with an earlier
/// [`true_time_at`](NodeClock::true_time_at) may fire early by the node's clock. The caller must first compare
/// [`monotonic`](NodeClock::monotonic) with the deadline, and reschedule if needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeClock {
    /// True time at which the current rate took effect.
    since: u64,
    /// The oscillator count at that time.
    counted: u64,
    /// Ticks per million true nanoseconds.
    rate: u64,
    /// The oscillator count at process start.
    origin: u64,
    /// The wall clock minus the oscillator.
    wall: i64,
}

impl NodeClock {
    /// Creates the clocks of a machine whose process starts at the beginning of the simulation.
    ///
    /// # Panics
    /// Panics if the drift exceeds [`MAX_DRIFT_PPM`].
    pub fn new(profile: &ClockProfile) -> Self {
        NodeClock {
            since: 0,
            counted: 0,
            rate: rate(profile.drift_ppm),
            origin: 0,
            wall: WORLD_BEGINS.as_nanos() as i64 + profile.offset_ns,
        }
    }

    fn oscillator(&self, now: u64) -> u64 {
        debug_assert!(now >= self.since, "true time went backwards");
        let elapsed = now.saturating_sub(self.since);
        if self.rate == MILLION {
            return self.counted + elapsed;
        }
        // Split into whole milliseconds and a remainder, so that neither product overflows within 584 years.
        let quotient = elapsed / MILLION;
        let rest = elapsed % MILLION;
        self.counted + quotient * self.rate + rest * self.rate / MILLION
    }

    /// Returns the monotonic clock at true time `now`. It is zero at process start.
    pub fn monotonic(&self, now: u64) -> Moment {
        Moment::from_nanos(self.oscillator(now) - self.origin)
    }

    /// Returns the wall clock at true time `now`.
    pub fn wall(&self, now: u64) -> UnixTime {
        UnixTime::from_nanos(self.oscillator(now).saturating_add_signed(self.wall))
    }

    /// Returns the earliest true time at which the monotonic clock reaches `deadline` at the current rate, so a timer
    /// that fires then is never early. For deadlines before the last rate change, returns the time of that change.
    pub fn true_time_at(&self, deadline: Moment) -> u64 {
        let target = self.origin.saturating_add(deadline.as_nanos());
        let ticks = target.saturating_sub(self.counted);
        if self.rate == MILLION {
            return self.since.saturating_add(ticks);
        }
        // Mirrors `oscillator`: every `rate` ticks take a million true nanoseconds.
        let quotient = ticks / self.rate;
        let rest = ticks % self.rate;
        self.since
            .saturating_add(quotient.saturating_mul(MILLION))
            // Rounded up, because `oscillator` rounds down. Otherwise a timer could fire one tick early.
            .saturating_add((rest * MILLION).div_ceil(self.rate))
    }

    /// Sets the drift of both clocks from true time `now` on.
    ///
    /// # Panics
    /// Panics if the drift exceeds [`MAX_DRIFT_PPM`].
    pub fn set_drift(&mut self, now: u64, drift_ppm: i32) {
        // The count is taken at the old rate first, or the new rate would apply to the past and the clocks would jump.
        self.counted = self.oscillator(now);
        self.since = now;
        self.rate = rate(drift_ppm);
    }

    /// Steps the wall clock forwards or backwards by `delta_ns`. The monotonic clock is unaffected.
    pub fn step(&mut self, delta_ns: i64) {
        self.wall = self.wall.saturating_add(delta_ns);
    }

    /// Resumes the monotonic clock from `reading` at true time `now`, as if it had been suspended. The wall clock is
    /// unaffected.
    pub fn resume(&mut self, now: u64, reading: Moment) {
        self.origin = self.oscillator(now) - reading.as_nanos();
    }

    /// Resets the monotonic clock to zero for a process that starts at true time `now`. The wall clock is unaffected.
    pub fn restart(&mut self, now: u64) {
        self.origin = self.oscillator(now);
    }
}

fn rate(drift_ppm: i32) -> u64 {
    assert!(
        drift_ppm.abs() <= MAX_DRIFT_PPM,
        "drift of {drift_ppm} ppm exceeds the maximum of {MAX_DRIFT_PPM}"
    );
    MILLION.saturating_add_signed(i64::from(drift_ppm))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SECOND: u64 = 1_000_000_000;

    fn clock(offset_ns: i64, drift_ppm: i32) -> NodeClock {
        NodeClock::new(&ClockProfile {
            offset_ns,
            drift_ppm,
        })
    }

    #[test]
    fn an_ideal_clock_reads_true_time() {
        let clock = clock(0, 0);
        assert_eq!(clock.monotonic(17).as_nanos(), 17);
        assert_eq!(
            clock.wall(17).as_nanos(),
            1_767_225_600_000_000_017,
            "2026-01-01 and 17 ns"
        );
        assert_eq!(clock.true_time_at(Moment::from_nanos(17)), 17);
    }

    #[test]
    fn drift_affects_both_clocks_and_steps_affect_only_the_wall_clock() {
        let mut clock = clock(-5, 100);
        assert_eq!(clock.monotonic(10 * SECOND).as_nanos(), 10_001_000_000);
        let before = clock.wall(10 * SECOND).as_nanos();
        assert_eq!(before, WORLD_BEGINS.as_nanos() + 10_001_000_000 - 5);
        clock.step(-3_600 * SECOND as i64);
        assert_eq!(
            clock.wall(10 * SECOND).as_nanos(),
            before - 3_600 * SECOND,
            "wall time may go backwards"
        );
        assert_eq!(clock.monotonic(10 * SECOND).as_nanos(), 10_001_000_000);
    }

    #[test]
    fn suspended_monotonic_clock_resumes_from_its_last_reading() {
        let mut clock = clock(0, 100);
        clock.restart(SECOND);
        let stopped = clock.monotonic(3 * SECOND);
        let wall = clock.wall(7 * SECOND);
        clock.resume(7 * SECOND, stopped);
        assert_eq!(clock.monotonic(7 * SECOND), stopped);
        assert_eq!(
            clock.monotonic(8 * SECOND).since(stopped).as_nanos(),
            1_000_100_000
        );
        assert_eq!(clock.wall(7 * SECOND), wall);
    }

    #[test]
    fn restart_resets_only_the_monotonic_clock() {
        let mut clock = clock(0, -200);
        let wall = clock.wall(5 * SECOND);
        clock.restart(5 * SECOND);
        assert_eq!(clock.monotonic(5 * SECOND), Moment::ORIGIN);
        assert_eq!(clock.wall(5 * SECOND), wall);
        assert_eq!(clock.monotonic(6 * SECOND).as_nanos(), 999_800_000);
    }

    proptest! {
        #[test]
        fn no_timer_fires_early_or_needlessly_late(
            drift in -MAX_DRIFT_PPM..=MAX_DRIFT_PPM,
            started in 0..100 * SECOND,
            delay in 0..100 * SECOND,
        ) {
            let mut clock = clock(0, 17);
            clock.set_drift(started / 2, drift);
            clock.restart(started);
            let deadline = Moment::from_nanos(delay);
            let at = clock.true_time_at(deadline);
            prop_assert!(clock.monotonic(at) >= deadline);
            if at > started {
                prop_assert!(clock.monotonic(at - 1) < deadline);
            }
        }

        #[test]
        fn the_monotonic_clock_never_goes_backwards(
            changes in prop::collection::vec((0..10_000_000u64, -MAX_DRIFT_PPM..=MAX_DRIFT_PPM), 1..30),
        ) {
            let mut clock = clock(0, 0);
            let mut now = 0;
            let mut last = Moment::ORIGIN;
            for (wait, drift) in changes {
                now += wait;
                let reading = clock.monotonic(now);
                prop_assert!(reading >= last);
                clock.set_drift(now, drift);
                prop_assert_eq!(clock.monotonic(now), reading, "a new rate does not move the reading");
                last = reading;
            }
        }
    }
}
