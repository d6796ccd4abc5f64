//! `cargo xtask simulate`: seeds by the thousand, or one with its page.
//!
//! [`hunt`] runs ranges of seeds on all processors and runs a sample of them again in other processes; [`one`] runs
//! one seed or one plan; [`smaller`] makes a run smaller that failed; [`outcome`] is what either came to, and [`brief`] what a person reads of it first. Everything about engines
//! and faults is behind the worker.

mod brief;
mod hunt;
mod one;
mod outcome;
mod report;
mod search;
mod smaller;

pub use brief::Brief;
pub use hunt::{Hunt, sample};
pub use outcome::{Broken, Determinism, Divergence, Folder, Outcome, Page, Unreached};
pub use search::Search;
pub use smaller::Smaller;

use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError, cargo};
use holdfast_record::Lane;
use holdfast_record::worker::{LaneInfo, ScenarioInfo};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Run scenarios in the deterministic simulator, many seeds or one
///
/// Without arguments: every scenario in both lanes, for a minute and a half in all. Pages, records and a Parquet file go to
/// reports/runs.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// The scenario; all of them when left out
    pub scenario: Option<String>,
    /// Where to run: `fast` (the protocol on an event heap) or `full` (the whole engine); both when left out
    #[arg(long, value_name = "LANE")]
    pub lane: Option<Lane>,
    /// How many seeds to run in each lane [default: what the scenario asks for]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Run for so many minutes, or a time such as 90s or 2h, shared equally among scenarios and lanes; with --seeds, stop at whatever comes first.
    /// In the fast lane of raft-kv, up to half of the runs then vary the plans that reached rare states
    #[arg(long, visible_alias = "time", value_name = "M", value_parser = minutes)]
    pub minutes: Option<f64>,
    /// Run seeds only. Which plans are varied depends on timing, so two runs that vary try different ones
    #[arg(long)]
    pub no_vary: bool,
    /// The first seed
    #[arg(long, value_name = "S", default_value_t = 0)]
    pub from: u64,
    /// Run this seed only, and write its page
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "from", "replay"])]
    pub seed: Option<u64>,
    /// Run a saved fault plan as it is written, and write its page
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "from"])]
    pub replay: Option<PathBuf>,
    /// Plant a bug of the zoo (see `cargo xtask bugs`)
    #[arg(long, value_name = "NAME")]
    pub mutant: Option<String>,
    /// How many workers to run at a time [default: one a processor]
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Compare flooding, dynamic querying, query routing and Kademlia, and write a page with pictures.
    /// Only for the scenario gnutella; takes --seed, which is 1 when left out
    #[arg(long, conflicts_with_all = ["lane", "seeds", "minutes", "no_vary", "from", "replay", "mutant", "jobs"])]
    pub report: bool,
    /// Print all numbers as tables, too
    #[arg(long)]
    pub tables: bool,
    /// Print one JSON document instead of text
    #[arg(long)]
    pub json: bool,
}

/// How long a run is when nothing is said: with the first build before it, it is what somebody new will wait for.
const FIRST_LOOK: Duration = Duration::from_secs(90);

fn minutes(text: &str) -> Result<f64, String> {
    // A number alone is one of minutes.
    let minutes = match text.ends_with(|c: char| c.is_ascii_alphabetic()) {
        true => Some(crate::chaos::time(text)?.as_secs_f64() / 60.0),
        false => text.parse().ok(),
    };
    let minutes = minutes.filter(|m| *m > 0.0 && *m <= 10_080.0);
    minutes.ok_or_else(|| "not a number of minutes between 0 and 10080, a week".to_owned())
}

impl Arguments {
    /// False for a first look, and for a scenario that does without heavy crates.
    fn needs_heavy(&self) -> bool {
        match &self.scenario {
            Some(name) => cargo::HEAVY.iter().any(|(heavy, _)| heavy == name),
            None => {
                self.minutes.is_some()
                    || self.seeds.is_some()
                    || self.replay.is_some()
                    || self.mutant.is_some()
            }
        }
    }

    /// How long new seeds may begin; `None` when their number decides.
    fn time(&self) -> Option<Duration> {
        let nothing_said = self.scenario.is_none() && self.lane.is_none() && self.seeds.is_none();
        match self.minutes {
            Some(minutes) => Some(Duration::from_secs_f64(minutes * 60.0)),
            None => nothing_said.then_some(FIRST_LOOK),
        }
    }
}

