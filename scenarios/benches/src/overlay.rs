//! Measures DHT lookups in overlays of a thousand to a million nodes, with and without dead contacts, and the cost of
//! simulating such overlays. Runs the production core on the event heap of `holdfast_kademlia_fast_lane::overlay`.

use crate::measure::{Result, on_cpu, plain_row};
use clap::Args;
use holdfast_kademlia::{Config, Event, Finished, LookupId, Request};
use holdfast_kademlia_fast_lane::overlay::{BEGIN, Honest, Ids, Links, Overlay, Setup};
use holdfast_record::worker::BenchRow;
use holdfast_sim::draw::{Domain, SeededRng};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddrV4,
    process::{Command, Stdio},
    sync::Arc,
};

const SECOND: u64 = 1_000_000_000;
const MINUTE: u64 = 60 * SECOND;
/// The number of lookups that a node runs before the measured one, so that it has round-trip time estimates like any
/// established node.
const WARM_UP: u64 = 2;
/// The interval between lookups of one node.
const PAUSE: u64 = 15 * SECOND;
/// Limits the measured lookups per world to one per this many nodes, because lookups repair routing tables.
const SHARE: u32 = 10;

/// Options of the overlay benchmark: all reference cases, or a single case.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Run a single case with this number of nodes
    #[arg(long)]
    nodes: Option<u32>,
    /// Percentage of nodes that are dead but still in routing tables
    #[arg(long, default_value_t = 0, requires = "nodes", value_parser = clap::value_parser!(u32).range(0..100))]
    dead: u32,
    /// Concurrent queries per lookup path
    #[arg(long, default_value_t = 3)]
    alpha: usize,
    /// Number of paths per lookup
    #[arg(long, default_value_t = 1)]
    paths: usize,
    /// Deviations above the mean round-trip time before another node is queried
    #[arg(long, default_value_t = 2)]
    deviations: u32,
    /// Use larger first buckets
    #[arg(long)]
    wide: bool,
    /// Use a fixed 2 s timeout instead of measured round-trip times
    #[arg(long)]
    fixed_timeout: bool,
    /// Latency jitter in milliseconds
    #[arg(long, default_value_t = 0)]
    jitter: u64,
    /// Percentage of datagrams lost
    #[arg(long, default_value_t = 0.0)]
    loss: f64,
    /// Number of lookups
    #[arg(long, default_value_t = 500)]
    lookups: u32,
    /// Random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Simulate this many minutes of churn instead, with a median session length of one hour
    #[arg(long, requires = "nodes")]
    churn_minutes: Option<u64>,
    /// Print JSON instead of a table
    #[arg(long)]
    json: bool,
}

/// One row of the table.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Row {
    nodes: u32,
    dead_percent: u32,
    alpha: usize,
    paths: usize,
    lookups: usize,
    /// Fractions from 0 to 1.
    found_closest: f64,
    recall: f64,
    hops: Spread,
    lookup_ms: Spread,
    path_ms: Spread,
    ratio: Spread,
    nearest_ms: Spread,
    messages: f64,
    messages_p99: f64,
    contacts: f64,
    bytes_per_node: f64,
    resident_per_node: f64,
    events: u64,
    events_per_cpu_second: f64,
    build_cpu_seconds: f64,
    /// A digest of all events, identical for identical seeds.
    digest: String,
}

/// Summary statistics of a distribution.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Spread {
    mean: f64,
    p50: f64,
    p99: f64,
    max: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Spread {
        if values.is_empty() {
            return Spread::default();
        }
        values.sort_by(f64::total_cmp);
        let at = |percent: usize| {
            let rank = (values.len() * percent).div_ceil(100);
            values[rank.max(1) - 1]
        };
        Spread {
            mean: values.iter().sum::<f64>() / values.len() as f64,
            p50: at(50),
            p99: at(99),
            max: at(100),
        }
    }
}

/// One benchmark configuration.
#[derive(Clone, Debug)]
struct Case {
    nodes: u32,
    dead_percent: u32,
    lookups: u32,
    seed: u64,
    links: Links,
    config: Config,
}

impl Case {
    fn new(nodes: u32, dead_percent: u32, arguments: &Arguments) -> Case {
        Case {
            nodes,
            dead_percent,
            lookups: arguments.lookups,
            seed: arguments.seed,
            links: Links {
                jitter_ns: arguments.jitter * 1_000_000,
                loss: arguments.loss / 100.0,
                ..Links::default()
            },
            config: Config {
                alpha: arguments.alpha,
                paths: arguments.paths,
                deviations: arguments.deviations,
                wide_buckets: arguments.wide,
                ..Config::default()
            },
        }
    }

