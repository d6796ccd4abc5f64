//! Final checks after the last fault: job results against the model, server logs against the politeness rules, and
//! replicas against each other.

use super::{
    LINK_TIMEOUT, credentials,
    expect::{self, JobContext},
    jobs::Chosen,
    politeness::{self, Conditions},
    report,
    shared::SharedState,
    site::Sites,
    workload::Ended,
};
use holdfast_client::{Client, ClientConfig};
use holdfast_harness::replicas::Look;
use holdfast_host::Host;
use holdfast_links_state::{
    job::{CheckJob, LinkResult, Status},
    query,
};
use holdfast_sim::{
    full::World,
    plan::{Action, FaultKind},
};
use holdfast_tables::Reader;
use std::{collections::BTreeMap, net::IpAddr, time::Duration};

/// Counts of jobs, targets, links and audit entries, which a restart must not change.
const COUNTED: &[&str] = &[
    "SELECT count(*) FROM links_jobs",
    "SELECT count(*) FROM links_targets",
    "SELECT count(*) FROM links_links",
    "SELECT count(*) FROM links_packed",
    // The operator's actions enter the table some time after they end, possibly after the restart.
    "SELECT count(*) FROM audit WHERE service <> 'admin'",
];

/// Runs all checks. Returns the number of links checked.
pub(super) async fn check(
    shared: &SharedState,
    host: &Host,
    endpoints: Vec<String>,
    chosen: &Chosen,
    sites: &Sites,
    ended: &[Ended],
) -> u64 {
    let checker = Checker {
        shared,
        host,
        chosen,
        sites,
    };
    let mut links = 0;
    for ended in ended {
        let id = ended.id;
        let read = move |reader: Reader<'_>| {
            let job = query::find_job(reader, id)?;
            let verdicts = query::verdicts(reader, id)?;
            let mut rows: Vec<LinkResult> = Vec::new();
            loop {
                let from = rows.last().map_or(0, |row| row.id);
                let page = query::results(reader, id, query::Filter::All, from, query::MAX_PAGE)?;
                let page = page.unwrap_or_default();
                if page.is_empty() {
                    return Ok((job, verdicts, rows));
                }
                rows.extend(page);
            }
        };
        let Some((job, verdicts, rows)) = shared.replicas.read_late(host, read).await else {
            return links;
        };
        links += rows.len() as u64;
        checker.job(ended, job, &verdicts, &rows);
    }
    checker.report(credentials::check_requests(&sites.web, &sites.observed));
    checker.check_politeness(ended).await;
    shared.replicas.audit(host).await;
    let Some(before) = checker.convergence(&endpoints).await else {
        return links;
    };
    for node in 0..shared.world.plan().nodes {
        shared.replicas.close(node);
        shared.world.restart(node);
    }
    if let Some(after) = checker.convergence(&endpoints).await
        && before.rows != after.rows
    {
        let message = format!(
            "{:?} rows before a restart, but {:?} after it",
            before.rows, after.rows
        );
        shared.world.fail("recovery", message, None);
    }
    links
}

struct Checker<'a> {
    shared: &'a SharedState,
    host: &'a Host,
    chosen: &'a Chosen,
    sites: &'a Sites,
}

