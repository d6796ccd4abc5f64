//! Progress output for long-running commands.

use holdfast_host::{Host, Moment};
use indicatif::{ProgressBar, ProgressStyle};
use std::{fmt::Display, time::Duration};

/// Awaits work whose progress is unknown. A terminal shows `message` and the elapsed time meanwhile.
pub async fn with_spinner<T>(message: String, work: impl Future<Output = T>) -> T {
    let style =
        ProgressStyle::with_template("{spinner} {msg} ({elapsed})").expect("the template is valid");
    let spinner = ProgressBar::new_spinner()
        .with_style(style)
        .with_message(message);
    spinner.enable_steady_tick(Duration::from_millis(200));
    let result = work.await;
    spinner.finish_and_clear();
    result
}

/// A progress reporter that prints to standard error at most once per interval.
pub struct Progress {
    host: Host,
    interval: Duration,
    reported_at: Moment,
}

impl Progress {
    /// Creates a reporter and starts the first interval.
    pub fn every(host: &Host, interval: Duration) -> Progress {
        Progress {
            host: host.clone(),
            interval,
            reported_at: host.now(),
        }
    }

    /// Prints `done` followed by "so far" if the interval has elapsed.
    pub fn report(&mut self, done: impl Display) {
        let now = self.host.now();
        if now.since(self.reported_at) >= self.interval {
            self.reported_at = now;
            eprintln!("{done} so far");
        }
    }
}
