//! Scenario metadata, including how often each mark is reached.

use holdfast_record::{
    Lane,
    worker::{LaneInfo, ScenarioInfo},
};
use std::{collections::BTreeMap, sync::LazyLock};

/// Maps scenario and lane, then mark, to a conservative estimate of the number of seeds needed to reach the mark once.
/// It is computed from the marks in a long run's `summary.json` as `of_seeds / (seeds - 2 * sqrt(seeds))`, with a
/// minimum divisor of 0.1.
type Rates = BTreeMap<String, BTreeMap<String, u64>>;

static RATES: LazyLock<Rates> = LazyLock::new(|| {
    let json = include_str!("../../marks.json");
    serde_json::from_str(json).expect("marks.json is an object of objects of numbers")
});

/// Describes a scenario. `finds` lists the kinds of bug that it finds, most severe first.
pub fn describe(
    name: &str,
    description: &str,
    finds: &[&str],
    lanes: Vec<LaneInfo>,
) -> ScenarioInfo {
    ScenarioInfo {
        name: name.to_owned(),
        description: description.to_owned(),
        finds: finds.iter().map(|kind| kind.to_string()).collect(),
        lanes,
    }
}

/// Describes a scenario's lane, with the rates at which its marks were reached.
pub fn lane(scenario: &str, lane: Lane, default_seeds: u64, marks: &[&str]) -> LaneInfo {
    let rates = RATES.get(&format!("{scenario} {lane}"));
    LaneInfo {
        lane,
        default_seeds,
        varies: false,
        marks: marks.iter().map(|mark| mark.to_string()).collect(),
        mark_every: rates.cloned().unwrap_or_default(),
    }
}
