//! The checks after the faults: all jobs complete, revisits are on time, and a last job repeats no request.
//! Sitemaps and archives survive an outage of their site.

use super::{
    ENTITY, generate,
    job::Job,
    model::Access,
    options::{Options, REVISIT},
    owner::Owner,
    politeness::EARLY,
    records::{Snapshot, check_coverage, number},
    site::{Resource, SHARED_HOST, split},
    web::{Crawl, OUTAGE_HEADER},
};
use flate2::read::MultiGzDecoder;
use holdfast_harness::{
    cluster::time_since_faults,
    expect::{Checked, expect_equal, require},
};
use holdfast_host::read_file;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{
    collections::BTreeMap,
    io::{self, Read},
    path::Path,
    time::Duration,
};

/// The time after the last fault for leadership to stabilize and leases to expire.
const SETTLING: Duration = Duration::from_secs(15);
/// The time within which a job must complete, including the retries of failing URLs.
const COMPLETION: Duration = Duration::from_secs(400);
/// The maximum delay of a revisit due to its host's rate limit, including a `Retry-After`.
const LATE: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_secs(2);

pub(super) async fn run(owner: &mut Owner) -> Checked {
    let world = owner.client.world.clone();
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 2);
    owner.list(0).await?;
    owner.jobs.retain(|job| !job.is_deleted);
    let is_down = |job: &mut Job| job.before_outage.is_some();
    let mut down = Vec::from_iter(owner.jobs.extract_if(.., is_down));
    for job in &mut owner.jobs {
        advance(job, 1_000).await?;
    }
    while time_since_faults(&world) < SETTLING {
        world.sleep(POLL).await;
    }
    owner.web.state().calm_since = Some(world.now());

    let mut watched = Vec::new();
    for (index, job) in owner
        .jobs
        .iter_mut()
        .enumerate()
        .filter(|(_, job)| job.revisits)
    {
        watched.push((index, advance(job, 0).await?, world.now()));
    }
    let baseline = crawl_without_faults(owner, &mut rng).await?;
    for job in owner.jobs.iter_mut().filter(|job| !job.revisits) {
        complete(&world, job, &mut rng, 0.0).await?;
    }
    for (index, snapshot, since) in watched {
        watch_revisits(owner, index, &snapshot, since).await?;
    }
    if let Some((mut job, snapshot)) = baseline {
        job.check_sitemap_is_reproducible().await?;
        job.begin_outage(&snapshot, &mut rng).await?;
        down.push(job);
    }
    for job in &down {
        check_outage(&world, job).await?;
    }
    // This comes last, because it disturbs the other jobs.
    if rng.chance(0.3) && !world.is_shared_by_workloads() {
        resume_after_restart(owner, &mut rng).await?;
    }
    Ok(())
}

/// Interrupts a job as Ctrl-C does: it is paused, stores the results that were in flight, and its process ends. After a
/// restart, it must fetch nothing twice.
async fn resume_after_restart(owner: &Owner, rng: &mut SeededRng) -> Checked {
    let world = &owner.client.world;
    let mut job = start_calm_job(owner, "interrupted", rng).await?;
    let running = Duration::from_millis(rng.magnitude(200, 8_000));
    world.sleep(running).await;
    job.pause().await?;
    world.sleep(POLL).await;

    (0..world.plan().nodes).for_each(|node| world.restart(node));
    owner.web.state().calm_since = Some(world.now() + SETTLING);
    let snapshot = complete(world, &mut job, rng, 0.0).await?;
    if check_undisturbed(owner, &job, &snapshot)? {
        world.mark("resumed-after-restart");
    }
    Ok(())
}

/// Waits for the end of a recrawl during an outage, if the job has one. It must change neither the sitemap nor the archived
/// pages.
async fn check_outage(world: &World, job: &Job) -> Checked {
    let Some(before) = &job.before_outage else {
        return Ok(());
    };
    let deadline = world.now() + COMPLETION;
    while !job.check_outage(before).await? {
        require(world.now() < deadline, "liveness", || {
            format!("expected a recrawl during an outage to end within {COMPLETION:?}")
        })?;
        world.sleep(POLL).await;
    }

    // A crash may have torn the last record of a node's archive.
    let (text, _) = read_archives(world, &job.id);
    for (url, record) in responses(&text) {
        let is_superseded = before.urls.contains(url) && record.contains(OUTAGE_HEADER);
        require(!is_superseded, "outage", || {
            format!("expected no capture of {url} during an outage, got {record:?}")
        })?;
    }
    Ok(())
}

