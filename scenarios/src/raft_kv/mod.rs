//! `raft-kv`: three or five replicas of a key-value store, under every fault on the fault menu. Clients put, get,
//! compare-and-set, delete, read ranges, watch and compact on a few keys.

mod full;
pub mod http;
pub mod real;

pub(crate) use holdfast_kv_scenario::settings;
pub use holdfast_kv_scenario::workload;

use crate::{FullLane, Outcome, Planted, Run, Scenario};
use holdfast_kv_scenario::{NAME, fast, menu};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};

/// The scenario.
pub struct RaftKv;

/// In the full lane, one in this many seeds has no faults.
const CALM: u64 = 8;

impl RaftKv {
    /// Returns the fault plan for a seed.
    pub fn plan(lane: Lane, seed: u64) -> FaultPlan {
        match lane == Lane::Full && seed % CALM == CALM - 1 {
            true => calm(seed),
            false => FaultPlan::draw(seed, &menu(lane)),
        }
    }
}

impl Scenario for RaftKv {
    fn info(&self) -> ScenarioInfo {
        let mut info = holdfast_kv_scenario::info();
        info.lanes.push(full::FULL.info());
        info
    }

    fn menu(&self, lane: Lane) -> Option<Menu> {
        (lane == Lane::Fast).then(|| menu(lane))
    }

    fn planned_clients(&self, lane: Lane, plan: &FaultPlan) -> u32 {
        match lane {
            Lane::Fast => settings::choose(plan, None).clients,
            Lane::Full => full::CLIENTS,
        }
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&full::FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        if run.lane == Lane::Fast {
            let replica_bug = run.mutant.and_then(Planted::replica);
            let kv_bug = run.mutant.and_then(Planted::kv);
            return holdfast_kv_scenario::run(&run.options(), replica_bug, kv_bug);
        }

        full::FULL.run(run, &[])
    }
}

/// Returns a fault-free plan for the first seconds of a new cluster. Only such a run can require a response to every
/// request.
fn calm(seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::quiet(NAME, seed, 3, 2_000_000_000);
    (plan.liveness_ns, plan.network.delay_min_ns) = (14_000_000_000, 3_000_000);
    plan
}
