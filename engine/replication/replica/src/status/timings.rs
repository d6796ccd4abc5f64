//! Histograms of a replica's fsync and commit latency.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// Upper bounds of the latency buckets in seconds, ranging from a page cache hit to a client timeout.
const LATENCY_BOUNDS: [f64; 14] = [
    0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0,
];

/// A histogram of durations.
#[derive(Debug, Default)]
pub struct Latencies {
    /// One count for each bound, and one for durations above the last.
    buckets: [AtomicU64; LATENCY_BOUNDS.len() + 1],
    sum_nanos: AtomicU64,
}

impl Latencies {
    /// Records a duration.
    pub fn observe(&self, elapsed: Duration) {
        let seconds = elapsed.as_secs_f64();
        let bucket = LATENCY_BOUNDS.partition_point(|bound| *bound < seconds);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum_nanos
            .fetch_add(elapsed.as_nanos() as u64, Ordering::Relaxed);
    }

    /// Returns each bucket's upper bound in seconds and its cumulative count. The last bound is infinite.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        let bounds = LATENCY_BOUNDS.into_iter().chain([f64::INFINITY]);
        bounds.zip(&self.buckets).scan(0, |count, (bound, bucket)| {
            *count += bucket.load(Ordering::Relaxed);
            Some((bound, *count))
        })
    }

    /// Returns the sum of all recorded durations.
    pub fn sum(&self) -> Duration {
        Duration::from_nanos(self.sum_nanos.load(Ordering::Relaxed))
    }
}

/// The latency histograms of one replica since startup.
#[derive(Debug, Default)]
pub struct Timings {
    /// The time to write and sync one batch of the log.
    pub sync: Latencies,
    /// The time from a proposal on this replica to its outcome.
    pub commit: Latencies,
}
