//! The [`Scenario`] trait, and the parameters of a run.

use crate::{FullLane, Outcome, Planted, Source};
use holdfast_record::{Lane, worker::ScenarioInfo};
use holdfast_sim::plan::{FaultPlan, Menu};
use holdfast_worker::RunOptions;

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct Run {
    /// The lane to run in.
    pub lane: Lane,
    /// The seed or plan to run.
    pub source: Source,
    /// A bug to plant.
    pub mutant: Option<&'static Planted>,
    /// Whether only the properties in the worker's `BLACK_BOX` are checked.
    pub black_box: bool,
    /// Whether to record the timeline for the report page.
    pub timeline: bool,
}

impl Run {
    /// Returns the run's options, excluding the planted bug.
    #[doc(hidden)]
    pub fn options(&self) -> RunOptions {
        let mut options = RunOptions::new(self.lane, self.source.clone());
        options.black_box = self.black_box;
        options.timeline = self.timeline;
        options
    }
}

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
    fn planned_clients(&self, lane: Lane, _plan: &FaultPlan) -> u32 {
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
        lane.run(run, &[])
    }
}
