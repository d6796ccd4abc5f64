//! The fast lane of the `kademlia` scenario: up to two thousand DHT cores store and look up items under churn,
//! partitions and Byzantine nodes. Faults are derived from the seed alone.

mod byzantine;
mod check;
mod choose;
mod corrupt;
mod grammar;
mod history;
mod inspect;
mod limits;
pub mod overlay;
mod overlay_summary;
mod probe;
mod reference;
pub mod register;
mod store;
mod trial;

use crate::overlay::{BEGIN, Ids, Links, Overlay, Script};
use holdfast_kademlia::Config;
use holdfast_record::{Lane, SeedRecord, Timeline, worker::ScenarioInfo};
use holdfast_sim::check::panics::without_panic;
use holdfast_worker::{
    Outcome, Run,
    info::{describe, lane},
    record::{cpu_ns, failure},
};

/// The name of the scenario.
pub const NAME: &str = "kademlia";
const DEFAULT_SEEDS: u64 = 300;

type World = Overlay<byzantine::ByzantineNodes, inspect::Inspector>;

const MARKS: &[&str] = &[
    "answer-that-nobody-asked-for",
    "back-under-another-id",
    "cas-refused",
    "datagram-lost",
    "garbage-received",
    "grown-by-joining",
    "halves-healed",
    "item-found",
    "item-put",
    "item-replaced",
    "item-told",
    "lie-answer-from-elsewhere",
    "lie-bogus-contacts",
    "lie-flood",
    "lie-forged-source",
    "lie-honest-address-under-a-false-id",
    "lie-overlong-answer",
    "lie-poisoned-store",
    "lie-query-under-a-false-id",
    "lie-silent",
    "lie-sybils-near-a-target",
    "looked-up-among-half-dead",
    "lookup-cancelled",
    "lookup-limit-reached",
    "mute-nodes-heard-again",
    "networks-shared",
    "node-replaced",
    "old-sequence-refused",
    "peer-announced",
    "peers-found",
    "peers-told",
    "read-after-put",
    "sample-told",
    "scrape-told",
    "secure-ids",
    "several-paths",
    "spare-kept",
    "store-full",
    "stranger-answered",
    "table-deserted",
    "token-of-the-period-before",
    "token-refused",
    "wide-buckets",
    "wrong-signature-refused",
];

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    describe(
        NAME,
        "DHT: lookups find the closest nodes and their stored items despite crashes, churn and Byzantine nodes",
        &[
            "stored items that are not found",
            "reflection attacks through nodes",
            "network splits that never heal",
        ],
        vec![lane(NAME, Lane::Fast, DEFAULT_SEEDS, MARKS)],
    )
}

/// Benchmark statistics for lookups among Byzantine nodes.
#[derive(Clone, Copy, Debug)]
pub struct Misled {
    /// The number of completed lookups.
    pub ended: u64,
    /// The number of completed lookups that did not reach the closest honest node.
    pub missed: u64,
    /// The mean number of queries and responses per lookup.
    pub messages: f64,
}

/// Looks up random ids among `nodes` nodes, of which `percent` percent are Sybils. Each Sybil returns other Sybils
/// under ids close to the target, and they respond under those ids.
pub fn among_sybils(nodes: u32, percent: u32, paths: usize, lookups: u32, seed: u64) -> Misled {
    let chosen = choose::Chosen {
        nodes,
        is_grown: false,
        config: Config {
            paths,
            ..Config::default()
        },
        links: Links::default(),
        ids: Ids::Random,
        network_bits: 0,
        trial: choose::Trial::ByzantineNodes(percent, vec![byzantine::Lie::Sybil]),
        lookups,
    };
    let tally = trial::Run::new(seed, chosen, true).measure(lookups);
    Misled {
        ended: tally.ended,
        missed: tally.missed,
        messages: tally.messages as f64 / tally.ended.max(1) as f64,
    }
}

/// Runs one seed in the fast lane.
pub fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let plan = run.source.steps_plan(NAME);
    let seed = plan.seed;
    let chosen = choose::choose(seed);
    let nodes = chosen.nodes;
    let name = chosen.trial.name();
    let (usual_hops, _) = check::usual_hops(chosen.nodes, 0, chosen.config.k);
    let mut trial = trial::Run::new(seed, chosen, run.black_box);
    trial.script = Script::new(&plan);
    trial.painter = run.timeline.then(overlay_summary::Painter::default);
    let ended = without_panic(|| {
        trial.run();
        Ok(())
    });
    if let Err(violation) = ended {
        trial.fail(violation);
    }
    let counts = trial.world.counts();
    let mut record = SeedRecord {
        scenario: NAME.into(),
        lane: Lane::Fast,
        seed,
        nodes,
        simulated_ns: trial.world.now() - BEGIN,
        cpu_ns: 0,
        messages: counts.delivered,
        operations: trial.ended(),
        unknown: 0,
        faults: [(name.to_owned(), 1)].into(),
        marks: trial.marks.counts(),
        states: Default::default(),
        trace_hash: format!("{:016x}", trial.world.hash()),
        failure: trial.violation().map(failure),
    };
    for (lie, count) in &trial.world.adversary().counts {
        record.faults.insert(lie.name().to_owned(), *count);
    }
    record.cpu_ns = cpu_ns() - began;
    let timeline = trial.painter.take().map(|painter| Timeline {
        portrait: Some(painter.finish(&trial.world, name, usual_hops)),
        ..trial.script.finish(&plan, record.failure.as_ref())
    });
    Outcome { record, timeline }
}
