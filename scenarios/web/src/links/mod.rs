//! `links`: a cluster's link checker checks a simulated web with known contents. Clients create, cancel and resume jobs
//! and read their results, while all faults on the menu are injected into the nodes.
//!
//! The web's servers run as simulator clients, so their only faults are partitions from the nodes in some seeds. In the
//! other seeds (see [`jobs::Chosen::is_cut`]), every verdict must be correct. Their links have
//! [constant latency](holdfast_sim::link::Links::steady), so a request's send time follows from its arrival time.
//!
//! [`jobs`] generates the workload, [`shared`] holds the shared state, [`workload`] has the clients, and [`site`]
//! serves the web. [`check`] runs the final checks: [`expect`] for job results, [`report`] for their text reports,
//! and [`politeness`] for server logs. [`report_file`] saves reports on the nodes' disks.

mod check;
mod credentials;
mod expect;
mod jobs;
mod planted_bugs;
mod politeness;
mod report;
mod report_file;
mod requester;
mod shared;
mod site;
pub mod web;
mod workload;

use crate::links::web::Web;
use holdfast_api::launch::Overrides;
use holdfast_cluster::Catalog;
use holdfast_harness::{
    FullLane, Planted, Scenario,
    cluster::{self, Process, endpoints},
    events::EventMenu,
};
use holdfast_host::{BoxFuture, Host};
use holdfast_links::LinksSection;
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::{Hooks, LaunchFailure, Node, NodeConfig};
use holdfast_runtime::{ServiceList, catalog};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{FaultKind, MAX_FAULTS, Menu, Plan, Target},
};
use holdfast_tables::OutboxBounds;
use holdfast_worker::info::describe;
use jobs::{Chosen, LEFT_OUT, MAX_JOBS};
use planted_bugs::BUGS;
use shared::SharedState;
use site::{Sites, WEB_MACHINES};
use std::{convert::Infallible, sync::Arc, time::Duration};
use tokio::sync::Notify;
use workload::Jobs;

/// The services of the full lane's nodes.
static CATALOG: Catalog = catalog![holdfast_links::MANIFEST];

/// The scenario.
pub struct BrokenLinks;

const NAME: &str = "links";
const SECOND: u64 = 1_000_000_000;

/// The marks that some seed must reach. The last three are set by the simulator.
pub const MARKS: &[&str] = &[
    "change-replayed",
    "job-cancelled",
    "job-completed-after-a-stop",
    "job-resumed",
    "job-scheduled",
    "leader-changed-during-a-job",
    "leadership-handed-over-during-a-job",
    "lease-taken-over",
    "page-turned",
    "performed-twice",
    "report-left-partial",
    "report-replaced",
    "robots-forbade",
    "row-retried",
    "shut-down-in-order",
    "snapshot-with-tables-installed",
    "snapshot-with-tables-taken",
    "throttled-and-later-alive",
    "trap-left",
    "verdict-alive",
    "verdict-blocked",
    "verdict-dead",
    "verdict-flaky",
    "verdict-fragment_missing",
    "verdict-moved",
    "verdict-redirect_loop",
    "verdict-soft404",
    "verdict-throttled",
    "verdict-unverifiable",
    "web-cut-off",
];

/// The timeout for one link. Longer than a lease plus the slowest server's response time, so that a process pause
/// shorter than the lease causes no additional timeouts.
pub(crate) const LINK_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum disk slowdown factor.
const SLOWEST_DISK: u32 = 40;
/// The entity of the RNG stream for the number of links that a checker buffers.
const OUTBOX: u64 = 1 << 59;
/// The entity of the RNG stream for clock steps.
const CLOCKS: u64 = 1 << 46;

impl BrokenLinks {
    /// Returns the fault plan for a seed.
    pub fn plan(seed: u64) -> Plan {
        let mut plan = cluster::faults(seed, &menu());
        for fault in &mut plan.faults {
            // Startup reads hundreds of table pages in one disk job, all at the disk's speed at that moment.
            if let FaultKind::SlowDisk { factor, .. } = &mut fault.kind {
                *factor = (*factor).min(SLOWEST_DISK);
            }
        }
        set_clocks(&mut plan);
        if !jobs::choose(&plan).is_cut {
            cluster::spare_clients(&mut plan);
        }
        plan
    }
}

