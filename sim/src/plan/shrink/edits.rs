//! The simpler variants of a plan that shrinking tries.

use crate::plan::{
    Action, Fault, FaultKind, NetworkProfile, NodeFilter, PacketOrder, Plan, Target, Trigger,
    usual_drift_bound,
};
use std::collections::BTreeSet;

/// The changes that make the network, disks and clocks more reliable.
pub(super) const SIMPLIFICATIONS: [fn(&mut Plan); 11] = [
    |plan| plan.network = NetworkProfile::default(),
    |plan| plan.disk = Default::default(),
    |plan| plan.clocks.fill(Default::default()),
    |plan| plan.outcasts.clear(),
    |plan| plan.upgrade = false,
    |plan| {
        plan.drift_bound_ppm = plan
            .drift_bound_ppm
            .min(max_drift(plan).max(usual_drift_bound()))
    },
    |plan| plan.network.loss = 0.0,
    |plan| plan.network.duplication = 0.0,
    |plan| plan.network.order = PacketOrder::Sent,
    |plan| plan.network.variation = 1.0,
    |plan| plan.network.bytes_per_second = None,
];

/// Returns the plan with two faults merged, once with the end of each. Returns none unless they start together and
/// differ only in the nodes that they stop.
pub(super) fn merged(plan: &Plan, first: usize, second: usize) -> Vec<Plan> {
    let mut fault = plan.faults[first].clone();
    let other = &plan.faults[second];
    match (&mut fault.kind, &other.kind) {
        (FaultKind::Kill { targets }, FaultKind::Kill { targets: more })
        | (FaultKind::PowerCut { targets }, FaultKind::PowerCut { targets: more })
        | (FaultKind::Pause { targets }, FaultKind::Pause { targets: more })
            if fault.at_ns == other.at_ns =>
        {
            targets.extend(more.iter().cloned());
        }
        _ => return Vec::new(),
    }

    let with_end = |until_ns| {
        plan.with(|plan| {
            plan.faults[first] = Fault {
                until_ns,
                ..fault.clone()
            };
            plan.faults.remove(second);
        })
    };
    BTreeSet::from([fault.until_ns, other.until_ns])
        .into_iter()
        .map(with_end)
        .collect()
}

/// Returns the plan with a shorter part of an event's chain of triggers, for each such part, shortest first.
pub(super) fn shorter_chains(plan: &Plan, event: usize) -> Vec<Plan> {
    let Action::On(first) = &plan.events[event].action else {
        return Vec::new();
    };
    let chain = Vec::from_iter(first.chain());
    let parts = (1..chain.len()).flat_map(|length| chain.windows(length));
    let triggers = parts.filter_map(|part| {
        let linked = part.iter().rfold(None, |next, trigger| {
            let trigger = Trigger::clone(trigger);
            Some(Box::new(Trigger { next, ..trigger }))
        });
        let nodes = NodeFilter::Any;
        Some(Trigger { nodes, ..*linked? })
    });
    triggers
        .map(|trigger| plan.with(|plan| plan.events[event].action = Action::On(trigger)))
        .collect()
}

/// Returns the plan without any fault.
pub(super) fn without_faults(plan: &Plan) -> Plan {
    plan.with(|plan| {
        plan.faults.clear();
        plan.events.clear();
        SIMPLIFICATIONS.iter().for_each(|simplify| simplify(plan));
    })
}

/// Returns the largest drift of any clock. Nodes configured with a lower bound would fail without a bug.
fn max_drift(plan: &Plan) -> u32 {
    let of_faults = plan.faults.iter().filter_map(|fault| match fault.kind {
        FaultKind::ClockDrift { drift_ppm, .. } => Some(drift_ppm),
        _ => None,
    });
    let all = of_faults.chain(plan.clocks.iter().map(|clock| clock.drift_ppm));
    all.map(i32::unsigned_abs).max().unwrap_or(0)
}

/// Returns the plan restricted to its first `nodes` nodes.
pub(super) fn among(plan: &Plan, nodes: u32) -> Plan {
    let mut plan = plan.clone();
    plan.nodes = nodes;
    plan.clocks.truncate(nodes as usize);
    plan.outcasts.retain(|outcast| outcast.node < nodes);
    plan.events
        .retain(|event| event.action.node().is_none_or(|node| node < nodes));
    let is_there = |target: &Target| !matches!(target, Target::Node(node) if *node >= nodes);
    for fault in &mut plan.faults {
        for targets in targets_mut(&mut fault.kind) {
            targets.retain(is_there);
        }
    }
    plan.faults.retain(|fault| {
        fault
            .kind
            .targets()
            .iter()
            .all(|(_, targets)| !targets.is_empty())
    });
    plan
}

/// Returns every variant of the fault with one target removed, or `None` if no target can be removed.
pub(super) fn fewer_targets(fault: &Fault) -> Option<Vec<Fault>> {
    let mut fewer = Vec::new();
    for list in 0..targets_mut(&mut fault.kind.clone()).len() {
        let count = targets_mut(&mut fault.kind.clone())[list].len();
        for index in (0..count).filter(|_| count > 1) {
            let mut other = fault.clone();
            targets_mut(&mut other.kind)[list].remove(index);
            fewer.push(other);
        }
    }
    (!fewer.is_empty()).then_some(fewer)
}

fn targets_mut(kind: &mut FaultKind) -> Vec<&mut Vec<Target>> {
    match kind {
        FaultKind::OneWay { from, to }
        | FaultKind::Hold { from, to }
        | FaultKind::Loss { from, to, .. } => vec![from, to],
        FaultKind::Partition { side } | FaultKind::Bridge { side, .. } => vec![side],
        FaultKind::Isolate { targets }
        | FaultKind::Kill { targets }
        | FaultKind::PowerCut { targets }
        | FaultKind::Pause { targets }
        | FaultKind::SlowDisk { targets, .. }
        | FaultKind::SyncError { targets }
        | FaultKind::LoseDisk { targets, .. }
        | FaultKind::ClockStep { targets, .. }
        | FaultKind::ClockDrift { targets, .. } => vec![targets],
        FaultKind::Ambush { .. }
        | FaultKind::WithholdNewTerms
        | FaultKind::CutCandidates { .. } => Vec::new(),
    }
}
