//! The worker as `cargo xtask` starts it, in the full lane: a plan that a run leaves is replayed where it was drawn, and
//! the checks that stand in every node find what is planted.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a worker is a process, and what it leaves behind are files"
)]

use holdfast_record::{Lane, SeedRecord, Timeline, worker::Shrunk};
use holdfast_sim::plan::{Action, FaultKind, Loss, Plan, Target};
use std::{path::Path, process::Command};

fn seeds(arguments: &[&str]) -> SeedRecord {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
    let output = command.args(arguments).output().expect("the worker starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
    serde_json::from_slice(&output.stdout).expect("one record")
}

fn timeline(path: &Path) -> Timeline {
    let bytes = std::fs::read(path).expect("a timeline was written");
    serde_json::from_slice(&bytes).expect("it is one")
}

#[test]
fn a_plan_of_the_full_lane_is_replayed_in_the_full_lane() {
    let directory = tempfile::tempdir().expect("a folder");
    let story = directory.path().join("t.json");
    let plan = directory.path().join("p.json");
    let story_name = story.display().to_string();
    let plan_name = plan.display().to_string();
    let run = ["run", "raft-kv", "--timeline", &story_name];
    let first = seeds(&[&run[..], &["--lane", "full", "--seed", "5"]].concat());
    assert_eq!((first.lane, &first.failure), (Lane::Full, &None));
    std::fs::write(&plan, timeline(&story).plan).expect("a plan to keep");

    let mut again = seeds(&[&run[..], &["--replay", &plan_name]].concat());
    again.cpu_ns = first.cpu_ns;
    assert_eq!(again, first);

    // Only the full lane has events.
    let mut without_events = Plan::load(&plan).expect("a plan");
    without_events.events.clear();
    std::fs::write(&plan, without_events.to_json()).expect("a plan to keep");
    let elsewhere = seeds(&[&run[..], &["--replay", &plan_name, "--lane", "fast"]].concat());
    assert_eq!(elsewhere.lane, Lane::Fast);
    let written = Plan::from_json("p", &timeline(&story).plan).expect("a plan");
    assert_eq!(written.lane, Lane::Fast, "where it ran last");
}

#[test]
fn a_seed_of_the_link_checker_is_the_same_in_two_processes() {
    let run = ["run", "links", "--lane", "full", "--seed", "7"];
    let first = seeds(&run);
    let mut again = seeds(&run);
    again.cpu_ns = first.cpu_ns;
    assert_eq!(again, first);
    assert_eq!(first.failure, None);
    assert!(first.operations > 50, "links were checked: {first:?}");
}

#[test]
fn full_lane_detects_committing_an_old_term_entry_by_counting_replicas() {
    if holdfast_fixtures::suite_left_out("raft-kv") {
        return;
    }
    // Each seed takes seconds, so the search starts with one that has found the bug before.
    let found = [27].into_iter().chain(0..200).find_map(|seed: u64| {
        let seed = seed.to_string();
        let mutant = "commit-old-term-by-counting";
        let run = ["run", "raft-kv", "--lane", "full", "--seed", &seed];
        println!("seed {seed}");
        seeds(&[&run[..], &["--mutant", mutant]].concat()).failure
    });
    let failure = found.expect("one seed in a few shows it");
    assert_eq!(failure.property, "commit-in-own-term");
    assert!(failure.node.is_some() && failure.at_ns > 0, "{failure:?}");
}

/// A failure is made smaller until a person can read it, and what is left fails in the same way.
#[test]
fn failure_shrinks_to_a_few_calls_and_violates_the_same_property() {
    let mutant = ["--mutant", "sessions-not-in-snapshot"];
    let worker = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
        let output = command.args(arguments).args(mutant).output();
        let output = output.expect("the worker starts");
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };
    let property = |source: &[&str]| {
        let record = worker(&[&["run", "raft-kv"], source].concat());
        let record: SeedRecord = serde_json::from_slice(&record).expect("a record");
        record.failure.map(|failure| failure.property)
    };
    let mut seeds = (0..100).map(|seed: u64| seed.to_string());
    let seed = seeds.find(|seed| property(&["--seed", seed]).is_some());
    let seed = seed.expect("some seed fails");

    let shrunk = worker(&["shrink", "raft-kv", "--seconds", "60", "--seed", &seed]);
    let shrunk: Shrunk = serde_json::from_slice(&shrunk).expect("a shrunk plan");
    assert!(shrunk.faults.1 <= 5 && shrunk.calls.1 <= 10, "{shrunk:?}");
    let small = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(small.path(), &shrunk.plan).expect("it is written");
    let small = small.path().to_string_lossy();
    assert_eq!(
        property(&["--replay", &small]),
        property(&["--seed", &seed])
    );
}

