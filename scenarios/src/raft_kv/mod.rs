//! `raft-kv`: three or five replicas of a key-value store, and clients that put, get, compare-and-set, delete, read
//! ranges, watch and compact, over few keys, while everything on the fault menu befalls the replicas.

mod full;
pub mod http;
pub mod real;

pub(crate) use holdfast_kv_scenario::settings;
pub use holdfast_kv_scenario::workload;

use crate::{
    BLACK_BOX, Outcome, Planted, Run, Scenario, Source,
    info::lane,
    record::{cpu_ns, failure, record},
};
use holdfast_kv_scenario::fast;
use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_sim::plan::{FaultPlan, Menu, Recipe, Twist};

/// The scenario.
pub struct RaftKv;

const NAME: &str = "raft-kv";
/// In the full lane, one in so many seeds has no faults.
const CALM: u64 = 8;

impl RaftKv {
    /// What befalls the replicas in a seed.
    pub fn plan(lane: Lane, seed: u64) -> FaultPlan {
        match lane == Lane::Full && seed % CALM == CALM - 1 {
            true => calm(seed),
            false => FaultPlan::draw(seed, &menu(lane)),
        }
    }
}

impl Scenario for RaftKv {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.into(),
            description: "a replicated key-value store: linearizable, exactly once, whatever fails"
                .into(),
            finds: [
                "acknowledged writes that are lost",
                "stale reads",
                "commands carried out twice",
                "replicas that differ",
                "nodes that do not start again",
            ]
            .map(String::from)
            .into(),
            lanes: vec![
                LaneInfo {
                    varies: true,
                    ..lane(NAME, Lane::Fast, 2_000, fast::MARKS)
                },
                lane(NAME, Lane::Full, 50, full::MARKS),
            ],
        }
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

    fn run(&self, run: &Run) -> Outcome {
        let began = cpu_ns();
        let mut plan = match &run.source {
            Source::Seed(seed) => RaftKv::plan(run.lane, *seed),
            Source::Plan(plan) => plan.clone(),
        };
        plan.lane = run.lane;
        // Whole nodes are judged by asking them, so they always get time to recover.
        if run.lane == Lane::Full && plan.liveness_ns == 0 {
            plan.liveness_ns = menu(Lane::Full).liveness_ns;
        }
        let mut outcome = match run.lane {
            Lane::Fast => in_fast_lane(plan, run),
            Lane::Full => full::run(plan, run),
        };
        outcome.record.cpu_ns = cpu_ns() - began;
        outcome
    }
}

/// The first seconds of a new cluster, without faults. Only then can a run demand an answer to every request.
fn calm(seed: u64) -> FaultPlan {
    let mut plan = FaultPlan::quiet(NAME, seed, 3, 2_000_000_000);
    (plan.liveness_ns, plan.network.delay_min_ns) = (14_000_000_000, 3_000_000);
    plan
}

/// What may befall the replicas.
fn menu(lane: Lane) -> Menu {
    let mut menu = Menu::new(NAME);
    let more = [Recipe::SyncError, Recipe::Ambush, Recipe::LoseDisk];
    menu.recipes.extend(more);
    if lane == Lane::Fast {
        // A minute in all, most of it under faults.
        menu.horizon_ns = 42_000_000_000;
        menu.liveness_ns = 18_000_000_000;
        menu.outcasts = 0.3;
        // One in eight begins with a single founder.
        menu.node_counts = vec![3, 5, 3, 5, 3, 5, 3, 1];
        menu.spares = 0.25;
        menu.upgrades = 0.3;
        menu.max_drift_ppm = 200_000;
        menu.recipes
            .extend([Recipe::LateNews, Recipe::CutCandidates, Recipe::Amnesia]);
        menu.twists = vec![
            (Twist::TinyLimits, 0.25),
            (Twist::OddRequests, 0.25),
            (Twist::LongWaits, 0.2),
        ];
    }
    menu
}

fn in_fast_lane(plan: FaultPlan, run: &Run) -> Outcome {
    let mut record = record(NAME, Lane::Fast, &plan);
    let options = fast::Options {
        mutant: run.mutant.and_then(Planted::replica),
        kv_mutant: run.mutant.and_then(Planted::kv),
        heeded: run.black_box.then_some(BLACK_BOX),
        timeline: run.timeline,
    };
    let ended = fast::run(plan, &options, &mut record);
    record.failure = ended.broken.as_ref().map(failure);
    Outcome {
        record,
        timeline: ended.timeline,
    }
}
