//! Records the requests to a served web and checks them for politeness.

use crate::links::web::Web;
use holdfast_host::Moment;
use http::{HeaderMap, header::AUTHORIZATION};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The maximum number of recorded requests. Further ones are only counted.
pub const MAX_RECORDS: usize = 1 << 20;
/// The maximum number of targets with attempt counters. Requests for further targets always count as first attempts.
const MAX_TARGETS: usize = 1 << 18;
/// The tolerance for early requests, because arrival times are measured rather than send times.
const EARLY: Duration = Duration::from_millis(20);
/// The prefix of all passwords and secret header values.
pub(crate) const SECRET: &str = "s3cret-";

/// One request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The arrival time, by the server's clock.
    pub at: Moment,
    /// The client's address.
    pub client: IpAddr,
    /// The index of the requested origin.
    pub origin: usize,
    /// The method.
    pub method: String,
    /// Path and query.
    pub target: String,
}

/// A set of concurrent requests from one client to one origin, as of the last one's arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Crowd {
    /// The arrival time of the last request, by the server's clock.
    pub at: Moment,
    /// The client's address.
    pub client: IpAddr,
    /// The index of the origin.
    pub origin: usize,
    /// The number of requests.
    pub under_way: u64,
}

/// The request log of a web. Clones refer to the same log.
#[derive(Clone)]
pub struct Observed {
    web: Web,
    /// Whether all clients count as one, because they are nodes of a cluster.
    is_cluster: bool,
    seen: Arc<Mutex<Observations>>,
}

#[derive(Default)]
struct Observations {
    records: Vec<Record>,
    uncounted: u64,
    attempts: BTreeMap<(IpAddr, usize), BTreeMap<String, u32>>,
    targets: usize,
    /// In-flight requests, by origin and client.
    running: BTreeMap<usize, BTreeSet<(IpAddr, u64)>>,
    max_running: BTreeMap<usize, u64>,
    crowds: Vec<Crowd>,
    /// The header values with credentials, and the origins that received them.
    credentials: BTreeSet<(usize, String)>,
    next: u64,
}

/// A guard that marks a request as in flight until it is dropped.
pub(super) struct InFlight {
    observed: Observed,
    origin: usize,
    key: (IpAddr, u64),
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let mut seen = self.observed.seen();
        if let Some(running) = seen.running.get_mut(&self.origin) {
            running.remove(&self.key);
        }
    }
}

/// Request statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The number of requests, including those for robots.txt.
    pub requests: u64,
    /// The number of distinct URLs requested.
    pub distinct: u64,
    /// Repeated requests for URLs whose first response is final, counting `HEAD` and `GET` together.
    pub duplicates: u64,
    /// Requests for paths that robots.txt disallows.
    pub forbidden: u64,
    /// Requests in traps whose request limit was exceeded.
    pub trapped: u64,
    /// Requests that violated their origin's crawl delay.
    pub hasty: u64,
    /// The peak number of concurrent requests at any origin.
    pub concurrency: u64,
}

/// A violation of the politeness rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// A request for a path that robots.txt disallows.
    Forbidden(Record),
    /// Two requests that started closer together than the origin's crawl delay.
    Hasty {
        /// The second request.
        record: Record,
        /// The time since the first request.
        gap: Duration,
    },
    /// More requests in a trap than its limit allows.
    Trapped {
        /// The URL prefix of the trap.
        trap: String,
        /// The number of requests.
        requests: usize,
    },
}

impl Observed {
    /// Creates an empty log.
    pub fn new(web: &Web) -> Self {
        Observed {
            web: web.clone(),
            is_cluster: false,
            seen: Arc::default(),
        }
    }

    /// Creates an empty log for clients that act as one: they share attempt counters, so a first-attempt response is
    /// sent only once.
    pub fn by_a_cluster(web: &Web) -> Self {
        Observed {
            is_cluster: true,
            ..Observed::new(web)
        }
    }

