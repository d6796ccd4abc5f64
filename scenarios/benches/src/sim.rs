//! Benchmarks the simulator's lanes on complete seeds with faults and all checks. The fast lane is compared with
//! madsim's plain network, which only carries bytes and has no protocol, disk or property checks.

use crate::measure::{Result, baseline_row, mean, median, on_cpu, percentile, plain_row};
use holdfast_harness::Scenario;
use holdfast_kv_scenario::RaftKv;
use holdfast_record::{Lane, SeedRecord, worker::BenchRow};
use holdfast_scenarios::find;
use holdfast_sim::{
    check::linearizability::{Model, Operation, check},
    draw::{Domain, SeededRng},
};
use holdfast_worker::{Run, Source};
use madsim::{Config, net::Endpoint, runtime::Runtime};
use std::{net::SocketAddr, process::Command};

/// The number of rounds. The two sides alternate, so that other load on the machine affects both.
const ROUNDS: u64 = 5;
const SEEDS_PER_ROUND: u64 = 40;

/// The number of nodes in the madsim group. Each sends requests to all others.
const NODES: u16 = 5;
const REQUESTS_PER_PAIR: u64 = 2_000;
/// About the size of a short Raft message.
const PAYLOAD: [u8; 64] = [7; 64];
const REQUEST: u64 = 0;

/// The number of five-node seeds to run in the full lane.
const FULL_SEEDS: usize = 20;
/// The maximum number of seeds to search for them, since the node count and the duration depend on the seed.
const MAX_FULL_SEEDS: u64 = 1_000;

/// Runs the benchmarks.
pub fn rows() -> Result<Vec<BenchRow>> {
    let scenario = find("raft-kv").ok_or("scenario raft-kv not found")?;
    let mut rows = fast_lane(scenario)?;
    rows.extend(full_lane()?);
    rows.push(search());
    Ok(rows)
}

/// A register; `None` reads it.
struct Register;

impl Model for Register {
    type Call = Option<u32>;
    type Return = u32;
    type State = u32;

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, state: &u32, call: &Option<u32>, returned: Option<&u32>) -> Option<u32> {
        match call {
            Some(value) => Some(*value),
            None => returned.is_none_or(|read| read == state).then_some(*state),
        }
    }

    fn is_read(&self, call: &Option<u32>, _: &u32) -> bool {
        call.is_none()
    }
}

/// Measures the linearizability check of a million reads and writes of one register by ten concurrent clients.
fn search() -> BenchRow {
    const COUNT: usize = 1_000_000;
    let mut rng = SeededRng::new(1, Domain::Workload, 0);
    let mut history = Vec::with_capacity(COUNT);
    let mut state = 0;
    let mut now = 0;
    // Each operation takes effect at an instant between its call and its return.
    for _ in 0..COUNT {
        now += 10;
        let write = rng.chance(0.5).then(|| rng.range(0, 5) as u32);
        state = write.unwrap_or(state);
        history.push(Operation {
            called: now - rng.range(0, 50).min(now),
            returned: Some((now + rng.range(0, 50), state)),
            call: write,
        });
    }
    let (verdict, seconds) = on_cpu(|| check(&Register, &history, u64::MAX));
    let note = format!("1,000,000 operations on one key, 10 concurrent: {verdict:?}");
    plain_row("linearizability check", seconds, "s of CPU", &note)
}

