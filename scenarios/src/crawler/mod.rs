//! `crawler`: a cluster crawls a web of up to a thousand hosts while its nodes fail.
//!
//! One job crawls the whole web while being paused and resumed. Another revisits a few pages on some of the same hosts.
//! A third runs after the last fault, when no request may be repeated. Faults do not affect the web, so a leader that
//! is partitioned from its peers can still send it requests.

mod judge;
mod people;
mod web;

use crate::{
    FullLane, Outcome, Planted, Run, Scenario, Switch::OfScenario, cluster, events::EventMenu,
    record::own_bug, zoo::zoo,
};
use holdfast_crawl::Mutant;
use holdfast_node::config::NodeConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
    plan::{FaultKind, FaultPlan, Target},
};
use std::sync::Arc;
use web::Web;

/// The scenario.
pub struct Crawler;

const NAME: &str = "crawler";
const SECOND: u64 = 1_000_000_000;
/// The [`Domain::Workload`] entities of the RNG streams for the clock step, the web and the clients.
const CLOCK: u64 = 1 << 46;
const WEB: u64 = 1 << 47;
const PEOPLE: u64 = 1 << 48;

const MARKS: &[&str] = &[
    "a-thousand-hosts",
    "another-node-took-over",
    "request-repeated",
    "revisit-not-modified",
];

const BUGS: &[Planted] = zoo! {
    "crawler" Full {
        "CR1" "crawl-delay-ignored" "holdfast-crawl" OfScenario(Mutant::CrawlDelayIgnored as u8),
            "headless-chrome-crawler#194: obeys robots.txt, but not its Crawl-delay",
            "a host receives requests faster than its robots.txt allows";
        "CR2" "crawl-takeover-at-once" "holdfast-crawl" OfScenario(Mutant::TakeoverAtOnce as u8),
            "common lease bug: the new holder does not wait for the old lease to expire",
            "two nodes crawl one host at the same time";
        "CR3" "paced-by-job" "holdfast-crawl" OfScenario(Mutant::PacedByJob as u8),
            "crawlers that apply the delay per spider instead of per host",
            "two jobs together send a host twice the allowed request rate";
        "CR4" "crawl-retry-after-ignored" "holdfast-crawl" OfScenario(Mutant::RetryAfterIgnored as u8),
            "stormcrawler#867: no backoff after 429",
            "a request is retried before the host's Retry-After time";
        "CR5" "crawl-robots-error-allows" "holdfast-crawl" OfScenario(Mutant::RobotsErrorAllows as u8),
            "RFC 9309, section 2.3.1.4, which early parsers did not follow",
            "a host whose robots.txt returns 500 is crawled";
        "CR6" "resume-reseeds" "holdfast-crawl" OfScenario(Mutant::ResumeReseeds as u8),
            "scrapy#4509: seed pages are fetched again after a pause",
            "an already recorded page is fetched again";
        "CR7" "pause-drops-results" "holdfast-crawl" OfScenario(Mutant::PauseDropsResults as u8),
            "common pause bug: in-flight requests are dropped",
            "a page is fetched twice although nothing failed";
        "CR8" "page-before-links" "holdfast-crawl" OfScenario(Mutant::PageBeforeLinks as u8),
            "common work queue bug: an item is acknowledged before its follow-up work is stored",
            "a crash loses the links of a recorded page";
        "CR9" "calendar-endless" "holdfast-crawl" OfScenario(Mutant::CalendarEndless as u8),
            "crawler4j#31: an endless calendar",
            "a job follows calendar links far into the future";
        "CR10" "unchanged-forgotten" "holdfast-crawl" OfScenario(Mutant::UnchangedForgotten as u8),
            "common conditional request bug: 304 and 200 take different code paths",
            "an unchanged page is never revisited";
        "CR11" "wall-clock-schedule" "holdfast-crawl" OfScenario(Mutant::WallClockSchedule as u8),
            "common scheduler bug: due times use a clock that can be set back",
            "the crawl stalls until the wall clock catches up";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 12,
    marks: MARKS,
    // The web, and the owner of the jobs.
    clients: 2,
    faults: plan,
    events: EventMenu::cluster(&["crawl"]).without_restore(),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

impl Scenario for Crawler {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description: "crawler on a cluster: obeys per-host rate limits, records every page once and revisits on schedule".to_owned(),
            finds: ["exceeded per-host rate limits", "pages lost in a crash"].map(str::to_owned).to_vec(),
            lanes: vec![FULL.info()],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        FULL.run(run, &[])
    }
}

fn plan(seed: u64) -> FaultPlan {
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 600 * SECOND));
    cluster::spare_clients(&mut plan);
    let mut draws = Draws::new(seed, Domain::Workload, CLOCK);
    if draws.chance(0.3) {
        let at = draws.range(5 * SECOND, plan.horizon_ns - 1);
        let (targets, delta_ns) = (vec![Target::All], -1800 * SECOND as i64);
        plan.add(at, None, FaultKind::ClockStep { targets, delta_ns });
    }
    plan
}

async fn simulate(world: World, run: Run) -> u64 {
    cluster::start(
        &world,
        cluster::plant(own_bug(&run, &Mutant::ALL, |bug| bug as u8)),
        adapt,
    );
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub(crate) fn adapt(_: u32, config: &mut NodeConfig) {
    config.crawl.enabled = true;
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let web = Arc::new(Web::draw(&world));
    web.serve();
    let (outside, known) = (world.clone(), web.clone());
    let judged = world.client("people", move |host| async move {
        let verdict = match people::work(&outside, &host).await {
            Ok(seen) => judge::judge(&outside, &known, &seen),
            Err(broken) => judge::requests(&outside, &known).and(Err(broken)),
        };
        verdict.unwrap_or_else(|(property, message)| outside.fail(property, message, None));
    });
    judged.await;
    web.requests().len() as u64
}
