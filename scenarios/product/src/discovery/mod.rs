//! `discovery`: a cluster whose members discover each other and announce blobs through the DHT, while all faults on the
//! menu are injected into them and the other DHT nodes.
//!
//! The first machines are members: full nodes, some of which are configured with only the cluster's key, and some of
//! which change their address on each start. The others are neighbours: DHT nodes that also download blobs to disk.
//! Clients store, read and delete blobs through the API. Untrusted peers falsely claim to have blobs, replay old member
//! lists, and serve lists not signed by the cluster's key.
//!
//! [`choose`] derives the parameters from the seed, [`shared`] holds the shared state, and [`ledger`] tracks which
//! blobs a member must have. [`check`] runs the final checks.

mod check;
mod choose;
pub mod ledger;
mod member;
mod neighbour;
mod planted_bugs;
mod shared;
mod untrusted_peers;
mod workload;
mod wrong_list;

use futures_util::future::LocalBoxFuture;
use holdfast_harness::{FullLane, Planted, Scenario, cluster::name, corruption, events::EventMenu};
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::Hooks;
use holdfast_sim::full::World;
use holdfast_worker::info::describe;
use planted_bugs::BUGS;
use shared::SharedState;
use std::sync::Arc;
use tokio::sync::Notify;

/// The scenario.
pub struct Discovery;

const NAME: &str = "discovery";
const DEFAULT_SEEDS: u64 = 60;

/// The marks that some seed must reach. The last three are set by the simulator.
pub const MARKS: &[&str] = &[
    "blob-deleted",
    "blob-fetched",
    "blob-rotten",
    "blob-stored",
    "blob-stored-again",
    "blob-there-after-a-restart",
    "blob-too-large",
    "fetch-resumed",
    "forged-list-told",
    "leader-changed",
    "lie-found-out",
    "list-forgotten",
    "list-kept-by-a-stranger",
    "looked-in-vain",
    "member-moved",
    "members-found-by-key",
    "next-provider-asked",
    "node-restarted",
    "old-list-stored-again",
    "part-read",
    "power-cut-in-a-put",
    "quota-reached",
    "shut-down-in-order",
    "stopped-by-a-failed-sync",
    "stranger-asked",
    "upload-given-up",
    "wrong-address-dialed",
    "all-nodes-lost-power",
    "power-failed-in-a-disk-job",
    "wall-clock-went-back",
];

/// The number of clients that store and read blobs.
const CLIENTS: u32 = 3;

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: DEFAULT_SEEDS,
    marks: MARKS,
    // The users, up to two dishonest providers, the forger, the operator and the checker.
    clients: CLIENTS + 5,
    faults: choose::plan,
    events: EventMenu::MACHINES,
    max_clock_error_ns: None,
    simulate: |world, _| start(world),
};

impl Scenario for Discovery {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "discovery: members and blobs are found through the DHT despite crashes, address changes, lost records \
                 and Byzantine nodes",
            &[
                "files corrupted in transit",
                "cluster members that cannot find each other",
                "forged member lists that are accepted",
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

fn start(world: World) -> LocalBoxFuture<'static, u64> {
    let chosen = choose::choose(&world.plan());
    Box::pin(simulate(SharedState::new(world, chosen)))
}

/// Runs a seed. Returns the number of requests.
async fn simulate(shared: SharedState) -> u64 {
    let world = shared.world.clone();
    let nodes = world.plan().nodes;
    let stops: Arc<Vec<Notify>> = Arc::new((0..nodes).map(|_| Notify::new()).collect());
    for node in 0..nodes {
        let shared = shared.clone();
        let stops = stops.clone();
        if node < shared.chosen.count() {
            let hooks = Hooks {
                observer: Some(shared.observer(node)),
                ..Hooks::default()
            };
            world.machine(&name(node), move |host| {
                member::live(shared.clone(), host, node, hooks.clone(), stops.clone())
            });
        } else {
            world.machine(&name(node), move |host| {
                neighbour::live(shared.clone(), host, node, stops.clone())
            });
        }
    }
    // Clients are numbered after the machines, in this order.
    let mut machine = nodes;
    for number in 0..shared.chosen.dishonest_providers {
        let shared = shared.clone();
        drop(
            world.client(&format!("stranger-{}", number + 1), move |host| {
                untrusted_peers::lie(shared, host, number, machine)
            }),
        );
        machine += 1;
    }
    if shared.chosen.forges {
        let shared = shared.clone();
        drop(world.client("forger", move |host| {
            untrusted_peers::forge(shared, host, machine)
        }));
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
        world.client("operator", move |_| workload::operate(shared, stops))
    };
    let publisher = shared.chosen.wrong_list.map(|kind| {
        let shared = shared.clone();
        world.client("judge", move |host| {
            wrong_list::run_during_faults(shared, host, kind)
        })
    });
    corruption::inject_all(&world, &shared).await;
    let mut operations = 0;
    for client in clients {
        operations += client.await.unwrap_or(0);
    }
    operator.await;
    if let Some(publisher) = publisher {
        publisher.await;
        return operations;
    }

    world
        .sleep_until(world.horizon() + shared.chosen.settling())
        .await;
    let checker = world.client("judge", move |host| check::check(shared, host, CLIENTS));
    operations + checker.await.unwrap_or(0)
}
