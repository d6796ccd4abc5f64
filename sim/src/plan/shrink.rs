//! Shrinks a fault plan that violates a property.

use super::{
    Fault, FaultKind, FaultPlan, NetworkProfile, PacketOrder, Plan, SwarmOption, Target,
    usual_drift_bound,
};
use holdfast_record::{Lane, PlannedCall};
use std::collections::BTreeSet;

/// The number of candidate plans per batch: enough to keep all processors busy, with few wasted runs.
const WIDTH: usize = 4;
/// Maximum number of shrinking rounds. Something that cannot be removed at first may become removable later.
const ROUNDS: usize = 4;
/// A plan with more faults or calls than this counts as long.
const SHORT: (usize, usize) = (5, 10);
/// The effort levels tried in turn while a plan is long. Many failures depend on what survives a power cut, or on
/// packet order. Removing large parts and retrying with other seed offsets then works better than removing small parts.
const EFFORTS: [Effort; 5] = [
    Effort {
        courses: 1,
        parts: 16,
    },
    Effort {
        courses: 6,
        parts: 4,
    },
    Effort {
        courses: 4,
        parts: 24,
    },
    Effort {
        courses: 24,
        parts: 12,
    },
    Effort {
        courses: 2,
        parts: usize::MAX,
    },
];
/// The time in nanoseconds that a run continues past its failure during shrinking, since a smaller plan may fail
/// slightly later.
const SLACK_NS: u64 = 2_000_000_000;
/// Minimum fault duration in nanoseconds. Reports would show anything shorter as zero.
const SHORTEST_NS: u64 = 1_000_000;
/// Gaps between events longer than this many nanoseconds are shortened.
const MAX_GAP_NS: u64 = 50_000_000;
/// Rounding units in nanoseconds. Times are rounded to the coarsest one that preserves the failure.
const UNITS_NS: [u64; 4] = [100_000_000, 10_000_000, 1_000_000, 1_000];

/// Runs plans in any order. Returns the index of the first one that fails in the same way as the original, and its
/// failure time in simulated nanoseconds. Returns `None` if none fails or time runs out.
pub type PlanTrial<'a> = dyn FnMut(&[Plan]) -> Option<(usize, u64)> + 'a;

/// A [`PlanTrial`] for plans without events.
pub type Trial<'a> = dyn FnMut(&[FaultPlan]) -> Option<(usize, u64)> + 'a;

/// Like [`shrink_plan`], for a plan without events.
pub fn shrink(
    plan: &FaultPlan,
    calls: &[PlannedCall],
    failed_at: u64,
    trial: &mut Trial,
) -> FaultPlan {
    let mut trial = |plans: &[Plan]| {
        let bases: Vec<FaultPlan> = plans.iter().map(|plan| plan.base.clone()).collect();
        trial(&bases)
    };
    shrink_plan(&plan.clone().into(), calls, failed_at, &mut trial).base
}

/// Shrinks a plan that violates a property after `failed_at` nanoseconds: fewer faults, nodes and calls, a more
/// reliable network and disks, and less time. `calls` lists the client calls of its run, and is empty if plans cannot
/// specify calls.
///
/// The result is deterministic for the same trial results.
pub fn shrink_plan(
    plan: &Plan,
    calls: &[PlannedCall],
    failed_at: u64,
    trial: &mut PlanTrial,
) -> Plan {
    let mut shrinker = Shrinker {
        plan: plan.clone(),
        failed_at,
        trial,
    };
    // Pin the calls first, while the run is still exactly the one that made them.
    if shrinker.plan.calls.is_none() && !calls.is_empty() {
        let mut calls = calls.to_vec();
        calls.sort_by_key(|call| (call.at_ns, call.client));
        calls.retain(|call| call.at_ns <= plan.horizon_ns + plan.liveness_ns);
        let pinned = plan.with(|plan| plan.calls = Some(calls));
        shrinker.attempt_with(EFFORTS[1].courses, vec![pinned]);
    }
    if failed_at < plan.horizon_ns {
        shrinker.end_early(SLACK_NS);
    }
    shrinker.remove_all_faults();
    shrinker.end_early(SLACK_NS);
    shrinker.simplify_swarm_options(1);
    for effort in EFFORTS {
        // Try the lowest limits, so that few calls are needed if the failure depends on a limit.
        let tight = shrinker.plan.with(|plan| plan.tight = true);
        shrinker.attempt_with(effort.courses, vec![tight]);
        shrinker.settle(effort);
        if !shrinker.is_long() {
            break;
        }
    }
    shrinker.settle(EFFORTS[0]);
    shrinker.attempt(vec![shrinker.plan.with(|plan| plan.tight = false)]);
    shrinker.end_early(0);
    shrinker.round();
    shrinker.plan
}