fn fast_lane(scenario: &dyn Scenario) -> Result<Vec<BenchRow>> {
    seeds(scenario, 0..5)?;
    ping_pong(0);
    let mut records = vec![];
    let mut rates = vec![];
    let mut speeds = vec![];
    let mut baseline_rates = vec![];
    for round in 0..ROUNDS {
        let first = 1_000 + round * SEEDS_PER_ROUND;
        let run = seeds(scenario, first..first + SEEDS_PER_ROUND)?;
        let cpu = sum(&run, |record| record.cpu_ns);
        rates.push(sum(&run, |record| record.messages) / (cpu / 1e9));
        speeds.push(sum(&run, |record| record.simulated_ns) / cpu);
        records.extend(run);
        let (messages, seconds) = on_cpu(|| ping_pong(round));
        baseline_rates.push(messages as f64 / seconds);
    }
    let description = format!(
        "medians of {ROUNDS} rounds of {SEEDS_PER_ROUND} seeds of raft-kv, faults on, every property checked, one core"
    );
    let broken = broken(&records);
    records.retain(|record| record.nodes == 5);
    let costs = costs(&records);
    let seed = |name: &str, value: f64| {
        let note = format!(
            "{} seeds of raft-kv with five nodes, {:.0} simulated seconds each, history checked{broken}",
            costs.len(),
            simulated_seconds(&records) / costs.len() as f64,
        );
        plain_row(name, value, "ms of CPU", &note)
    };
    Ok(vec![
        baseline_row(
            "fast lane, Raft messages",
            median(rates),
            "messages per CPU second",
            ("madsim network only", median(baseline_rates)),
            &format!(
                "{description}; Holdfast: includes cores, disks, clients and checkers; baseline: {NODES} nodes only exchange \
                 {}-byte requests through Endpoint{broken}",
                PAYLOAD.len()
            ),
        ),
        seed("fast lane, five-node seed, mean", mean(&costs)),
        seed("fast lane, five-node seed, median", median(costs.clone())),
        seed(
            "fast lane, five-node seed, p90",
            percentile(costs.clone(), 90),
        ),
        load("fast lane", &records),
        plain_row(
            "fast lane, simulated time",
            median(speeds),
            "simulated seconds per CPU second",
            &format!("{description}, three-node and five-node seeds{broken}"),
        ),
    ])
}

/// Runs long five-node seeds, each in a separate process.
fn full_lane() -> Result<Vec<BenchRow>> {
    let program = std::env::current_exe()?;
    let mut records: Vec<SeedRecord> = Vec::new();
    for seed in 0..MAX_FULL_SEEDS {
        if records.len() == FULL_SEEDS {
            break;
        }
        if !is_long_with_five_nodes(seed) {
            continue;
        }
        let mut command = Command::new(&program);
        let output = command
            .args(["sim", "--full-seed", &seed.to_string()])
            .output()?;
        if !output.status.success() {
            let words = String::from_utf8_lossy(&output.stderr);
            return Err(format!("full lane failed on seed {seed}: {words}").into());
        }
        records.push(serde_json::from_slice(&output.stdout)?);
    }
    let cpu = sum(&records, |record| record.cpu_ns);
    let note = format!(
        "{} long seeds of raft-kv with five nodes, faults on, every property checked, one process per seed{}",
        records.len(),
        broken(&records)
    );
    Ok(vec![
        plain_row(
            "full lane, simulated time",
            sum(&records, |record| record.simulated_ns) / cpu,
            "simulated seconds per CPU second",
            &note,
        ),
        plain_row(
            "full lane, five-node seed, mean",
            mean(&costs(&records)),
            "ms of CPU",
            &note,
        ),
        load("full lane", &records),
    ])
}

/// Returns whether a full-lane seed is measured. Its plan is cheap to generate.
fn is_long_with_five_nodes(seed: u64) -> bool {
    let plan = RaftKv::plan(Lane::Full, seed);
    plan.nodes == 5 && plan.horizon_ns == holdfast_kv_fast_lane::menu(Lane::Full).horizon_ns
}

/// Runs one seed of raft-kv in the full lane and returns its record as JSON.
pub fn full_seed(seed: u64) -> Result<String> {
    let scenario = find("raft-kv").ok_or("scenario raft-kv not found")?;
    let record = scenario.run(&single_run(Lane::Full, seed)).record;
    Ok(serde_json::to_string(&record)?)
}