#[test]
fn a_failure_in_an_overlay_shrinks_to_a_few_steps() {
    for (scenario, bug) in [
        ("kademlia", "distance-backwards"),
        ("gnutella", "forwarded-back"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
        command.args([
            "shrink",
            scenario,
            "--seconds",
            "60",
            "--seed",
            "0",
            "--mutant",
            bug,
        ]);
        let output = command.output().expect("the worker starts");
        let shrunk: Shrunk = serde_json::from_slice(&output.stdout).expect("a shrunk plan");
        let (before, after) = shrunk.calls;
        assert!(after < before && after <= 10, "{scenario}: {shrunk:?}");
    }
}

/// A shrunk plan is kept as a regression, so it has to pass once its bug is mended.
#[test]
fn a_plan_that_ends_in_the_middle_of_calls_passes() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    for seed in 0..10 {
        let mut plan = Plan::quiet("raft-kv", seed, 3, 5_000_000_000);
        plan.liveness_ns = 0;
        plan.network.delay_min_ns = 15_000_000;
        plan.lane = if seed == 0 { Lane::Full } else { Lane::Fast };
        std::fs::write(&file, plan.to_json()).expect("it is written");
        let record = seeds(&["run", "raft-kv", "--replay", &file.path().to_string_lossy()]);
        assert_eq!(record.failure, None, "seed {seed}");
    }
}

#[test]
fn a_lost_disk_and_every_operator_action_take_effect() {
    const SECOND: u64 = 1_000_000_000;
    let mut plan = Plan::quiet("clocks", 1, 3, 30 * SECOND);
    plan.lane = Lane::Full;
    let targets = vec![Target::Node(1)];
    let loss = Loss::Everything;
    plan.add(
        20 * SECOND,
        Some(21 * SECOND),
        FaultKind::LoseDisk { targets, loss },
    );
    let actions = [
        Action::Upgrade { from: 16 },
        Action::Restart { node: 0 },
        Action::TransferLeadership { node: 2 },
        Action::ReplaceMember { node: 1 },
        Action::Backup { node: 2 },
        Action::Restore { node: 0 },
        Action::Diverge { node: 2 },
    ];
    for (action, second) in actions.iter().zip(2..) {
        plan.add_event(second * SECOND, action.clone());
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, plan.to_json()).expect("it is written");

    let record = seeds(&["run", "clocks", "--replay", &file.path().to_string_lossy()]);
    assert_eq!(record.failure, None);
    let inventory = holdfast_scenarios::inventory();
    for kind in actions.iter().map(Action::name).chain(["lose_disk"]) {
        assert!(
            record.faults.contains_key(kind),
            "{kind}: {:?}",
            record.faults
        );
        assert!(inventory.faults.contains(kind), "{kind}");
    }
}

#[test]
fn a_plan_that_names_a_missing_client_is_rejected() {
    let mut plan = Plan::quiet("raft-kv", 1, 3, 1_000_000_000);
    plan.calls = Some(vec![holdfast_record::PlannedCall {
        at_ns: 0,
        client: 99,
        number: 0,
    }]);
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, plan.to_json()).expect("it is written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
    let output = command
        .args(["run", "raft-kv", "--replay"])
        .arg(file.path())
        .output();
    let stderr = output.expect("the worker starts").stderr;
    assert!(String::from_utf8_lossy(&stderr).contains("calls[0].client: client 99"));
}
