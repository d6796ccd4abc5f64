//! The calls and faults of a run on a fixed schedule, in the form that shrinking and reports need.

use holdfast_record::{Failure, PlannedCall, Timeline, TimelineEvent};
use holdfast_sim::plan::Plan;
use std::collections::BTreeSet;

/// Decides which of a run's numbered steps take place, and describes them.
///
/// A workload makes its random choices for every step and lets its time pass, but skips the effect of a step that the
/// plan's `calls` omit. The default includes every step.
///
/// ```
/// use holdfast_kademlia_fast_lane::overlay::Script;
/// use holdfast_sim::plan::Plan;
///
/// let mut plan = Plan::quiet("ping", 7, 1, 1);
/// let mut script = Script::new(&plan);
/// assert!(script.includes(1) && script.includes(0));
///
/// plan.calls = Some(script.finish(&plan, None).calls[1..].to_vec());
/// let mut script = Script::new(&plan);
/// assert!(!script.includes(0) && script.includes(1));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Script {
    planned: Option<BTreeSet<u32>>,
    timeline: Timeline,
    /// The highest node that an event names, plus one.
    nodes: u32,
}

impl Script {
    /// Returns the script of a plan. A plan that lists no calls includes every step.
    pub fn new(plan: &Plan) -> Self {
        let numbers = |calls: &Vec<PlannedCall>| calls.iter().map(|call| call.number).collect();
        Script {
            planned: plan.calls.as_ref().map(numbers),
            ..Script::default()
        }
    }

    /// Returns whether a step takes place, and records it if so.
    pub fn includes(&mut self, number: u32) -> bool {
        let is_included = (self.planned.as_ref()).is_none_or(|planned| planned.contains(&number));
        if is_included {
            self.timeline.calls.push(PlannedCall {
                at_ns: 0,
                client: 0,
                number,
            });
        }
        is_included
    }

    /// Describes a node's call or its result.
    pub fn log_call(&mut self, at: u64, node: u32, label: String) {
        self.nodes = self.nodes.max(node + 1);
        self.timeline.events.push(TimelineEvent::Operation {
            at,
            until: Some(at),
            lane: node,
            label,
        });
    }

    /// Describes the start of a fault.
    pub fn log_fault(&mut self, at: u64, fault: &str, detail: String) {
        self.timeline.events.push(TimelineEvent::Fault {
            at,
            until: None,
            lanes: Vec::new(),
            fault: fault.to_owned(),
            detail,
        });
    }

    /// Returns the timeline of the run, which ends with its failure, if any.
    pub fn finish(mut self, plan: &Plan, failure: Option<&Failure>) -> Timeline {
        if let Some(failure) = failure {
            self.nodes = self.nodes.max(failure.node.map_or(0, |node| node + 1));
            self.timeline.events.push(TimelineEvent::Violation {
                at: failure.at_ns,
                lane: failure.node,
                property: failure.property.clone(),
                message: failure.message.clone(),
            });
        }
        self.timeline.events.sort_by_key(TimelineEvent::at);
        // A plan lists a client's calls by number, whatever the order in which the steps ran.
        self.timeline.calls.sort_by_key(|call| call.number);
        Timeline {
            lanes: (1..=self.nodes)
                .map(|node| format!("node {node}"))
                .collect(),
            plan: plan.to_json(),
            ..self.timeline
        }
    }
}