/// Inspects a job, and resumes it if it is paused or has used up a budget.
async fn advance(job: &mut Job, raise: u64) -> Checked<Snapshot> {
    let snapshot = job.inspect(0).await?;
    if !job.is_frozen && (snapshot.job["status"] == "paused" || snapshot.spent_budget().is_some()) {
        job.resume(&snapshot, raise, None).await?;
    }
    Ok(snapshot)
}

/// Runs a job to its end, and checks its sitemap. Each poll pauses it with probability `pausing`.
async fn complete(
    world: &World,
    job: &mut Job,
    rng: &mut SeededRng,
    pausing: f64,
) -> Checked<Snapshot> {
    let began = world.now();
    loop {
        let snapshot = advance(job, 5).await?;
        if snapshot.is_complete() {
            job.check_sitemap(&snapshot, rng).await?;
        }
        let waited = world.now() - began;
        // A time budget may be shorter than the delay before the next request.
        let is_out_of_time = snapshot.spent_budget() == Some("time") && waited > COMPLETION / 4;
        if snapshot.is_complete() || job.is_frozen || is_out_of_time {
            return Ok(snapshot);
        }
        require(waited < COMPLETION, "liveness", || {
            format!(
                "expected a job to complete within {COMPLETION:?} after the last fault, got {}",
                snapshot.job
            )
        })?;

        world
            .sleep(Duration::from_millis(rng.range(100, 900)) + waited / 10)
            .await;
        if rng.chance(pausing) && waited < SETTLING {
            job.pause().await?;
            world
                .sleep(Duration::from_millis(rng.magnitude(150, 2_500)))
                .await;
        }
    }
}

/// Runs a job that is often paused while responses are in flight. It must request each URL exactly as often as needed.
/// Returns the job if it is complete.
async fn crawl_without_faults(
    owner: &Owner,
    rng: &mut SeededRng,
) -> Checked<Option<(Job, Snapshot)>> {
    let mut job = start_calm_job(owner, "calm", rng).await?;
    let snapshot = complete(&owner.client.world, &mut job, rng, 0.6).await?;
    Ok(check_undisturbed(owner, &job, &snapshot)?.then_some((job, snapshot)))
}

/// Starts a job that visits a slow site once.
async fn start_calm_job(owner: &Owner, name: &str, rng: &mut SeededRng) -> Checked<Job> {
    let mut options = Options::draw(rng);
    options.revisits = false;
    options.archive |= rng.chance(0.4);
    let mut site = generate::mixed(rng, name, options);
    site.latency = Duration::from_millis(150);
    Job::start(&owner.client, &owner.web, site, rng).await
}

/// Checks the requests and the archive of a job that ran after the faults. Returns false if it is disturbed or incomplete.
fn check_undisturbed(owner: &Owner, job: &Job, snapshot: &Snapshot) -> Checked<bool> {
    // A write error from the time of the faults may still have been pending.
    let is_disturbed = job.is_frozen || job.was_stuck;
    if is_disturbed || !snapshot.is_complete() {
        return Ok(false);
    }
    owner.web.with(&job.name, |crawl| {
        check_request_counts(crawl)?;
        if crawl.site.options.archive {
            check_archive(&owner.client.world, crawl, &job.id, snapshot)?;
        }
        Ok(true)
    })
}

fn check_request_counts(crawl: &Crawl) -> Checked {
    for (url, visit) in &crawl.prediction.visits {
        let expected = match crawl.site.resources.get(url) {
            _ if visit.access != Access::Allowed => 0,
            None if split(url).0 == SHARED_HOST => continue,
            Some(Resource::Page(page)) => page.outage.requests + 1,
            Some(Resource::Error(500)) => 3,
            Some(Resource::Error(503)) => 5,
            _ => 1,
        };
        let requests = crawl.requests.get(url).map_or(&[][..], Vec::as_slice);
        expect_equal(
            "fetched-once",
            format_args!("the number of requests for {url} without faults"),
            expected,
            requests.len(),
        )?;

        if let [(first, _), _, _, _, (last, _)] = requests {
            let span = *last - *first;
            require(span >= Duration::from_secs(84), "polite-gap", || {
                format!("expected five attempts at {url} to take 85 s, got {span:?}")
            })?;
        }
    }
    Ok(())
}