    fn build(&self, round: u64) -> Overlay {
        let setup = Setup {
            seed: self.seed + round,
            config: Arc::new(self.config.clone()),
            links: self.links,
            ids: Ids::Random,
            network_bits: 0,
        };
        let mut overlay = Overlay::new(setup, Honest, ());
        overlay.add_many(self.nodes);
        overlay.fill_tables();
        let mut rng = SeededRng::new(self.seed + round, Domain::Scenario, 0);
        let mut all: Vec<u32> = (0..self.nodes).collect();
        rng.shuffle(&mut all);
        let dead = u64::from(self.nodes) * u64::from(self.dead_percent) / 100;
        overlay.kill_many(&all[..dead as usize]);
        overlay
    }

    fn measure(&self) -> Result<Row> {
        let mut ends = Vec::new();
        let mut events = 0;
        let mut cpu = 0.0;
        let mut build_cpu = 0.0;
        let mut bytes = 0.0;
        let mut resident = 0.0;
        let mut contacts = 0.0;
        let mut round = 0;
        let mut digest = 0u64;
        while (ends.len() as u32) < self.lookups {
            let before = resident_bytes()?;
            let (mut overlay, seconds) = on_cpu(|| self.build(round));
            build_cpu += seconds;
            let count = (self.lookups - ends.len() as u32).min((self.nodes / SHARE).max(1));
            let (done, seconds) = on_cpu(|| look_up(&mut overlay, count));
            cpu += seconds;
            events += overlay.counts().events;
            digest = digest.rotate_left(1) ^ overlay.hash();
            if round == 0 {
                resident = resident_bytes()?.saturating_sub(before) as f64 / f64::from(self.nodes);
                let alive = overlay.nodes().count() as f64;
                bytes = overlay.nodes().map(|(_, n)| n.bytes()).sum::<usize>() as f64 / alive;
                contacts = overlay.nodes().map(|(_, n)| n.table().len()).sum::<usize>() as f64;
                contacts /= alive;
            }
            if done.is_empty() {
                return Err("no lookup finished".into());
            }
            ends.extend(done);
            round += 1;
        }
        let spread = |of: &dyn Fn(&LookupOutcome) -> f64| Spread::of(ends.iter().map(of).collect());
        let messages = spread(&|end| f64::from(end.messages));
        Ok(Row {
            nodes: self.nodes,
            dead_percent: self.dead_percent,
            alpha: self.config.alpha,
            paths: self.config.paths,
            lookups: ends.len(),
            found_closest: spread(&|end| f64::from(u8::from(end.has_closest))).mean,
            recall: spread(&|end| end.recall).mean,
            hops: spread(&|end| f64::from(end.hops)),
            lookup_ms: spread(&|end| end.elapsed as f64 / 1e6),
            path_ms: spread(&|end| end.path as f64 / 1e6),
            ratio: spread(&|end| end.nearest as f64 / end.path.max(1) as f64),
            nearest_ms: spread(&|end| end.nearest as f64 / 1e6),
            messages: messages.mean,
            messages_p99: messages.p99,
            contacts,
            bytes_per_node: bytes,
            resident_per_node: resident,
            events,
            events_per_cpu_second: events as f64 / cpu,
            build_cpu_seconds: build_cpu,
            digest: format!("{digest:016x}"),
        })
    }
}

/// The outcome of one lookup.
struct LookupOutcome {
    has_closest: bool,
    recall: f64,
    hops: u32,
    elapsed: u64,
    path: u64,
    nearest: u64,
    messages: u32,
}

/// Runs lookups on `count` nodes, after warm-up lookups. Returns the outcome of each node's last lookup.
fn look_up(overlay: &mut Overlay, count: u32) -> Vec<LookupOutcome> {
    let mut requesters = BTreeSet::new();
    while (requesters.len() as u32) < count {
        requesters.extend(overlay.any());
    }
    let mut measured: BTreeMap<(u32, LookupId), ()> = BTreeMap::new();
    for round in 0..=WARM_UP {
        for requester in &requesters {
            let target = overlay.any_id();
            let begun = overlay.look_up(*requester, Request::FindNode { target });
            let Some(Ok(lookup)) = begun else { continue };
            if round == WARM_UP {
                measured.insert((*requester, lookup), ());
            }
        }
        overlay.run_until(BEGIN + (round + 1) * PAUSE);
    }
    overlay.run_until(overlay.now() + 2 * PAUSE);
    let ended = overlay.take_events();
    let ends = ended.into_iter().filter_map(|ended| match ended.event {
        Event::Finished(end) if measured.contains_key(&(ended.node, end.lookup)) => {
            Some(evaluate(overlay, ended.node, &end))
        }
        _ => None,
    });
    ends.collect()
}

