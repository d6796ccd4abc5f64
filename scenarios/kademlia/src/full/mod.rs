//! `kademlia` in the full lane: production DHT nodes, each on its own machine, and clients that run lookups, announce
//! peers and store items while all faults on the menu are injected.
//!
//! [`choose`] derives the parameters from the seed, [`shared`] holds the shared state, and [`ledger`] records puts and
//! acknowledgements. [`workload`] has the clients, [`census`] queries each node's store, and [`check`] runs the final
//! checks.

mod census;
mod check;
mod choose;
mod ledger;
mod lifecycle;
mod shared;
mod workload;

use choose::Chosen;
use futures_util::future::LocalBoxFuture;
use holdfast_harness::{FullLane, cluster::name, corruption, events::EventMenu};
use holdfast_sim::full::World;
use holdfast_worker::Run;
use shared::SharedState;
use std::sync::Arc;
use tokio::sync::Notify;

/// The marks that some seed must reach. The last three are set by the simulator.
pub const MARKS: &[&str] = &[
    "announced-peer-found",
    "cas-refused",
    "clock-jumped",
    "datagram-duplicated",
    "datagram-lost",
    "id-kept",
    "item-expired",
    "item-found-after-cut",
    "kept-item-found",
    "kept-peer-found",
    "lookup-during-partition",
    "lookup-given-up",
    "name-resolved-later",
    "newest-item-found",
    "node-restarted",
    "partition-healed",
    "peer-expired",
    "read-only-node",
    "salted-item-found",
    "save-failed",
    "several-paths",
    "shut-down-in-order",
    "table-restored",
    "table-torn",
    "v6-node",
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

/// The number of clients.
const CLIENTS: u32 = 4;

pub(super) static FULL: FullLane = FullLane {
    name: holdfast_kademlia_fast_lane::NAME,
    default_seeds: 60,
    marks: MARKS,
    // Three more: the operator, the census and the checker.
    clients: CLIENTS + 3,
    faults: choose::plan,
    events: EventMenu::MACHINES,
    max_clock_error_ns: None,
    simulate: start,
};

fn start(world: World, _: Run) -> LocalBoxFuture<'static, u64> {
    let chosen = choose::choose(&world.plan());
    Box::pin(simulate(SharedState::new(world, chosen.clone()), chosen))
}

/// Runs a seed. Returns the number of requests.
async fn simulate(shared: SharedState, chosen: Chosen) -> u64 {
    let world = shared.world.clone();
    let nodes = world.plan().nodes;
    let stops: Arc<Vec<Notify>> = Arc::new((0..nodes).map(|_| Notify::new()).collect());
    for node in 0..nodes {
        let settings = chosen.settings(node);
        let shared = shared.clone();
        let stops = stops.clone();
        world.machine(&name(node), move |host| {
            lifecycle::live(shared.clone(), host, node, settings.clone(), stops.clone())
        });
    }
    let clients: Vec<_> = (0..CLIENTS)
        .map(|number| {
            let shared = shared.clone();
            world.client(&format!("person-{}", number + 1), move |host| {
                workload::run_client(shared, host, number)
            })
        })
        .collect();
    let operator = {
        let shared = shared.clone();
        let stops = stops.clone();
        world.client("operator", move |host| {
            workload::operate(shared, host, stops)
        })
    };
    let counted = {
        let shared = shared.clone();
        world.client("census", move |host| census::watch(shared, host))
    };
    corruption::inject_all(&world, &shared).await;
    let mut operations = 0;
    for client in clients {
        operations += client.await.unwrap_or(0);
    }
    operator.await;
    counted.await;
    world.sleep_until(world.horizon() + choose::SETTLING).await;
    let checker = world.client("judge", move |host| check::check(shared, host, stops));
    operations + checker.await.unwrap_or(0)
}
