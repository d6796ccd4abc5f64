//! The result of a search.

use super::run::Run;
use crate::plan::{PacketOrder, Plan};
use holdfast_record::{Failure, worker::TurnInfo};

/// A failed run, usually after shrinking.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The violated property.
    pub failure: Failure,
    /// The plan of the run.
    pub plan: Plan,
    /// The number of faults and events before shrinking.
    pub original_faults: usize,
    /// The run, with its timeline.
    pub run: Run,
    /// The time from which the failure is likely, if one was found.
    pub turning_point: Option<TurnInfo>,
}

impl Counterexample {
    /// Describes the run of `plan`, which was shrunk from `original`. Returns `None` if it has not failed.
    pub(super) fn new(original: &Plan, plan: Plan, mut run: Run) -> Option<Counterexample> {
        run.timeline.plan = plan.to_json();
        Some(Counterexample {
            failure: run.record.failure.clone()?,
            original_faults: original.fault_count(),
            plan,
            run,
            turning_point: None,
        })
    }

    /// Names the scenario and the seed, and says how many faults are left.
    pub fn heading(&self) -> String {
        format!(
            "{}, seed {}, with {} of {} faults{}",
            self.plan.scenario,
            self.plan.seed,
            self.plan.fault_count(),
            self.original_faults,
            network(&self.plan)
        )
    }
}

/// Describes the network's packet loss, duplication and reordering.
fn network(plan: &Plan) -> String {
    let network = &plan.network;
    let mut text = String::new();
    for (share, label) in [(network.loss, "lost"), (network.duplication, "doubled")] {
        if share > 0.0 {
            text += &format!(", {:.1} % of messages {label}", share * 100.0);
        }
    }
    if network.order == PacketOrder::Independent {
        text += ", with reordering";
    }
    text
}
