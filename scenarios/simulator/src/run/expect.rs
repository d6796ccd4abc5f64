//! Checks `[expect]` against the requests of a run.

use super::{Request, RequestStatistics, samples};
use crate::file::{Expect, Scenario, Time};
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

    /// Returns whether a property is one of `[expect]`.
    pub fn is_expectation(property: &str) -> bool {
        [
            Self::STARTUP,
            Self::WRITES_RESUME,
            Self::AVAILABILITY,
            Self::LATENCY,
        ]
        .contains(&property)
    }
}

/// Reports the first expectation that the requests violate: of the file, or of one workload.
pub(super) fn check(world: &World, scenario: &Scenario, requests: &[Request]) {
    let end_ns = world.plan().horizon_ns;
    let overall = violation(&scenario.file.expect, &samples(requests, |_| true), end_ns);
    let of_workloads = scenario.measured().filter_map(|(index, load)| {
        let own = samples(requests, |workload| workload == index);
        let mut violation = violation(&load.expect, &own, end_ns)?;
        violation.message = format!("{}: {}", scenario.workload_name(index), violation.message);
        Some(violation)
    });
    if let Some(violation) = overall.into_iter().chain(of_workloads).next() {
        world.report(violation);
    }
}

/// Returns the first violation. It is dated at its first evidence, where the report opens.
fn violation(expect: &Expect, samples: &[Sample], end_ns: u64) -> Option<Violation> {
    let dated = |property, message, at_ns| {
        let mut violation = Violation::new(property, message);
        violation.at_ns = at_ns;
        Some(violation)
    };
    let first_end = |is_evidence: &dyn Fn(&Sample) -> bool| {
        let evidence = samples.iter().filter(|sample| is_evidence(sample));
        evidence
            .map(|sample| sample.at_ns + sample.latency_ns)
            .min()
    };
    if samples.is_empty() && *expect != Expect::default() {
        let message = "no request was measured before `duration` ended";
        return dated(Property::STARTUP, message.to_owned(), None);
    }

    let (start_ns, outage_ns) = longest_outage(samples, end_ns);
    if let Some(limit) = expect
        .writes_resume_within
        .filter(|limit| outage_ns > limit.0)
    {
        let [start, length] = [start_ns, outage_ns].map(|nanos| nanos as f64 / 1e9);
        let message = format!(
            "no write was acknowledged for {length:.3} s after {start:.3} s; expected at most {limit}"
        );
        return dated(Property::WRITES_RESUME, message, Some(start_ns + limit.0));
    }

    let figures = RequestStatistics::of(samples);
    let first_error = first_end(&|sample| !sample.is_ok);
    if let Some(limit) = expect
        .availability
        .filter(|limit| figures.availability() < *limit)
    {
        let share = figures.availability();
        let requests = figures.requests;
        let message =
            format!("{share:.4} of {requests} requests succeeded; expected at least {limit}");
        return dated(Property::AVAILABILITY, message, first_error);
    }

    let limit = expect.p99_latency?;
    match figures.latency_ns(99) {
        Some(latency) if latency <= limit.0 => None,
        Some(latency) => {
            let message = format!(
                "the 99th percentile is {}; expected at most {limit}",
                Time(latency)
            );
            let first_slow = first_end(&|sample| sample.is_ok && sample.latency_ns > limit.0);
            dated(Property::LATENCY, message, first_slow)
        }
        None => dated(
            Property::LATENCY,
            "no request succeeded".to_owned(),
            first_error,
        ),
    }
}
