//! Runs one plan of a scenario, in this process.

mod expect;
mod figures;
mod measured;
mod script;

pub(crate) use expect::Property;
pub(crate) use figures::{Request, RequestStatistics, samples};

use crate::file::{Load, Scenario};
use futures_util::future::{LocalBoxFuture, join, join_all};
use holdfast_harness::{cluster, run_world};
use holdfast_scenarios::custom;
use holdfast_sim::{
    full::{FaultOutcome, Settings, World},
    plan::Plan,
    runner::{Detail, Run},
};
use measured::{History, Spawned};
use serde::{Deserialize, Serialize};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

/// An upper bound on the clients of all workloads, the script and the operator.
pub(crate) const MAX_CLIENTS: u32 = 170;
/// The time for the final checks, after the end of the plan and the script.
const FINAL_TIME: Duration = Duration::from_secs(30 * 60);

/// A run, with the requests of its measured workloads and the effects of its faults.
#[derive(Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub run: Run,
    pub requests: Vec<Request>,
    pub outcomes: Vec<FaultOutcome>,
}

/// Runs a plan. A process can repeat a run exactly only if it is its first.
pub(crate) fn run(scenario: Arc<Scenario>, plan: &Plan, detail: Detail) -> Measurement {
    let plan = scenario.normalized(plan);
    let mut settings = Settings::new(plan.clone(), MAX_CLIENTS);
    settings.timeline = detail == Detail::Timeline;
    settings.any_marks = true;
    let script = scenario
        .script
        .iter()
        .map(|step| step.at.duration() + step.within.duration() + step.timeout.duration());
    settings.limit += FINAL_TIME + script.sum::<Duration>();

    let history = Arc::new(History::default());
    let shared = history.clone();
    // A violation stops the run before it returns anything.
    let saved_world = Arc::new(OnceLock::new());
    let keep = saved_world.clone();
    let ended = run_world(settings, move |world| async move {
        keep.get_or_init(|| world.clone());
        world.stop_at_first_failure();
        simulate(&scenario, &world, &shared).await
    });

    let operations = ended.output.unwrap_or(0);
    let requests = history.requests();
    let outcomes = saved_world
        .get()
        .map(World::fault_outcomes)
        .unwrap_or_default();
    let mut run = Run::from(ended);
    run.record.operations = operations + requests.len() as u64;
    run.timeline.plan = plan.to_json();
    Measurement {
        run,
        requests,
        outcomes,
    }
}

/// Returns the number of requests that are not in `history`.
async fn simulate(scenario: &Scenario, world: &World, history: &Arc<History>) -> u64 {
    custom::start(world, scenario.configs.clone());
    if !scenario.file.cluster {
        world.allow_any_disk_loss();
    }
    let regions = scenario.file.regions.keys();
    let mut placed = Vec::from_iter(regions.map(|name| (name.as_str(), scenario.nodes_in(name))));

    let mut clients = Vec::new();
    let mut workloads: Vec<LocalBoxFuture<'_, u64>> = Vec::new();
    for (index, load) in scenario.loads.iter().enumerate() {
        match load {
            Load::BuiltIn(workload) => {
                workloads.push((workload.run)(world.for_workload(workload.name)))
            }
            Load::Measured(load) => {
                for _ in 0..load.clients {
                    let Spawned { machine, done } =
                        measured::spawn(scenario, world, index, load, history);
                    let region = placed
                        .iter_mut()
                        .find(|(name, _)| load.region.as_deref() == Some(name));
                    region
                        .into_iter()
                        .for_each(|(_, machines)| machines.push(machine));
                    clients.push(done);
                }
            }
        }
    }
    for (region, machines) in &placed {
        machines
            .iter()
            .for_each(|machine| world.add_to_region(region, *machine));
    }
    add_latencies(scenario, world, &placed);
    workloads.push(Box::pin(script::run(world, scenario.script.clone())));

    let work = async {
        let (counts, _) = join(join_all(workloads), join_all(clients)).await;
        expect::check(world, scenario, &history.requests());
        counts.into_iter().sum()
    };
    if !scenario.file.cluster {
        return join(work, world.sleep_until(world.horizon())).await.0;
    }

    let checked = async {
        let requests = work.await;
        cluster::settle(world).await;
        measured::check_durability(world, history).await;
        requests
    };
    join(checked, cluster::operate(world)).await.0
}

/// Delays the links between regions. `placed` has the machines of each.
fn add_latencies(scenario: &Scenario, world: &World, placed: &[(&str, Vec<u32>)]) {
    for link in &scenario.file.link {
        let [near, far] = [0, 1].map(|side| {
            let region = placed.iter().find(|(name, _)| *name == link.between[side]);
            &region.expect("the regions have been checked").1
        });
        world.links(|links| {
            for (near_node, other) in near
                .iter()
                .flat_map(|near_node| far.iter().map(move |other| (*near_node, *other)))
            {
                links.add_delay(near_node, other, link.latency.0);
                links.add_delay(other, near_node, link.latency.0);
            }
        });
    }
}
