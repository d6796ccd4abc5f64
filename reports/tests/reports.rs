//! What comes out for given records: tables, Parquet, the page.
#![allow(
    clippy::disallowed_methods,
    reason = "a Parquet file goes through the operating system's temporary directory"
)]

use holdfast_record::{Failure, Lane, SeedRecord, Timeline, TimelineEvent};
use holdfast_reports::{frame, html, summary};
use std::collections::BTreeMap;

fn record(lane: Lane, seed: u64) -> SeedRecord {
    let counts = |pairs: &[(&str, u64)]| -> BTreeMap<String, u64> {
        pairs.iter().map(|(k, n)| (k.to_string(), *n)).collect()
    };
    SeedRecord {
        scenario: "raft-kv".into(),
        lane,
        seed,
        nodes: 5,
        simulated_ns: 60_000_000_000,
        cpu_ns: 2_000_000 + seed * 1_000,
        messages: 40_000 + seed,
        operations: 900,
        unknown: 3,
        faults: counts(&[("partition", 4), ("kill", seed % 3), ("power_cut", 0)]),
        marks: match lane {
            Lane::Fast => counts(&[("leader changed", 7), ("snapshot installed", 0)]),
            Lane::Full => counts(&[("stream reset", seed % 2)]),
        },
        states: Default::default(),
        trace_hash: format!("{seed:016x}"),
        failure: None,
    }
}

fn failed(lane: Lane, seed: u64, property: &str, message: &str) -> SeedRecord {
    SeedRecord {
        failure: Some(Failure {
            property: property.into(),
            message: message.into(),
            at_ns: 12_345_678_000,
            node: Some(2),
        }),
        ..record(lane, seed)
    }
}

/// A hundred seeds in the fast lane, of which three fail; ten in the full lane.
fn records() -> Vec<SeedRecord> {
    let mut records: Vec<SeedRecord> = (0..97).map(|seed| record(Lane::Fast, seed)).collect();
    records.push(failed(
        Lane::Fast,
        99,
        "linearizability",
        "get a returned 3",
    ));
    records.push(failed(
        Lane::Fast,
        98,
        "linearizability",
        "get b returned 7 at revision 12, after a put of 8 had been acknowledged\nsecond line",
    ));
    records.push(failed(Lane::Fast, 97, "one-leader", "two in term 4"));
    records.extend((0..10).map(|seed| record(Lane::Full, seed)));
    records
}

#[test]
fn summary_table() {
    let summary = summary::aggregate(&records()).unwrap();
    let text = summary.to_string();
    for line in text.lines() {
        assert!(
            line.chars().count() <= summary::WIDTH,
            "too wide for a terminal: {line}"
        );
    }
    insta::assert_snapshot!(text);
}

#[test]
fn summary_totals_match_the_records() {
    let records = records();
    let summary = summary::aggregate(&records).unwrap();
    let fast: Vec<&SeedRecord> = records.iter().filter(|r| r.lane == Lane::Fast).collect();
    let row = &summary.lanes[0];
    assert_eq!((row.lane, row.seeds), (Lane::Fast, 100));
    assert_eq!(row.messages, fast.iter().map(|r| r.messages).sum::<u64>());
    assert_eq!(
        row.faults.get("kill").copied(),
        Some(fast.iter().map(|r| r.faults["kill"]).sum::<u64>())
    );
    assert_eq!(row.faults.get("power_cut"), None, "never took effect");
    assert_eq!(row.failures, 3);
    let cpu: u64 = fast.iter().map(|r| r.cpu_ns).sum();
    assert!((row.cpu_ms_per_seed - cpu as f64 / 1e6 / 100.0).abs() < 1e-9);
    assert!((row.speedup - 6000.0 / (cpu as f64 / 1e9)).abs() < 1e-6);
}

