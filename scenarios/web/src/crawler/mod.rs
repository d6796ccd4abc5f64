//! `crawler`: a cluster runs crawl jobs with every option while its nodes fail.
//!
//! The [owner] starts each job on a [generated](generate) site, and pauses, resumes and deletes it. A [model] predicts
//! which URLs the job visits. The [web] checks every request as it arrives, and the owner checks the job's [records].
//! An [audit] follows the faults. Faults do not affect the web, so a leader that is partitioned from its peers can
//! still send it requests.
//!
//! In some seeds, a URLFrontier client uses the same [frontier].

mod audit;
mod frontier;
mod generate;
mod job;
mod model;
mod options;
mod owner;
mod politeness;
mod records;
mod robots;
mod site;
mod web;

use holdfast_harness::{FullLane, Planted, Scenario, cluster, events::EventMenu, planted_bugs};
use holdfast_node::config::EngineConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{FaultKind, Plan, Target},
};
use holdfast_worker::info::describe;
use owner::Owner;
use tokio::sync::oneshot;
use web::Web;

/// The scenario.
pub struct Crawler;

const NAME: &str = "crawler";
const SECOND: u64 = 1_000_000_000;
/// The first [`Domain::Workload`] entity of the scenario's random streams.
const ENTITY: u64 = 1 << 46;

const MARKS: &[&str] = &[
    "a-thousand-hosts",
    "another-node-took-over",
    "crawl-budget-raised",
    "frontier-url-leased",
    "outage-during-faults",
    "request-repeated",
    "resumed-after-restart",
    "revisit-not-modified",
    "site-recrawled",
];

const BUGS: &[Planted] = planted_bugs! {
    "crawler" Full {
        "CR1" "crawl-delay-ignored" "holdfast-crawl",
            "headless-chrome-crawler#194: obeys robots.txt, but not its Crawl-delay",
            "a host receives requests faster than its robots.txt allows";
        "CR2" "crawl-takeover-at-once" "holdfast-crawl",
            "common lease bug: the new holder does not wait for the old lease to expire",
            "two nodes crawl one host at the same time";
        "CR3" "paced-by-job" "holdfast-crawl",
            "crawlers that apply the delay per spider instead of per host",
            "two jobs together send a host twice the allowed request rate";
        "CR4" "crawl-retry-after-ignored" "holdfast-crawl",
            "stormcrawler#867: no backoff after 429",
            "a request is retried before the host's Retry-After time";
        "CR5" "crawl-robots-error-allows" "holdfast-crawl",
            "RFC 9309, section 2.3.1.4, which early parsers did not follow",
            "a host whose robots.txt returns 500 is crawled";
        "CR6" "resume-reseeds" "holdfast-crawl-state",
            "scrapy#4509: seed pages are fetched again after a pause",
            "an already recorded page is fetched again";
        "CR7" "pause-drops-results" "holdfast-crawl-state",
            "common pause bug: in-flight requests are dropped",
            "a page is fetched twice although nothing failed";
        "CR8" "page-before-links" "holdfast-crawl",
            "common work queue bug: an item is acknowledged before its follow-up work is stored",
            "a crash loses the links of a recorded page";
        "CR9" "calendar-endless" "holdfast-crawl-state",
            "crawler4j#31: an endless calendar",
            "a job follows calendar links far into the future";
        "CR10" "unchanged-forgotten" "holdfast-crawl-state",
            "common conditional request bug: 304 and 200 take different code paths",
            "an unchanged page is never revisited";
        "CR11" "wall-clock-schedule" "holdfast-crawl",
            "common scheduler bug: due times use a clock that can be set back",
            "the crawl stalls until the wall clock catches up";
        "CR12" "frontier-lease-omitted" "holdfast-crawl",
            "common work queue bug: a visibility timeout of zero",
            "two clients receive the same URL";
        "CR13" "sitemap-stamped" "holdfast-crawl",
            "reproducible-builds.org: timestamps in generated files",
            "two sitemaps of the same pages differ";
        "CR14" "crawl-group-not-declared" "holdfast-crawl",
            "common backup bug: a store is renamed, but not in the list of what is backed up",
            "the jobs cannot be restored from a backup";
        "CR15" "outage-ignored" "holdfast-crawl",
            "common sitemap generator bug: a crawl behind a firewall is published",
            "a recrawl during an outage empties the sitemap";
        "CR16" "outage-archived" "holdfast-crawl",
            "web archives whose latest capture is an error page",
            "a recrawl during an outage supersedes the archived pages";
        "CR17" "crawl-recorder-paused" "holdfast-crawl",
            "common shutdown bug: the writer stops before its queue is drained",
            "a page is fetched twice if a paused job's process restarts";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 12,
    marks: MARKS,
    // The web, the owner of the jobs, and the URLFrontier client during and after the faults.
    clients: 4,
    faults: plan,
    events: EventMenu::cluster(&["crawl"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Crawler {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "crawler on a cluster: obeys per-host rate limits, records every page once and revisits on schedule",
            &["exceeded per-host rate limits", "pages lost in a crash"],
            vec![FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

fn plan(seed: u64) -> Plan {
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 600 * SECOND));
    cluster::spare_clients(&mut plan);
    let mut rng = SeededRng::new(seed, Domain::Workload, ENTITY);
    if rng.chance(0.3) {
        let at = rng.range(5 * SECOND, plan.horizon_ns - 1);
        let targets = vec![Target::All];
        let delta_ns = -1800 * SECOND as i64;
        plan.add(at, None, FaultKind::ClockStep { targets, delta_ns });
    }
    plan
}

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, adapt);
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(_: u32, config: &mut EngineConfig) {
    config.crawl.enabled = true;
    config.links.product = robots::PRODUCT.to_owned();
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    let web = Web::start(&world);
    let (end_steps, steps_ended) = oneshot::channel();
    let (end_settling, settled) = oneshot::channel();
    let own = world.clone();
    let served = web.clone();
    let owner = world.client("owner", move |host| async move {
        let mut owner = Owner::new(&own, &host, served);
        let checks = async {
            owner.run().await?;
            drop(end_steps);
            let _ = settled.await;
            audit::run(&mut owner).await
        };
        checks
            .await
            .unwrap_or_else(|violation| own.report(violation));
    });

    let crawls = use_frontier(&world).await;

    // The sender is dropped when the steps end or fail.
    let _: Result<(), _> = steps_ended.await;
    cluster::settle(&world).await;
    let _ = end_settling.send(());
    if let Some(crawls) = crawls {
        let own = world.clone();
        let auditor = world.client("frontier-auditor", move |host| async move {
            let checked = frontier::audit(&own, &host, crawls).await;
            checked.unwrap_or_else(|violation| own.report(violation));
        });
        auditor.await;
    }
    owner.await;

    let state = web.state();
    let requests = state
        .crawls
        .values()
        .flat_map(|crawl| crawl.requests.values());
    requests.map(|requests| requests.len() as u64).sum()
}

/// Runs the URLFrontier clients, if the seed has any. Returns the crawls that have a model.
async fn use_frontier(world: &World) -> Option<frontier::Crawls> {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 3);
    let has_model = rng.chance(0.6);
    if !has_model && rng.chance(0.5) {
        return None;
    }
    let own = world.clone();
    let client = world.client("frontier-client", move |host| async move {
        let crawls = if has_model {
            frontier::run(&own, &host).await.map(Some)
        } else {
            frontier::compete(&own, &host).await.map(|()| None)
        };
        crawls.map_err(|violation| own.report(violation)).ok()?
    });
    client.await.flatten()
}
