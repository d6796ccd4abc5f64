//! `experiments`: no unit changes variant, reports match the actual events, and tests stay within their false positive
//! rate.
//!
//! In the fast lane, each seed runs 1,000 experiments with no effect for one method, evaluated daily. In the full lane,
//! full nodes assign variants through [flags](flagged), and receive [events](replay) late, duplicated, and after
//! failures.

mod flagged;
mod replay;

use futures_util::future::{BoxFuture, join};
use holdfast_experiment::{Report, calibration::CASES};
use holdfast_harness::{
    FullLane, Planted, Scenario, client::TestClient, cluster, events::EventMenu, planted_bugs,
};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::{check::Violation, full::World, plan::Plan, trace::Trace};
use holdfast_worker::{
    Outcome, Run,
    info::{describe, lane},
    record::{Stepped, cpu_ns, in_fast_lane},
};
use http::Method;
use serde_json::{Value, json};

/// The scenario.
pub struct Experiments;

const NAME: &str = "experiments";
const SECOND: u64 = 1_000_000_000;
/// The number of experiments per seed in the fast lane, and the number of days on which each is evaluated.
const TRIALS: u32 = 1_000;
const DAYS: u64 = 14;

const FAST_MARKS: &[&str] = &["false-alarm"];
const MARKS: &[&str] = &[
    "flag-file-applied-meanwhile",
    "guardrail-stopped",
    "sent-again",
];

const BUGS: &[Planted] = planted_bugs! {
    "experiments" Fast {
        "X1" "peeking" "holdfast-experiment",
            "Johari et al., Peeking at A/B Tests (2017)",
            "a fixed-horizon test is evaluated daily, which inflates false positives";
        "X2" "events-as-units" "holdfast-experiment",
            "Deng, Knoblich and Lu, Applying the Delta Method in Metric Analytics (2018)",
            "events from one unit are treated as independent, so confidence intervals are too narrow";
    }
    "experiments" Full {
        "X3" "repeated-events-counted" "holdfast-experiment",
            "common bug with at-least-once delivery",
            "a retried event is counted twice";
        "X4" "arrival-decides" "holdfast-experiment",
            "common stream processing bug: arrival time is used as event time",
            "a unit's window starts at a later exposure that arrived first";
        "X5" "mixed-units-kept" "holdfast-experiment",
            "common login bug: one user in two variants",
            "a unit exposed to two variants is counted in one of them";
        "X6" "open-windows-counted" "holdfast-experiment",
            "common cohort bug: retention includes users who had no time to return",
            "a unit is counted before its window has closed";
        "X7" "window-end-included" "holdfast-experiment",
            "common bug with SQL BETWEEN",
            "an event exactly at the end of a window is counted";
        "X8" "twin-events-merged" "holdfast-experiments",
            "common bug with content-based deduplication",
            "two identical purchases in the same second are counted as one";
        "X9" "salt-shared" "holdfast-experiment",
            "common bucketing bug: one hash for both traffic allocation and variant",
            "all units of an experiment in a layer get the same variant";
        "X10" "slots-overlap" "holdfast-experiments-state",
            "common bug with manually assigned namespace ranges",
            "a unit is in two experiments of one layer";
        "X11" "exposures-dropped" "holdfast-experiments",
            "common analytics client bug: the buffer is cleared before the server responds",
            "flag exposures are lost while the cluster has no leader";
        "X12" "flag-left-on" "holdfast-experiments",
            "common dual-write bug: two systems are updated one after the other",
            "a guardrail stops the experiment, but the bad variant is still served";
        "X13" "ramp-redraws-variants" "holdfast-experiments",
            "common bucketing bug: a change of the allocation rehashes all units",
            "enrolled units change their variant when the traffic is raised";
        "X14" "float-sums" "holdfast-experiment",
            "sums of floating-point numbers in SQL engines, which depend on the order of the rows",
            "nodes report different results for the same rows";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 30,
    marks: MARKS,
    // The analyst, the product and a checker for each.
    clients: 4,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 25 * SECOND, 150 * SECOND)),
    events: EventMenu::cluster(&["experiment", "flag"]),
    max_clock_error_ns: None,
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Experiments {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "experiments: assignments are stable, each event is counted once, and the false positive rate stays within its bound",
            &[
                "units whose variant changes",
                "reports that do not match the events",
                "excess false positives",
            ],
            vec![
                lane(NAME, Lane::Fast, CASES.len() as u64, FAST_MARKS),
                FULL.info(),
            ],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        match run.lane {
            Lane::Fast => count_alarms(run.source.seed()),
            Lane::Full => FULL.run(run),
        }
    }
}

