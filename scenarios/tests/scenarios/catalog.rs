//! The files that list scenarios agree with the code.

use holdfast_scenarios::SCENARIOS;
use std::collections::{BTreeMap, BTreeSet};

#[test]
fn coverage_marks_match_the_rates_in_marks_json() {
    for scenario in SCENARIOS.iter() {
        let info = scenario.info();
        assert!(!info.finds.is_empty(), "{} finds nothing", info.name);
        for lane in info.lanes {
            let mut marks = lane.marks;
            marks.sort();
            let rated: Vec<String> = lane.mark_every.into_keys().collect();
            assert_eq!(marks, rated, "marks.json: {} {}", info.name, lane.lane);
        }
    }
}

#[test]
fn the_gate_lists_exactly_the_lanes_that_exist() {
    let gate: BTreeMap<String, u64> =
        serde_json::from_str(include_str!("../../gate.json")).unwrap();
    let mut lanes = BTreeSet::new();
    for info in SCENARIOS.iter().map(|scenario| scenario.info()) {
        lanes.extend(
            info.lanes
                .iter()
                .map(|lane| format!("{} {}", info.name, lane.lane)),
        );
    }
    assert_eq!(BTreeSet::from_iter(gate.into_keys()), lanes);
}