/// Returns a row with the load under which the seeds ran.
fn load(lane: &str, records: &[SeedRecord]) -> BenchRow {
    plain_row(
        &format!("{lane}, five-node seed, load"),
        sum(records, |record| record.operations) / simulated_seconds(records),
        "completed operations per simulated second",
        "puts, gets, compare-and-sets, deletes and range reads, including time under faults and the final fault-free phase",
    )
}

fn sum(records: &[SeedRecord], of: fn(&SeedRecord) -> u64) -> f64 {
    records.iter().map(of).sum::<u64>() as f64
}

fn simulated_seconds(records: &[SeedRecord]) -> f64 {
    sum(records, |record| record.simulated_ns) / 1e9
}

/// Returns the CPU milliseconds of each seed.
fn costs(records: &[SeedRecord]) -> Vec<f64> {
    let costs = records.iter().map(|record| record.cpu_ns as f64 / 1e6);
    costs.collect()
}

fn broken(records: &[SeedRecord]) -> String {
    match records.iter().filter(|r| r.failure.is_some()).count() {
        0 => String::new(),
        count => format!(", {count} seeds violated a property and ended early"),
    }
}

fn single_run(lane: Lane, seed: u64) -> Run {
    Run {
        lane,
        source: Source::Seed(seed),
        black_box: false,
        timeline: false,
    }
}

fn seeds(scenario: &dyn Scenario, seeds: std::ops::Range<u64>) -> Result<Vec<SeedRecord>> {
    let records = seeds.map(|seed| scenario.run(&single_run(Lane::Fast, seed)).record);
    let records: Vec<SeedRecord> = records.collect();
    if records.iter().all(|record| record.messages == 0) {
        return Err("no message was simulated".into());
    }
    Ok(records)
}

/// Makes every node of a group send requests to every other node repeatedly. Returns the number of messages delivered.
fn ping_pong(seed: u64) -> u64 {
    let runtime = Runtime::with_seed_and_config(seed, Config::default());
    let address = |node: u16| SocketAddr::from(([10, 0, 0, node as u8 + 1], 1));
    let mut requesters = Vec::new();
    for own in 0..NODES {
        let node = runtime.create_node().ip(address(own).ip()).build();
        requesters.push(node.spawn(async move {
            let endpoint = Endpoint::bind(address(own))
                .await
                .expect("an address of its own");
            // All nodes must be listening before any request is sent, because madsim drops messages to a closed port.
            madsim::time::sleep(std::time::Duration::from_secs(1)).await;
            let server = endpoint.clone();
            madsim::task::spawn(async move {
                let mut buffer = PAYLOAD;
                loop {
                    let received = server.recv_from(REQUEST, &mut buffer).await;
                    let (_, requester) = received.expect("the endpoint is open");
                    // Responses are tagged with the responder, so that each requester task receives only its own.
                    let response = server.send_to(requester, 1 + u64::from(own), &buffer);
                    response.await.expect("the endpoint is open");
                }
            });
            let others = (0..NODES).filter(|other| *other != own);
            let tasks: Vec<_> = others
                .map(|other| {
                    let endpoint = endpoint.clone();
                    madsim::task::spawn(async move {
                        let mut buffer = PAYLOAD;
                        for _ in 0..REQUESTS_PER_PAIR {
                            let sent = endpoint.send_to(address(other), REQUEST, &buffer);
                            sent.await.expect("the endpoint is open");
                            let response = endpoint.recv_from(1 + u64::from(other), &mut buffer);
                            response.await.expect("the endpoint is open");
                        }
                        2 * REQUESTS_PER_PAIR
                    })
                })
                .collect();
            let mut messages = 0;
            for task in tasks {
                messages += task.await.expect("it asks to the end");
            }
            messages
        }));
    }
    runtime.block_on(async {
        let mut messages = 0;
        for requester in requesters {
            messages += requester.await.expect("it asks to the end");
        }
        messages
    })
}