    /// Records that a client's process has exited. Its requests are no longer in flight, even if its connections appear
    /// open.
    pub fn client_ended(&self, client: IpAddr) {
        for running in self.seen().running.values_mut() {
            running.retain(|(of, _)| *of != client);
        }
    }

    fn seen(&self) -> MutexGuard<'_, Observations> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a request. Returns the client's attempt count for the target, and a guard that marks the request as in
    /// flight.
    pub(super) fn begin_request(&self, record: Record) -> (u32, InFlight) {
        let origin = record.origin;
        let mut seen = self.seen();
        let seen = &mut *seen;
        let requester = if self.is_cluster {
            IpAddr::from([0, 0, 0, 0])
        } else {
            record.client
        };
        let of_client = seen.attempts.entry((requester, origin)).or_default();
        let attempt = match of_client.get_mut(&record.target) {
            Some(count) => {
                *count = count.saturating_add(1);
                *count
            }
            None => {
                if seen.targets < MAX_TARGETS {
                    seen.targets += 1;
                    of_client.insert(record.target.clone(), 1);
                }
                1
            }
        };
        let key = (record.client, seen.next);
        seen.next += 1;
        let running = seen.running.entry(origin).or_default();
        running.insert(key);
        let peak = seen.max_running.entry(origin).or_default();
        *peak = (*peak).max(running.len() as u64);
        let own = running.iter().filter(|(client, _)| *client == key.0);
        let under_way = own.count() as u64;
        if under_way > 1 && seen.crowds.len() < MAX_RECORDS {
            seen.crowds.push(Crowd {
                at: record.at,
                client: record.client,
                origin,
                under_way,
            });
        }
        if seen.records.len() < MAX_RECORDS {
            seen.records.push(record);
        } else {
            seen.uncounted += 1;
        }
        let observed = self.clone();
        let in_flight = InFlight {
            observed,
            origin,
            key,
        };
        (attempt, in_flight)
    }

    pub(super) fn note_credentials(&self, origin: usize, headers: &HeaderMap) {
        for (name, value) in headers {
            let value = String::from_utf8_lossy(value.as_bytes());
            if name == AUTHORIZATION || value.contains(SECRET) {
                self.seen().credentials.insert((origin, value.into_owned()));
            }
        }
    }

    pub(crate) fn credentials(&self) -> BTreeSet<(usize, String)> {
        self.seen().credentials.clone()
    }

    /// Clears all records and attempt counters, so that the next client sees the web in its initial state.
    pub fn reset(&self) {
        let mut seen = self.seen();
        let running = std::mem::take(&mut seen.running);
        let counts = running.iter().map(|(o, all)| (*o, all.len() as u64));
        *seen = Observations {
            max_running: counts.collect(),
            running,
            next: seen.next,
            ..Observations::default()
        };
    }

    /// Returns all requests, in arrival order.
    pub fn records(&self) -> Vec<Record> {
        self.seen().records.clone()
    }

    /// Returns the peak number of concurrent requests at an origin.
    pub fn concurrency(&self, origin: usize) -> u64 {
        self.seen().max_running.get(&origin).copied().unwrap_or(0)
    }

    /// Returns each occurrence of one client having concurrent requests at one origin.
    pub fn crowds(&self) -> Vec<Crowd> {
        self.seen().crowds.clone()
    }

    /// Returns all politeness violations.
    pub fn violations(&self) -> Vec<Violation> {
        let mut violations = Vec::new();
        let mut last: BTreeMap<usize, Moment> = BTreeMap::new();
        let mut in_traps: BTreeMap<(usize, &str), usize> = BTreeMap::new();
        let origins = self.web.origins();
        for record in self.records() {
            let conduct = origins[record.origin].conduct();
            for (begin, _) in &conduct.traps {
                if record.target.starts_with(begin) {
                    *in_traps.entry((record.origin, begin)).or_default() += 1;
                }
            }
            let before = last.insert(record.origin, record.at);
            let gap = before.map(|before| record.at.since(before));
            if let Some(gap) = gap.filter(|gap| *gap + EARLY < conduct.min_gap) {
                let record = record.clone();
                violations.push(Violation::Hasty { record, gap });
            }
            if conduct.forbids(&record.target) {
                violations.push(Violation::Forbidden(record));
            }
        }
        for ((origin, begin), requests) in in_traps {
            let mut traps = origins[origin].conduct().traps.iter();
            let cap = traps.find(|(b, _)| b == begin).map_or(0, |(_, cap)| *cap);
            if requests > cap {
                let trap = format!("{}{begin}", origins[origin].base().trim_end_matches('/'));
                violations.push(Violation::Trapped { trap, requests });
            }
        }
        violations
    }

