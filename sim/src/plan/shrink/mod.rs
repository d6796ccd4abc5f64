//! Shrinks a fault plan that violates a property.

mod edits;
#[cfg(test)]
mod tests;

use super::{Plan, SwarmOption};
use edits::{SIMPLIFICATIONS, among, fewer_targets, merged, shorter_chains, without_faults};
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
const EFFORTS: [Budget; 5] = [
    Budget {
        schedules: 1,
        parts: 16,
    },
    Budget {
        schedules: 6,
        parts: 4,
    },
    Budget {
        schedules: 4,
        parts: 24,
    },
    Budget {
        schedules: 24,
        parts: 12,
    },
    Budget {
        schedules: 2,
        parts: usize::MAX,
    },
];
/// The number of restarts after each effort level that leaves a plan long.
const RESTARTS: usize = 4;
/// The effort of one restart.
const RESTART_EFFORT: Budget = Budget {
    schedules: 1,
    parts: 32,
};
/// Restarts begin with the last plan that had more calls than this: it runs quickly, but still leaves many choices.
const CHECKPOINT_CALLS: usize = 100;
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
pub type Trial<'a> = dyn FnMut(&[Plan]) -> Option<(usize, u64)> + 'a;

/// Shrinks a plan that violates a property after `failed_at` nanoseconds: fewer faults, nodes and calls, a more
/// reliable network and disks, and less time. `calls` lists the client calls of its run, and is empty if plans cannot
/// specify calls. Shrinking stops once `has_time` returns false.
///
/// The result is deterministic for the same trial results.
pub fn shrink(
    plan: &Plan,
    calls: &[PlannedCall],
    failed_at: u64,
    has_time: &dyn Fn() -> bool,
    trial: &mut Trial,
) -> Plan {
    let mut shrinker = Shrinker {
        plan: plan.clone(),
        failed_at,
        checkpoint: None,
        restarts: 0,
        has_time,
        trial,
    };
    // The set-up or the final checks may fail by themselves, and a run without load is the cheapest.
    if !calls.is_empty() {
        shrinker.attempt(vec![
            without_faults(plan).with(|plan| plan.calls = Some(Vec::new())),
        ]);
    }
    // Pin the calls first, while the run is still exactly the one that made them.
    if shrinker.plan.calls.is_none() && !calls.is_empty() {
        let mut calls = calls.to_vec();
        calls.sort_by_key(|call| (call.at_ns, call.client));
        calls.retain(|call| call.at_ns <= plan.horizon_ns + plan.liveness_ns);
        let pinned = plan.with(|plan| plan.calls = Some(calls));
        shrinker.attempt_with(EFFORTS[1].schedules, vec![pinned]);
    }
    if failed_at < plan.horizon_ns {
        shrinker.end_early(SLACK_NS);
    }
    shrinker.remove_all_faults();
    shrinker.end_early(SLACK_NS);
    shrinker.simplify_swarm_options(1);
    for budget in EFFORTS {
        // Try the lowest limits, so that few calls are needed if the failure depends on a limit.
        let tight = shrinker.plan.with(|plan| plan.tight = true);
        shrinker.attempt_with(budget.schedules, vec![tight]);
        if shrinker.checkpoint.is_none() {
            shrinker.checkpoint = Some((shrinker.plan.clone(), shrinker.failed_at));
        }
        shrinker.settle(budget);
        (0..RESTARTS).for_each(|_| shrinker.restart());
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
struct Budget {
    /// The number of seed offsets tried for each candidate plan.
    schedules: u32,
    /// Maximum number of parts into which a list is split.
    parts: usize,
}

struct Shrinker<'a, 'b> {
    plan: Plan,
    failed_at: u64,
    /// The plan that a restart begins with, and its failure time.
    checkpoint: Option<(Plan, u64)>,
    /// The number of restarts so far, which selects the order of removal.
    restarts: usize,
    has_time: &'a dyn Fn() -> bool,
    trial: &'a mut Trial<'b>,
}

impl Shrinker<'_, '_> {
    /// Removes everything that is not needed to reproduce the failure.
    fn settle(&mut self, budget: Budget) {
        for _ in 0..ROUNDS {
            let before = self.plan.clone();
            self.leave_out_clients(budget.schedules);
            self.leave_out_calls(budget);
            self.leave_out_faults(budget);
            self.leave_out_nodes(budget.schedules);
            self.simplify_environment();
            self.simplify_swarm_options(budget.schedules);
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

    /// Shrinks the checkpoint in another order if the plan is still long, and keeps the better result. Early removals
    /// decide which of several ways to fail remains, and some ways need more calls than others.
    fn restart(&mut self) {
        let Some((plan, failed_at)) = self.checkpoint.clone().filter(|_| self.is_long()) else {
            return;
        };
        let mut other = Shrinker {
            plan,
            failed_at,
            checkpoint: None,
            restarts: self.restarts + 1,
            has_time: self.has_time,
            trial: &mut *self.trial,
        };
        other.leave_out_calls(RESTART_EFFORT);
        other.leave_out_faults(RESTART_EFFORT);
        other.leave_out_calls(RESTART_EFFORT);

        self.restarts = other.restarts;
        if excess(&other.plan) < excess(&self.plan) {
            self.plan = other.plan;
            self.failed_at = other.failed_at;
        }
    }

    /// Returns whether the plan is too long to read comfortably.
    fn is_long(&self) -> bool {
        excess(&self.plan) > 0
    }

    /// Adopts the first of these plans that fails in the same way. Returns its index.
    fn attempt(&mut self, plans: Vec<Plan>) -> Option<usize> {
        if !(self.has_time)() {
            return None;
        }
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
        if call_count(&self.plan) > CHECKPOINT_CALLS {
            self.checkpoint = Some((self.plan.clone(), failed_at));
        }
        Some(indexes[first])
    }

    /// Like [`attempt`](Shrinker::attempt), but runs each plan with `schedules` different seed offsets.
    fn attempt_with(&mut self, schedules: u32, plans: Vec<Plan>) -> Option<usize> {
        let mut all = Vec::new();
        for plan in plans {
            // Changing only the seed offset does not shrink the plan.
            let step = u32::from(plan != self.plan);
            let offset = |variant| plan.seed_offset.wrapping_add(variant * step);
            all.extend(
                (0..schedules).map(|variant| plan.with(|plan| plan.seed_offset = offset(variant))),
            );
        }
        self.attempt(all).map(|index| index / schedules as usize)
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

        let ends = if self.failed_at < horizon {
            vec![horizon.min(self.failed_at + 1 + slack)]
        } else {
            (1..=8).map(|part| horizon / 8 * part).collect()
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
        plan.horizon_ns = horizon_ns;
        plan.liveness_ns = liveness_ns;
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
        let fault_free = without_faults(&self.plan);
        let single_node = among(&fault_free, fault_free.joining_nodes + 1);
        let with_events = fault_free.with(|plan| plan.events.clone_from(&self.plan.events));
        self.attempt(vec![single_node, fault_free, with_events]);
    }

    fn leave_out_faults(&mut self, budget: Budget) {
        let with = |plan: &Plan, faults| plan.with(|plan| plan.faults = faults);
        self.leave_out(budget, |plan| plan.faults.clone(), with);
        let with = |plan: &Plan, events| plan.with(|plan| plan.events = events);
        self.leave_out(budget, |plan| plan.events.clone(), with);
        self.merge_faults(budget.schedules);
        for event in 0..self.plan.events.len() {
            self.attempt(shorter_chains(&self.plan, event));
        }
    }

    /// Replaces simultaneous faults of one kind with one fault that has all their targets.
    fn merge_faults(&mut self, schedules: u32) {
        for second in (1..self.plan.faults.len()).rev() {
            let plans = (0..second).flat_map(|first| merged(&self.plan, first, second));
            self.attempt_with(schedules, plans.take(WIDTH).collect());
        }
    }

    /// Removes all calls of as many clients as possible.
    fn leave_out_clients(&mut self, schedules: u32) {
        let clients = |plan: &Plan| {
            let clients = plan.calls.iter().flatten().map(|call| call.client);
            Vec::from_iter(BTreeSet::from_iter(clients))
        };
        let with = |plan: &Plan, clients: Vec<u32>| {
            let is_retained = |call: &PlannedCall| clients.contains(&call.client);
            plan.with(|plan| {
                plan.calls
                    .iter_mut()
                    .for_each(|calls| calls.retain(is_retained))
            })
        };
        if clients(&self.plan).len() > 1 {
            self.leave_out(
                Budget {
                    schedules,
                    parts: 4,
                },
                clients,
                with,
            );
        }
    }

    fn leave_out_calls(&mut self, budget: Budget) {
        let with = |plan: &Plan, calls| plan.with(|plan| plan.calls = Some(calls));
        let calls = |plan: &Plan| plan.calls.clone().unwrap_or_default();
        self.leave_out(budget, calls, with);
    }

    /// Removes as much of a list as possible: first all of it, then halves, quarters and so on.
    fn leave_out<T: Clone>(
        &mut self,
        budget: Budget,
        list: impl Fn(&Plan) -> Vec<T>,
        with: impl Fn(&Plan, Vec<T>) -> Plan,
    ) {
        let mut length = list(&self.plan).len();
        while length > 0 && list(&self.plan).len() / length <= budget.parts {
            let mut at = 0;
            while (self.has_time)() {
                let all = list(&self.plan);
                // Multiples of the golden ratio spread the first part of each restart evenly over the list.
                let shift = all.len() * (self.restarts * 618 % 1_000) / 1_000;
                let without = |from: usize| {
                    let is_retained =
                        |index| !(from..from + length).contains(&((index + shift) % all.len()));
                    let rest = (0..all.len()).filter(|index| is_retained(*index));
                    with(&self.plan, rest.map(|index| all[index].clone()).collect())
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
                at += self.attempt_with(budget.schedules, plans).unwrap_or(WIDTH) * length;
            }
            length /= 2;
        }
    }

    fn simplify_swarm_options(&mut self, schedules: u32) {
        for option in [SwarmOption::ShortValues, SwarmOption::NoHandovers] {
            if self.plan.calls.is_some() && !self.plan.has(option) {
                let mut plan = self.plan.clone();
                plan.swarm_options.push(option);
                self.attempt_with(schedules.max(2), vec![plan]);
            }
        }
        for option in [
            SwarmOption::TinyLimits,
            SwarmOption::LongWaits,
            SwarmOption::OddRequests,
        ] {
            let mut plan = self.plan.clone();
            plan.swarm_options.retain(|other| *other != option);
            self.attempt(vec![plan]);
        }
    }

    fn leave_out_nodes(&mut self, schedules: u32) {
        let min_nodes = self.plan.joining_nodes + 1;
        let sizes = min_nodes..self.plan.nodes;
        let step = sizes.len().div_ceil(WIDTH).max(1);
        let plans = sizes.step_by(step);
        let plans = plans.map(|nodes| among(&self.plan, nodes)).collect();
        self.attempt_with(schedules.max(EFFORTS[1].schedules), plans);
        if self.plan.joining_nodes > 0 {
            let members = self.plan.nodes - self.plan.joining_nodes;
            let plan = among(&self.plan, members).with(|plan| plan.joining_nodes = 0);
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
                let fault = &mut plan.faults[index];
                let lasts = fault.ends(plan.horizon_ns) - fault.at_ns;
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

fn call_count(plan: &Plan) -> usize {
    plan.calls.as_ref().map_or(0, Vec::len)
}

/// Returns the number of faults and calls beyond those of a short plan.
fn excess(plan: &Plan) -> usize {
    plan.fault_count().saturating_sub(SHORT.0) + call_count(plan).saturating_sub(SHORT.1)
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
