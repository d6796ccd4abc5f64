//! What `cargo xtask` and the worker binary say to each other.
//!
//! The worker is the binary `seeds` of `holdfast-scenarios`: it links the engine and the simulator, so it is rebuilt
//! with every edit; `xtask` is not. They share these types and this command line:
//!
//! - `seeds list` prints a JSON array of [`ScenarioInfo`];
//! - `seeds mutants` prints a JSON array of [`MutantInfo`];
//! - `seeds run SCENARIO --lane LANE --from A --to B [--order reverse] [--mutant NAME] [--stop-on-failure]
//!   [--black-box]` (only properties that are seen from outside count) runs the seeds of `[A, B)`, upwards or in reverse, and prints one [`SeedRecord`](crate::SeedRecord) a line, **in that
//!   order and flushed after each**: when a worker dies, the seed after the last line is the one that killed it;
//! - `seeds run SCENARIO --lane LANE --seed S [--mutant NAME] [--timeline FILE]` runs one seed;
//! - `seeds run SCENARIO --replay PLAN.json [--lane LANE] [--mutant NAME] [--timeline FILE]` runs a fault plan as it
//!   is written; without a lane, the plan's own.
//! - `seeds shrink SCENARIO --lane LANE --seed S [--mutant NAME] [--black-box] [--seconds N]`, or with `--replay`, prints the
//!   [`Shrunk`] plan of a run that fails.
//! - `seeds vary SCENARIO --lane LANE --records FILE --millis N --jobs N [--mutant NAME]` varies the plans of those records that
//!   reached rare states, and prints [`Varied`].
//!
//! `--timeline FILE` writes a [`Timeline`](crate::Timeline) as JSON. The exit code is 0 even if a property broke, since
//! that is in the record; another code means that the worker itself failed, and its standard error says how.
//!
//! The benchmark binary `benches NAME --json`, of `holdfast-benches`, which alone links the baselines, prints a JSON array of
//! [`BenchRow`]; `benches links --json` one of [`CheckerRow`].

use crate::Lane;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One scenario, as `seeds list` names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioInfo {
    /// Its name on the command line, e.g. `raft-kv`.
    pub name: String,
    /// One line for a person.
    pub description: String,
    /// Kinds of bug that it finds, the gravest first, each in a few words.
    #[serde(default)]
    pub finds: Vec<String>,
    /// Where it can run, fast lane first.
    pub lanes: Vec<LaneInfo>,
}

/// How a scenario runs in one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneInfo {
    /// The lane.
    pub lane: Lane,
    /// How many seeds a run has when nobody says.
    pub default_seeds: u64,
    /// The `sometimes!` marks that the scenario declares in this lane.
    pub marks: Vec<String>,
    /// How many seeds it takes to reach a mark once, on average. A run of many times as many must reach it.
    #[serde(default)]
    pub mark_every: BTreeMap<String, u64>,
    /// Whether `seeds vary` can vary its plans.
    #[serde(default)]
    pub varies: bool,
}

/// One planted bug, as `seeds mutants` names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantInfo {
    /// Its name on the command line, e.g. `commit-by-counting`.
    pub name: String,
    /// Its number in the bug zoo, e.g. `R1`.
    pub id: String,
    /// Where the bug was first seen: a paper's section, an issue, a post-mortem.
    pub source: String,
    /// What is wrong, in one line.
    pub description: String,
    /// The package it lives in.
    #[serde(rename = "crate")]
    pub package: String,
    /// The scenario that hunts it.
    pub scenario: String,
    /// The lane in which it does.
    pub lane: Lane,
}

/// A small plan that breaks the same property as a run did. Pairs are before and after.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shrunk {
    /// The plan, as JSON.
    pub plan: String,
    /// The number of faults.
    pub faults: (usize, usize),
    /// The number of client calls.
    pub calls: (usize, usize),
    /// The number of nodes that the remaining faults name.
    #[serde(default)]
    pub struck_nodes: usize,
    /// The CPU time of shrinking, in milliseconds.
    #[serde(default)]
    pub cpu_ms: u64,
    /// The number of runs that shrinking took.
    pub runs: usize,
    /// The turning point, if one was found.
    #[serde(default)]
    pub turn: Option<TurnInfo>,
}

/// The result of varying the plans that reached rare states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Varied {
    /// The number of runs.
    pub runs: u64,
    /// The number of states that they reached and the seeds did not.
    pub new_states: u64,
    /// The first plan that failed, as JSON.
    pub failed: Option<String>,
}

/// The turning point of a failed run: the earliest moment from which at least half of its forks fail. A fork continues the run with
/// other random draws and no new faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnInfo {
    /// When, simulated nanoseconds.
    pub at_ns: u64,
    /// The number of forks from this moment that failed.
    pub broken: u32,
    /// The number of forks from just before that failed.
    pub broken_before: u32,
    /// The number of forks tried at each moment.
    pub forks: u32,
}

/// One measurement of a benchmark, beside a baseline's where there is one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BenchRow {
    /// What was measured, e.g. `append and sync, 64 writers`.
    pub name: String,
    /// The measured value.
    pub value: f64,
    /// Its unit, e.g. `entries/s`.
    pub unit: String,
    /// Who else was measured in the same way, in the same process or on the same machine.
    #[serde(default)]
    pub rival: Option<String>,
    /// The baseline's value, in the same unit.
    #[serde(default)]
    pub rival_value: Option<f64>,
    /// `value / rival_value`.
    #[serde(default)]
    pub ratio: Option<f64>,
    /// What a reader must know to judge the numbers.
    #[serde(default)]
    pub note: String,
}

/// How one link checker did on the site of known faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CheckerRow {
    /// Its name, e.g. `lychee 0.24.2`.
    pub name: String,
    /// Why it did not run. Everything below is zero then.
    #[serde(default)]
    pub skipped: Option<String>,
    /// Real time, seconds; the median of the repetitions, as all measurements here.
    pub wall_seconds: f64,
    /// CPU time, user and system, seconds.
    pub cpu_seconds: f64,
    /// The most memory that it had resident, bytes.
    pub peak_bytes: f64,
    /// Requests that the site saw.
    pub requests: u64,
    /// URLs that were asked for.
    pub distinct: u64,
    /// Requests beyond the first for a URL whose answer does not change.
    pub duplicates: u64,
    /// Requests for what robots.txt disallows.
    pub forbidden: u64,
    /// Faults that there are.
    pub faults: u64,
    /// Faults that it did not report in every repetition, by kind.
    pub missed: Vec<String>,
    /// What it reported without need in any repetition, by kind.
    pub false_alarms: Vec<String>,
    /// What a reader must know to judge the numbers.
    #[serde(default)]
    pub note: String,
}
