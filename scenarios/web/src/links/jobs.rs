//! The workload of one seed, generated in advance: the jobs, their options, and when they are cancelled and resumed.

use crate::links::web::{Origin, Web};
use holdfast_links_state::{command::NewJob, job::JobOptions};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::Plan,
};
use std::time::Duration;

const MS: u64 = 1_000_000;
/// The maximum number of jobs per seed. Each job has its own client.
pub(super) const MAX_JOBS: u32 = 3;
/// Cases of the web that take too long to simulate: a server that delays the retry by two minutes, the link checker's
/// maximum, and an endless page, of which 4 MiB are read.
pub(super) const LEFT_OUT: &[&str] = &["429-an-hour", "endless-html"];
/// The [`Domain::Workload`] entity of the RNG stream for parameters common to all jobs.
const COMMON: u64 = 1 << 40;
/// The first [`Domain::Workload`] entity of the per-job RNG streams.
const JOB_STREAM: u64 = 1 << 41;
/// The first entity of the RNG streams that decide whether a job starts late.
const LATE: u64 = 1 << 47;

/// The seed-derived parameters other than the replica settings.
#[derive(Clone, Debug)]
pub(super) struct Chosen {
    /// The number of sites in the web.
    pub hosts: usize,
    /// The one-way latency between a node and the web. Constant, because servers measure request timing.
    pub latency: Duration,
    /// Whether faults partition nodes from the web. If not, every verdict must be correct.
    pub is_cut: bool,
    /// The maximum number of in-flight requests per host.
    pub per_host: usize,
    /// The maximum total number of in-flight requests.
    pub in_flight: usize,
    /// The lease duration of the link checkers.
    pub lease: Duration,
    /// Log entries between two snapshots.
    pub snapshot_entries: u64,
    /// One per job.
    pub job_specs: Vec<JobSpec>,
}

/// A job and its schedule.
#[derive(Clone, Debug)]
pub(super) struct JobSpec {
    /// The job's index, from 0.
    pub number: u32,
    /// The job to create.
    pub new: NewJob,
    /// The time at which it is submitted.
    pub at: Duration,
    /// The delay until its scheduled start, if it does not start immediately.
    pub scheduled_in: Option<Duration>,
    /// For each cancellation, the delay since the previous change and the delay until the job is resumed.
    pub stops: Vec<(Duration, Duration)>,
}

/// Returns a job's extra delay. Some jobs start after earlier ones have ended and visit the same hosts, where state
/// from the earlier jobs must no longer apply.
fn late(seed: u64, number: u32) -> u64 {
    let mut rng = SeededRng::new(seed, Domain::Workload, LATE + u64::from(number));
    if number > 0 && rng.chance(0.4) {
        rng.range(20_000 * MS, 60_000 * MS)
    } else {
        0
    }
}

/// Returns the root of a URL's origin.
fn root(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + 3);
    url[host..].find('/').map_or(url, |end| &url[..=host + end])
}

/// Derives the parameters from the seed.
pub(super) fn choose(plan: &Plan) -> Chosen {
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, COMMON);
    let jobs = *rng.pick(&[1, 1, 2, MAX_JOBS]);
    let hosts = rng.magnitude(20, 200) as usize;
    Chosen {
        hosts,
        latency: Duration::from_nanos(rng.magnitude(MS, 30 * MS)),
        is_cut: rng.chance(0.3),
        per_host: *rng.pick(&[1, 1, 2, 4, 6]),
        in_flight: *rng.pick(&[8, 32, 256]),
        lease: Duration::from_nanos(rng.range(500 * MS, 3_000 * MS)),
        snapshot_entries: rng.magnitude(10, 300),
        job_specs: (0..jobs).map(|n| JobSpec::draw(plan.seed, n)).collect(),
    }
}

impl JobSpec {
    fn draw(seed: u64, number: u32) -> JobSpec {
        let mut rng = SeededRng::new(seed, Domain::Workload, JOB_STREAM + u64::from(number));
        let gap_ms = *rng.pick(&[0, 0, 200, 500, 1_000]);
        let options = JobOptions {
            external: rng.chance(0.85),
            fragments: rng.chance(0.85),
            sitemaps: rng.chance(0.7),
            max_depth: *rng.pick(&[1, 2, 50, 50, 50, 50]),
            gap_ms,
            // The model's servers fail at most twice, then succeed.
            retries: rng.range(2, 5) as u32,
            retry_after_ms: rng.magnitude(50, 500),
            ..JobOptions::default()
        };
        let millis = |ns: u64| Duration::from_nanos(ns);
        let mut stops = Vec::new();
        if rng.chance(0.5) {
            for _ in 0..rng.range(1, 4) {
                let after = millis(rng.magnitude(100 * MS, 6_000 * MS));
                let again = if rng.chance(0.4) {
                    // Long enough to detect requests that continue after the cancellation.
                    rng.range(30_000 * MS, 60_000 * MS)
                } else {
                    rng.magnitude(50 * MS, 6_000 * MS)
                };
                stops.push((after, millis(again)));
            }
        }
        JobSpec {
            number,
            new: NewJob {
                options,
                ..NewJob::default()
            },
            at: millis(rng.range(500 * MS, 10_000 * MS) + late(seed, number)),
            scheduled_in: rng
                .chance(0.2)
                .then(|| millis(rng.range(100 * MS, 5_000 * MS))),
            stops,
        }
    }

    /// Sets the job's start URLs to the first pages of a few sites that allow crawlers.
    pub(super) fn set_starts(&mut self, web: &Web, seed: u64) {
        let entity = JOB_STREAM + u64::from(MAX_JOBS) + u64::from(self.number);
        let mut rng = SeededRng::new(seed, Domain::Workload, entity);
        let is_open =
            |origin: &&Origin| !origin.pages().is_empty() && !origin.conduct().forbids_all;
        let open: Vec<&Origin> = web.origins().iter().filter(is_open).collect();
        let mut starts: Vec<String> = Vec::new();
        for _ in 0..rng.range(1, 8) {
            // The site's root serves the same page, but its relative links resolve differently.
            let start = format!("{}p/0.html", rng.pick(&open).base());
            if !starts.contains(&start) {
                starts.push(start);
            }
        }
        // Soft 404s are detected only on hosts within the job's scope.
        let is_ours = |page: &str| starts.iter().any(|start| page.starts_with(root(start)));
        let mut soft: Vec<String> = web
            .links()
            .filter(|(page, target, _)| is_ours(page) && target.starts_with("http://soft-"))
            .map(|(_, target, _)| root(target).to_owned())
            .collect();
        soft.sort_unstable();
        soft.dedup();
        starts.extend(soft.into_iter().filter(|_| rng.chance(0.5)));
        self.new.start_urls = starts;
    }
}
