//! `raft-kv`: three or five replicas of a key-value store, under every fault on the fault menu. Clients put, get,
//! compare-and-set, delete, read ranges, watch and compact on a few keys.

mod compat;
mod full;
pub mod http;
mod planted_bugs;
pub mod real;

pub use holdfast_kv_fast_lane::{NAME, fast, info, menu, run, settings, workload};

#[doc(hidden)]
pub use planted_bugs::BUGS;

use holdfast_harness::{FullLane, Outcome, Planted, Run, Scenario};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};

/// The scenario.
pub struct RaftKv;

/// In the full lane, one in this many seeds has no faults.
const FAULT_FREE_ONE_IN: u64 = 8;

impl RaftKv {
    /// Returns the fault plan for a seed.
    pub fn plan(lane: Lane, seed: u64) -> FaultPlan {
        if lane == Lane::Full && seed % FAULT_FREE_ONE_IN == FAULT_FREE_ONE_IN - 1 {
            fault_free_plan(seed)
        } else {
            FaultPlan::draw(seed, &menu(lane))
        }
    }
}

impl Scenario for RaftKv {
    fn info(&self) -> ScenarioInfo {
        let mut info = holdfast_kv_fast_lane::info();
        info.lanes.push(full::FULL.info());
        info
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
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
            return holdfast_kv_fast_lane::run(&run.options(), replica_bug, kv_bug);
        }

        full::FULL.run(run, &[])
    }
}

/// Returns a fault-free plan for the first seconds of a new cluster. Only such a run can require a response to every
/// request.
fn fault_free_plan(seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::quiet(NAME, seed, 3, 2_000_000_000);
    (plan.liveness_ns, plan.network.delay_min_ns) = (14_000_000_000, 3_000_000);
    plan
}