fn evaluate(overlay: &Overlay, node: u32, end: &Finished<SocketAddrV4>) -> LookupOutcome {
    let k = end.closest.len().max(8);
    let expected = overlay.census().closest(end.target, k, Some(node));
    let found: BTreeSet<_> = end.closest.iter().map(|contact| contact.id).collect();
    let right = expected.iter().filter(|(id, _)| found.contains(id)).count();
    LookupOutcome {
        has_closest: end.closest.first().map(|contact| contact.id)
            == expected.first().map(|(id, _)| *id),
        recall: right as f64 / expected.len() as f64,
        hops: end.hops,
        elapsed: end.found_after,
        path: end.path,
        nearest: end.nearest_after,
        messages: end.steps.len() as u32 + end.replies,
    }
}

fn resident_bytes() -> Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kilobytes = resident.and_then(|text| text.split_whitespace().next());
    Ok(kilobytes
        .ok_or("resident memory not found in the process status")?
        .parse::<u64>()?
        * 1_024)
}

/// The measurements of a run with churn.
#[derive(Clone, Debug, Serialize)]
struct Churned {
    nodes: u32,
    simulated_seconds: f64,
    cpu_seconds: f64,
    died: u64,
    events_per_cpu_second: f64,
    datagrams_per_node_second: f64,
    bytes_per_node: f64,
    max_node_bytes: usize,
    resident_per_node: f64,
    good: f64,
    questionable: f64,
    bad: f64,
    digest: String,
}

fn churn(case: &Case, minutes: u64) -> Result<Churned> {
    let before = resident_bytes()?;
    let mut overlay = case.build(0);
    let (_, seconds) = on_cpu(|| {
        overlay.begin_churn(60 * MINUTE);
        overlay.run_until(BEGIN + minutes * MINUTE);
    });
    let resident = resident_bytes()?.saturating_sub(before) as f64 / f64::from(case.nodes);
    let counts = overlay.counts();
    let alive = overlay.nodes().count() as f64;
    let now = overlay.now();
    let mean = |of: fn(holdfast_kademlia::Health) -> usize| {
        let all = overlay.nodes().map(|(_, node)| of(node.health(now)));
        all.sum::<usize>() as f64 / alive
    };
    let simulated = (minutes * MINUTE) as f64 / 1e9;
    Ok(Churned {
        nodes: case.nodes,
        simulated_seconds: simulated,
        cpu_seconds: seconds,
        died: counts.died,
        events_per_cpu_second: counts.events as f64 / seconds,
        datagrams_per_node_second: counts.sent as f64 / alive / simulated,
        bytes_per_node: overlay.bytes() as f64 / alive,
        max_node_bytes: overlay.nodes().map(|(_, n)| n.bytes()).max().unwrap_or(0),
        resident_per_node: resident,
        good: mean(|health| health.good),
        questionable: mean(|health| health.questionable),
        bad: mean(|health| health.bad),
        digest: format!("{:016x}", overlay.hash()),
    })
}

/// Returns the number of nodes and the percentage of dead ones in each case.
fn reference_cases() -> impl Iterator<Item = (u32, u32)> {
    let sizes = [1_000, 10_000, 100_000].into_iter();
    sizes.flat_map(|nodes| [0, 20, 50].map(|dead| (nodes, dead)))
}

/// Runs the current command again for a single case. In this process, RSS would not grow while it reuses the memory of
/// earlier cases.
fn measure_in_child(nodes: u32, dead: u32, arguments: &Arguments) -> Result<Row> {
    let output = Command::new(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .args([format!("--nodes={nodes}"), format!("--dead={dead}")])
        .args((!arguments.json).then_some("--json"))
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err(format!("the case with {nodes} nodes failed: {}", output.status).into());
    }
    let [row] = serde_json::from_slice(&output.stdout)?;
    Ok(row)
}

/// Runs the command.
pub fn print(arguments: &Arguments) -> Result<()> {
    if let (Some(nodes), Some(minutes)) = (arguments.nodes, arguments.churn_minutes) {
        let case = Case::new(nodes, arguments.dead, arguments);
        println!("{}", serde_json::to_string_pretty(&churn(&case, minutes)?)?);
        return Ok(());
    }
    let cases = match arguments.nodes {
        Some(nodes) => vec![(nodes, arguments.dead)],
        None => reference_cases().collect(),
    };
    let mut rows = Vec::new();
    for (nodes, dead) in cases {
        let row = match arguments.nodes {
            Some(_) => Case::new(nodes, dead, arguments).measure()?,
            None => measure_in_child(nodes, dead, arguments)?,
        };
        if !arguments.json {
            if rows.is_empty() {
                println!("{HEAD}");
            }
            println!("{}", line(&row));
        }
        rows.push(row);
    }
    if arguments.json {
        println!("{}", serde_json::to_string(&rows)?);
    }
    Ok(())
}