/// In some seeds, steps every clock while a leader is partitioned. That leader keeps sending requests until its lease
/// expires, and its successor must wait for the expiry regardless of the wall clock.
fn set_clocks(plan: &mut Plan) {
    let mut rng = SeededRng::new(plan.seed, Domain::Workload, CLOCKS);
    if !rng.chance(0.4) {
        return;
    }
    let is_cut_off = |kind: &FaultKind| match kind {
        FaultKind::Partition { side } => side.contains(&Target::Leader),
        FaultKind::Isolate { targets } => targets.contains(&Target::Leader),
        _ => false,
    };
    let cuts = plan.faults.iter().filter(|fault| is_cut_off(&fault.kind));
    let cuts: Vec<u64> = cuts.map(|fault| fault.at_ns).collect();
    for at in cuts {
        let at_ns = at + rng.magnitude(SECOND / 4, 4 * SECOND);
        let delta_ns = rng.range(5 * SECOND, 20 * SECOND) as i64;
        let back = rng.chance(0.3);
        if at_ns < plan.horizon_ns && plan.faults.len() < MAX_FAULTS {
            let targets = vec![Target::All];
            let delta_ns = if back { -delta_ns } else { delta_ns };
            plan.add(at_ns, None, FaultKind::ClockStep { targets, delta_ns });
        }
    }
}

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 60,
    marks: MARKS,
    // The web's machines, the job owners, the reader and the checker.
    clients: WEB_MACHINES + MAX_JOBS + 2,
    faults: BrokenLinks::plan,
    events: EventMenu::cluster(&["link"]).without_restore(),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for BrokenLinks {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "link checker on a cluster: each link gets exactly one correct verdict under any faults",
            &[
                "wrong verdicts",
                "jobs that lose work in a crash",
                "exceeded per-host rate limits",
            ],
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

fn menu() -> Menu {
    // Jobs finish well before the liveness deadline.
    let mut menu = cluster::menu(NAME, 30 * SECOND, 300 * SECOND);
    // Scheduled jobs start by the leader's clock.
    menu.max_step_ns = 20 * SECOND;
    menu
}

/// Runs a seed. Returns the number of links checked.
async fn simulate(world: World) -> u64 {
    let plan = world.plan();
    let shared = SharedState::new(world.clone());
    let chosen = jobs::choose(&plan);
    let web = Web::simulated_without(plan.seed, chosen.hosts, LEFT_OUT);
    let sites = Sites::new(&shared, &web);
    let process = Checker {
        shared: shared.clone(),
        sites: sites.clone(),
        chosen: chosen.clone(),
    };
    cluster::start_processes(&world, process);
    sites.serve(&chosen);
    let jobs = Jobs::default();
    let mut job_specs = chosen.job_specs.clone();
    let clients: Vec<_> = job_specs
        .iter_mut()
        .map(|spec| {
            spec.set_starts(&web, plan.seed);
            let starts = credentials::start_urls(&web, plan.seed, spec);
            let shared = shared.clone();
            let spec = spec.clone();
            let jobs = jobs.clone();
            world.client(&format!("person-{}", spec.number + 1), move |host| {
                workload::run_job(shared, host, spec, starts, jobs)
            })
        })
        .collect();
    let done = Arc::new(Notify::new());
    let reader = {
        let shared = shared.clone();
        let done = done.clone();
        world.client("reader", move |host| {
            workload::read_along(shared, host, jobs, done)
        })
    };
    let mut ended = Vec::new();
    for client in clients {
        ended.extend(client.await.flatten());
    }
    done.notify_one();
    reader.await;
    cluster::settle(&world).await;
    let endpoints = endpoints(plan.nodes);
    let checker = world.client("judge", move |host| async move {
        check::check(&shared, &host, endpoints, &chosen, &sites, &ended).await
    });
    checker.await.unwrap_or(0)
}

/// Returns the outbox bounds. Some seeds use small ones, so that small sites reach limits that otherwise only the
/// largest do.
fn outbox(seed: u64) -> OutboxBounds {
    let mut rng = SeededRng::new(seed, Domain::Workload, OUTBOX);
    if rng.chance(0.4) {
        OutboxBounds {
            rows: rng.magnitude(20, 400) as usize,
            rows_of_lane: rng.magnitude(2, 20) as usize,
            at_once: rng.magnitude(5, 50) as usize,
        }
    } else {
        OutboxBounds::default()
    }
}

/// A node that checks links, observed by the shared state.
struct Checker {
    shared: SharedState,
    sites: Sites,
    chosen: Chosen,
}

impl Process for Checker {
    fn configure(&self, node: u32, config: &mut NodeConfig, hooks: &mut Hooks) {
        // Discard the previous process's in-flight requests.
        self.sites.observed.client_ended(World::ip(node));
        self.shared.process_began(node);
        self.shared.replicas.close(node);

        let chosen = &self.chosen;
        config.raft.snapshot_entries = chosen.snapshot_entries;
        config.raft.keep_entries = config.raft.keep_entries.min(chosen.snapshot_entries / 4);
        let links = LinksSection {
            per_host: chosen.per_host,
            in_flight: chosen.in_flight,
            timeout: LINK_TIMEOUT,
            connect_timeout: LINK_TIMEOUT,
            lease: chosen.lease,
            sites: credentials::site_sections(&self.sites.web, self.shared.world.plan().seed),
            ..LinksSection::default()
        };
        config.set_services(ServiceList::new(&CATALOG).with(links));

        hooks.overrides = Overrides::default().with(outbox(self.shared.world.plan().seed));
        hooks.observer = Some(self.shared.observer(node));
        hooks.witness = Some(self.shared.replicas.witness(node));
    }

    fn accompany<'a>(
        &'a self,
        host: &'a Host,
        node: u32,
        running: &'a Node,
    ) -> BoxFuture<'a, Result<Infallible, LaunchFailure>> {
        self.shared.replicas.open(node, running.tables().clone());
        let saver = report_file::Saver {
            world: &self.shared.world,
            host,
            node,
            tables: running.tables(),
        };
        Box::pin(async move {
            saver.run().await;
            std::future::pending().await
        })
    }
}