#[test]
fn coverage_marks_count_only_in_lanes_that_declare_them() {
    let summary = summary::aggregate(&records()).unwrap();
    let unreached: Vec<&str> = summary.unreached().map(|m| m.mark.as_str()).collect();
    assert_eq!(unreached, ["snapshot installed"]);
    let stream = summary
        .marks
        .iter()
        .find(|m| m.mark == "stream reset")
        .unwrap();
    assert_eq!(
        (stream.lane, stream.count, stream.seeds, stream.of_seeds),
        (Lane::Full, 5, 5, 10)
    );
}

#[test]
fn empty_and_minimal_inputs_can_be_aggregated() {
    assert_eq!(summary::aggregate(&[]).unwrap(), Default::default());
    let bare = SeedRecord {
        faults: BTreeMap::new(),
        marks: BTreeMap::new(),
        cpu_ns: 0,
        ..record(Lane::Fast, 1)
    };
    let summary = summary::aggregate(&[bare]).unwrap();
    assert_eq!(summary.lanes[0].seeds, 1);
    assert_eq!(summary.lanes[0].speedup, 0.0, "not infinite, not NaN");
    assert!(summary.marks.is_empty() && summary.failures.is_empty());
}

#[test]
fn records_round_trip_through_parquet() {
    let path =
        std::env::temp_dir().join(format!("holdfast-records-{}.parquet", std::process::id()));
    let records = records();
    frame::write_parquet(&records, &path).unwrap();
    let read = frame::read_parquet(&path).unwrap();
    std::fs::remove_file(&path).unwrap();
    assert!(read.equals_missing(&frame::wide(&records).unwrap()));
    assert_eq!(read.height(), 110);
    let column = |name: &str| read.column(name).unwrap().u64().unwrap().clone();
    assert_eq!(
        column("mark.stream reset").get(0),
        None,
        "another lane's mark"
    );
    assert_eq!(column("mark.stream reset").get(101), Some(1));
    assert_eq!(column("fault.kill").get(2), Some(2));
}

#[test]
fn the_records_of_a_run_are_converted_to_parquet() {
    let directory = tempfile::tempdir().unwrap();
    let files = ["records.jsonl", "records.parquet"].map(|name| directory.path().join(name));
    let records = records();
    let lines = records
        .iter()
        .map(|record| serde_json::to_string(record).unwrap() + "\n");
    std::fs::write(&files[0], String::from_iter(lines)).unwrap();

    let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_write-parquet"));
    assert!(program.args(&files).status().unwrap().success());
    let read = frame::read_parquet(&files[1]).unwrap();
    assert!(read.equals_missing(&frame::wide(&records).unwrap()));
}

const HOSTILE: &str = "</script><img src=x onerror=alert(1)> & \"quoted\" <!-- {{plan}}";

fn hostile_timeline() -> Timeline {
    Timeline {
        lanes: vec!["node 1".into(), "node 2".into(), HOSTILE.into()],
        events: vec![
            TimelineEvent::Message {
                at: 2_000,
                from: 0,
                to: 1,
                arrives: Some(2_500),
                label: "append 3 @17".into(),
            },
            TimelineEvent::Message {
                at: 1_000,
                from: 1,
                to: 0,
                arrives: None,
                label: HOSTILE.into(),
            },
            TimelineEvent::State {
                at: 10,
                lane: 0,
                state: "leader".into(),
                term: 4,
            },
            TimelineEvent::Violation {
                at: 3_000,
                lane: Some(1),
                property: "linearizability".into(),
                message: HOSTILE.into(),
            },
        ],
        dropped: 12,
        nodes: vec![vec!["term".into()], vec!["4".into()], vec![HOSTILE.into()]],
        plan: format!("{{\"note\": {:?}}}", HOSTILE),
        ..Timeline::default()
    }
}

