//! Checks the pace of the requests to one host, across all jobs and nodes.

use super::site::Reply;
use holdfast_harness::expect::{Checked, require};
use std::{net::IpAddr, time::Duration};

/// The tolerance for clock drift and for the late arrival of an abandoned request.
pub(super) const EARLY: Duration = Duration::from_millis(25);
/// The number of wake-ups that may be late between scheduling a request and sending it.
const WAKE_UPS: u32 = 3;
/// The time after a response in which a request that was sent concurrently may still arrive.
const CROSSING: Duration = Duration::from_millis(300);
const MIN_BACKOFF: Duration = Duration::from_secs(1);
/// The number of concurrent requests to a host without a delay.
const MAX_CONCURRENT: usize = 4;

pub(super) struct Request {
    pub url: String,
    pub client: IpAddr,
    pub at: Duration,
    pub responded_at: Duration,
    pub is_robots: bool,
    /// The job's delay without the host's crawl delay, and with it.
    pub own_delay: Duration,
    pub delay: Duration,
}

#[derive(Default)]
pub(super) struct HostLog {
    last: Option<Request>,
    /// The times at which the responses in progress are sent.
    pending: Vec<Duration>,
    /// The time and the required backoff of the last response that signalled overload.
    backoff: Option<(Duration, Duration)>,
}

impl HostLog {
    pub fn last_client(&self) -> Option<IpAddr> {
        self.last.as_ref().map(|last| last.client)
    }

    /// Checks a request against the earlier ones, and logs it. During the faults, each wake-up of a task may be late by
    /// `task_delay`.
    pub fn admit(
        &mut self,
        request: Request,
        reply: &Reply,
        calm_since: Option<Duration>,
        task_delay: Duration,
    ) -> Checked {
        let is_calm = |time: Duration| calm_since.is_some_and(|since| time >= since);
        let url = &request.url;
        if let Some(last) = &self.last {
            // A job that asks for robots.txt may not know the crawl delay yet.
            let delay = last.delay.min(if request.is_robots {
                request.own_delay
            } else {
                request.delay
            });
            let delay = if last.is_robots && request.is_robots {
                delay.min(last.own_delay)
            } else {
                delay
            };
            // A node that fails does not wait for its response, and a slow task may send a request that it has abandoned.
            let since = if is_calm(last.at) {
                last.responded_at
            } else {
                last.at.saturating_sub(task_delay * WAKE_UPS)
            };
            require(
                delay.is_zero() || request.at + EARLY >= since + delay,
                "polite-gap",
                || {
                    let gap = request.at.saturating_sub(since);
                    format!(
                        "{url}: expected a delay of {delay:?} after {}, got {gap:?}; the clients are {} and {}",
                        last.url, last.client, request.client
                    )
                },
            )?;
        }

        // A crash may lose a backoff that was just learned.
        if let Some((since, backoff)) = self.backoff.filter(|(since, _)| is_calm(*since)) {
            let gap = request.at.saturating_sub(since);
            let has_crossed = request.delay.is_zero() && gap < CROSSING;
            require(has_crossed || gap + EARLY >= backoff, "polite-gap", || {
                format!(
                    "{url}: expected a backoff of {backoff:?} after an overload response, got {gap:?}"
                )
            })?;
        }
        if matches!(reply.status, 429 | 502..=504) {
            let retry_after = reply
                .header("retry-after")
                .and_then(|seconds| seconds.parse().ok());
            self.backoff = Some((
                request.responded_at,
                retry_after.map_or(MIN_BACKOFF, Duration::from_secs),
            ));
        }

        self.pending
            .retain(|time| *time > request.at && is_calm(*time));
        self.pending.push(request.responded_at);
        require(self.pending.len() <= MAX_CONCURRENT, "polite-gap", || {
            format!(
                "{url}: expected at most {MAX_CONCURRENT} concurrent requests, got {}",
                self.pending.len()
            )
        })?;
        self.last = Some(request);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a host with a delay of one second accepts two requests that are `gap_ms` apart.
    fn accepts(gap_ms: u64, calm_since: Option<Duration>, task_delay_ms: u64) -> bool {
        let mut log = HostLog::default();
        [10_000, 10_000 + gap_ms].into_iter().all(|at_ms| {
            let request = Request {
                url: "http://site.test/".to_owned(),
                client: IpAddr::from([10, 0, 0, 1]),
                at: Duration::from_millis(at_ms),
                responded_at: Duration::from_millis(at_ms),
                is_robots: false,
                own_delay: Duration::from_secs(1),
                delay: Duration::from_secs(1),
            };
            let task_delay = Duration::from_millis(task_delay_ms);
            let admitted = log.admit(request, &Reply::empty(200), calm_since, task_delay);
            admitted.is_ok()
        })
    }

    #[test]
    fn only_slow_tasks_during_the_faults_excuse_a_short_gap() {
        assert!(accepts(800, None, 100));
        assert!(!accepts(600, None, 100));
        assert!(!accepts(800, None, 0));
        assert!(!accepts(800, Some(Duration::ZERO), 100));
    }
}