/// The effort to spend on shrinking.
#[derive(Clone, Copy)]
struct Effort {
    /// The number of seed offsets tried for each candidate plan.
    courses: u32,
    /// Maximum number of parts into which a list is split.
    parts: usize,
}

struct Shrinker<'a, 'b> {
    plan: Plan,
    failed_at: u64,
    trial: &'a mut PlanTrial<'b>,
}

impl Shrinker<'_, '_> {
    /// Removes everything that is not needed to reproduce the failure.
    fn settle(&mut self, effort: Effort) {
        for _ in 0..ROUNDS {
            let before = self.plan.clone();
            self.leave_out_clients(effort.courses);
            self.leave_out_calls(effort);
            self.leave_out_faults(effort);
            self.leave_out_nodes(effort.courses);
            self.simplify_environment();
            self.simplify_swarm_options(effort.courses);
            self.end_early(SLACK_NS);
            // Tight timing rarely reproduces under other seed offsets, so shorten times last.
            if !self.is_long() {
                self.shorten_faults();
                self.shorten_gaps();
            }
            if self.plan == before {
                break;
            }
        }
    }

    /// Returns whether the plan is too long to read comfortably.
    fn is_long(&self) -> bool {
        let calls = self.plan.calls.as_ref().map_or(0, Vec::len);
        self.plan.fault_count() > SHORT.0 || calls > SHORT.1
    }

    /// Adopts the first of these plans that fails in the same way. Returns its index.
    fn attempt(&mut self, plans: Vec<Plan>) -> Option<usize> {
        let is_new = |plan: &Plan| *plan != self.plan && plan.check().is_ok();
        let (indexes, mut plans): (Vec<usize>, Vec<Plan>) = plans
            .into_iter()
            .enumerate()
            .filter(|(_, plan)| is_new(plan))
            .unzip();
        if plans.is_empty() {
            return None;
        }
        let (first, failed_at) = (self.trial)(&plans)?;
        self.plan = plans.swap_remove(first);
        self.failed_at = failed_at;
        Some(indexes[first])
    }

    /// Like [`attempt`](Shrinker::attempt), but runs each plan with `courses` different seed offsets.
    fn attempt_with(&mut self, courses: u32, plans: Vec<Plan>) -> Option<usize> {
        let mut all = Vec::new();
        for plan in plans {
            // Changing only the seed offset does not shrink the plan.
            let step = u32::from(plan != self.plan);
            let offset = |course| plan.luck.wrapping_add(course * step);
            all.extend((0..courses).map(|course| plan.with(|plan| plan.luck = offset(course))));
        }
        self.attempt(all).map(|index| index / courses as usize)
    }

    /// Ends the run `slack` nanoseconds after the violation. A violation detected at the end may also occur in a
    /// shorter run.
    fn end_early(&mut self, slack: u64) {
        let horizon = self.plan.horizon_ns;
        let liveness = self.plan.liveness_ns;
        // A run of the full lane takes seconds, and always ends with a recovery.
        if self.failed_at >= horizon && self.plan.lane == Lane::Full && self.is_long() {
            self.attempt(
                [4, 2]
                    .map(|part| self.until(horizon / part, liveness))
                    .into(),
            );
            return;
        }

        let ends = match self.failed_at < horizon {
            true => vec![horizon.min(self.failed_at + 1 + slack)],
            false => (1..=8).map(|part| horizon / 8 * part).collect(),
        };
        let mut plans: Vec<_> = ends.iter().map(|end| self.until(*end, 0)).collect();
        plans.extend(ends.iter().map(|end| self.until(*end, liveness)));
        for plans in plans.chunks(WIDTH) {
            if self.attempt(plans.to_vec()).is_some() {
                return;
            }
        }
    }

