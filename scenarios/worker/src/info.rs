//! What is told of scenarios, and how often their marks are reached.

use holdfast_record::{Lane, worker::LaneInfo};
use std::{collections::BTreeMap, sync::LazyLock};

/// Scenario and lane, then mark, then how many seeds it takes to reach the mark once, rather too many than too few: by the
/// marks in a long run's `summary.json`, `of_seeds / (seeds - 2 * sqrt(seeds))`, with 0.1 for a smaller divisor.
type Rates = BTreeMap<String, BTreeMap<String, u64>>;

static RATES: LazyLock<Rates> = LazyLock::new(|| {
    let json = include_str!("../../marks.json");
    serde_json::from_str(json).expect("marks.json is an object of objects of numbers")
});

/// A scenario's lane, with the rates at which its marks were reached.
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
