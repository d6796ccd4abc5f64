//! The states that a timed run reached, with an estimate of how much a longer run would find.

use holdfast_record::{Lane, SeedRecord};
use holdfast_reports::table::grouped;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The states that seeds reached in one scenario and lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The number of random seeds.
    pub seeds: u64,
    /// The number of states that the seeds reached.
    pub states: u64,
    /// The number of seeds that reached a state that no other seed reached. Their share estimates the probability that
    /// the next seed reaches a new state.
    pub unique_seeds: u64,
    /// Always 0. Readers of `summary.json` may expect the field.
    pub variants: u64,
    /// Always 0, like `variants`.
    pub new_states: u64,
}

impl Search {
    /// Counts the states that the seeds of one scenario and lane reached. Returns `None` if they record no states.
    pub(super) fn of(records: &[SeedRecord]) -> Option<Self> {
        let first = records.iter().find(|record| !record.states.is_empty())?;
        let mut reached: BTreeMap<u32, u64> = BTreeMap::new();
        for state in records.iter().flat_map(|record| record.states.keys()) {
            *reached.entry(*state).or_default() += 1;
        }
        let is_unique =
            |record: &&SeedRecord| record.states.keys().any(|state| reached[state] == 1);
        Some(Search {
            scenario: first.scenario.clone(),
            lane: first.lane,
            seeds: records.len() as u64,
            states: reached.len() as u64,
            unique_seeds: records.iter().filter(is_unique).count() as u64,
            variants: 0,
            new_states: 0,
        })
    }
}

impl fmt::Display for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [seeds, states] = [self.seeds, self.states].map(grouped);
        let share = 100.0 * self.unique_seeds as f64 / self.seeds as f64;
        writeln!(
            f,
            "{:<10}  {} {}: {seeds} seeds reached {states} cluster states;",
            "coverage", self.scenario, self.lane
        )?;
        write!(
            f,
            "{:<10}  about {share:.0}% of further seeds would reach a state that these seeds did not",
            ""
        )
    }
}
