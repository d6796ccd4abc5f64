use super::*;
use crate::plan::{FaultKind, Menu, Recipe, Target};
use std::cell::Cell;

const SECOND: u64 = 1_000_000_000;

/// Fails if the leader is killed and another node loses power later, with two certain calls in between.
fn fails(plan: &Plan) -> Option<u64> {
    let killed = plan.faults.iter().find(|fault| {
        matches!(&fault.kind, FaultKind::Kill { targets } if targets.contains(&Target::Leader))
    })?;
    let calls = plan.calls.as_deref().unwrap_or_default();
    let find_call = |number: u32| {
        calls
            .iter()
            .find(|call| call.client == 1 && call.number == number)
    };
    let first = find_call(7)?;
    let second = find_call(9)?;
    let cut = plan.faults.iter().find(|fault| {
        matches!(&fault.kind, FaultKind::PowerCut { .. }) && fault.at_ns > killed.at_ns
    })?;
    (first.at_ns < second.at_ns).then_some(cut.at_ns + 5)
}

#[test]
fn large_plan_shrinks_to_two_faults_and_two_calls() {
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
    let full = |seed| Plan {
        calls: Some(calls.clone()),
        ..Plan::draw(seed, &menu)
    };
    let (plan, at) = (0..)
        .map(full)
        .find_map(|plan| fails(&plan).map(|at| (plan, at)))
        .expect("some seed does");
    let mut runs = 0;
    let small = shrink(&plan, &[], at, &|| true, &mut |plans| {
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
    assert_eq!(Plan::from_json("small", &json).ok(), Some(small));
    assert!(runs < 1_500, "{runs}");
}

/// Shrinks a plan whose run fails at its end whenever `fails` returns true.
fn shrunk(plan: &Plan, fails: impl Fn(&Plan) -> bool) -> Plan {
    assert!(fails(plan));
    shrink(plan, &[], plan.horizon_ns, &|| true, &mut |plans| {
        let index = plans.iter().position(&fails)?;
        Some((index, plans[index].horizon_ns))
    })
}

#[test]
fn shrinker_restart_finds_the_smaller_of_two_failing_subsets() {
    let call = |number| PlannedCall {
        at_ns: 0,
        client: 0,
        number,
    };
    let mut plan = Plan::quiet("story", 7, 1, SECOND);
    plan.calls = Some((0..80).map(call).collect());
    let small = shrunk(&plan, |plan| {
        let has = |number| {
            plan.calls
                .iter()
                .flatten()
                .any(|call| call.number == number)
        };
        (20..22).all(has) || (60..72).all(has)
    });
    assert_eq!(small.calls, Some(vec![call(20), call(21)]));
}

#[test]
fn simultaneous_power_cuts_become_one_fault() {
    let mut plan = Plan::quiet("story", 7, 7, 10 * SECOND);
    for node in 0..7 {
        let targets = vec![Target::Node(node)];
        let until = u64::from(2 + node) * SECOND;
        plan.add(SECOND, Some(until), FaultKind::PowerCut { targets });
    }
    let small = shrunk(&plan, |plan| {
        let targets = plan.faults.iter().flat_map(|fault| fault.kind.targets());
        targets.map(|(_, targets)| targets.len()).sum::<usize>() == 7
    });
    assert_eq!(small.faults.len(), 1, "{small:?}");
}

#[test]
fn no_candidate_is_tried_after_the_timeout() {
    let plan: Plan = Plan::draw(7, &Menu::new("story"));
    let batches = Cell::new(0);
    shrink(&plan, &[], 5, &|| batches.get() < 3, &mut |_| {
        batches.set(batches.get() + 1);
        None
    });
    assert_eq!(batches.get(), 3);
}

#[test]
fn plan_is_unchanged_when_no_candidate_fails() {
    let plan = Plan::draw(7, &Menu::new("story"));
    assert_eq!(shrink(&plan, &[], 5, &|| true, &mut |_| None), plan);
}