    /// Returns the plan with a different horizon and recovery time.
    fn until(&self, horizon_ns: u64, liveness_ns: u64) -> Plan {
        let mut plan = self.plan.clone();
        (plan.horizon_ns, plan.liveness_ns) = (horizon_ns, liveness_ns);
        plan.faults.retain(|fault| fault.at_ns < horizon_ns);
        plan.events.retain(|event| event.at_ns < horizon_ns);
        for fault in &mut plan.faults {
            fault.until_ns = fault.until_ns.filter(|until| *until < horizon_ns);
        }
        if let Some(calls) = &mut plan.calls {
            calls.retain(|call| call.at_ns <= horizon_ns + liveness_ns);
        }
        plan
    }

    /// Tries the run without any fault, on one node and on all. A logic bug needs no faults, and such runs are the
    /// fastest and the least sensitive to timing.
    fn remove_all_faults(&mut self) {
        let calm = self.plan.with(|plan| {
            plan.faults.clear();
            plan.events.clear();
            SIMPLIFICATIONS.iter().for_each(|simplify| simplify(plan));
        });
        let alone = among(&calm, calm.spares + 1);
        let with_events = calm.with(|plan| plan.events.clone_from(&self.plan.events));
        self.attempt(vec![alone, calm, with_events]);
    }

    fn leave_out_faults(&mut self, effort: Effort) {
        let with = |plan: &Plan, faults| plan.with(|plan| plan.faults = faults);
        self.leave_out(effort, |plan| plan.faults.clone(), with);
        let with = |plan: &Plan, events| plan.with(|plan| plan.events = events);
        self.leave_out(effort, |plan| plan.events.clone(), with);
    }

    /// Removes all calls of as many clients as possible.
    fn leave_out_clients(&mut self, courses: u32) {
        let clients = |plan: &Plan| {
            let clients = plan.calls.iter().flatten().map(|call| call.client);
            Vec::from_iter(BTreeSet::from_iter(clients))
        };
        let with = |plan: &Plan, clients: Vec<u32>| {
            let is_kept = |call: &PlannedCall| clients.contains(&call.client);
            plan.with(|plan| {
                plan.calls
                    .iter_mut()
                    .for_each(|calls| calls.retain(is_kept))
            })
        };
        if clients(&self.plan).len() > 1 {
            self.leave_out(Effort { courses, parts: 4 }, clients, with);
        }
    }

    fn leave_out_calls(&mut self, effort: Effort) {
        let with = |plan: &Plan, calls| plan.with(|plan| plan.calls = Some(calls));
        let calls = |plan: &Plan| plan.calls.clone().unwrap_or_default();
        self.leave_out(effort, calls, with);
    }

    /// Removes as much of a list as possible: first all of it, then halves, quarters and so on.
    fn leave_out<T: Clone>(
        &mut self,
        effort: Effort,
        list: impl Fn(&Plan) -> Vec<T>,
        with: impl Fn(&Plan, Vec<T>) -> Plan,
    ) {
        let mut length = list(&self.plan).len();
        while length > 0 && list(&self.plan).len() / length <= effort.parts {
            let mut at = 0;
            loop {
                let all = list(&self.plan);
                let without = |from: usize| {
                    let rest = all[..from].iter().chain(all.iter().skip(from + length));
                    with(&self.plan, rest.cloned().collect())
                };
                let plans: Vec<_> = (at..all.len())
                    .step_by(length)
                    .take(WIDTH)
                    .map(without)
                    .collect();
                if plans.is_empty() {
                    break;
                }
                // The elements after the removed part have shifted into its position.
                at += self.attempt_with(effort.courses, plans).unwrap_or(WIDTH) * length;
            }
            length /= 2;
        }
    }

    fn simplify_swarm_options(&mut self, courses: u32) {
        for option in [SwarmOption::ShortValues, SwarmOption::NoHandovers] {
            if self.plan.calls.is_some() && !self.plan.has(option) {
                let mut plan = self.plan.clone();
                plan.twists.push(option);
                self.attempt_with(courses.max(2), vec![plan]);
            }
        }
        for option in [
            SwarmOption::TinyLimits,
            SwarmOption::LongWaits,
            SwarmOption::OddRequests,
        ] {
            let mut plan = self.plan.clone();
            plan.twists.retain(|other| *other != option);
            self.attempt(vec![plan]);
        }
    }