const HEAD: &str = "   nodes dead  a p | closest recall | hops mean/p50/p99/max | lookup ms p50/p99 | path ms p50/p99 | nearest ms | \
    nearest:path p50/p99 | messages mean/p99 | contacts  bytes  resident | M events/cpu s, build s";

fn line(row: &Row) -> String {
    format!(
        "{:>8} {:>3}% {:>2} {} | {:>6.2}% {:>6.3} | {:>9.2}/{:.0}/{:.0}/{:.0} | {:>9.0}/{:<7.0} | {:>7.0}/{:<6.0} | {:>5.0}/{:<5.0} | \
         {:>9.2}/{:<8.2} | {:>9.1}/{:<6.0} | {:>8.0} {:>6.0} {:>9.0} | {:.2}, {:.1}",
        row.nodes,
        row.dead_percent,
        row.alpha,
        row.paths,
        row.found_closest * 100.0,
        row.recall,
        row.hops.mean,
        row.hops.p50,
        row.hops.p99,
        row.hops.max,
        row.lookup_ms.p50,
        row.lookup_ms.p99,
        row.path_ms.p50,
        row.path_ms.p99,
        row.nearest_ms.p50,
        row.nearest_ms.p99,
        row.ratio.p50,
        row.ratio.p99,
        row.messages,
        row.messages_p99,
        row.contacts,
        row.bytes_per_node,
        row.resident_per_node,
        row.events_per_cpu_second / 1e6,
        row.build_cpu_seconds,
    )
}

/// Returns the rows for `cargo xtask bench kademlia`.
pub fn rows() -> Result<Vec<BenchRow>> {
    let arguments = Arguments {
        nodes: None,
        dead: 0,
        alpha: 3,
        paths: 1,
        deviations: 2,
        wide: false,
        fixed_timeout: false,
        jitter: 0,
        loss: 0.0,
        lookups: 500,
        seed: 1,
        churn_minutes: None,
        json: false,
    };
    let mut rows = Vec::new();
    for (nodes, dead) in reference_cases() {
        let row = Case::new(nodes, dead, &arguments).measure()?;
        let name = format!("{nodes} nodes, {dead} % of all contacts dead");
        let note = format!(
            "{} lookups of random ids, routing tables filled from global knowledge, one-way latency 20 to 100 ms; \
             closest node found in {:.2} %, recall of the closest eight {:.3}, hops {:.2} mean and {} max, {:.0} \
             queries and replies, nearest-to-path ratio {:.2} median and {:.2} p99",
            row.lookups,
            row.found_closest * 100.0,
            row.recall,
            row.hops.mean,
            row.hops.max,
            row.messages,
            row.ratio.p50,
            row.ratio.p99
        );
        rows.push(plain_row(&name, row.lookup_ms.p50, "ms (median)", &note));
        rows.push(plain_row(&name, row.lookup_ms.p99, "ms (p99)", ""));
    }
    for (percent, paths) in [(10, 1), (10, 4), (25, 1), (25, 4)] {
        let misled = holdfast_kademlia_fast_lane::among_sybils(2_000, percent, paths, 2_000, 1);
        rows.push(plain_row(
            &format!("2,000 nodes, {percent} % Sybils, {paths} paths, correct lookups"),
            100.0 - misled.missed as f64 * 100.0 / misled.ended as f64,
            "%",
            &format!(
                "{} lookups, {:.0} queries and replies; each Sybil returns other Sybils under ids close to the target",
                misled.ended, misled.messages
            ),
        ));
    }
    let churned = churn(&Case::new(10_000, 0, &arguments), 60)?;
    let note = format!(
        "the same core in a single-threaded simulation, median session length 60 minutes, {} nodes replaced, {:.2} \
         datagrams sent per node per second",
        churned.died, churned.datagrams_per_node_second
    );
    rows.push(plain_row(
        "10,000 nodes with churn, one simulated hour",
        churned.cpu_seconds,
        "CPU seconds",
        &note,
    ));
    rows.push(plain_row(
        "churn, simulation speed",
        churned.events_per_cpu_second,
        "events per CPU second",
        "",
    ));
    // RSS would not grow: this process reuses the memory of the larger networks above.
    rows.push(plain_row(
        "churn, memory",
        churned.bytes_per_node,
        "bytes per node",
        "cores and in-flight messages",
    ));
    Ok(rows)
}
