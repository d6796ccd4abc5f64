//! The catalog of a worker with a single fast lane.

use crate::{Catalog, Outcome, Run};
use holdfast_record::Lane;
use holdfast_record::worker::{MutantInfo, ScenarioInfo};
use holdfast_sim::plan::{Menu, Plan};

/// One scenario's fast lane, without planted bugs. It finishes compiling long before the node crate does.
pub struct FastLane {
    info: ScenarioInfo,
    run: fn(&Run) -> Outcome,
    /// The menu of its plans, if it has one.
    pub menu: Option<Menu>,
    /// See [`Catalog::planned_clients`].
    pub planned_clients: fn(&Plan) -> u32,
}

impl FastLane {
    /// Creates a lane whose plans can list the steps of one client, and no faults.
    pub fn new(info: ScenarioInfo, run: fn(&Run) -> Outcome) -> Self {
        FastLane {
            info,
            run,
            menu: None,
            planned_clients: |_| 1,
        }
    }
}

impl Catalog for FastLane {
    fn scenarios(&self) -> Vec<ScenarioInfo> {
        vec![self.info.clone()]
    }

    fn mutants(&self) -> Vec<MutantInfo> {
        Vec::new()
    }

    fn plan(&self, _scenario: &str, _lane: Lane, seed: u64) -> Option<Plan> {
        Some(Plan::draw(seed, self.menu.as_ref()?))
    }

    fn planned_clients(&self, _scenario: &str, _lane: Lane, plan: &Plan) -> u32 {
        (self.planned_clients)(plan)
    }

    fn run(&self, _scenario: &str, run: &Run) -> Outcome {
        assert_eq!(
            run.lane,
            Lane::Fast,
            "the full lane requires the scenario's own worker"
        );
        (self.run)(run)
    }
}