    fn leave_out_nodes(&mut self, courses: u32) {
        let least = self.plan.spares + 1;
        let plans: Vec<_> = (least..self.plan.nodes)
            .map(|nodes| among(&self.plan, nodes))
            .collect();
        self.attempt_with(courses.max(EFFORTS[1].courses), plans);
        if self.plan.spares > 0 {
            let members = self.plan.nodes - self.plan.spares;
            let plan = among(&self.plan, members).with(|plan| plan.spares = 0);
            self.attempt(vec![plan]);
        }
    }

    /// Makes the network, disks and clocks as reliable as the failure allows.
    fn simplify_environment(&mut self) {
        let mut all = self.plan.clone();
        SIMPLIFICATIONS.iter().for_each(|change| change(&mut all));
        if self.attempt(vec![all]).is_some() {
            return;
        }
        for change in SIMPLIFICATIONS {
            let mut plan = self.plan.clone();
            change(&mut plan);
            self.attempt(vec![plan]);
        }
    }

    /// Shortens faults and reduces their targets.
    fn shorten_faults(&mut self) {
        for index in 0..self.plan.faults.len() {
            let shorter = |part: u64| {
                let mut plan = self.plan.clone();
                let fault = &mut plan.base.faults[index];
                let lasts = fault.ends(plan.base.horizon_ns) - fault.at_ns;
                fault.until_ns = fault
                    .kind
                    .lasts()
                    .then_some(fault.at_ns + (lasts / part).max(lasts.min(SHORTEST_NS)));
                plan
            };
            let plans = [16, 4, 2].map(shorter);
            self.attempt(plans.to_vec());
            while let Some(fewer) = fewer_targets(&self.plan.faults[index]) {
                let with = |fault| {
                    let mut plan = self.plan.clone();
                    plan.faults[index] = fault;
                    plan
                };
                let plans = fewer.into_iter().map(with).collect();
                if self.attempt(plans).is_none() {
                    break;
                }
            }
        }
    }

    /// Shortens the gaps between events.
    fn shorten_gaps(&mut self) {
        let mut after = 0;
        while let Some(next) = times(&self.plan).into_iter().find(|at| *at > after) {
            let gap = next - after;
            if gap > MAX_GAP_NS {
                let plans = [8, 4, 2].map(|part| self.earlier(after, gap - gap / part));
                self.attempt(plans.to_vec());
            }
            after = times(&self.plan)
                .into_iter()
                .find(|at| *at > after)
                .unwrap_or(next);
        }
    }

    /// Returns the plan with all events later than `after` moved earlier by `by`.
    fn earlier(&self, after: u64, by: u64) -> Plan {
        let mut plan = self.plan.clone();
        let moved = |at: u64| if at > after { at - by } else { at };
        plan.horizon_ns = moved(plan.horizon_ns);
        for fault in &mut plan.faults {
            fault.at_ns = moved(fault.at_ns);
            fault.until_ns = fault.until_ns.map(moved);
        }
        for call in plan.calls.iter_mut().flatten() {
            call.at_ns = moved(call.at_ns);
        }
        for event in &mut plan.events {
            event.at_ns = moved(event.at_ns);
        }
        plan
    }

    /// Rounds times for readability.
    fn round(&mut self) {
        let rounded = |unit: u64| {
            let mut plan = self.plan.clone();
            let round = |at: u64| at.next_multiple_of(unit);
            plan.horizon_ns = round(plan.horizon_ns) + unit;
            for fault in &mut plan.faults {
                fault.at_ns = round(fault.at_ns);
                fault.until_ns = fault
                    .until_ns
                    .map(|until| round(until).max(fault.at_ns + unit));
            }
            for call in plan.calls.iter_mut().flatten() {
                call.at_ns = round(call.at_ns);
            }
            for event in &mut plan.events {
                event.at_ns = round(event.at_ns);
            }
            plan
        };
        let plans = UNITS_NS.map(rounded);
        self.attempt(plans.to_vec());
    }
}

