//! `cargo xtask bugs`: measures how well the simulator finds known bugs.
//!
//! Each planted bug is documented in another system and reproduced in ours behind a run-time switch. If the simulator
//! misses one within its seeds, it has a coverage gap and its tests prove less than they appear to.

mod hunter;
mod table;

use crate::build::{self, Level};
use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError, cargo, pool, simulate};
use holdfast_record::Lane;
use holdfast_record::worker::{MutantInfo, Shrunk};
use hunter::Hunter;
use serde::Serialize;
use std::path::Path;

/// Plant documented bugs from other systems one at a time, and report which seed finds each
///
/// For each bug, runs consecutive seeds in its scenario and lane until a property is violated. Then repeats the search
/// with black-box properties only: client responses, the entries that replicas applied, and progress. A seed that
/// crashes its worker also counts as finding the bug. Exits with code 1 if any bug is not found.
///
/// A seed reaches a bug if its trace differs from the trace without the bug. A bug that is never reached needs more
/// seeds, or different faults or requests. A bug that is reached but not found may need an additional check.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Arguments {
    /// Run only the bugs of this scenario
    pub scenario: Option<String>,
    /// Run only the bugs of this lane: `fast` or `full`
    #[arg(long, value_name = "LANE")]
    pub lane: Option<Lane>,
    /// Run only this bug, by name or number
    #[arg(long, value_name = "NAME")]
    pub mutant: Option<String>,
    /// Maximum number of seeds per bug
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Maximum CPU time of each search for a bug, instead of --seeds; the black-box search has its own
    #[arg(long, value_name = "N", conflicts_with = "seeds", value_parser = clap::value_parser!(u64).range(1..))]
    pub cpu_seconds: Option<u64>,
    /// The first seed
    #[arg(long, value_name = "S", default_value_t = 0)]
    pub from: u64,
    /// Skip the black-box search, which takes most of the time
    #[arg(long)]
    pub no_outside: bool,
    /// Shrink each failure and report its remaining size
    #[arg(long)]
    pub shrink: bool,
    /// Number of parallel workers [default: one per CPU]
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    pub json: bool,
}

/// The results for all bugs, as printed by `--json`.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The number of bugs found.
    pub found: usize,
    /// The number of bugs planted.
    pub planted: usize,
    /// One result per bug, in catalog order.
    pub hunts: Vec<Hunt>,
}

/// The result of searching for one bug.
#[derive(Clone, Debug, Serialize)]
pub struct Hunt {
    /// The bug.
    #[serde(flatten)]
    pub bug: MutantInfo,
    /// The number of seeds run, including the one that found the bug.
    pub seeds_tried: u64,
    /// The CPU time of those seeds.
    pub cpu_ms: u64,
    /// The first seed whose trace differs from the trace without the bug.
    pub reached: Option<u64>,
    /// The first seed that found the bug, if any.
    pub found: Option<Found>,
    /// The first seed that found the bug with black-box properties only.
    pub found_from_outside: Option<Found>,
    /// The command that reproduces the failure.
    pub reproduce: Option<String>,
    /// The shrunk run, if requested and if its plan passes without the bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smallest: Option<Shrunk>,
}

/// The first seed that found a bug.
#[derive(Clone, Debug, Serialize)]
pub struct Found {
    /// The seed.
    pub seed: u64,
    /// The violated property, or `no-panic` for a failed assertion.
    pub property: String,
    /// The failure message.
    pub message: String,
}

/// Builds the worker and runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let mutant = arguments.mutant.as_deref();
    // One bug is found sooner than an optimised build would finish.
    let level = mutant.map_or(Level::Optimised, |_| Level::Quick);
    let worker = build::worker(root, arguments.scenario.as_deref(), mutant, level, output)?;
    let report = run_with(&worker, arguments)?;
    match output {
        Output::Json => println!("{}", crate::json(&report)),
        Output::Text => print!("{report}"),
    }
    Ok(Verdict::of(report.found == report.planted))
}

/// Runs the command with an existing worker.
pub fn run_with(worker: &Worker, arguments: &Arguments) -> Result<Report, XtaskError> {
    let mut bugs = chosen(worker.mutants()?, arguments.mutant.as_deref())?;
    let targets = simulate::targets(
        &worker.scenarios()?,
        arguments.scenario.as_deref(),
        arguments.lane,
    )?;
    bugs.retain(|bug| {
        targets
            .iter()
            .any(|target| target.holds(&bug.scenario, bug.lane))
    });
    if bugs.is_empty() {
        return Err(XtaskError::Usage(
            "no matching planted bug in that scenario and lane".into(),
        ));
    }
    let output = Output::of(arguments.json);
    let count = bugs.len() as u64;
    let hunter = Hunter::new(worker, arguments);
    let bar = output.bar(count, "bugs");
    let parallel = arguments.jobs.unwrap_or_else(cargo::processors);
    let mut hunts = pool::map(&bugs, parallel, |bug| {
        hunter.hunt(bug).inspect(|_| bar.inc(1))
    })?;
    bar.finish_and_clear();
    if arguments.shrink {
        // Sequential, because each shrink uses all CPUs.
        let bar = output.bar(count, "shrinking");
        for hunt in &mut hunts {
            hunt.smallest = hunter.smallest(hunt)?;
            bar.inc(1);
        }
        bar.finish_and_clear();
    }
    Ok(Report {
        found: hunts.iter().filter(|hunt| hunt.found.is_some()).count(),
        planted: hunts.len(),
        hunts,
    })
}

fn chosen(all: Vec<MutantInfo>, name: Option<&str>) -> Result<Vec<MutantInfo>, XtaskError> {
    let Some(name) = name else {
        return Ok(all);
    };
    let (selected, others): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|bug| bug.name == name || bug.id == name);
    if selected.is_empty() {
        let lines: Vec<String> = others
            .iter()
            .map(|bug| format!("  {:<4} {:<28} {}", bug.id, bug.name, bug.description))
            .collect();
        let problem = format!(
            "planted bug `{name}` not found; available bugs:\n{}",
            lines.join("\n")
        );
        return Err(XtaskError::Usage(problem));
    }
    Ok(selected)
}
