//! The protocol between `cargo xtask` and the worker binary.
//!
//! A worker is the `seeds` binary of a scenario, or of all. It links the engine and the simulator, so unlike `xtask`
//! it is rebuilt after every edit. The two share these types and this command line:
//!
//! - `seeds list` prints a JSON array of [`ScenarioInfo`];
//! - `seeds mutants` prints a JSON array of [`MutantInfo`];
//! - `seeds inventory` prints the [`Inventory`](crate::coverage::Inventory);
//! - `seeds run SCENARIO --lane LANE --from A --to B [--order reverse] [--mutant NAME] [--stop-on-failure]
//!   [--black-box]` (checks only externally observable properties) runs the seeds in `[A, B)`, in ascending or reverse
//!   order, and prints one [`SeedRecord`](crate::SeedRecord) per line, **in that order and flushed after each**, so if
//!   a worker crashes, the cause is the seed after the last line;
//! - `seeds run SCENARIO --lane LANE --seed S [--mutant NAME] [--timeline FILE]` runs one seed;
//! - `seeds run SCENARIO --replay PLAN.json [--lane LANE] [--mutant NAME] [--timeline FILE]` replays a fault plan as
//!   written, by default in the plan's own lane.
//! - `seeds shrink SCENARIO --lane LANE --seed S [--mutant NAME] [--black-box]
//!   [--seconds N]`, or with `--replay`, prints the [`Shrunk`] plan of a failing run.
//!
//! `--timeline FILE` writes a [`Timeline`](crate::Timeline) as JSON. The exit code is 0 even if a property was
//! violated, because the record reports that. Any other code means that the worker itself failed, with details on
//! standard error.
//!
//! The benchmark binary of `holdfast-benches` is the only one that links the baselines. `benches NAME --json` prints a
//! JSON array of [`BenchRow`], and `benches links --json` an array of [`CheckerRow`].

use crate::Lane;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One scenario, as printed by `seeds list`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioInfo {
    /// Its name on the command line, e.g. `raft-kv`.
    pub name: String,
    /// A one-line description.
    pub description: String,
    /// Short descriptions of the kinds of bug that it finds, most severe first.
    #[serde(default)]
    pub finds: Vec<String>,
    /// The lanes in which it can run, fast lane first.
    pub lanes: Vec<LaneInfo>,
}

/// The settings of a scenario in one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneInfo {
    /// The lane.
    pub lane: Lane,
    /// The default number of seeds per run.
    pub default_seeds: u64,
    /// The `sometimes!` marks that the scenario declares in this lane.
    pub marks: Vec<String>,
    /// The average number of seeds needed to reach each mark once. A run with many times that number must reach it.
    #[serde(default)]
    pub mark_every: BTreeMap<String, u64>,
    /// Unused: a search runs only seeds.
    #[serde(default)]
    pub varies: bool,
}

/// One planted bug, as printed by `seeds mutants`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MutantInfo {
    /// Its name on the command line, e.g. `commit-by-counting`.
    pub name: String,
    /// Its number among the planted bugs, e.g. `R1`.
    pub id: String,
    /// The origin of the bug: a section of a paper, an issue, or a post-mortem.
    pub source: String,
    /// A one-line description of the defect.
    pub description: String,
    /// The package that contains it.
    #[serde(rename = "crate")]
    pub package: String,
    /// The scenario that should detect it.
    pub scenario: String,
    /// The lane in which that scenario runs.
    pub lane: Lane,
}

/// A minimized plan that violates the same property as the original run. Pairs are (before, after).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shrunk {
    /// The plan, as JSON.
    pub plan: String,
    /// The number of faults.
    pub faults: (usize, usize),
    /// The number of client calls.
    pub calls: (usize, usize),
    /// The number of nodes that the remaining faults target.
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

/// The result of varying the plans that reached rare states. No worker prints it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Varied {
    /// The number of runs.
    pub runs: u64,
    /// The number of states that these runs reached and the original seeds did not.
    pub new_states: u64,
    /// The first plan that failed, as JSON.
    pub failed: Option<String>,
}

/// The turning point of a failed run: the earliest time from which at least half of its forks fail. A fork continues
/// the run with different random numbers and no new faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TurnInfo {
    /// The simulated time, in nanoseconds.
    pub at_ns: u64,
    /// The number of forks from this moment that failed.
    pub broken: u32,
    /// The number of forks from just before that failed.
    pub broken_before: u32,
    /// The number of forks tried at each moment.
    pub forks: u32,
}

/// One benchmark measurement, with that of a baseline if there is one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BenchRow {
    /// The name of the measurement, e.g. `append and sync, 64 writers`.
    pub name: String,
    /// The measured value.
    pub value: f64,
    /// Its unit, e.g. `entries/s`.
    pub unit: String,
    /// The name of the baseline, measured in the same way, in the same process or on the same machine.
    #[serde(default, rename = "rival")]
    pub baseline: Option<String>,
    /// The baseline's value, in the same unit.
    #[serde(default, rename = "rival_value")]
    pub baseline_value: Option<f64>,
    /// `value / baseline_value`.
    #[serde(default)]
    pub ratio: Option<f64>,
    /// Caveats for interpreting the numbers.
    #[serde(default)]
    pub note: String,
}

/// The results of one link checker on a test site with known defects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CheckerRow {
    /// Its name, e.g. `lychee 0.24.2`.
    pub name: String,
    /// The reason why it was skipped, in which case the fields below are zero.
    #[serde(default)]
    pub skipped: Option<String>,
    /// Wall-clock time in seconds. Like all measurements here, it is the median of the repetitions.
    pub wall_seconds: f64,
    /// CPU time (user and system) in seconds.
    pub cpu_seconds: f64,
    /// Peak resident memory in bytes.
    pub peak_bytes: f64,
    /// The number of requests that the site received.
    pub requests: u64,
    /// The number of distinct URLs requested.
    pub distinct: u64,
    /// The number of repeated requests for URLs whose response does not change.
    pub duplicates: u64,
    /// The number of requests that robots.txt disallows.
    pub forbidden: u64,
    /// The number of defects on the site.
    pub faults: u64,
    /// The defects missed in at least one repetition, by kind.
    pub missed: Vec<String>,
    /// The false positives reported in any repetition, by kind.
    pub false_alarms: Vec<String>,
    /// Caveats for interpreting the numbers.
    #[serde(default)]
    pub note: String,
}