    /// Returns the request statistics.
    pub fn summary(&self) -> Summary {
        let records = self.records();
        let mut urls: BTreeSet<(usize, &str)> = BTreeSet::new();
        let (uncounted, concurrency) = {
            let seen = self.seen();
            let peak = seen.max_running.values().copied().max();
            (seen.uncounted, peak.unwrap_or(0))
        };
        let mut summary = Summary {
            requests: records.len() as u64 + uncounted,
            concurrency,
            ..Summary::default()
        };
        for record in &records {
            let is_new = urls.insert((record.origin, &record.target));
            if !is_new && self.web.is_steady(record.origin, &record.target) {
                summary.duplicates += 1;
            }
        }
        summary.distinct = urls.len() as u64;
        for violation in self.violations() {
            match violation {
                Violation::Forbidden(_) => summary.forbidden += 1,
                Violation::Hasty { .. } => summary.hasty += 1,
                Violation::Trapped { requests, .. } => summary.trapped += requests as u64,
            }
        }
        summary
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::web::StaticShape;

    fn record(origin: usize, target: &str, millis: u64) -> Record {
        Record {
            at: Moment::from_nanos(millis * 1_000_000),
            client: IpAddr::from([127, 0, 0, 1]),
            origin,
            method: "GET".into(),
            target: target.into(),
        }
    }

    #[test]
    fn forbidden_and_duplicate_requests_are_counted() {
        let web = Web::static_site(1, &StaticShape::for_tests());
        let observed = Observed::new(&web);
        let attempts: Vec<u32> = ["/robots.txt", "/p/1.html", "/p/1.html", "/private/x"]
            .into_iter()
            .zip(0..)
            .map(|(target, at)| observed.begin_request(record(0, target, at)).0)
            .collect();
        assert_eq!(attempts, [1, 1, 2, 1]);
        let summary = observed.summary();
        assert_eq!((summary.requests, summary.distinct), (4, 3));
        assert_eq!((summary.duplicates, summary.forbidden), (1, 1));
        assert_eq!(summary.concurrency, 1, "each was over before the next");
        observed.reset();
        assert_eq!(observed.summary(), Summary::default());
    }

    #[test]
    fn crawl_delay_and_crawler_trap_violations_are_detected() {
        let web = Web::simulated(2, 100);
        let observed = Observed::new(&web);
        let origins = || web.origins().iter().enumerate();
        let (slow, _) = origins()
            .find(|(_, o)| !o.conduct().min_gap.is_zero())
            .expect("one of a hundred asks for a pause");
        for at in [0, 1_000, 1_500] {
            drop(observed.begin_request(record(slow, "/p/0.html", at)));
        }
        let (trapping, trap) = origins()
            .filter(|(_, o)| !o.conduct().forbids("/trap/"))
            .find_map(|(i, o)| Some((i, o.conduct().traps.first()?.clone())))
            .expect("one of a hundred has a trap");
        for at in 0..=trap.1 as u64 {
            let target = format!("{}/{at}", trap.0);
            drop(observed.begin_request(record(trapping, &target, 10_000 * at)));
        }
        let violations = observed.violations();
        let [
            Violation::Hasty { gap, .. },
            Violation::Trapped { requests, .. },
        ] = &violations[..]
        else {
            panic!("{violations:?}")
        };
        assert_eq!(*gap, Duration::from_millis(500));
        assert_eq!(*requests, trap.1 + 1);
    }
}
