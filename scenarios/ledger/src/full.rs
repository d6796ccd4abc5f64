//! Ledger nodes, with TigerBeetle clients ([`LedgerClient`]) and an HTTP client ([`RestClient`]).
//!
//! Each client has its own accounts and retries until it gets a response, so its model predicts every response. At the
//! end, every node must have exactly what the models have.

use super::{
    client::{Checked, settings},
    rest::RestClient,
    session::{CLUSTER, PORT},
    tigerbeetle_client::LedgerClient,
};
use holdfast_api::launch::Overrides;
use holdfast_harness::{FullLane, cluster, events::EventMenu};
use holdfast_ledger_fast_lane::{NAME, model::SECOND};
use holdfast_ledger_service::{LedgerConfig, LedgerTestHooks};
use holdfast_runtime::{Hooks, NodeConfig, ServiceList};
use holdfast_sim::{full::World, plan::Plan};
use holdfast_worker::Run;
use std::net::SocketAddr;

const MAX_CLIENTS: u8 = 2;

const MARKS: &[&str] = &[
    "closing-entry-booked",
    "invalid-frame-rejected",
    "journal-exported",
    "report-checked",
    "request-retried",
    "reservation-ran-out",
    "transaction-booked",
    "transaction-rejected",
    "transaction-reversed",
    "transfer-created",
    "transfer-rejected",
];

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // Two more: the HTTP client and the auditor.
    clients: MAX_CLIENTS as u32 + 2,
    faults,
    events: EventMenu::cluster(&["ledger"]),
    max_clock_error_ns: None,
    simulate: |world, run| Box::pin(simulate(world, run)),
};

fn faults(seed: u64) -> Plan {
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 15 * SECOND, 120 * SECOND));
    // Runs begin at midnight, when the nodes disagree on the date. At noon, the model knows which periods have ended.
    if !seed.is_multiple_of(5) {
        for clock in &mut plan.clocks {
            clock.offset_ns += 12 * 3_600 * SECOND as i64;
        }
    }
    plan
}

async fn simulate(world: World, _: Run) -> u64 {
    let ledger = LedgerTestHooks {
        // Small parts of the history cause many files and merges.
        part: Some(*settings(world.plan().seed, 0).pick(&[8, 32, 64, 1_000])),
    };
    cluster::start_processes(
        &world,
        move |node, config: &mut NodeConfig, hooks: &mut Hooks| {
            hooks.overrides = Overrides::default().with(ledger);
            let mut section = LedgerConfig::default();
            adapt(node, &mut section);
            config.set_services(ServiceList::new(&crate::CATALOG).with(section));
        },
    );
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(node: u32, config: &mut LedgerConfig) {
    config.listen = Some(SocketAddr::new(World::ip(node), PORT));
    config.cluster = CLUSTER;
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    let mut rng = settings(world.plan().seed, u8::MAX);
    let ledger_clients = *rng.pick(&[0, 1, 1, 1, 1, MAX_CLIENTS]);
    let outside = world.clone();
    let rest = world.client("rest", move |host| async move {
        let is_sole_client = ledger_clients == 0 && !outside.is_shared_by_workloads();
        report(
            &outside,
            RestClient::work(&outside, &host, is_sole_client).await,
        )
    });
    let ledger_clients = (1..=ledger_clients).map(|number| {
        let outside = world.clone();
        world.client(&format!("banker-{number}"), move |host| async move {
            report(&outside, LedgerClient::work(&outside, &host, number).await)
        })
    });

    let ledger_clients = futures_util::future::join_all(ledger_clients).await;
    let ledger_clients: Option<Vec<LedgerClient>> =
        ledger_clients.into_iter().map(Option::flatten).collect();
    let Some((mut rest, ledger_clients)) = rest.await.flatten().zip(ledger_clients) else {
        return 0;
    };
    cluster::settle(&world).await;

    let outside = world.clone();
    let auditor = world.client("auditor", move |host| async move {
        let mut operations = 0;
        for client in ledger_clients {
            operations += report(&outside, client.audit(&host).await)?;
        }
        operations += report(&outside, rest.audit(&host).await)?;
        Some(operations)
    });
    auditor.await.flatten().unwrap_or(0)
}

fn report<T>(world: &World, result: Checked<T>) -> Option<T> {
    result.map_err(|violation| world.report(violation)).ok()
}
