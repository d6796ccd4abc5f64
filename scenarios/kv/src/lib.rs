//! `raft-kv`: three or five replicas of a key-value store, under every fault on the fault menu. Clients put, get,
//! compare-and-set, delete, read ranges, watch and compact on a few keys.

mod full;
pub mod http;
mod planted_bugs;
pub mod real;

pub use planted_bugs::BUGS;

use holdfast_harness::{FullLane, Planted, Scenario};
use holdfast_kv_fast_lane::{NAME, menu};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_replica_harness::settings;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::{Menu, Plan},
};
use holdfast_worker::{Outcome, Run};

/// The scenario.
pub struct RaftKv;

/// In the full lane, one in this many seeds has no faults.
const FAULT_FREE_ONE_IN: u64 = 8;
/// The share of the full lane's other seeds that are short. Each seed has at most one final phase, however long it is, so
/// short ones reach more of those for the same CPU time. Long ones still get about half of that time.
const SHORT_SHARE: f64 = 0.8;
/// The [`Domain::Plan`] entity that selects them.
const SHORT_ENTITY: u64 = 1 << 38;
const SHORT_HORIZON_NS: u64 = 8 * SECOND;
const SECOND: u64 = 1_000_000_000;

impl RaftKv {
    /// Returns the fault plan for a seed.
    pub fn plan(lane: Lane, seed: u64) -> Plan {
        if lane == Lane::Full && seed % FAULT_FREE_ONE_IN == FAULT_FREE_ONE_IN - 1 {
            return fault_free_plan(seed);
        }
        let mut menu = menu(lane);
        let is_short = SeededRng::new(seed, Domain::Plan, SHORT_ENTITY).chance(SHORT_SHARE);
        if lane == Lane::Full && is_short {
            menu.horizon_ns = SHORT_HORIZON_NS;
            menu.episodes = (1, 4);
        }
        Plan::draw(seed, &menu)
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

    fn planned_clients(&self, lane: Lane, plan: &Plan) -> u32 {
        match lane {
            Lane::Fast => settings::choose(plan).clients,
            Lane::Full => full::CLIENTS,
        }
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&full::FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        if run.lane == Lane::Fast {
            return holdfast_kv_fast_lane::run(run);
        }

        full::FULL.run(run)
    }
}

/// Returns a fault-free plan for the first seconds of a new cluster. Only such a run can require a response to every
/// request.
fn fault_free_plan(seed: u64) -> Plan {
    let mut plan = Plan::quiet(NAME, seed, 3, 2 * SECOND);
    plan.liveness_ns = 14 * SECOND;
    plan.network.delay_min_ns = 3_000_000;
    plan
}
