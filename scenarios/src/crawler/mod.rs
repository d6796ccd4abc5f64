//! `crawler`: a cluster crawls a web of up to a thousand hosts while its nodes fail.
//!
//! One job crawls the whole web, and is paused and resumed meanwhile. Another revisits a few pages on some of the same hosts. A third
//! runs after the last fault, when nothing excuses a repeated request. No fault strikes the web, so a leader that is cut off from its
//! peers can go on asking it.

mod judge;
mod people;
mod web;

use crate::{
    Outcome, Planted, Run, Scenario,
    Switch::OfScenario,
    cluster,
    info::lane,
    record::{full_plan, in_full_lane, own_bug},
    zoo::zoo,
};
use holdfast_crawl::Mutant;
use holdfast_node::{Rig, config::NodeConfig};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::{Settings, World},
    plan::{FaultKind, FaultPlan, Target},
};
use std::{sync::Arc, time::Duration};
use web::Web;

/// The scenario.
pub struct Crawler;

const NAME: &str = "crawler";
const SECOND: u64 = 1_000_000_000;
/// The entities of [`Domain::Workload`] that draw the clock's step, the web, and what people do.
const CLOCK: u64 = 1 << 46;
const WEB: u64 = 1 << 47;
const PEOPLE: u64 = 1 << 48;

/// The last four are the world's own.
const MARKS: &[&str] = &[
    "a-thousand-hosts",
    "another-node-took-over",
    "request-repeated",
    "revisit-not-modified",
    "stopped-by-a-failed-sync",
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

const BUGS: &[Planted] = zoo! {
    "crawler" Full {
        "CR1" "crawl-delay-ignored" "holdfast-crawl" OfScenario(Mutant::CrawlDelayIgnored as u8),
            "headless-chrome-crawler#194: obeys robots.txt, but not its Crawl-delay",
            "a host is asked faster than its robots.txt allows";
        "CR2" "crawl-takeover-at-once" "holdfast-crawl" OfScenario(Mutant::TakeoverAtOnce as u8),
            "a classic of leases: the new holder does not wait for the old one",
            "two nodes ask one host at the same time";
        "CR3" "paced-by-job" "holdfast-crawl" OfScenario(Mutant::PacedByJob as u8),
            "crawlers whose delay holds for each spider, not for each host",
            "two jobs together ask a host twice as often as it allows";
        "CR4" "crawl-retry-after-ignored" "holdfast-crawl" OfScenario(Mutant::RetryAfterIgnored as u8),
            "stormcrawler#867: no backing off after 429",
            "a host is asked again before the time that it has named";
        "CR5" "crawl-robots-error-allows" "holdfast-crawl" OfScenario(Mutant::RobotsErrorAllows as u8),
            "RFC 9309, section 2.3.1.4, which early parsers did not follow",
            "a host whose robots.txt answers 500 is crawled";
        "CR6" "resume-reseeds" "holdfast-crawl" OfScenario(Mutant::ResumeReseeds as u8),
            "scrapy#4509: the start pages are fetched again after a pause",
            "a page that is recorded is fetched again";
        "CR7" "pause-drops-results" "holdfast-crawl" OfScenario(Mutant::PauseDropsResults as u8),
            "a classic of pausing: requests under way are forgotten",
            "a page is fetched twice although nothing has failed";
        "CR8" "page-before-links" "holdfast-crawl" OfScenario(Mutant::PageBeforeLinks as u8),
            "a classic of work queues: the acknowledgement comes before the new work is stored",
            "a crash loses the pages behind one that was recorded";
        "CR9" "calendar-endless" "holdfast-crawl" OfScenario(Mutant::CalendarEndless as u8),
            "crawler4j#31: an endless calendar",
            "a job follows months far into the future";
        "CR10" "unchanged-forgotten" "holdfast-crawl" OfScenario(Mutant::UnchangedForgotten as u8),
            "a classic of conditional requests: 304 takes another path than 200",
            "a page that has not changed is never visited again";
        "CR11" "wall-clock-schedule" "holdfast-crawl" OfScenario(Mutant::WallClockSchedule as u8),
            "a classic of schedulers: due times by a clock that is set back",
            "the crawl stands still until the wall clock has caught up";
    }
};

impl Scenario for Crawler {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description: "a crawler on a cluster: polite to each host, every page recorded once, revisits in time".to_owned(),
            finds: ["hosts that are asked too often", "pages that a crash loses"].map(str::to_owned).to_vec(),
            lanes: vec![lane(NAME, Lane::Full, 12, MARKS)],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn run(&self, run: &Run) -> Outcome {
        let mutant = own_bug(run, &Mutant::ALL, |bug| bug as u8);
        // The web, and the machine of those who have the jobs.
        let settings = Settings::new(full_plan(run, plan), 2);
        in_full_lane(NAME, run, settings, MARKS, move |world| {
            simulate(world, mutant)
        })
    }
}

fn plan(seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::draw(seed, &cluster::menu(NAME, 25 * SECOND, 600 * SECOND));
    cluster::spare_clients(&mut plan);
    let mut draws = Draws::new(seed, Domain::Workload, CLOCK);
    if draws.chance(0.3) {
        let at = draws.range(5 * SECOND, plan.horizon_ns - 1);
        let (targets, delta_ns) = (vec![Target::All], -1800 * SECOND as i64);
        plan.add(at, None, FaultKind::ClockStep { targets, delta_ns });
    }
    plan
}

async fn simulate(world: World, mutant: Option<Mutant>) -> u64 {
    let rig = Rig {
        planted: holdfast_node::http::Planted::default().with(mutant),
        ..Rig::default()
    };
    cluster::start(&world, &rig, Duration::from_millis(500), adapt);
    work(world).await
}

/// Changes the configuration of a node for these clients.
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
