//! `cargo xtask simulate`: runs many seeds, or a single seed with an HTML report.
//!
//! [`hunt`] runs seed ranges on all CPUs and reruns a sample in other processes; [`one`] runs one seed or plan;
//! [`shrink`] shrinks a failed run; [`outcome`] holds the results, and [`brief`] summarizes them. Everything specific
//! to the engine and its faults is in the worker.

mod brief;
mod coverage;
pub(crate) mod file;
mod hunt;
mod junit;
pub mod merge;
mod one;
mod outcome;
mod report;
mod search;
mod shard;
mod shrink;
mod workers;

pub use brief::Brief;
pub use hunt::{Hunt, sample};
pub use outcome::{Broken, Determinism, Divergence, Outcome, Page, RunDirectory, Unreached};
pub use search::Search;
pub use shard::Shard;
pub use shrink::Smaller;
pub(crate) use workers::is_heavy;

use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError};
use holdfast_record::Lane;
use holdfast_record::worker::{LaneInfo, ScenarioInfo};
use serde::{Deserialize, Serialize};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Run scenarios in the deterministic simulator, many seeds or one
///
/// Without arguments, builds and runs Raft, Kademlia, CRDT documents and the ledger first, then the other scenarios,
/// for 90 seconds in total. HTML reports, records, Parquet and JUnit XML are written to reports/runs.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The scenario to run, or a scenario file (FILE.toml) [default: all]
    pub scenario: Option<String>,
    /// Include search, columns, experiments and together, which a default run skips to compile faster
    #[arg(long, conflicts_with_all = ["scenario", "replay", "report"])]
    pub all: bool,
    /// Run the fixed seeds of scenarios/gate.json, as CI does. The verdict depends only on the code's behaviour
    #[arg(long, conflicts_with_all = ["seeds", "minutes", "from", "seed", "replay", "report"])]
    pub gate: bool,
    /// Start at a random seed, and print it. Shards need a common --from instead
    #[arg(long, conflicts_with_all = ["gate", "shard", "from", "seed", "replay", "report"])]
    pub fresh: bool,
    /// Run shard I of N, numbered from 1; `cargo xtask merge` combines the reports
    #[arg(long, value_name = "I/N", conflicts_with_all = ["seed", "replay", "report"])]
    pub shard: Option<Shard>,
    /// The lane: `fast` (the protocol on an event queue) or `full` (the whole engine) [default: both]
    #[arg(long, value_name = "LANE")]
    pub lane: Option<Lane>,
    /// Number of seeds per lane [default: set by the scenario]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Run for this many minutes, or a duration such as 90s or 2h, split equally among scenarios and lanes; with
    /// --seeds, stop at whichever limit comes first. In the fast lane of raft-kv, up to half of the runs then vary the
    /// plans that reached rare states
    #[arg(long, visible_alias = "time", value_name = "M", value_parser = minutes)]
    pub minutes: Option<f64>,
    /// Run seeds only, without varying plans. The choice of varied plans depends on timing, so it differs between runs
    #[arg(long)]
    pub no_vary: bool,
    /// The first seed
    #[arg(long, value_name = "S", default_value_t = 0)]
    pub from: u64,
    /// Run only this seed, and write its HTML report
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "from", "replay"])]
    pub seed: Option<u64>,
    /// Replay a saved fault plan, and write its HTML report
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "from"])]
    pub replay: Option<PathBuf>,
    /// Enable a planted bug (see `cargo xtask bugs`)
    #[arg(long, value_name = "NAME")]
    pub mutant: Option<String>,
    /// Number of parallel workers [default: one per CPU]
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Compare flooding, dynamic querying, query routing and Kademlia, and write an HTML report with charts. Only for
    /// the gnutella scenario; accepts --seed, which defaults to 1
    #[arg(long, conflicts_with_all = ["lane", "seeds", "minutes", "no_vary", "from", "replay", "mutant", "jobs"])]
    pub report: bool,
    /// Print all statistics as tables
    #[arg(long)]
    pub tables: bool,
    /// Print one JSON document instead of text
    #[arg(long)]
    pub json: bool,
}

/// The duration of a run without arguments. A new user waits for this plus the first build.
const DEFAULT_DURATION: Duration = Duration::from_secs(90);

fn minutes(text: &str) -> Result<f64, String> {
    // A number without a unit is in minutes.
    let minutes = match text.ends_with(|c: char| c.is_ascii_alphabetic()) {
        true => Some(crate::chaos::time(text)?.as_secs_f64() / 60.0),
        false => text.parse().ok(),
    };
    let minutes = minutes.filter(|m| *m > 0.0 && *m <= 10_080.0);
    minutes.ok_or_else(|| "expected a number of minutes between 0 and 10080 (one week)".to_owned())
}

