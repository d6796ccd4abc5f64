//! `api`: a workload that is generated from the declarations of the HTTP operations, with the properties that all
//! operations share.
//!
//! Each seed selects a few services and a subset of their operations. A new operation is exercised without a change
//! here. If it needs values that its schemas do not describe, add them to its service's [profile](profile).

mod agreement;
mod catalog;
mod changes;
mod client;
mod compare;
mod conformance;
mod invalid;
mod memory;
mod profile;
mod read_back;
mod request;
mod schema;
mod topology;
mod transport;
mod values;

use catalog::Catalog;
use changes::ChangeLog;
use client::Client;
use futures_util::future::join_all;
use holdfast_api::table::Routes;
use holdfast_harness::{FullLane, Scenario, cluster, events::EventMenu};
use holdfast_node::OFFERED;
use holdfast_record::worker::ScenarioInfo;
use holdfast_secrets::api_key::ApiKey;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
    plan::Plan,
};
use holdfast_worker::info::describe;
use memory::Memory;
use std::sync::Arc;

/// The scenario.
pub(crate) struct Api;

const NAME: &str = "api";
const SECOND: u64 = 1_000_000_000;
/// The number of clients that take steps.
const CLIENTS: u32 = 3;
/// The [`Domain::Workload`] entity for the seed's services, operations and settings.
const SELECTION: u64 = 1 << 57;

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: &[
        "invalid-request-rejected",
        "pages-compared",
        "read-back",
        "reads-compared",
        "replayed",
        "restored-read-compared",
        "retried-after-unknown-outcome",
        "stream-read",
        "websocket-read",
    ],
    // The others are the web site, the set-up and the final checks.
    clients: CLIENTS + 3,
    faults,
    events: EventMenu::cluster(&["invoices", "payouts", "ledger", "crawl", "links"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Api {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "every HTTP operation, with requests generated from its declaration",
            &[
                "panics and undeclared responses",
                "invalid requests that are accepted",
                "retries that are applied twice",
                "reads that differ between nodes, between pages or after a restore",
            ],
            vec![FULL.info()],
        )
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

/// The state that all clients of a run share.
struct Workload {
    world: World,
    catalog: Catalog,
    /// The operations that steps choose from, each repeated according to its weight.
    operations: Vec<&'static str>,
    /// One key for each client that takes steps, or none if the nodes require no key.
    api_keys: Vec<ApiKey>,
    memory: Memory,
    changes: ChangeLog,
}

fn faults(seed: u64) -> Plan {
    cluster::faults(seed, &cluster::menu(NAME, 20 * SECOND, 120 * SECOND))
}

async fn simulate(world: World) -> u64 {
    let seed = world.plan().seed;
    let mut rng = SeededRng::new(seed, Domain::Workload, SELECTION);
    let catalog = Catalog::new(&select_services(seed, &mut rng));
    let api_keys = topology::start(&world, &catalog, &mut rng);
    let workload = Arc::new(Workload {
        world: world.clone(),
        operations: select_operations(&catalog, &mut rng),
        catalog,
        api_keys,
        memory: Memory::default(),
        changes: ChangeLog::default(),
    });

    let mut clients = Vec::new();
    for number in 0..CLIENTS {
        let shared = workload.clone();
        let main = move |host| Client::new(shared, host, number).take_steps();
        clients.push(world.client(&format!("client-{}", number + 1), main));
    }
    let shared = workload.clone();
    clients.push(world.client("set-up", |host| Client::new(shared, host, 0).set_up()));
    let requests: u64 = join_all(clients).await.into_iter().flatten().sum();

    let checker = world.client("checker", |host| {
        agreement::check(Client::new(workload, host, 0))
    });
    requests + checker.await.unwrap_or(0)
}

/// Selects one service in rotation, so that consecutive seeds cover all, and up to two more in proportion to their sizes.
fn select_services(seed: u64, rng: &mut SeededRng) -> Vec<&'static Routes> {
    let by_path = OFFERED
        .iter()
        .flat_map(|service| service.paths.iter().map(|_| *service));
    let by_path: Vec<_> = by_path.collect();

    let mut services = vec![OFFERED[(seed % OFFERED.len() as u64) as usize]];
    for _ in 0..rng.range(1, 3) {
        services.push(*rng.pick(&by_path));
    }
    services
}

fn select_operations(catalog: &Catalog, rng: &mut SeededRng) -> Vec<&'static str> {
    let share = *rng.pick(&[0.5, 0.8, 1.0]);
    let mut ids = Vec::new();
    let mut operations = Vec::new();
    for endpoint in &catalog.endpoints {
        let id = endpoint.operation.id;
        if ids.contains(&id) {
            continue;
        }
        ids.push(id);
        if operations.is_empty() || rng.chance(share) {
            let weight = endpoint.weight(catalog.profile(endpoint));
            operations.extend(std::iter::repeat_n(id, weight));
        }
    }
    operations
}
