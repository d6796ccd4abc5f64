//! Progress lines of long commands.

use holdfast_host::{Host, Moment};
use std::{fmt::Display, time::Duration};

/// Prints progress on standard error, at most once in an interval.
pub struct Progress {
    host: Host,
    interval: Duration,
    told_at: Moment,
}

impl Progress {
    /// Begins the first interval.
    pub fn every(host: &Host, interval: Duration) -> Progress {
        Progress {
            host: host.clone(),
            interval,
            told_at: host.now(),
        }
    }

    /// Prints `done` and "so far" if the interval is over.
    pub fn tell(&mut self, done: impl Display) {
        let now = self.host.now();
        if now.since(self.told_at) >= self.interval {
            self.told_at = now;
            eprintln!("{done} so far");
        }
    }
}