impl Arguments {
    /// Returns whether an option sets the number of seeds or the duration.
    fn has_extent(&self) -> bool {
        self.seeds.is_some() || self.minutes.is_some() || self.gate || self.shard.is_some()
    }

    /// Returns the time limit for starting new seeds, or `None` if only the seed count limits the run.
    fn time(&self) -> Option<Duration> {
        let is_default_run = self.scenario.is_none() && self.lane.is_none() && !self.has_extent();
        match self.minutes {
            Some(minutes) => Some(Duration::from_secs_f64(minutes * 60.0)),
            None => is_default_run.then_some(DEFAULT_DURATION),
        }
    }
}

const EXAMPLES: &str = "Examples:
  cargo xtask simulate                                      a quick run
  cargo xtask simulate --minutes 30 --fresh                 all scenarios, for longer, with new seeds
  cargo xtask simulate --seeds 1000 --shard 2/8             the second of eight shards
  cargo xtask simulate raft-kv --lane fast --seeds 10000    more seeds of one scenario
  cargo xtask simulate raft-kv --lane fast --seed 42        one seed, with its HTML report
  cargo xtask simulate scenarios/examples/split-brain.toml  a scenario file; see scenarios/README.md
  cargo xtask simulate --replay scenarios/regressions/x.json
  cargo xtask simulate gnutella --report                    compare search strategies on 10,000 nodes

Exits with code 1 if a property is violated, if two runs of a seed produce different traces, or if a coverage mark is
not reached in 20 times as many seeds as it usually needs. --tables also lists the marks that a short run missed.";

/// A scenario in a lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The scenario's name.
    pub scenario: String,
    /// A one-line description of the scenario.
    pub description: String,
    /// The bug classes that the scenario detects.
    pub finds: Vec<String>,
    /// The lane and its settings.
    pub info: LaneInfo,
}

/// Builds the worker and runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let scenario_file = arguments
        .scenario
        .as_deref()
        .filter(|name| file::is_file(name));
    if arguments.report && scenario_file.is_none() {
        return report::run(root, arguments);
    }
    let output = Output::of(arguments.json);
    let mut arguments = arguments.clone();
    if arguments.fresh {
        // Below 10^12, from which `together` simulates a whole day. JSON readers also keep all these digits.
        arguments.from = RandomState::new().hash_one(()) >> 25;
        output.note(&format!(
            "using fresh seeds; repeat this run with --from {}",
            arguments.from
        ));
    }

    if let Some(path) = scenario_file {
        return file::run(root, path, &arguments);
    }

    let outcome = match &workers::builds(&arguments)[..] {
        [only] => run_with(&only.compile(root, &arguments)?[0], root, &arguments)?,
        builds => {
            let stages = builds
                .iter()
                .map(|build| Ok((build.compile(root, &arguments)?, build.time_share())));
            run_stages(root, &arguments, stages)?
        }
    };
    match output {
        Output::Json => println!("{}", crate::json(&outcome)),
        Output::Text if arguments.tables => print!("{outcome}"),
        Output::Text => print!("{}", outcome.brief()),
    }
    Ok(Verdict::of(outcome.passed))
}

/// Runs the command with an existing worker, and writes the report files. Prints nothing to standard output.
pub fn run_with(
    worker: &Worker,
    root: &Path,
    arguments: &Arguments,
) -> Result<Outcome, XtaskError> {
    let scenarios = worker.scenarios()?;
    if let (Some(name), Some(scenario)) = (&arguments.mutant, &arguments.scenario)
        && let Some(bug) = worker
            .mutants()?
            .iter()
            .find(|bug| [&bug.name, &bug.id].contains(&name))
        && bug.scenario != *scenario
    {
        eprintln!(
            "warning: planted bug {name} belongs to {}, and may have no effect in {scenario}",
            bug.scenario
        );
    }
    // Validated first: the scenario names the directory that the run replaces.
    let targets = targets(&scenarios, arguments.scenario.as_deref(), arguments.lane)?;
    let folder = || RunDirectory::create(root, &run_name(arguments));
    match (&arguments.replay, arguments.seed) {
        (Some(plan), _) => one::replay(worker, &scenarios, arguments, plan, folder()?),
        (None, Some(seed)) => one::seed(worker, &targets, arguments, seed, folder()?),
        (None, None) => run_stages(root, arguments, [Ok((vec![worker.clone()], 1.0))]),
    }
}

