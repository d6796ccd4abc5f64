//! The [`Scenario`] trait.

use crate::{FullLane, Planted};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{Menu, Plan};
use holdfast_worker::{Outcome, Run};

/// A scenario to simulate in one or both lanes.
pub trait Scenario: Sync {
    /// Returns the scenario's name, lanes and marks.
    fn info(&self) -> ScenarioInfo;

    /// Returns the planted bugs that the scenario must detect.
    fn planted(&self) -> &'static [Planted] {
        &[]
    }

    /// Returns the menu from which its plans are generated, if it has one.
    fn menu(&self, _lane: Lane) -> Option<Menu> {
        None
    }

    /// Returns the number of clients that a plan's calls can refer to.
    fn planned_clients(&self, lane: Lane, _plan: &Plan) -> u32 {
        match (lane, self.full_lane()) {
            (Lane::Full, Some(full)) => full.clients(),
            _ => 1,
        }
    }

    /// Returns the scenario's full lane, if the shared harness runs it.
    fn full_lane(&self) -> Option<&'static FullLane> {
        None
    }

    /// Returns the largest clock offset or step under which the full lane's model can predict results, if there is one.
    fn max_clock_error_ns(&self) -> Option<u64> {
        self.full_lane()?.max_clock_error_ns
    }

    /// Executes a run. In the full lane, a process executes only one run.
    ///
    /// # Panics
    /// By default it runs the [`full_lane`](Self::full_lane), and panics if there is none.
    fn run(&self, run: &Run) -> Outcome {
        let lane = self
            .full_lane()
            .expect("a scenario without a full lane implements `run`");
        lane.run(run)
    }
}
