//! Runs for CI: the gate, shards and their merge, and JUnit XML.
#![allow(clippy::disallowed_methods, reason = "reports are files")]

use crate::simulate::{arguments, worker};
use holdfast_record::Lane;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::tempdir;
use xtask::simulate::{Arguments, Outcome, merge::merge, run_with};

fn shards(root: &Path, arguments: &Arguments, count: u32) -> Vec<PathBuf> {
    let run = |index| {
        let shard = Some(format!("{index}/{count}").parse().unwrap());
        let outcome = run_with(
            &worker(),
            root,
            &Arguments {
                shard,
                ..arguments.clone()
            },
        )
        .unwrap();
        root.join(outcome.directory.relative())
    };
    (1..=count).rev().map(run).collect()
}

fn read(root: &Path, outcome: &Outcome, name: &str) -> String {
    fs::read_to_string(root.join(outcome.directory.relative()).join(name)).unwrap()
}

#[test]
fn merged_shards_equal_the_whole_run() {
    for scenario in ["good", "breaks", "unreached"] {
        let machines = tempdir().unwrap();
        let directory = tempdir().unwrap();
        let root = directory.path();
        let arguments = Arguments {
            lane: None,
            ..arguments(scenario, Lane::Fast)
        };
        let unsharded = run_with(&worker(), root, &arguments).unwrap();
        // The full lane has four seeds, so one shard is empty there.
        let merged = merge(root, &shards(machines.path(), &arguments, 5)).unwrap();

        assert_eq!(merged.passed, scenario == "good");
        assert_eq!(merged.failures, unsharded.failures);
        assert_eq!(merged.unreached, unsharded.unreached);
        assert_eq!(
            read(root, &merged, "records.jsonl"),
            read(root, &unsharded, "records.jsonl")
        );
        assert_eq!(merged.pages.len(), 9);
        for page in &merged.pages {
            assert!(root.join(&page.page).is_file());
            assert!(root.join(page.plan.as_ref().unwrap()).is_file());
        }
    }
}

#[test]
fn incomplete_or_mixed_shards_are_rejected() {
    let directory = tempdir().unwrap();
    let root = directory.path();
    let good = shards(root, &arguments("good", Lane::Fast), 2);
    let other = shards(
        root,
        &Arguments {
            from: 7,
            ..arguments("good", Lane::Fast)
        },
        2,
    );
    let error = |parts: &[&[PathBuf]]| merge(root, &parts.concat()).unwrap_err().to_string();

    assert_eq!(error(&[&good[..1]]), "shard 1/2 is missing");
    assert_eq!(
        error(&[&good, &good[..1]]),
        "shard 2/2 is given more than once"
    );
    assert!(error(&[&good[..1], &other[1..]]).contains("different runs"));
    fs::write(good[0].join("records.jsonl"), "").unwrap();
    assert!(error(&[&good]).ends_with("has 0 records, but its shard ran 20 seeds"));
}

#[test]
fn junit_reports_every_kind_of_failure() {
    for (scenario, expected) in [
        ("good", None),
        ("breaks", Some("simulate breaks --lane fast --seed 27")),
        ("dies", Some("thread 'main' (1) panicked")),
        ("drifts", Some("NONDETERMINISTIC")),
        ("unreached", Some("the mark `leader changed`")),
    ] {
        let directory = tempdir().unwrap();
        let root = directory.path();
        let outcome = merge(root, &shards(root, &arguments(scenario, Lane::Fast), 2)).unwrap();
        let xml = read(root, &outcome, "junit.xml");
        let document = roxmltree::Document::parse(&xml).unwrap();
        let find = |tag| document.descendants().find(|node| node.has_tag_name(tag));

        let failures = if outcome.passed { "0" } else { "1" };
        assert_eq!(
            find("testsuite").unwrap().attribute("failures"),
            Some(failures)
        );
        match expected {
            Some(text) => assert!(
                find("failure").unwrap().text().unwrap().contains(text),
                "{xml}"
            ),
            None => assert_eq!(find("failure"), None),
        }
    }
}

#[test]
fn the_gate_runs_the_listed_seeds_and_needs_every_lane_listed() {
    let directory = tempdir().unwrap();
    let root = directory.path();
    fs::create_dir(root.join("scenarios")).unwrap();
    fs::write(root.join("scenarios/gate.json"), r#"{"good fast": 12}"#).unwrap();
    let gate = |lane, rerun| {
        run_with(
            &worker(),
            root,
            &Arguments {
                gate: true,
                rerun,
                ..arguments("good", lane)
            },
        )
    };

    // The seed of the HTML report always runs twice.
    let outcome = gate(Lane::Fast, false).unwrap();
    assert_eq!((outcome.seeds, outcome.determinism[0].seeds), (12, 1));
    let outcome = gate(Lane::Fast, true).unwrap();
    assert_eq!((outcome.seeds, outcome.determinism[0].seeds), (12, 3));
    assert!(
        gate(Lane::Full, false)
            .unwrap_err()
            .to_string()
            .ends_with(r#"for "good full""#)
    );
}
