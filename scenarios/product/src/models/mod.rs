//! `models`: versions are switched under load while nodes fail. Every reply reports the single version that computed
//! it, a replay returns the same bytes, and each request gets one response.

mod audit;
mod cold;
mod files;
mod history;
mod workload;

use history::{History, Routes, lock};
use holdfast_api::launch::Overrides;
use holdfast_harness::{
    FullLane, Planted, Scenario, client::TestClient, cluster, events::EventMenu, planted_bugs,
};
use holdfast_node::config::EngineConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_runtime::{Hooks, NodeConfig};
use holdfast_sim::full::World;
use holdfast_worker::info::describe;
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use workload::{Operator, probe_restarted, use_model};

/// The scenario.
pub struct Models;

const NAME: &str = "models";
const SECOND: u64 = 1_000_000_000;
const PROGRAMS: u64 = 3;

const MARKS: &[&str] = &[
    "canary-answered",
    "shadow-ran",
    "rolled-back",
    "one-request-failed",
    "queue-full",
    "repeated",
    "restarted-node-probed",
    "sent-again",
];

const BUGS: &[Planted] = planted_bugs! {
    "models" Full {
        "N1" "scattered-by-arrival" "holdfast-models",
            "Triton, issue 4133: wrong results with dynamic batching",
            "a request receives the rows of another request in its batch";
        "N2" "overflow-lost" "holdfast-models",
            "common batching bug: the item that did not fit is dropped",
            "the request after a full batch is never run";
        "N3" "batch-fails-together" "holdfast-models",
            "common batching bug: a poison pill",
            "one bad request fails the requests of other clients";
        "N4" "named-afterwards" "holdfast-models",
            "common hot reload bug: the version is read twice",
            "a response reports a version that did not compute it";
        "N5" "canary-by-chance" "holdfast-models",
            "common bug with traffic splitting in load balancers",
            "a user alternates between the live version and the canary";
        "N6" "canary-kept" "holdfast-models-state",
            "KServe, issue 2130: the route to an earlier canary remains",
            "a canary still serves requests after its rollback";
        "N7" "published-first" "holdfast-models",
            "common bug: a model directory is polled while a file is being copied",
            "a version is published before its file is available";
        "N8" "number-reused" "holdfast-models-state",
            "common bug: ids are allocated as the current maximum plus one",
            "two files get the same version number";
        "N9" "revision-ignored" "holdfast-models",
            "common cache bug: no read-your-writes consistency",
            "a client that has seen a version switch is still served the previous version";
        "N10" "page-stored-twice" "holdfast-models-state",
            "common bug with at-least-once delivery",
            "predictions are logged twice after a leader failure";
        "N11" "older-routes-installed" "holdfast-models",
            "common bug: reloads complete out of order",
            "a slow load undoes a later rollback";
        "N12" "binary-forest-labelled-zero" "holdfast-onnx",
            "tract 0.23, with two-class forests from scikit-learn",
            "the probabilities are correct, but every label is 0";
        "N13" "strict-split" "holdfast-onnx",
            "common converter bug: XGBoost splits on <, scikit-learn on <=",
            "a row exactly at a split threshold takes the wrong branch";
        "N14" "sum-depends-on-batch" "holdfast-onnx",
            "common BLAS pitfall: different kernels for vectors and matrices",
            "a row's result is not bit-identical when other requests share its batch";
        "N15" "switch-not-awaited" "holdfast-models",
            "common hot reload bug: the request returns while the reload runs",
            "a node serves the previous version after it has acknowledged a change";
        "N16" "switched-on-demand" "holdfast-models",
            "common cache bug: only the node that made a change is invalidated",
            "other nodes keep serving the previous version";
        "N17" "routes-read-each-time" "holdfast-models",
            "common design error: the data plane depends on the control plane",
            "a partitioned node stops serving the versions that it has";
        "N18" "canary-redrawn" "holdfast-models",
            "common bucketing bug: a change of the allocation rehashes all units",
            "units leave the canary when its share grows";
        "N19" "not-warmed-up" "holdfast-models",
            "TensorFlow Serving without warm-up requests, whose first inference initializes the model",
            "a client's request is the first run of a new version";
        "N20" "revisions-polled-rarely" "holdfast-models",
            "model servers that poll their repository",
            "other nodes serve the previous version for seconds after a change";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 30,
    marks: MARKS,
    // The operator, the programs, the prober and the checker.
    clients: PROGRAMS as u32 + 3,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 150 * SECOND)),
    events: EventMenu::cluster(&["model"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Models {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "model serving: each response comes from exactly the version it reports, across version switches and faults",
            &[
                "responses from the wrong version or request",
                "requests lost in a batch",
                "irreproducible predictions",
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

async fn simulate(world: World) -> u64 {
    let configure = |node: u32, config: &mut NodeConfig, hooks: &mut Hooks| {
        holdfast_node_harness::configure(config, |engine| adapt(node, engine));
        hooks.overrides = Overrides::default().with(cold::runtime as fn() -> _);
    };
    cluster::start_processes(&world, configure);
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(node: u32, config: &mut EngineConfig) {
    // Files are stored in about ten parts, between which a node can fail. Nodes load them at different speeds.
    config.models.enabled = true;
    config.models.part_bytes = 100;
    config.models.load_time = Duration::from_millis([40, 0, 700][node as usize % 3]);
    // Makes some proposals time out and be retried even though they were applied.
    if node.is_multiple_of(2) {
        config.limits.request_timeout = Duration::from_millis(300);
    }
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    let history = Arc::new(Mutex::new(History::default()));
    let program = |number| {
        let own = world.clone();
        let history = history.clone();
        world.client(&format!("program-{number}"), move |host| async move {
            let mut client = TestClient::new(own, host, number);
            use_model(&mut client, &history, number).await;
            client.requests
        })
    };
    let mut clients = Vec::from_iter((1..=PROGRAMS).map(program));
    let own = world.clone();
    let shared = history.clone();
    clients.push(world.client("operator", move |host| async move {
        let mut operator = Operator {
            client: TestClient::new(own, host, 0),
            history: &shared,
            routes: Routes::default(),
            earlier: Vec::new(),
        };
        operator.run().await;
        operator.client.requests
    }));
    if !world.is_shared_by_workloads() {
        let outside = world.clone();
        let shared = history.clone();
        clients.push(world.client("prober", move |host| async move {
            let mut client = TestClient::new(outside, host, PROGRAMS + 2);
            probe_restarted(&mut client, &shared).await;
            client.requests
        }));
    }
    let mut requests = 0;
    for client in clients {
        requests += client.await.unwrap_or(0);
    }

    cluster::settle(&world).await;
    let own = world.clone();
    let checker = world.client("checker", move |host| async move {
        let mut client = TestClient::new(own, host, PROGRAMS + 1);
        // The count goes on, because an operator derives its idempotency keys from it.
        client.requests = requests;
        let has_passed = audit::run(&mut client, &history).await.is_some();
        let routes = lock(&history).routes.values().next_back().cloned();
        let mut operator = Operator {
            client,
            history: &history,
            routes: routes.unwrap_or_default(),
            earlier: Vec::new(),
        };
        // Other workloads would delay the nodes.
        if has_passed && !operator.client.world.is_shared_by_workloads() {
            operator.check_followers().await;
        }
        operator.client.requests
    });
    checker.await.unwrap_or(requests)
}
