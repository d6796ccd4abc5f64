//! `cargo xtask bugs`: the simulator measured by bugs that are known to be there.
//!
//! Each bug of the zoo is documented in some other system and planted in ours behind a run-time switch. A simulator that
//! does not find one of them within its seeds has a hole, and its tests prove less than they seem to.

mod hunter;
mod table;

use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError, cargo, crew, simulate};
use holdfast_record::Lane;
use holdfast_record::worker::{MutantInfo, Shrunk};
use hunter::Hunter;
use serde::Serialize;
use std::path::Path;

/// Plant documented bugs of other systems one at a time, and tell which seed finds each
///
/// Runs seeds 0, 1, 2, ... in the lane of its scenario for each bug until a property breaks, and again with only those properties
/// that are seen from outside: in what clients were told, in what replicas applied, in silence. A seed that kills its
/// worker has found the bug, too. Fails (exit code 1) if one is not found by any property.
///
/// A seed has reached a bug if its trace differs from the one without the bug. A bug that is never reached needs more seeds, or other faults or
/// requests; one that is reached and not found may need another check.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Arguments {
    /// Only the bugs of this scenario
    pub scenario: Option<String>,
    /// Only those of this lane: `fast` or `full`
    #[arg(long, value_name = "LANE")]
    pub lane: Option<Lane>,
    /// Only this one, by name or number
    #[arg(long, value_name = "NAME")]
    pub mutant: Option<String>,
    /// How many seeds to try for each
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: u64,
    /// Do not hunt again from outside, which takes most of the time
    #[arg(long)]
    pub no_outside: bool,
    /// Shrink each failure, and tell how much is left
    #[arg(long)]
    pub shrink: bool,
    /// How many workers to run at a time [default: one a processor]
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    pub json: bool,
}

/// What became of the hunts; `--json` prints it as it is.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// How many bugs were found.
    pub found: usize,
    /// How many were planted.
    pub planted: usize,
    /// One hunt a bug, in the zoo's order.
    pub hunts: Vec<Hunt>,
}

/// The hunt for one bug.
#[derive(Clone, Debug, Serialize)]
pub struct Hunt {
    /// The bug.
    #[serde(flatten)]
    pub bug: MutantInfo,
    /// How many seeds were run, the one that found it included.
    pub seeds_tried: u64,
    /// The first seed whose trace differs from the one without the bug.
    pub reached: Option<u64>,
    /// Where it was found, if it was.
    pub found: Option<Found>,
    /// Where it was found when only properties counted that are seen from outside.
    pub found_from_outside: Option<Found>,
    /// The command that runs the seed again.
    pub reproduce: Option<String>,
    /// The shrunk run, if it was asked for and its plan passes without the bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smallest: Option<Shrunk>,
}

/// The first seed that found a bug.
#[derive(Clone, Debug, Serialize)]
pub struct Found {
    /// The seed.
    pub seed: u64,
    /// What broke; `no-panic` if an assertion did.
    pub property: String,
    /// What was seen.
    pub message: String,
}

/// Builds the worker and runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let worker = Worker::new(cargo::build_one(root, "seeds", output)?);
    let report = run_with(&worker, arguments)?;
    match output {
        Output::Json => println!("{}", crate::json(&report)),
        Output::Text => print!("{report}"),
    }
    Ok(Verdict::of(report.found == report.planted))
}

/// Runs the command with a worker that is there.
pub fn run_with(worker: &Worker, arguments: &Arguments) -> Result<Report, XtaskError> {
    let mut bugs = chosen(worker.mutants()?, arguments.mutant.as_deref())?;
    let places = simulate::places(
        &worker.scenarios()?,
        arguments.scenario.as_deref(),
        arguments.lane,
    )?;
    bugs.retain(|bug| {
        places
            .iter()
            .any(|place| place.holds(&bug.scenario, bug.lane))
    });
    if bugs.is_empty() {
        return Err(XtaskError::Usage(
            "no such bug is planted in that scenario and lane".into(),
        ));
    }
    let (output, count) = (Output::of(arguments.json), bugs.len() as u64);
    let hunter = Hunter::new(worker, arguments);
    let bar = output.bar(count, "bugs");
    let parallel = arguments.jobs.unwrap_or_else(cargo::processors);
    let mut hunts = crew::map(&bugs, parallel, |bug| {
        hunter.hunt(bug).inspect(|_| bar.inc(1))
    })?;
    bar.finish_and_clear();
    if arguments.shrink {
        // One after the other, since each takes all processors.
        let bar = output.bar(count, "smallest stories");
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
    let (wanted, others): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|bug| bug.name == name || bug.id == name);
    if wanted.is_empty() {
        let lines: Vec<String> = others
            .iter()
            .map(|bug| format!("  {:<4} {:<28} {}", bug.id, bug.name, bug.description))
            .collect();
        let problem = format!(
            "there is no planted bug `{name}`; there are\n{}",
            lines.join("\n")
        );
        return Err(XtaskError::Usage(problem));
    }
    Ok(wanted)
}