#[test]
fn page_has_the_required_content_and_no_external_resources() {
    let record = failed(Lane::Fast, 123, "linearizability", HOSTILE);
    let timeline = hostile_timeline();
    let html = html::page(&html::Page {
        record: &record,
        timeline: &timeline,
        reproduce: "cargo xtask simulate raft-kv --lane fast --seed 123",
    });
    for needed in [
        "<title>raft-kv, fast lane, seed 123</title>",
        "cargo xtask simulate raft-kv --lane fast --seed 123",
        "<b>linearizability violated</b> at 12.345678 s on &#60;/script&#62;&#60;img",
        "Property: every response fits one order of all operations",
        "events omitted</dt><dd>12",
        "000000000000007b",
        "How to read this",
        "<tr><th>term</th></tr><tr><td>4</td></tr>",
        "append 3 @17",
        "partition <b>4</b>",
        "Fault plan",
    ] {
        assert!(html.contains(needed), "the page lacks {needed:?}");
    }
    for outside in ["http://", "https://", " src=\"", "@import", "url("] {
        assert!(!html.contains(outside), "the page reaches out: {outside:?}");
    }
}

#[test]
fn text_from_a_run_is_html_escaped() {
    let record = failed(Lane::Fast, 123, HOSTILE, HOSTILE);
    let html = html::page(&html::Page {
        record: &record,
        timeline: &hostile_timeline(),
        reproduce: HOSTILE,
    });
    assert_eq!(
        html.matches("</script>").count(),
        2,
        "the data and the code"
    );
    assert!(!html.contains("<img"));
    assert!(!html.contains("<!--"));
    // What looks like a placeholder in a value stays as it is.
    assert!(html.contains("&#34;quoted&#34; &#60;!-- {{plan}}"));
}

#[test]
fn the_data_in_the_page_is_the_timeline_in_order() {
    let record = record(Lane::Fast, 1);
    let html = html::page(&html::Page {
        record: &record,
        timeline: &hostile_timeline(),
        reproduce: "",
    });
    let (_, rest) = html.split_once("id=\"data\">").unwrap();
    let (json, _) = rest.split_once("</script>").unwrap();
    let data: serde_json::Value = serde_json::from_str(json).unwrap();
    assert_eq!(data["nodes"], 5);
    assert_eq!(data["lanes"][2], HOSTILE);
    assert_eq!(data["messages"]["at"], serde_json::json!([1_000, 1_000]));
    assert_eq!(data["messages"]["flight"], serde_json::json!([-1, 500]));
    let label = data["messages"]["label"][1].as_u64().unwrap() as usize;
    assert_eq!(data["texts"][label], "append 3 @17");
    assert_eq!(data["violations"][0][1], 1);
}

#[test]
fn runs_are_compared_on_their_common_seeds() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, seeds: std::ops::Range<u64>, cpu_ns: u64| {
        let lanes = seeds.flat_map(|seed| [record(Lane::Fast, seed), record(Lane::Full, seed)]);
        let mut records: Vec<_> = lanes
            .map(|record| SeedRecord { cpu_ns, ..record })
            .collect();
        records[0].trace_hash = name.into();
        let path = directory.path().join(name);
        frame::write_parquet(&records, &path).unwrap();
        path
    };
    let before = write("before", 0..10, 1_000_000_000);
    let compare = |after| {
        std::process::Command::new(env!("CARGO_BIN_EXE_compare-runs"))
            .args([before.clone(), after])
            .output()
            .unwrap()
    };

    let table = String::from_utf8(compare(write("after", 6..20, 1_500_000_000)).stdout).unwrap();
    let rows: Vec<String> = table
        .lines()
        .skip(2)
        .map(|line| Vec::from_iter(line.split_whitespace()).join(" "))
        .collect();
    assert_eq!(
        rows,
        [
            "raft-kv fast 4 1 4.00 6.00 1.50",
            "raft-kv full 4 0 4.00 6.00 1.50"
        ]
    );

    let disjoint = compare(write("disjoint", 10..12, 1));
    assert!(!disjoint.status.success());
    assert_eq!(
        String::from_utf8_lossy(&disjoint.stderr),
        "the runs have no seeds in common\n"
    );
}
