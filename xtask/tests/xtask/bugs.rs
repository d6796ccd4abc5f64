//! `cargo xtask bugs` with a worker that simulates nothing.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a worker is a process"
)]

use std::path::Path;
use xtask::XtaskError;
use xtask::bugs::{Arguments, Hunt, Report, run_with};
use xtask::worker::Worker;

fn hunt(mutant: Option<&str>) -> Result<Report, XtaskError> {
    let worker = Worker::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/worker.sh"));
    let arguments = Arguments {
        mutant: mutant.map(String::from),
        seeds: 30,
        jobs: Some(2),
        json: true,
        ..Arguments::default()
    };
    run_with(&worker, &arguments)
}

#[test]
fn search_for_each_planted_bug_stops_at_the_first_failing_seed() {
    let report = hunt(None).unwrap();
    let summaries = report.hunts.iter().map(|hunt| {
        let found = hunt.found.as_ref();
        let found = found.map_or("-".into(), |f| format!("{} by seed {}", f.property, f.seed));
        let outside = hunt.found_from_outside.as_ref();
        let outside = outside.map_or("-".into(), |f| format!("seed {}", f.seed));
        let Hunt {
            bug, seeds_tried, ..
        } = hunt;
        format!(
            "{} in {seeds_tried} seeds: {found}; from outside: {outside}",
            bug.id
        )
    });
    assert_eq!(
        summaries.collect::<Vec<_>>(),
        [
            "R1 in 8 seeds: linearizability by seed 7; from outside: seed 27",
            "R2 in 6 seeds: no-panic by seed 5; from outside: seed 5",
            "R3 in 30 seeds: -; from outside: -",
            "R4 in 30 seeds: -; from outside: -",
        ]
    );
    assert_eq!((report.found, report.planted), (2, 4));
    let text = report.to_string();
    for needed in [
        "panic: an assertion of seed 5 ",
        "NOT FOUND: R3 hidden: x\n  never reached",
        "NOT FOUND: R4 quiet: x\n  not detected: it changes the trace of seed 12,",
        "bugs: FAILED, 2 of 4 found",
        "reproduce one: cargo xtask simulate breaks --lane fast --seed 7 --mutant easy",
    ] {
        assert!(text.contains(needed), "{needed:?} is not in\n{text}");
    }
}

#[test]
fn search_starts_at_the_first_seed_and_ends_with_its_cpu_time() {
    let worker = Worker::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/worker.sh"));
    let hunt = |mutant: &str| {
        let arguments = Arguments {
            mutant: Some(mutant.to_owned()),
            from: 3,
            cpu_seconds: Some(1),
            no_outside: true,
            json: true,
            ..Arguments::default()
        };
        let hunt = run_with(&worker, &arguments).unwrap().hunts.remove(0);
        (
            hunt.found.map(|found| found.seed),
            hunt.seeds_tried,
            hunt.cpu_ms,
        )
    };
    // Each seed of this worker takes a millisecond.
    assert_eq!(hunt("easy"), (Some(7), 5, 5));
    assert_eq!(hunt("quiet"), (None, 1_000, 1_000));
}

#[test]
fn single_bug_can_be_selected_by_name_or_id() {
    for name in ["deadly", "R2"] {
        let report = hunt(Some(name)).unwrap();
        assert_eq!((report.found, report.planted), (1, 1));
        assert!(report.to_string().contains("bugs: PASSED, 1 of 1 found"));
    }
    let error = hunt(Some("harmless")).unwrap_err().to_string();
    assert!(
        error.contains("planted bug `harmless` not found; available bugs:\n  R1   easy "),
        "{error}"
    );
}