/// Runs seed ranges on one worker after another, each with its share of the time. A worker runs the lanes that no earlier
/// one had. `stages` may compile lazily, so that the first results appear before the next build starts.
fn run_stages(
    root: &Path,
    arguments: &Arguments,
    stages: impl IntoIterator<Item = Result<(Vec<Worker>, f64), XtaskError>>,
) -> Result<Outcome, XtaskError> {
    let name = run_name(arguments);
    let suffix = arguments
        .shard
        .map(|Shard { index, count }| format!("-shard-{index}-of-{count}"));
    let folder = RunDirectory::create(root, &format!("{name}{}", suffix.unwrap_or_default()))?;
    let mut outcome = Outcome::new(folder, arguments.mutant.clone());

    let mut elapsed = Duration::ZERO;
    for stage in stages {
        let (workers, share) = stage?;
        for worker in workers {
            let mut targets = targets(
                &worker.scenarios()?,
                arguments.scenario.as_deref(),
                arguments.lane,
            )?;
            targets.retain(|target| {
                !outcome
                    .targets()
                    .iter()
                    .any(|done| done.holds(&target.scenario, target.info.lane))
            });

            outcome.inventory.extend(worker.inventory()?);
            let started = Instant::now();
            let time = arguments.time().map(|time| time.mul_f64(share));
            Hunt::new(&worker, arguments).run(root, &targets, time, &mut outcome)?;
            elapsed += started.elapsed();
        }
    }

    let outcome = outcome.finish(elapsed)?;
    if let Some(shard) = arguments.shard {
        merge::write_manifest(root, name, shard, &outcome)?;
    }
    Ok(outcome)
}

/// Returns the selected scenarios and lanes, in the worker's order.
pub fn targets(
    scenarios: &[ScenarioInfo],
    name: Option<&str>,
    lane: Option<Lane>,
) -> Result<Vec<Target>, XtaskError> {
    if let Some(name) = name {
        known(scenarios, name)?;
    }
    let mut targets = Vec::new();
    for scenario in scenarios
        .iter()
        .filter(|s| name.is_none_or(|n| n == s.name))
    {
        for info in scenario
            .lanes
            .iter()
            .filter(|i| lane.is_none_or(|l| l == i.lane))
        {
            targets.push(Target {
                scenario: scenario.name.clone(),
                description: scenario.description.clone(),
                finds: scenario.finds.clone(),
                info: info.clone(),
            });
        }
    }
    if targets.is_empty() {
        let lane = lane
            .map(|l| format!(" in the {l} lane"))
            .unwrap_or_default();
        let what = name.unwrap_or("the scenario set");
        return Err(XtaskError::Usage(format!("{what} does not run{lane}")));
    }
    Ok(targets)
}

pub(crate) fn known(scenarios: &[ScenarioInfo], name: &str) -> Result<(), XtaskError> {
    if scenarios.iter().any(|s| s.name == name) {
        return Ok(());
    }
    let lines: Vec<String> = scenarios
        .iter()
        .map(|s| format!("  {:<14} {}", s.name, s.description))
        .collect();
    let problem = format!(
        "scenario `{name}` not found; available scenarios:\n{}",
        lines.join("\n")
    );
    Err(XtaskError::Usage(problem))
}

/// Returns the name of a run's directory. The same arguments give the same name, so a rerun replaces the earlier
/// output.
fn run_name(arguments: &Arguments) -> String {
    let mut parts = vec![arguments.scenario.clone().unwrap_or_else(|| "all".into())];
    parts.extend(arguments.lane.map(|lane| lane.to_string()));
    match (&arguments.replay, arguments.seed, arguments.seeds) {
        (Some(plan), ..) => {
            let stem = plan.file_stem().unwrap_or_default().to_string_lossy();
            parts.push(format!("replay-{stem}"));
        }
        (None, Some(seed), _) => parts.push(format!("seed-{seed}")),
        (None, None, Some(seeds)) => parts.push(format!("{seeds}-seeds-from-{}", arguments.from)),
        (None, None, None) if arguments.minutes.is_some() => {
            let minutes = (arguments.minutes.unwrap_or_default() * 1e3).round() / 1e3;
            parts.push(format!("{minutes}-minutes-from-{}", arguments.from));
        }
        (None, None, None) if arguments.from > 0 => parts.push(format!("from-{}", arguments.from)),
        (None, None, None) if arguments.gate => parts.push("gate".into()),
        (None, None, None) => {}
    }
    parts.extend(arguments.mutant.clone());
    parts.join("-")
}

/// Returns the command that replays a plan.
fn replay(scenario: &str, lane: Option<Lane>, plan: &Path, mutant: Option<&str>) -> String {
    let lane = lane
        .map(|lane| format!(" --lane {lane}"))
        .unwrap_or_default();
    let mutant = mutant.map(|m| format!(" --mutant {m}")).unwrap_or_default();
    format!(
        "cargo xtask simulate {scenario}{lane} --replay {}{mutant}",
        plan.display()
    )
}

/// Returns the command that reproduces one seed.
pub(crate) fn reproduce(scenario: &str, lane: Lane, seed: u64, mutant: Option<&str>) -> String {
    let mutant = mutant.map(|m| format!(" --mutant {m}")).unwrap_or_default();
    format!("cargo xtask simulate {scenario} --lane {lane} --seed {seed}{mutant}")
}
