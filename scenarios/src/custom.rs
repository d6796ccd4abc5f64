//! The parts from which scenario files are built: the cluster, its operator, and the built-in scenarios' workloads.

use futures_util::future::LocalBoxFuture;
use holdfast_cluster_scenario::{clocks, etcd};
#[cfg(feature = "columns")]
use holdfast_data_scenario::columns;
#[cfg(feature = "search")]
use holdfast_data_scenario::search;
use holdfast_harness::{cluster, events::EventMenu};
use holdfast_money_scenario::invoices;
use holdfast_node::config::EngineConfig;
use holdfast_product_scenario::{flags, models};
use holdfast_runtime::{Hooks, NodeConfig};
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::{Event, Plan},
};
use holdfast_web_scenario::crawler;
use std::time::Duration;

const EVENTS: EventMenu = EventMenu::cluster(&[]).without_restore();

/// The clients of a built-in scenario, with their model and checks.
pub struct Workload {
    /// The scenario's name.
    pub name: &'static str,
    /// Sets what the workload needs in the configuration of a node, given its number.
    pub configure: fn(u32, &mut EngineConfig),
    /// Runs the clients, and returns the number of their requests.
    pub run: fn(World) -> LocalBoxFuture<'static, u64>,
    /// The time that it may need after the last fault.
    pub recovery: Duration,
}

const fn workload(
    name: &'static str,
    recovery_seconds: u64,
    configure: fn(u32, &mut EngineConfig),
    run: fn(World) -> LocalBoxFuture<'static, u64>,
) -> Workload {
    Workload {
        name,
        configure,
        run,
        recovery: Duration::from_secs(recovery_seconds),
    }
}

/// The workloads that can share a cluster.
pub const WORKLOADS: &[Workload] = &[
    workload(
        "clocks",
        40,
        |_, _| {},
        |world| Box::pin(clocks::full::work(world)),
    ),
    #[cfg(feature = "columns")]
    workload("columns", 90, columns::full::adapt, |world| {
        Box::pin(columns::full::work(world))
    }),
    workload("crawler", 600, crawler::adapt, |world| {
        Box::pin(crawler::work(world))
    }),
    workload(
        "documents",
        60,
        |_, _| {},
        |world| Box::pin(holdfast_documents_scenario::full::work(world)),
    ),
    workload(
        "etcd",
        30,
        |node, config| {
            let mut rng = SeededRng::new(0, Domain::Workload, node.into());
            config.change_base(|base| etcd::adapt(base, &mut rng));
        },
        |world| Box::pin(etcd::work(world, None)),
    ),
    workload("flags", 40, |_, _| {}, |world| Box::pin(flags::work(world))),
    workload("invoices", 400, invoices::adapt, |world| {
        Box::pin(invoices::work(world))
    }),
    workload(
        "ledger",
        120,
        |node, config| holdfast_ledger_scenario::full::adapt(node, &mut config.ledger),
        |world| Box::pin(holdfast_ledger_scenario::full::work(world)),
    ),
    workload("models", 150, models::adapt, |world| {
        Box::pin(models::work(world))
    }),
    #[cfg(feature = "search")]
    workload(
        "search",
        90,
        |node, config| search::full::adapt(node, &mut config.search),
        |world| Box::pin(search::full::work(world)),
    ),
];

/// Sets a node's id, directory and addresses, and its peers in a cluster of `members`.
pub fn configure_node(config: &mut EngineConfig, node: u32, members: u32) {
    config.change_base(|base| cluster::configure_node(base, node, members));
}

/// Starts a node with each configuration.
pub fn start(world: &World, configs: Vec<EngineConfig>) {
    let configure = move |node: u32, config: &mut NodeConfig, hooks: &mut Hooks| {
        *config = holdfast_node_harness::for_runtime(&configs[node as usize]);
        let observer = std::mem::take(hooks).observer;
        hooks.observer = observer;
    };
    cluster::start_processes(world, configure);
}

/// Adds the triggers, disk errors and operator actions of the plan's seed.
pub fn draw_events(plan: &mut Plan) {
    EVENTS.draw(plan);
}

/// Checks that a cluster can perform all of `events`.
///
/// # Errors
/// The field and the problem of the first event that it cannot perform.
pub fn check_events(events: &[Event]) -> Result<(), String> {
    EVENTS.check(events)
}
