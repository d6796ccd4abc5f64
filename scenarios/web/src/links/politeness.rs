//! Politeness checks on the request logs of the web's servers.
//!
//! The guarantees, as observed by the servers in true time:
//!
//! - **gap**: two requests to one origin, from any nodes, are separated by at least the delay in the origin's
//!   robots.txt and the smallest delay of the running jobs. Requests for robots.txt itself are exempt: a node that has
//!   just taken over must read it to learn the delay, and honors the delay from then on;
//! - **concurrency**: a process never has more in-flight requests to one origin than its settings allow. Requests of a
//!   dead process do not count. After a partition, a server may learn late that a request was abandoned;
//! - **robots**: URLs that robots.txt disallows are never requested;
//! - **bounded**: no URL is requested more often than retries, job cancellations and lease changes explain, and no trap
//!   is followed further than a careful crawler would;
//! - **again**: if a server defers a request for one second, the same process does not retry it earlier;
//! - **stop**: no requests are sent while no job is running, except those already in flight.
//!
//! Times are arrival times. Latency to the web is constant, so two arrivals are at most one round trip closer together
//! than their departures, which happens when one request had to wait for its connection. A process that is paused
//! between scheduling and sending a request sends it late, and a partition likewise delays in-flight requests.

use super::shared::Active;
use crate::links::web::{
    Web,
    serve::{Crowd, Record},
};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// The tolerance for early requests, in addition to latency and clock drift.
const EARLY: Duration = Duration::from_millis(20);
/// The number of wake-ups that may be late between scheduling a request and sending it.
const WAKE_UPS: u32 = 3;
/// The time after a process pause or partition during which delayed requests may still arrive.
const AFTERWARDS: Duration = Duration::from_secs(12);
/// The time after an owner has seen its job end during which requests may still arrive, in addition to the time for
/// in-flight ones.
const LAST: Duration = Duration::from_secs(2);
/// The retry delay of the model's servers that defer a request once.
const PUT_OFF: Duration = Duration::from_secs(1);
/// The number of hops in a redirect chain: the page, plus as many redirects as the link checker follows.
const HOPS: u32 = 11;
/// The extra requests allowed per URL: one with a cookie from a redirect to it, and one from the middle of a chain that
/// is too long for other links.
const EXTRA_REQUESTS: u64 = 2;

/// A violated property and a description of the violation.
pub(super) type PropertyViolation = (&'static str, String);

/// The conditions under which the requests were made.
pub(super) struct Conditions<'a> {
    /// The web.
    pub web: &'a Web,
    /// The simulated time at which the first server's clock started.
    pub epoch: Duration,
    /// The periods in which jobs ran.
    pub active: &'a [Active],
    /// Pauses and partitions as (from, until, client). `None` applies to all clients.
    pub outages: &'a [(Duration, Duration, Option<IpAddr>)],
    /// The one-way latency to the web.
    pub latency: Duration,
    /// The longest time by which one wake-up of a task may be late.
    pub task_delay: Duration,
    /// The maximum clock drift, in parts per million.
    pub drift_ppm: u32,
    /// The maximum number of in-flight requests from one process to one origin.
    pub per_host: usize,
    /// The timeout for one link.
    pub timeout: Duration,
    /// The start time and address of each process.
    pub began: &'a [(Duration, IpAddr)],
    /// The number of requests per URL that retries, cancellations and takeovers explain.
    pub explained: u64,
}

fn is_about_robots(record: &Record) -> bool {
    record.target == "/robots.txt" || record.target == "/robots-are-here"
}

/// Checks all recorded requests against the guarantees.
pub(super) fn check(
    conditions: &Conditions<'_>,
    records: &[Record],
    crowds: &[Crowd],
) -> Result<(), PropertyViolation> {
    conditions.robots(records)?;
    conditions.gaps(records)?;
    conditions.bounded(records)?;
    conditions.stopped(records)?;
    conditions.again(records)?;
    conditions.concurrency(crowds)
}