/// The changes that make the network, disks and clocks more reliable.
const SIMPLIFICATIONS: [fn(&mut FaultPlan); 11] = [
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

/// Returns the largest drift of any clock. Nodes configured with a lower bound would fail without a bug.
fn max_drift(plan: &FaultPlan) -> u32 {
    let of_faults = plan.faults.iter().filter_map(|fault| match fault.kind {
        FaultKind::ClockDrift { drift_ppm, .. } => Some(drift_ppm),
        _ => None,
    });
    let all = of_faults.chain(plan.clocks.iter().map(|clock| clock.drift_ppm));
    all.map(i32::unsigned_abs).max().unwrap_or(0)
}

/// Returns the plan restricted to its first `nodes` nodes.
fn among(plan: &Plan, nodes: u32) -> Plan {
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
fn fewer_targets(fault: &Fault) -> Option<Vec<Fault>> {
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
        FaultKind::Ambush { .. } | FaultKind::LateNews | FaultKind::CutCandidates { .. } => {
            Vec::new()
        }
    }
}

/// Returns the times of all events, in order.
fn times(plan: &Plan) -> Vec<u64> {
    let faults = plan
        .faults
        .iter()
        .flat_map(|fault| [Some(fault.at_ns), fault.until_ns]);
    let calls = plan.calls.iter().flatten().map(|call| call.at_ns);
    let mut times: Vec<u64> = faults
        .flatten()
        .chain(calls)
        .chain(plan.events.iter().map(|event| event.at_ns))
        .chain([plan.horizon_ns])
        .collect();
    times.sort_unstable();
    times.dedup();
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Menu, Recipe};

    const SECOND: u64 = 1_000_000_000;

    /// Fails if the leader is killed and another node loses power later, with two certain calls in between.
    fn fails(plan: &FaultPlan) -> Option<u64> {
        let killed = plan.faults.iter().find(|fault| {
            matches!(&fault.kind, FaultKind::Kill { targets } if targets.contains(&Target::Leader))
        })?;
        let calls = plan.calls.as_deref().unwrap_or_default();
        let made = |number: u32| {
            calls
                .iter()
                .find(|call| call.client == 1 && call.number == number)
        };
        let (first, second) = (made(7)?, made(9)?);
        let cut = plan.faults.iter().find(|fault| {
            matches!(&fault.kind, FaultKind::PowerCut { .. }) && fault.at_ns > killed.at_ns
        })?;
        (first.at_ns < second.at_ns).then_some(cut.at_ns + 5)
    }

    #[test]
    fn two_faults_and_two_calls_are_left_of_a_minute() {
        let mut menu = Menu::new("story");
        menu.recipes = vec![
            Recipe::Partition,
            Recipe::LeaderHunt,
            Recipe::CrashLoop,
            Recipe::SlowDisk,
        ];
        menu.node_counts = vec![5];
        let calls: Vec<_> = (0..3_000)
            .map(|n| PlannedCall {
                at_ns: u64::from(n) * SECOND / 100,
                client: n % 3,
                number: n / 3,
            })
            .collect();
        let full = |seed| FaultPlan {
            calls: Some(calls.clone()),
            ..FaultPlan::draw(seed, &menu)
        };
        let (plan, at) = (0..)
            .map(full)
            .find_map(|plan| fails(&plan).map(|at| (plan, at)))
            .expect("some seed does");
        let mut runs = 0;
        let small = shrink(&plan, &[], at, &mut |plans| {
            runs += plans.len();
            let mut ends = plans.iter().map(fails).enumerate();
            ends.find_map(|(index, at)| Some((index, at?)))
        });
        assert!(fails(&small).is_some());
        assert_eq!(small.faults.len(), 2, "{small:?}");
        assert!(small.nodes <= 3, "{small:?}");
        let calls = small.calls.as_deref().unwrap_or_default();
        assert_eq!(
            calls.iter().map(|call| call.number).collect::<Vec<_>>(),
            [7, 9]
        );
        assert!(small.horizon_ns < SECOND, "{small:?}");
        let json = small.to_short_json();
        assert!(json.lines().count() < 30, "{json}");
        assert_eq!(FaultPlan::from_json("small", &json).ok(), Some(small));
        assert!(runs < 1_500, "{runs}");
    }

    #[test]
    fn a_plan_stays_as_it_is_without_time() {
        let plan = FaultPlan::draw(7, &Menu::new("story"));
        assert_eq!(shrink(&plan, &[], 5, &mut |_| None), plan);
    }
}