const EXAMPLES: &str = "\
Examples:
  cargo xtask simulate                                      everything, for a first look
  cargo xtask simulate --minutes 30 --from 1000000          everything, for longer, with other seeds
  cargo xtask simulate raft-kv --lane fast --seeds 10000    hunt longer
  cargo xtask simulate raft-kv --lane fast --seed 42        one seed, and its page
  cargo xtask simulate --replay scenarios/regressions/x.json
  cargo xtask simulate gnutella --report                    ways to search 10,000 nodes, with pictures

Fails (exit code 1) when a property breaks, when a seed that runs twice leaves two traces, or when a mark is not reached
in twenty times as many seeds as it usually takes. One that a short run misses is told with --tables.";

/// A scenario in a lane.
#[derive(Clone, Debug)]
pub struct Place {
    /// The scenario's name.
    pub scenario: String,
    /// What runs in it, in one line.
    pub description: String,
    /// Kinds of bug that it finds.
    pub finds: Vec<String>,
    /// The lane and what it asks for.
    pub info: LaneInfo,
}

/// Builds the worker and runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    if arguments.report {
        return report::run(root, arguments);
    }
    let output = Output::of(arguments.json);
    let worker = Worker::new(if arguments.needs_heavy() || cargo::has_heavy() {
        cargo::build_one(root, "seeds", output)?
    } else {
        for (scenario, library) in cargo::HEAVY.iter().filter(|_| arguments.scenario.is_none()) {
            output.note(&format!("leaving out `{scenario}` until {library} is compiled: `cargo xtask simulate {scenario}` does that"));
        }
        cargo::build_light(root, "seeds", output)?
    });
    let outcome = run_with(&worker, root, arguments)?;
    match output {
        Output::Json => println!("{}", crate::json(&outcome)),
        Output::Text if arguments.tables => print!("{outcome}"),
        Output::Text => print!("{}", outcome.brief()),
    }
    Ok(Verdict::of(outcome.passed))
}

/// Runs the command with a worker that is there, and writes everything but what goes to standard output.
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
            "warning: {name} is a bug for {}, and may have no effect in {scenario}",
            bug.scenario
        );
    }
    let folder = outcome::Folder::create(root, &run_name(arguments))?;
    if let Some(plan) = &arguments.replay {
        return one::replay(worker, &scenarios, arguments, plan, folder);
    }
    let places = places(&scenarios, arguments.scenario.as_deref(), arguments.lane)?;
    match arguments.seed {
        Some(seed) => one::seed(worker, &places, arguments, seed, folder),
        None => Hunt::new(worker, arguments).run(&places, folder),
    }
}

/// Where to run, in the worker's order.
pub fn places(
    scenarios: &[ScenarioInfo],
    name: Option<&str>,
    lane: Option<Lane>,
) -> Result<Vec<Place>, XtaskError> {
    if let Some(name) = name {
        known(scenarios, name)?;
    }
    let mut places = Vec::new();
    for scenario in scenarios
        .iter()
        .filter(|s| name.is_none_or(|n| n == s.name))
    {
        for info in scenario
            .lanes
            .iter()
            .filter(|i| lane.is_none_or(|l| l == i.lane))
        {
            places.push(Place {
                scenario: scenario.name.clone(),
                description: scenario.description.clone(),
                finds: scenario.finds.clone(),
                info: info.clone(),
            });
        }
    }
    if places.is_empty() {
        let lane = lane
            .map(|l| format!(" in the {l} lane"))
            .unwrap_or_default();
        let what = name.unwrap_or("none of the scenarios");
        return Err(XtaskError::Usage(format!("{what} does not run{lane}")));
    }
    Ok(places)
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
        "there is no scenario `{name}`; there are\n{}",
        lines.join("\n")
    );
    Err(XtaskError::Usage(problem))
}

/// The name of a run's folder: the same for the same arguments, so that a run replaces what it left the last time.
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
        (None, None, None) => {}
    }
    parts.extend(arguments.mutant.clone());
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    parts.join("-").replace(|c| !plain(c), "-")
}

/// The command that runs a plan again.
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

/// The command that runs one seed again.
pub(crate) fn reproduce(scenario: &str, lane: Lane, seed: u64, mutant: Option<&str>) -> String {
    let mutant = mutant.map(|m| format!(" --mutant {m}")).unwrap_or_default();
    format!("cargo xtask simulate {scenario} --lane {lane} --seed {seed}{mutant}")
}