impl Conditions<'_> {
    fn concurrency(&self, crowds: &[Crowd]) -> Result<(), PropertyViolation> {
        let is_too_large = |crowd: &&Crowd| {
            let at = self.epoch + Duration::from_nanos(crowd.at.as_nanos());
            crowd.under_way > self.per_host as u64 && !self.stood_still(crowd.client, at)
        };
        match crowds.iter().find(is_too_large) {
            Some(crowd) => {
                let peak = crowd.under_way;
                let origin = &self.web.origins()[crowd.origin];
                let message = format!(
                    "one node has {peak} requests in flight to {}",
                    origin.base()
                );
                Err(("polite-concurrency", message))
            }
            None => Ok(()),
        }
    }

    fn name(&self, record: &Record) -> String {
        let origin = &self.web.origins()[record.origin];
        format!("{}{}", origin.base().trim_end_matches('/'), record.target)
    }

    fn time(&self, record: &Record) -> Duration {
        self.epoch + Duration::from_nanos(record.at.as_nanos())
    }

    fn robots(&self, records: &[Record]) -> Result<(), PropertyViolation> {
        let is_forbidden = |record: &&Record| {
            let conduct = self.web.origins()[record.origin].conduct();
            conduct.forbids(&record.target)
        };
        match records.iter().find(is_forbidden) {
            Some(record) => Err(("robots-obeyed", self.name(record))),
            None => Ok(()),
        }
    }

    /// Returns the smallest delay of the jobs that may have run between two instants.
    fn requested_gap(&self, from: Duration, until: Duration) -> Duration {
        let runs = |active: &&Active| {
            active.from <= until && active.until.is_none_or(|end| end + AFTERWARDS >= from)
        };
        let gaps = self.active.iter().filter(runs).map(|active| active.gap);
        gaps.min().unwrap_or_default()
    }

    fn stood_still(&self, client: IpAddr, at: Duration) -> bool {
        self.outages.iter().any(|(from, until, address)| {
            let is_meant = address.is_none_or(|address| address == client);
            is_meant && *from <= at && at <= *until + AFTERWARDS
        })
    }

    fn gaps(&self, records: &[Record]) -> Result<(), PropertyViolation> {
        let mut last: BTreeMap<usize, &Record> = BTreeMap::new();
        for record in records.iter().filter(|record| !is_about_robots(record)) {
            let Some(before) = last.insert(record.origin, record) else {
                continue;
            };
            let from = self.time(before);
            let at = self.time(record);
            let own = self.web.origins()[record.origin].conduct().min_gap;
            let required = own.max(self.requested_gap(from, at));
            let drift = required.mul_f64(f64::from(self.drift_ppm) * 2e-6);
            let slack = drift + self.latency * 2 + self.task_delay * WAKE_UPS + EARLY;
            let passed = at - from;
            if passed + slack < required
                && !self.stood_still(record.client, at)
                && !self.stood_still(before.client, from)
            {
                let message = format!(
                    "{} was requested at {:.3} s, {:.0} ms after {}, but the required delay is {:.0} ms; {} nodes",
                    self.name(record),
                    at.as_secs_f64(),
                    passed.as_secs_f64() * 1e3,
                    before.target,
                    required.as_secs_f64() * 1e3,
                    if before.client == record.client {
                        "same"
                    } else {
                        "different"
                    }
                );
                return Err(("polite-gap", message));
            }
        }
        Ok(())
    }

    fn bounded(&self, records: &[Record]) -> Result<(), PropertyViolation> {
        let mut counts: BTreeMap<(usize, &str), u64> = BTreeMap::new();
        let mut trapped: BTreeMap<(usize, &str), usize> = BTreeMap::new();
        let origins = self.web.origins();
        for record in records {
            *counts.entry((record.origin, &record.target)).or_default() += 1;
            for (begin, _) in &origins[record.origin].conduct().traps {
                if record.target.starts_with(begin) {
                    *trapped.entry((record.origin, begin)).or_default() += 1;
                }
            }
        }
        let limit = self.explained + EXTRA_REQUESTS;
        let often = counts.iter().find(|((_, target), count)| {
            let is_robots = *target == "/robots.txt" || *target == "/robots-are-here";
            let is_home = *target == "/";
            !is_robots && !is_home && **count > limit
        });
        if let Some(((origin, target), count)) = often {
            let base = origins[*origin].base().trim_end_matches('/');
            let message = format!("{base}{target} was requested {count} times, more than {limit}");
            return Err(("bounded-requests", message));
        }
        for ((origin, begin), requests) in trapped {
            let mut traps = origins[origin].conduct().traps.iter();
            let cap = traps.find(|(b, _)| b == begin).map_or(0, |(_, cap)| *cap);
            let cap = cap + self.explained as usize;
            if requests > cap {
                let message =
                    format!("{requests} requests to crawler trap {begin}, more than {cap}");
                return Err(("bounded-requests", message));
            }
        }
        Ok(())
    }

    /// Returns the time for which in-flight work at an origin may continue.
    fn grace(&self, origin: usize) -> Duration {
        let own = self.web.origins()[origin].conduct().min_gap;
        let gaps = self.active.iter().map(|active| active.gap);
        let gap = gaps.max().unwrap_or_default().max(own);
        self.timeout + gap * HOPS * self.per_host as u32 + LAST
    }

    fn again(&self, records: &[Record]) -> Result<(), PropertyViolation> {
        let mut first: BTreeMap<(usize, &str), Option<&Record>> = BTreeMap::new();
        for record in records {
            let target = record.target.as_str();
            if !target.starts_with("/c/429-once-") && !target.starts_with("/c/503-once-") {
                continue;
            }
            // Only the first request is deferred.
            let entry = first.entry((record.origin, target)).or_insert(Some(record));
            let Some(before) = entry.take_if(|before| !std::ptr::eq(*before, record)) else {
                continue;
            };
            let from = self.time(before);
            let at = self.time(record);
            let is_same = before.client == record.client
                && !self.began.iter().any(|(began, whose)| {
                    *whose == record.client && from <= *began && *began <= at
                });
            let slack = self.latency * 2 + EARLY;
            if is_same && at - from + slack < PUT_OFF && !self.stood_still(record.client, at) {
                let name = self.name(record);
                let passed = (at - from).as_secs_f64() * 1e3;
                let message = format!("{name} was retried after only {passed:.0} ms");
                return Err(("put-off", message));
            }
        }
        Ok(())
    }

    fn stopped(&self, records: &[Record]) -> Result<(), PropertyViolation> {
        for record in records {
            let at = self.time(record);
            let grace = self.grace(record.origin);
            let runs = |active: &Active| {
                active.from <= at && active.until.is_none_or(|end| at <= end + grace)
            };
            if !self.active.iter().any(runs) {
                let message = format!(
                    "{} was requested at {:.3} s, when no job had run for {:.0} s",
                    self.name(record),
                    at.as_secs_f64(),
                    grace.as_secs_f64()
                );
                return Err(("stops-asking", message));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use holdfast_host::Moment;

    const NODE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));
    const OTHER: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn record(client: IpAddr, origin: usize, target: &str, at: u64) -> Record {
        Record {
            at: Moment::from_nanos(at * 1_000_000),
            client,
            origin,
            method: "GET".into(),
            target: target.into(),
        }
    }

    fn verdict(
        web: &Web,
        outages: &[(Duration, Duration, Option<IpAddr>)],
        records: &[Record],
        limit: u64,
    ) -> Option<&'static str> {
        let active = [Active::for_tests(
            millis(0),
            Some(millis(60_000)),
            millis(200),
        )];
        let conditions = Conditions {
            task_delay: Duration::ZERO,
            web,
            epoch: Duration::ZERO,
            active: &active,
            outages,
            latency: millis(10),
            drift_ppm: 200,
            per_host: 2,
            began: &[],
            timeout: millis(8_000),
            explained: 3,
        };
        let crowds: Vec<Crowd> = records
            .iter()
            .map(|record| Crowd {
                at: record.at,
                client: record.client,
                origin: record.origin,
                under_way: limit,
            })
            .collect();
        let checked = check(&conditions, records, &crowds);
        checked.err().map(|(property, _)| property)
    }

    #[test]
    fn too_short_request_gap_is_detected_across_clients() {
        let web = Web::simulated(2, 30);
        let check = |client, target: &str, at| {
            let records = [
                record(NODE, 0, "/p/0.html", 1_000),
                record(client, 0, target, at),
            ];
            verdict(&web, &[], &records, 1)
        };
        assert_eq!(
            check(NODE, "/p/1.html", 1_165),
            None,
            "the way explains that"
        );
        assert_eq!(check(NODE, "/p/1.html", 1_150), Some("polite-gap"));
        assert_eq!(check(OTHER, "/p/1.html", 1_150), Some("polite-gap"));
        assert_eq!(check(OTHER, "/robots.txt", 1_150), None);
    }

    #[test]
    fn crawl_delay_overrides_the_request_gap_of_the_job() {
        let web = Web::simulated(2, 100);
        let slow = web
            .origins()
            .iter()
            .position(|o| !o.conduct().min_gap.is_zero());
        let slow = slow.expect("one of a hundred asks for a pause");
        let records = [
            record(NODE, slow, "/p/0.html", 1_000),
            record(NODE, slow, "/p/1.html", 1_900),
        ];
        assert_eq!(verdict(&web, &[], &records, 1), Some("polite-gap"));
        let still = [(millis(1_500), millis(1_600), Some(NODE))];
        assert_eq!(verdict(&web, &still, &records, 1), None, "it stood still");
        let still = [(millis(1_500), millis(1_600), Some(OTHER))];
        assert_eq!(verdict(&web, &still, &records, 1), Some("polite-gap"));
    }

    #[test]
    fn disallowed_repeated_concurrent_or_late_requests_are_detected() {
        let web = Web::simulated(2, 30);
        let single_request = |target: &str, at| [record(NODE, 0, target, at)];
        assert_eq!(
            verdict(&web, &[], &single_request("/private/x", 1_000), 1),
            Some("robots-obeyed")
        );
        assert_eq!(
            verdict(&web, &[], &single_request("/p/0.html", 1_000), 3),
            Some("polite-concurrency")
        );
        let cut = [(millis(500), millis(900), None)];
        let late = verdict(&web, &cut, &single_request("/p/0.html", 1_000), 3);
        assert_eq!(late, None, "the server did not hear that one was given up");
        let put_off = |second| {
            let target = "/c/429-once-7";
            let records = [
                record(NODE, 0, target, 1_000),
                record(NODE, 0, target, second),
            ];
            verdict(&web, &[], &records, 1)
        };
        assert_eq!((put_off(1_970), put_off(1_900)), (None, Some("put-off")));
        assert_eq!(
            verdict(&web, &[], &single_request("/p/0.html", 74_000), 1),
            None,
            "it was under way"
        );
        assert_eq!(
            verdict(&web, &[], &single_request("/p/0.html", 110_000), 1),
            Some("stops-asking")
        );
        let often: Vec<Record> = (0..6)
            .map(|i| record(NODE, 0, "/p/0.html", i * 500))
            .collect();
        assert_eq!(verdict(&web, &[], &often[..5], 1), None);
        assert_eq!(verdict(&web, &[], &often, 1), Some("bounded-requests"));
    }
}
