//! `kademlia` in the full lane: production DHT nodes, each on its own machine, and clients that run lookups, announce
//! peers and store items while all faults on the menu are injected.
//!
//! [`choose`] derives the parameters from the seed, [`stage`] holds the shared state, and [`ledger`] records puts and
//! acknowledgements. [`people`] has the clients, [`census`] queries each node's store, and [`judge`] runs the final
//! checks.

mod census;
mod choose;
mod judge;
mod ledger;
mod life;
mod people;
mod stage;

use crate::{Outcome, Run, Source, cluster::name, record::cpu_ns};
use choose::Chosen;
use holdfast_record::Lane;
use holdfast_sim::{
    full::{self, Settings},
    plan::FaultPlan,
};
use stage::Stage;
use std::{sync::Arc, time::Duration};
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

/// The default number of seeds.
pub(super) const DEFAULT_SEEDS: u64 = 60;
/// The number of clients.
const PEOPLE: u32 = 4;
/// The simulated time allowed after the end of the plan before a run is stopped.
const LAST: Duration = Duration::from_secs(20 * 60);

/// Runs a seed or a plan.
pub(super) fn run(run: &Run) -> Outcome {
    let began = cpu_ns();
    let mut plan = match &run.source {
        Source::Seed(seed) => choose::plan(*seed),
        Source::Plan(plan) => plan.clone(),
    };
    plan.lane = Lane::Full;
    let mut outcome = run_plan(plan, run);
    outcome.record.cpu_ns = cpu_ns() - began;
    outcome
}

fn run_plan(plan: FaultPlan, run: &Run) -> Outcome {
    let mutants = Mutants {
        core: run.mutant.and_then(|planted| planted.kademlia()),
        driver: run.mutant.and_then(|planted| planted.peers()),
    };
    let chosen = choose::choose(&plan);
    // Three extra clients: the operator, the census and the checker.
    let mut settings = Settings::new(plan, PEOPLE + 3);
    settings.limit += LAST;
    settings.timeline = run.timeline;
    settings.marks = MARKS;
    let ended = full::run(settings, move |world| {
        simulate(Stage::new(world, chosen.clone()), chosen, mutants)
    });
    let mut record = ended.record();
    record.operations = ended.output.unwrap_or(0);
    Outcome {
        record,
        timeline: ended.timeline,
    }
}

#[derive(Clone, Copy)]
struct Mutants {
    core: Option<holdfast_kademlia::Mutant>,
    driver: Option<holdfast_peers::Mutant>,
}

/// Runs a seed. Returns the number of requests.
async fn simulate(stage: Stage, chosen: Chosen, mutants: Mutants) -> u64 {
    let world = stage.world.clone();
    let nodes = world.plan().nodes;
    let stops: Arc<Vec<Notify>> = Arc::new((0..nodes).map(|_| Notify::new()).collect());
    for node in 0..nodes {
        let settings = chosen.settings(node, mutants.core, mutants.driver);
        let (stage, stops) = (stage.clone(), stops.clone());
        world.machine(&name(node), move |host| {
            life::live(stage.clone(), host, node, settings.clone(), stops.clone())
        });
    }
    let asked: Vec<_> = (0..PEOPLE)
        .map(|number| {
            let stage = stage.clone();
            world.client(&format!("person-{}", number + 1), move |host| {
                people::ask(stage, host, number)
            })
        })
        .collect();
    let operator = {
        let (stage, stops) = (stage.clone(), stops.clone());
        world.client("operator", move |host| people::operate(stage, host, stops))
    };
    let counted = {
        let stage = stage.clone();
        world.client("census", move |host| census::watch(stage, host))
    };
    let mut operations = 0;
    for person in asked {
        operations += person.await.unwrap_or(0);
    }
    operator.await;
    counted.await;
    world.sleep_until(world.horizon() + choose::SETTLING).await;
    let judge = world.client("judge", move |host| judge::judge(stage, host, stops));
    operations + judge.await.unwrap_or(0)
}