/// Returns the records of a job's archives on all nodes, and the first error in decompressing them.
fn read_archives(world: &World, id: &str) -> (String, io::Result<()>) {
    let path = format!("/data/warc/{id}.warc.gz");
    let mut records = Vec::new();
    let mut result = Ok(());
    for node in 0..world.plan().nodes {
        // Only nodes that have crawled have the file.
        if let Ok(bytes) = world.disk(node, |disk| read_file(disk, Path::new(&path), u64::MAX)) {
            let read = MultiGzDecoder::new(bytes.as_slice()).read_to_end(&mut records);
            result = result.and(read.map(drop));
        }
    }
    (String::from_utf8_lossy(&records).into_owned(), result)
}

/// Returns the response records of an archive, each with its URL.
fn responses(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("WARC/1.1\r\n")
        .filter(|record| record.contains("WARC-Type: response"))
        .filter_map(|record| {
            let mut lines = record.lines();
            let url = lines.find_map(|line| line.strip_prefix("WARC-Target-URI: "))?;
            Some((url, record))
        })
}

/// Checks that the archives have the body of every page that was read.
fn check_archive(world: &World, crawl: &Crawl, id: &str, snapshot: &Snapshot) -> Checked {
    let (text, read) = read_archives(world, id);
    require(read.is_ok(), "recall", || {
        format!("expected the archives of job {id} to be valid gzip, got {read:?}")
    })?;

    let by_url = BTreeMap::from_iter(responses(&text));
    for (url, record) in snapshot
        .pages
        .iter()
        .filter(|(_, record)| record["outcome"] == "read")
    {
        let mut body = crawl.site.reply(url).body;
        body.truncate(number(&record["bytes"]) as usize);
        let archived = by_url.get(url.as_str());
        let ending = format!("\r\n\r\n{}\r\n\r\n", String::from_utf8_lossy(&body));
        require(
            archived.is_some_and(|record| record.ends_with(&ending)),
            "recall",
            || format!("expected the archive to have the body of {url}, got {archived:?}"),
        )?;
    }
    Ok(())
}

/// Waits until a job has revisited every page and recorded its current state. `before` was read just before `since`.
async fn watch_revisits(
    owner: &mut Owner,
    index: usize,
    before: &Snapshot,
    since: Duration,
) -> Checked {
    let world = &owner.client.world;
    let job = &mut owner.jobs[index];
    let deadline = world.now() + 32 * REVISIT + 2 * LATE;
    loop {
        let snapshot = advance(job, 0).await?;
        if job.was_stuck {
            return Ok(());
        }
        let (is_revisited, coverage) = owner.web.with(&job.name, |crawl| {
            (
                check_revisits(crawl, before, since, world.now()),
                check_coverage(crawl, &snapshot),
            )
        });
        if (is_revisited? && coverage.is_ok()) || world.now() > deadline {
            return coverage;
        }
        world.sleep(POLL).await;
    }
}

/// Checks the intervals between visits. Returns whether every page has been requested since `since`.
fn check_revisits(
    crawl: &Crawl,
    before: &Snapshot,
    since: Duration,
    now: Duration,
) -> Checked<bool> {
    let mut is_revisited = true;
    for (url, record) in &before.pages {
        let Some((page, requests)) = crawl.site.page(url).zip(crawl.requests.get(url)) else {
            continue;
        };
        // The interval grows by half after each visit that finds no change, and halves after the others.
        let interval =
            |visits: u64| REVISIT.mul_f64(1.5_f64.powi(visits.min(10) as i32 - 1).min(32.0));
        let mut visits = number(&record["visits"]);
        let shortest = if page.edition == 0 {
            interval(visits)
        } else {
            REVISIT
        };
        let times = Vec::from_iter(requests.iter().map(|(at, _)| *at).filter(|at| *at > since));
        is_revisited &= !times.is_empty();

        let mut last = since;
        for (index, at) in times.iter().chain([&now]).enumerate() {
            let gap = *at - last;
            visits += 1;
            let longest = if page.is_volatile {
                REVISIT
            } else {
                interval(visits)
            };
            require(gap <= longest + LATE, "revisit-in-time", || {
                format!(
                    "expected a visit to {url} within {longest:?} plus {LATE:?}, got none for {gap:?}"
                )
            })?;
            let is_between_visits = index > 0 && index < times.len();
            require(
                !is_between_visits || gap + EARLY >= shortest.mul_f64(0.95),
                "revisit-in-time",
                || format!("expected at least {shortest:?} between visits to {url}, got {gap:?}"),
            )?;
            last = *at;
        }
    }
    Ok(is_revisited)
}