fn count_alarms(seed: u64) -> Outcome {
    let began = cpu_ns();
    let case = &CASES[(seed % CASES.len() as u64) as usize];
    let mut trace = Trace::new(seed);
    let alarms = case.false_alarms(seed, TRIALS);
    trace.record(0, 0, 0, alarms.into(), 0);
    // A correct test exceeds six standard deviations by chance in fewer than one in a million seeds.
    let expected = case.promise * f64::from(TRIALS);
    let broken = (f64::from(alarms) > expected + 6.0 * expected.sqrt()).then(|| Violation {
        property: "false-alarms",
        message: format!("{}: expected about {expected} false positives in {TRIALS} experiments with no effect, got {alarms}", case.name),
        node: None,
        at_ns: None,
    });
    let now = DAYS * 86_400 * SECOND;
    let marks = [(FAST_MARKS[0].to_owned(), alarms.into())].into();
    in_fast_lane(
        NAME,
        &Plan::quiet(NAME, seed, 1, now),
        began,
        Stepped {
            now,
            operations: TRIALS.into(),
            marks,
            trace,
            broken,
        },
    )
}

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, |node, config| {
        config.experiments.enabled = true;
        config.columns.enabled = true;
        // Each node uses a different file size, and so reads the rows in a different order.
        config.columns.part_bytes = 8192 << node;
    });
    let (analyst, product) = join(
        run_client(&world, "analyst", 0, |client| {
            Box::pin(replay::upload(client))
        }),
        run_client(&world, "product", 1, |client| {
            Box::pin(flagged::serve(client))
        }),
    )
    .await;

    cluster::settle(&world).await;
    let (reports, exposures) = join(
        check_reports(&world, analyst.0),
        run_client(&world, "flag-checker", 3, |client| {
            Box::pin(flagged::check(client, product.0))
        }),
    )
    .await;
    analyst.1 + product.1 + reports + exposures.1
}

/// Runs the analyst client, which needs no flags, and its checks. Returns the number of requests.
pub async fn analyse(world: World) -> u64 {
    let (uploaded, requests) = run_client(&world, "analyst", 0, |client| {
        Box::pin(replay::upload(client))
    })
    .await;
    cluster::settle(&world).await;
    requests + check_reports(&world, uploaded).await
}

async fn check_reports(world: &World, uploaded: Option<replay::Rows>) -> u64 {
    let checked = run_client(world, "report-checker", 2, |client| {
        Box::pin(replay::check_nodes(client, uploaded))
    });
    checked.await.1
}

/// Runs a client to its end. Returns its result, unless the run has failed, and its number of requests.
async fn run_client<T: Send + 'static>(
    world: &World,
    name: &str,
    number: u64,
    main: impl FnOnce(&mut TestClient) -> BoxFuture<'_, Option<T>> + Send + 'static,
) -> (Option<T>, u64) {
    let own = world.clone();
    let client = world.client(name, move |host| async move {
        let mut client = TestClient::new(own, host, number);
        (main(&mut client).await, client.requests)
    });
    client.await.unwrap_or((None, 0))
}

/// The requests of the experiments API.
trait Experimenter {
    async fn post(&mut self, path: &str, body: String) -> Option<Value>;

    /// Saves a plan and starts it. Returns the experiment.
    async fn start(&mut self, plan: Value) -> Option<Value>;

    async fn report(&mut self, node: usize, id: &str) -> Option<Report>;
}

impl Experimenter for TestClient {
    async fn post(&mut self, path: &str, body: String) -> Option<Value> {
        let response = self
            .send(None, Method::POST, &format!("/v1/experiments{path}"), body)
            .await?;
        serde_json::from_slice(&response).ok()
    }

    async fn start(&mut self, plan: Value) -> Option<Value> {
        self.post("", json!({"plan": plan}).to_string()).await?;
        self.post(&format!("/{}/start", plan["id"].as_str()?), String::new())
            .await
    }

    async fn report(&mut self, node: usize, id: &str) -> Option<Report> {
        let response = self
            .send(
                Some(node),
                Method::GET,
                &format!("/v1/experiments/{id}/report"),
                String::new(),
            )
            .await?;
        Some(serde_json::from_slice(&response).expect("it is a report"))
    }
}