impl Checker<'_> {
    fn world(&self) -> &World {
        &self.shared.world
    }

    fn report(&self, checked: Result<(), (&'static str, String)>) {
        if let Err((property, message)) = checked {
            self.world().fail(property, message, None);
        }
    }

    /// Returns the periods in which the web was unreachable, due to planned or additional faults.
    fn cuts(&self) -> Vec<(Duration, Duration)> {
        let plan = self.world().plan();
        let isolations = plan.faults.iter().filter_map(|fault| {
            let until = fault.until_ns.unwrap_or(plan.horizon_ns);
            let is_cut = matches!(fault.kind, FaultKind::Isolate { .. });
            is_cut.then(|| {
                (
                    Duration::from_nanos(fault.at_ns),
                    Duration::from_nanos(until),
                )
            })
        });
        isolations.chain(self.sites.cuts()).collect()
    }

    fn job(
        &self,
        ended: &Ended,
        job: Option<CheckJob>,
        verdicts: &BTreeMap<String, u64>,
        rows: &[LinkResult],
    ) {
        let world = self.world();
        let Some(job) = job else {
            let message = format!("job {} is lost", ended.id);
            return world.fail("durable-job", message, None);
        };
        let active = self.shared.active();
        let mut times = active.iter().filter(|a| a.is_of(ended.spec.number));
        let was_cut = times.any(|active| {
            let end = active.until.unwrap_or(world.now());
            self.cuts()
                .iter()
                .any(|(from, until)| *from <= end && active.from <= *until + LINK_TIMEOUT)
        });
        let context = JobContext {
            web: &self.sites.web,
            starts: &ended.spec.new.start_urls,
            options: &ended.spec.new.options,
            was_cut,
        };
        self.report(credentials::check_redacted(&job));
        self.report(rows.iter().try_for_each(credentials::check_redacted));
        self.report(credentials::check_redacted(&ended.report));
        self.report(expect::check(&context, &job, verdicts, rows));
        if job.status == Status::Completed {
            self.report(report::check(&context, rows, &ended.report));
        }
        for row in rows {
            let Some(verdict) = row.verdict else { continue };
            if verdict != holdfast_links_state::verdict::Verdict::TlsProblem {
                world.mark(&format!("verdict-{}", verdict.name()));
            }
            if row.reason == expect::SUSPECTED {
                world.mark("verdict-soft404");
            }
            if row.attempts > 1 {
                world.mark("row-retried");
                if row.target.contains("/c/429-once-") || row.target.contains("/c/503-once-") {
                    world.mark("throttled-and-later-alive");
                }
            }
            if row.reason == "robots" {
                world.mark("robots-forbade");
            }
            if row.reason.starts_with("trap_") {
                world.mark("trap-left");
            }
        }
    }

    async fn check_politeness(&self, ended: &[Ended]) {
        let epoch = |reader: Reader<'_>| {
            reader.one("SELECT coalesce(max(epoch), 0) FROM leases", [], |row| {
                row.get::<_, i64>(0)
            })
        };
        let Some(epoch) = self.shared.replicas.read_late(self.host, epoch).await else {
            return;
        };
        let plan = self.world().plan();
        let pauses = plan.faults.iter().filter_map(|fault| {
            let until = Duration::from_nanos(fault.until_ns.unwrap_or(plan.horizon_ns));
            let from = Duration::from_nanos(fault.at_ns);
            // The paused node is chosen only when the fault starts.
            matches!(fault.kind, FaultKind::Pause { .. }).then_some((from, until, None))
        });
        let cuts = self
            .cuts()
            .into_iter()
            .map(|(from, until)| (from, until, None));
        let outages: Vec<(Duration, Duration, Option<IpAddr>)> = pauses.chain(cuts).collect();
        let explained = ended.iter().map(|ended| {
            let stops = ended.spec.stops.len() as u64;
            u64::from(ended.spec.new.options.retries) + 3 + stops
        });
        let active = self.shared.active();
        let began = self.shared.began();
        let began: Vec<(Duration, IpAddr)> = began
            .into_iter()
            .map(|(at, node)| (at, World::ip(node)))
            .collect();
        let events = self.shared.world.events();
        let task_delays = events.iter().filter_map(|event| match event.action {
            Action::SlowTasks { max_ns, .. } => Some(Duration::from_nanos(max_ns)),
            _ => None,
        });
        let conditions = Conditions {
            task_delay: task_delays.max().unwrap_or_default(),
            began: &began,
            web: &self.sites.web,
            epoch: self.sites.epoch(),
            active: &active,
            outages: &outages,
            latency: self.chosen.latency,
            drift_ppm: plan.drift_bound_ppm.max(200),
            per_host: self.chosen.per_host,
            timeout: LINK_TIMEOUT,
            // A request on a pooled connection that turns out to be closed is retried once, which the server sees as
            // another request.
            explained: 2 * (explained.sum::<u64>() + epoch.cast_unsigned()),
        };
        let records = self.sites.observed.records();
        let crowds = self.sites.observed.crowds();
        self.report(politeness::check(&conditions, &records, &crowds));
        let assets = records
            .iter()
            .filter(|record| record.target.starts_with("/asset/"));
        let mut counts = BTreeMap::new();
        for record in assets {
            *counts.entry((record.origin, &record.target)).or_insert(0) += 1;
        }
        if counts.values().any(|count| *count > ended.len()) {
            self.world().mark("performed-twice");
        }
    }

    /// Waits until all replicas have converged, including the key-value stores.
    async fn convergence(&self, endpoints: &[String]) -> Option<Look> {
        let state = self.shared.replicas.converge(self.host, COUNTED).await;
        if state.is_some() {
            self.stores(endpoints).await;
        }
        state
    }

    /// Checks that key-value stores at the same applied index are equal.
    async fn stores(&self, endpoints: &[String]) {
        let client = Client::new(self.host, ClientConfig::new(endpoints.to_vec()));
        let mut first = None;
        for (node, endpoint) in endpoints.iter().enumerate() {
            let Ok(status) = client.status_with_digest(endpoint).await else {
                let message = "a node does not respond long after the last fault".into();
                self.world().fail("liveness", message, Some(node as u32));
                return;
            };
            let (applied, digest) = first.get_or_insert((status.applied, status.digest.clone()));
            if *applied == status.applied && *digest != status.digest {
                let message = "the store differs from that of node 1".into();
                self.world().fail("equal-state", message, Some(node as u32));
            }
        }
    }
}
