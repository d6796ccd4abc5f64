//! Progress output for long-running commands.

use holdfast_host::{Host, Moment};
use std::{fmt::Display, time::Duration};

/// A progress reporter that prints to standard error at most once per interval.
pub struct Progress {
    host: Host,
    interval: Duration,
    told_at: Moment,
}

impl Progress {
    /// Creates a reporter and starts the first interval.
    pub fn every(host: &Host, interval: Duration) -> Progress {
        Progress {
            host: host.clone(),
            interval,
            told_at: host.now(),
        }
    }

    /// Prints `done` followed by "so far" if the interval has elapsed.
    pub fn tell(&mut self, done: impl Display) {
        let now = self.host.now();
        if now.since(self.told_at) >= self.interval {
            self.told_at = now;
            eprintln!("{done} so far");
        }
    }
}
