//! Checks `[expect]` against the requests of a run.

use crate::file::{Expect, Time};
use holdfast_record::what_if::{Sample, longest_outage};
use holdfast_sim::{check::Violation, full::World};

/// The names of the properties that a file itself states.
pub(crate) struct Property;

impl Property {
    pub const REQUEST: &str = "request";
    pub const STARTUP: &str = "startup";
    pub const WRITES_RESUME: &str = "writes-resume";
    pub const AVAILABILITY: &str = "availability";
    pub const LATENCY: &str = "p99-latency";
}

/// The statistics of some requests.
pub(crate) struct Figures {
    pub requests: usize,
    /// The latencies of those that succeeded, in ascending order.
    latencies: Vec<u64>,
}

impl Figures {
    pub fn of<'a>(samples: impl IntoIterator<Item = &'a Sample>) -> Figures {
        let samples = Vec::from_iter(samples);
        let mut latencies =
            Vec::from_iter(samples.iter().filter(|it| it.is_ok).map(|it| it.latency_ns));
        latencies.sort_unstable();
        Figures {
            requests: samples.len(),
            latencies,
        }
    }

    /// Returns the share of the requests that succeeded, or 0 if there are none.
    pub fn availability(&self) -> f64 {
        self.latencies.len() as f64 / self.requests.max(1) as f64
    }

    /// Returns a percentile of the latencies, by nearest rank.
    pub fn latency_ns(&self, percent: usize) -> Option<u64> {
        let rank = (self.latencies.len() * percent).div_ceil(100);
        self.latencies.get(rank.checked_sub(1)?).copied()
    }
}

/// Reports the first expectation that the requests violate.
pub(super) fn check(world: &World, expect: &Expect, samples: &[Sample]) {
    if samples.is_empty() && *expect != Expect::default() {
        let message = "the first write was not acknowledged in time, so no request was measured";
        return world.fail(Property::STARTUP, message.to_owned(), None);
    }

    let figures = Figures::of(samples);
    let (start_ns, outage_ns) = longest_outage(samples, world.plan().horizon_ns);

    if let Some(limit) = expect
        .writes_resume_within
        .filter(|limit| outage_ns > limit.0)
    {
        let [start, length] = [start_ns, outage_ns].map(|nanos| nanos as f64 / 1e9);
        let message = format!(
            "no write was acknowledged for {length:.3} s after {start:.3} s; expected at most {limit}"
        );
        let mut violation = Violation::new(Property::WRITES_RESUME, message);
        violation.at_ns = Some(start_ns + limit.0);
        world.report(violation);
    } else if let Some(limit) = expect
        .availability
        .filter(|limit| figures.availability() < *limit)
    {
        let (share, requests) = (figures.availability(), figures.requests);
        let message =
            format!("{share:.4} of {requests} requests succeeded; expected at least {limit}");
        world.fail(Property::AVAILABILITY, message, None);
    } else if let Some(limit) = expect.p99_latency {
        let message = match figures.latency_ns(99) {
            Some(latency) if latency <= limit.0 => return,
            Some(latency) => format!(
                "the 99th percentile is {}; expected at most {limit}",
                Time(latency)
            ),
            None => "no request succeeded".to_owned(),
        };
        world.fail(Property::LATENCY, message, None);
    }
}
