//! `cargo xtask simulate`: runs many seeds, or a single seed with an HTML report.
//!
//! [`hunt`] runs seed ranges on all CPUs and reruns a sample in other processes; [`one`] runs one seed or plan;
//! [`shrink`] shrinks a failed run; [`outcome`] holds the results, and [`brief`] summarizes them. Everything specific
//! to the engine and its faults is in the worker.

mod brief;
mod coverage;
pub(crate) mod file;
mod finish;
mod hunt;
mod junit;
pub mod merge;
mod one;
mod outcome;
mod report;
mod search;
mod shard;
mod shrink;
mod stages;

pub use brief::Brief;
pub use hunt::{Hunt, sample};
pub use outcome::{
    Determinism, Divergence, FailedSeed, Outcome, Page, RunDirectory, ShrunkRun, Unreached,
};
pub use search::Search;
pub use shard::Shard;

use crate::build::{self, Build, CORE, Level};
use crate::changes::Changes;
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
/// Without arguments, builds and runs the core: Raft, Kademlia, CRDT documents and the ledger, each in the fast lane and
/// as whole nodes. A named scenario compiles only what it needs. HTML reports, records, Parquet and JUnit XML are written to reports/runs.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The scenario to run, or a scenario file (FILE.toml) [default: the core; all with --gate, --minutes, --seeds,
    /// --shard, --seed or --mutant]
    pub scenario: Option<String>,
    /// Run all scenarios. This compiles every service
    #[arg(long, conflicts_with_all = ["scenario", "replay", "report"])]
    pub all: bool,
    /// Run only the core scenarios, also with --gate, --minutes, --seeds or --shard
    #[arg(long, conflicts_with_all = ["scenario", "all", "seed", "replay", "mutant", "report"])]
    pub core: bool,
    /// Run the fixed seeds of scenarios/gate.json, as CI does. The verdict depends only on the code's behaviour
    #[arg(long, conflicts_with_all = ["seeds", "minutes", "from", "seed", "replay", "report"])]
    pub gate: bool,
    /// With --gate, run the core and only those other scenarios that the changes since this commit affect
    #[arg(long, value_name = "COMMIT", requires = "gate", conflicts_with_all = ["scenario", "core", "shard"])]
    pub since: Option<String>,
    /// With --gate, run a quarter of the seeds again, to check determinism. Other runs always do
    #[arg(long, requires = "gate")]
    pub rerun: bool,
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
    /// --seeds, stop at whichever limit comes first
    #[arg(long, visible_alias = "time", value_name = "M", value_parser = minutes)]
    pub minutes: Option<f64>,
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
    #[arg(long, conflicts_with_all = ["lane", "seeds", "minutes", "from", "replay", "mutant", "jobs"])]
    pub report: bool,
    /// Print all statistics as tables
    #[arg(long)]
    pub tables: bool,
    /// Print one JSON document instead of text
    #[arg(long)]
    pub json: bool,
}

/// The duration of a run without arguments. A new user waits for this plus the first build.
const CORE_DURATION: Duration = Duration::from_secs(20);
/// The duration of a run with only `--all`.
const ALL_DURATION: Duration = Duration::from_secs(90);
/// The number of seeds from which a run repays an optimised build.
const MANY_SEEDS: u64 = 100;

fn minutes(text: &str) -> Result<f64, String> {
    // A number without a unit is in minutes.
    let minutes = if text.ends_with(|c: char| c.is_ascii_alphabetic()) {
        Some(crate::chaos::time(text)?.as_secs_f64() / 60.0)
    } else {
        text.parse().ok()
    };
    let minutes = minutes.filter(|m| *m > 0.0 && *m <= 10_080.0);
    minutes.ok_or_else(|| "expected a number of minutes between 0 and 10080 (one week)".to_owned())
}

impl Arguments {
    /// Returns whether an option sets the number of seeds or the duration.
    fn has_extent(&self) -> bool {
        self.seeds.is_some() || self.minutes.is_some() || self.gate || self.shard.is_some()
    }

    /// Returns whether a run without a scenario is limited to the core.
    fn selects_core(&self) -> bool {
        let selects_all =
            self.all || self.has_extent() || self.seed.is_some() || self.mutant.is_some();
        self.core || !selects_all
    }

    /// Returns how to compile the workers. The gate is too short to repay a second build after the tests.
    fn level(&self) -> Level {
        let has_many_seeds = self.seeds.is_some_and(|seeds| seeds >= MANY_SEEDS);
        if self.minutes.is_some() || self.shard.is_some() || has_many_seeds {
            Level::Optimised
        } else {
            Level::Quick
        }
    }

    /// Returns the time limit for starting new seeds, or `None` if only the seed count limits the run.
    fn time(&self) -> Option<Duration> {
        let is_default_run = self.scenario.is_none() && self.lane.is_none() && !self.has_extent();
        match self.minutes {
            Some(minutes) => Some(Duration::from_secs_f64(minutes * 60.0)),
            None => is_default_run.then_some(if self.selects_core() {
                CORE_DURATION
            } else {
                ALL_DURATION
            }),
        }
    }
}

