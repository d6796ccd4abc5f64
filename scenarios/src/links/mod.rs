//! `links`: a cluster's link checker checks a simulated web with known contents. Clients create, cancel and resume jobs
//! and read their results, while all faults on the menu are injected into the nodes.
//!
//! The web's servers run as simulator clients, so their only faults are partitions from the nodes in some seeds. In the
//! other seeds (see [`errand::Chosen::is_cut`]), every verdict must be correct. Their links have
//! [constant latency](holdfast_sim::link::Links::steady), so a request's send time follows from its arrival time.
//!
//! [`errand`] generates the workload, [`stage`] holds the shared state, [`people`] has the clients, and [`site`] serves
//! the web. [`judge`] runs the final checks: [`expect`] for job results, and [`polite`] for server logs.

mod errand;
mod expect;
mod judge;
mod people;
mod polite;
mod requester;
mod site;
mod stage;

use crate::{
    Outcome, Run, Scenario,
    cluster::{self, Life, endpoints, name},
    info::lane,
    raft_kv::settings::{self, choose},
    record::{full_plan, in_full_lane},
    web::Web,
};
use errand::{Chosen, LEFT_OUT, MOST_JOBS};
use holdfast_host::Host;
use holdfast_node::{Node, TestHooks, config::NodeConfig};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::{Settings, World},
    plan::{FaultKind, FaultPlan, MAX_FAULTS, Menu, Target},
};
use holdfast_tables::OutboxBounds;
use people::Jobs;
use site::{Sites, WEB_MACHINES};
use stage::Stage;
use std::{sync::Arc, time::Duration};
use tokio::sync::Notify;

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
    "robots-forbade",
    "row-retried",
    "shut-down-in-order",
    "snapshot-with-tables-installed",
    "snapshot-with-tables-taken",
    "stopped-by-a-failed-sync",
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
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

/// The timeout for one link. Longer than a lease plus the slowest server's response time, so that a process pause
/// shorter than the lease causes no additional timeouts.
pub(crate) const LINK_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum disk slowdown factor.
const SLOWEST_DISK: u32 = 40;
/// The time allowed for in-flight requests to finish during shutdown.
const DRAIN: Duration = Duration::from_millis(500);
/// The [`Domain::Workload`] entity of the RNG stream for the nodes' test hooks.
const TEST_HOOKS: u64 = 1 << 35;
/// The entity of the RNG stream for the number of links that a checker buffers.
const OUTBOX: u64 = 1 << 59;
/// The entity of the RNG stream for clock steps.
const CLOCKS: u64 = 1 << 46;

impl BrokenLinks {
    /// Returns the fault plan for a seed.
    pub fn plan(seed: u64) -> FaultPlan {
        let mut plan = FaultPlan::draw(seed, &menu());
        for fault in &mut plan.faults {
            // Startup reads hundreds of table pages in one disk job, all at the disk's speed at that moment.
            if let FaultKind::SlowDisk { factor, .. } = &mut fault.kind {
                *factor = (*factor).min(SLOWEST_DISK);
            }
        }
        set_clocks(&mut plan);
        if !errand::choose(&plan).is_cut {
            cluster::spare_clients(&mut plan);
        }
        plan
    }
}

/// In some seeds, steps every clock while a leader is partitioned. That leader keeps sending requests until its lease
/// expires, and its successor must wait for the expiry regardless of the wall clock.
fn set_clocks(plan: &mut FaultPlan) {
    let mut draws = Draws::new(plan.seed, Domain::Workload, CLOCKS);
    if !draws.chance(0.4) {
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
        let at_ns = at + draws.magnitude(SECOND / 4, 4 * SECOND);
        let delta_ns = draws.range(5 * SECOND, 20 * SECOND) as i64;
        let back = draws.chance(0.3);
        if at_ns < plan.horizon_ns && plan.faults.len() < MAX_FAULTS {
            let (targets, delta_ns) = (vec![Target::All], if back { -delta_ns } else { delta_ns });
            plan.add(at_ns, None, FaultKind::ClockStep { targets, delta_ns });
        }
    }
}

impl Scenario for BrokenLinks {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.into(),
            description: "link checker on a cluster: each link gets exactly one correct verdict under any faults".into(),
            finds: [
                "wrong verdicts",
                "jobs that lose work in a crash",
                "exceeded per-host rate limits",
            ]
            .map(String::from)
            .into(),
            lanes: vec![lane(NAME, Lane::Full, 60, MARKS)],
        }
    }

    fn run(&self, run: &Run) -> Outcome {
        run_plan(full_plan(run, BrokenLinks::plan), run)
    }
}

fn menu() -> Menu {
    // Jobs finish well before the liveness deadline.
    let mut menu = cluster::menu(NAME, 30 * SECOND, 300 * SECOND);
    // Scheduled jobs start by the leader's clock.
    menu.max_step_ns = 20 * SECOND;
    menu
}

/// Runs a plan and checks the result.
fn run_plan(plan: FaultPlan, run: &Run) -> Outcome {
    let mutants = Mutants {
        replica: run.mutant.and_then(|planted| planted.replica()),
        tables: run.mutant.and_then(|planted| planted.tables()),
        links: run.mutant.and_then(|planted| planted.links()),
    };
    let chosen = errand::choose(&plan);
    let replicas = choose(&plan, None);
    // The web's machines, the job owners, the reader, the operator and the checker.
    let settings = Settings::new(plan, WEB_MACHINES + MOST_JOBS + 3);
    in_full_lane(NAME, run, settings, MARKS, move |world| {
        simulate(Stage::new(world), chosen, replicas, mutants)
    })
}

