//! Finds the turning point of a failed run: the time from which most forks reproduce the failure.

use super::{Fork, Plan};
use holdfast_record::worker::TurnInfo;

/// The number of forks tried at each point in time.
const FORKS: u32 = 12;
/// The precision in nanoseconds, or a thousandth of the run if that is coarser.
const EXACTLY_NS: u64 = 100_000;

/// Finds the turning point of a run that fails after `failed_at` nanoseconds. `broken` runs plans and returns how many fail in the
/// same way. Returns `None` if forks from the beginning fail too, or if forks do not reproduce the failure.
pub fn turn(
    plan: &Plan,
    failed_at: u64,
    broken: &mut dyn FnMut(&[Plan]) -> u32,
) -> Option<TurnInfo> {
    let mut forks = |at_ns: u64| {
        let fork = |seed_offset| Plan {
            fork: Some(Fork { at_ns, seed_offset }),
            ..plan.clone()
        };
        let plans: Vec<_> = (0..FORKS).map(fork).collect();
        broken(&plans)
    };
    let mut early = 0;
    let mut late = failed_at;
    let mut broken_before = forks(early);
    let mut broken = forks(late);
    if broken_before * 2 >= FORKS || broken * 2 < FORKS {
        return None;
    }
    while late - early > EXACTLY_NS.max(failed_at / 1_000) {
        let middle = early + (late - early) / 2;
        match forks(middle) {
            failures if failures * 2 >= FORKS => (late, broken) = (middle, failures),
            failures => (early, broken_before) = (middle, failures),
        }
    }
    Some(TurnInfo {
        at_ns: late,
        broken,
        broken_before,
        forks: FORKS,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Fault, FaultKind, Phase, Target};

    #[test]
    fn turning_point_is_the_fault_that_triggers_the_failure() {
        let mut plan = Plan::quiet("story", 7, 3, 10_000_000_000);
        let kill = |at_ns| Fault {
            id: at_ns as u32,
            at_ns,
            until_ns: None,
            kind: FaultKind::Kill {
                targets: vec![Target::Leader],
            },
        };
        plan.faults = [1_000_000_000, 2_000_000_000, 4_000_000_000]
            .map(kill)
            .into();
        // Two kills break it, mostly.
        let breaks = |plan: &Plan| {
            let steps = plan.steps();
            let kills = steps.iter().filter(|step| step.phase == Phase::Begin);
            kills.count() >= 2 && plan.fork.is_none_or(|fork| fork.seed_offset % 4 > 0)
        };
        let mut runs = 0;
        let turn = turn(&plan, 5_000_000_000, &mut |plans| {
            runs += plans.len();
            plans.iter().filter(|plan| breaks(plan)).count() as u32
        });
        let turn = turn.expect("it does not break at first");
        assert!(turn.at_ns.abs_diff(2_000_000_000) <= 5_000_000, "{turn:?}");
        assert_eq!((turn.broken, turn.broken_before, turn.forks), (9, 0, 12));
        assert!(runs < 300, "{runs}");
    }
}