const EXAMPLES: &str = "Examples:
  cargo xtask simulate                                      a quick run of the core
  cargo xtask simulate --all                                a quick run of all scenarios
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

    let outcome = build_and_run(root, &arguments)?;
    outcome.write_parquet(root, output)?;
    match output {
        Output::Json => println!("{}", crate::json(&outcome)),
        Output::Text if arguments.tables => print!("{outcome}"),
        Output::Text => print!("{}", outcome.brief()),
    }
    Ok(Verdict::of(outcome.passed))
}

fn build_and_run(root: &Path, arguments: &Arguments) -> Result<Outcome, XtaskError> {
    let output = Output::of(arguments.json);
    let level = arguments.level();
    if arguments.mutant.is_some() || arguments.replay.is_some() {
        let scenario = match (&arguments.scenario, &arguments.replay) {
            (None, Some(plan)) => Some(one::scenario_of(plan)?),
            (scenario, _) => scenario.clone(),
        };
        if let (Some(name), Some(plan), None) = (&scenario, &arguments.replay, &arguments.mutant) {
            let build = stages::smallest_build(name, arguments.lane.or_else(|| one::lane_of(plan)));
            return run_with(&build.compile(root, level, output)?[0], root, arguments);
        }
        // Without a scenario, the bug is planted in all of them.
        let mutant = scenario.as_ref().and(arguments.mutant.as_deref());
        let worker = build::worker(root, scenario.as_deref(), mutant, level, output)?;
        return run_with(&worker, root, arguments);
    }

    let stages = stages::stages(arguments);
    if arguments.scenario.is_some() || arguments.seed.is_some() {
        let (build, _) = stages.last().expect("a run has a stage");
        return run_with(&build.compile(root, level, output)?[0], root, arguments);
    }
    // The core runs in its small workers and again in the full one, which shows that a trace depends on no build.
    let full =
        (arguments.rerun && !arguments.core).then(|| Build::All.compile(root, level, output));
    let full = full.transpose()?.unwrap_or_default();
    let compiled = stages.iter().map(|(build, share)| match build {
        Build::All if !full.is_empty() => Ok((full.clone(), *share)),
        _ => Ok((build.compile(root, level, output)?, *share)),
    });
    run_stages(root, arguments, compiled, full.first())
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
    let directory = || RunDirectory::create(root, &run_name(arguments));
    match (&arguments.replay, arguments.seed) {
        (Some(plan), _) => one::replay(worker, &scenarios, arguments, plan, directory()?),
        (None, Some(seed)) => one::seed(worker, &targets, arguments, seed, directory()?),
        (None, None) => run_stages(root, arguments, [Ok((vec![worker.clone()], 1.0))], None),
    }
}

/// Runs seed ranges on one worker after another, each with its share of the time. A worker runs the lanes that no earlier
/// one had. `stages` may compile lazily, so that the first results appear before the next build starts.
fn run_stages(
    root: &Path,
    arguments: &Arguments,
    stages: impl IntoIterator<Item = Result<(Vec<Worker>, f64), XtaskError>>,
    rerunner: Option<&Worker>,
) -> Result<Outcome, XtaskError> {
    let name = run_name(arguments);
    let suffix = arguments
        .shard
        .map(|Shard { index, count }| format!("-shard-{index}-of-{count}"));
    let directory = RunDirectory::create(root, &format!("{name}{}", suffix.unwrap_or_default()))?;
    let mut outcome = Outcome::new(directory, arguments.mutant.clone());

    let left_out = unaffected(root, arguments)?;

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
                !left_out.contains(&target.scenario)
                    && !outcome
                        .targets()
                        .iter()
                        .any(|done| done.holds(&target.scenario, target.info.lane))
            });

            outcome.inventory.extend(worker.inventory()?);
            outcome.inventory.branches = coverage::error_branches(root)?;
            let started = Instant::now();
            let time = arguments.time().map(|time| time.mul_f64(share));
            Hunt::new(&worker, arguments).rerun_in(rerunner).run(
                root,
                &targets,
                time,
                &mut outcome,
            )?;
            elapsed += started.elapsed();
        }
    }

    let outcome = outcome.finish(elapsed)?;
    if let Some(shard) = arguments.shard {
        merge::write_manifest(root, name, shard, &outcome)?;
    }
    Ok(outcome)
}

/// Returns the scenarios that `--since` leaves out, and prints them.
fn unaffected(root: &Path, arguments: &Arguments) -> Result<Vec<String>, XtaskError> {
    let Some(commit) = &arguments.since else {
        return Ok(Vec::new());
    };
    let changes = Changes::since(root, commit)?;
    let mut names = changes.scenarios();
    names.retain(|name| !CORE.contains(name) && !changes.affects_scenario(name));
    if !names.is_empty() {
        Output::of(arguments.json).note(&format!(
            "leaving out the seeds of scenarios without a change since {commit}: {}",
            names.join(", ")
        ));
    }
    Ok(names.into_iter().map(str::to_owned).collect())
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
        let description = name.unwrap_or("the scenario set");
        return Err(XtaskError::Usage(format!(
            "{description} does not run{lane}"
        )));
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