#[derive(Clone, Copy)]
struct Mutants {
    replica: Option<holdfast_replica::Mutant>,
    tables: Option<holdfast_tables::Mutant>,
    links: Option<holdfast_links::Mutant>,
}

/// Runs a seed. Returns the number of links checked.
async fn simulate(
    stage: Stage,
    chosen: Chosen,
    replicas: settings::Chosen,
    mutants: Mutants,
) -> u64 {
    let world = stage.world.clone();
    let plan = world.plan();
    let web = Web::simulated_without(plan.seed, chosen.hosts, LEFT_OUT);
    let sites = Sites::new(&stage, &web);
    let nodes = plan.nodes;
    let stops: Arc<Vec<Notify>> = Arc::new((0..nodes).map(|_| Notify::new()).collect());
    let mut draws = Draws::new(plan.seed, Domain::Workload, TEST_HOOKS);
    let snapshot_chunk_bytes = draws.magnitude(2_048, 65_536);
    let snapshot_window = snapshot_chunk_bytes * draws.range(2, 9);
    for node in 0..nodes {
        let hooks = TestHooks {
            mutant: mutants.replica,
            tables_mutant: mutants.tables,
            outbox: outbox(plan.seed),
            planted: holdfast_node::http::Planted::default().with(mutants.links),
            observer: Some(stage.observer(node)),
            witness: Some(stage.replicas.witness(node)),
            snapshot_chunk_bytes: snapshot_chunk_bytes as usize,
            snapshot_window,
            ..TestHooks::default()
        };
        let config = config(node, nodes, &chosen, &replicas);
        let (stage, stops, sites) = (stage.clone(), stops.clone(), sites.clone());
        world.machine(&name(node), move |host| {
            let (config, hooks) = (config.clone(), hooks.clone());
            let (stage, sites) = (stage.clone(), sites.clone());
            live(stage, host, node, config, hooks, stops.clone(), sites)
        });
    }
    sites.serve(&chosen);
    let jobs = Jobs::default();
    let mut errands = chosen.errands.clone();
    let asked: Vec<_> = errands
        .iter_mut()
        .map(|errand| {
            errand.set_starts(&web, plan.seed);
            let (stage, errand, jobs) = (stage.clone(), errand.clone(), jobs.clone());
            world.client(&format!("person-{}", errand.number + 1), move |host| {
                people::ask(stage, host, errand, jobs)
            })
        })
        .collect();
    let done = Arc::new(Notify::new());
    let reader = {
        let (stage, done) = (stage.clone(), done.clone());
        world.client("reader", move |host| {
            people::read_along(stage, host, jobs, done)
        })
    };
    let endpoints = endpoints(nodes);
    let operator = {
        let (stage, endpoints) = (stage.clone(), endpoints.clone());
        world.client("operator", move |host| {
            people::operate(stage, host, endpoints, stops)
        })
    };
    let mut ended = Vec::new();
    for person in asked {
        ended.extend(person.await.flatten());
    }
    done.notify_one();
    reader.await;
    operator.await;
    world.sleep_until(world.horizon()).await;
    let judge = world.client("judge", move |host| async move {
        judge::judge(&stage, &host, endpoints, &chosen, &sites, &ended).await
    });
    judge.await.unwrap_or(0)
}

/// Returns the outbox bounds. Some seeds use small ones, so that small sites reach limits that otherwise only the
/// largest do.
fn outbox(seed: u64) -> OutboxBounds {
    let mut draws = Draws::new(seed, Domain::Workload, OUTBOX);
    match draws.chance(0.4) {
        true => OutboxBounds {
            rows: draws.magnitude(20, 400) as usize,
            rows_of_lane: draws.magnitude(2, 20) as usize,
            at_once: draws.magnitude(5, 50) as usize,
        },
        false => OutboxBounds::default(),
    }
}

fn config(node: u32, nodes: u32, chosen: &Chosen, replicas: &settings::Chosen) -> NodeConfig {
    let mut config = cluster::config(node, nodes, replicas);
    config.raft.snapshot_entries = chosen.snapshot_entries;
    config.raft.keep_entries = config.raft.keep_entries.min(chosen.snapshot_entries / 4);
    config.links.per_host = chosen.per_host;
    config.links.in_flight = chosen.in_flight;
    config.links.timeout = LINK_TIMEOUT;
    config.links.connect_timeout = LINK_TIMEOUT;
    config.links.lease = chosen.lease;
    config
}

/// Runs a node's process from start to exit.
async fn live(
    stage: Stage,
    host: Host,
    node: u32,
    config: NodeConfig,
    hooks: TestHooks,
    stops: Arc<Vec<Notify>>,
    sites: Sites,
) {
    let world = &stage.world;
    // Discard the previous process's in-flight requests.
    sites.observed.client_ended(World::ip(node));
    stage.process_began(node);
    let life = Life::begin(world, node);
    let running = match Node::start_with(host.clone(), config, hooks).await {
        Ok(running) => running,
        Err(error) => return life.cannot_start(&error),
    };
    stage.replicas.open(node, running.tables().clone());
    let told = life.last(&running, &stops[node as usize]).await;
    stage.replicas.close(node);
    life.end(running, told, DRAIN).await;
}
