//! `cargo xtask mutate`: measures how many mechanical mutants of the engine the simulator detects.
//!
//! Planted bugs are written together with the checks that find them. Mutants are not, so the survivors show which inputs and
//! checks a scenario lacks.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a tool on a developer's machine: it starts processes and writes files"
)]

mod compile;
mod find;
mod lanes;
mod mutant;
mod process;
mod report;
mod rewrite;
// Only its text is used. Declaring it lets rustfmt and clippy check it.
#[cfg(test)]
mod switch;
mod tree;
mod trial;

use clap::Parser;
use compile::Builder;
use holdfast_record::Lane;
use mutant::Mutant;
use process::Runner;
use report::{Report, Totals, Trial};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use tree::Tree;
use xtask::{Output, Verdict, XtaskError, cargo, pool};

/// The ids of mutants that a review has found to change no behaviour, each with the reason.
const EQUIVALENT: &str = "scenarios/equivalent.json";

/// Run scenarios on a sample of mechanical mutants of the code that they test, and list the survivors
///
/// A mutant negates a comparison or moves its boundary, swaps `&&` and `||`, drops a statement or ignores an error.
/// scenarios/sources.json lists the code that each lane tests. All mutants are compiled into one build of a copy of the
/// workspace, behind a run-time switch. The working tree is not modified.
///
/// Seeds 0, 1, 2, ... first run without a mutant, and must pass. Each mutant then runs on those that reach it, in every
/// chosen lane that tests its file. A violated property, a crash or a hang kills it. Exits with code 1 if a mutant survives
/// or is never reached. A mutant that changes no trace is listed separately, because it may be equivalent to the original.
/// Those in scenarios/equivalent.json are known to be, and do not count unless they are killed.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "cargo xtask mutate", bin_name = "cargo xtask mutate")]
pub struct Arguments {
    /// The scenarios to run
    #[arg(value_name = "SCENARIO", required = true)]
    scenarios: Vec<String>,
    /// Run only this lane: `fast` or `full`
    #[arg(long, value_name = "LANE")]
    lane: Option<Lane>,
    /// Number of mutants to sample
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..))]
    mutants: u32,
    /// Seed of the sample
    #[arg(long, value_name = "SEED", default_value_t = 0)]
    sample: u64,
    /// CPU time of the seeds for one mutant, shared among the lanes that reach it
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    cpu_seconds: u64,
    /// Mutate only files whose path starts with this prefix (repeatable)
    #[arg(long, value_name = "PATH_PREFIX")]
    only: Vec<String>,
    /// Run only these mutants (comma-separated). The sample is still compiled, so that its build can be reused
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    id: Vec<String>,
    /// Build the sample and list it, without running any seed
    #[arg(long)]
    list: bool,
    /// Number of parallel workers [default: one per CPU]
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Print one JSON document instead of a list
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    xtask::exit_code(xtask::workspace_root().and_then(|root| run(&root, &arguments)))
}

fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let lanes = lanes::select(root, &arguments.scenarios, arguments.lane)?;
    let path = root.join(EQUIVALENT);
    let equivalent = xtask::parse_json(&path, &xtask::read_text(&path)?)?;
    let tree = Tree::read(root)?;
    let population = tree.mutants(&lanes, &arguments.only);
    let mut mutants = choose(&population, arguments)?;

    let builder = Builder::lock(root, output)?;
    let programs = builder.build(&tree, &lanes, &mut mutants)?;
    if arguments.id.is_empty() {
        mutants.truncate(arguments.mutants as usize);
    } else if let Some(id) = missing_id(&mutants, arguments) {
        return Err(XtaskError::Usage(format!("mutant `{id}` does not compile")));
    } else {
        mutants.retain(|mutant| arguments.id.contains(&mutant.id));
    }
    mutants.sort_by_key(|mutant| (&mutant.file, mutant.line));
    if arguments.list {
        list(&mutants, output);
        return Ok(Verdict::of(true));
    }

    let runners = lanes.iter().zip(&programs);
    let runners = Vec::from_iter(runners.map(|(tested, program)| Runner { tested, program }));
    let trials = run_trials(&mutants, &runners, &equivalent, arguments)?;
    let report = Report {
        population: population.len(),
        sample: arguments.sample,
        cpu_seconds: arguments.cpu_seconds,
        totals: Totals::of(&trials),
        mutants: trials,
    };
    match output {
        Output::Text => print!("\n{report}"),
        Output::Json => println!("{}", xtask::json(&report)),
    }
    Ok(Verdict::of(
        report.totals.survived + report.totals.never_reached == 0,
    ))
}

fn list(mutants: &[&Mutant], output: Output) {
    match output {
        Output::Text => mutants.iter().for_each(|mutant| println!("{mutant}")),
        Output::Json => println!("{}", xtask::json(&mutants)),
    }
}

/// Returns the mutants to compile: the sample, some more to replace those that do not compile, and those named by `--id`.
fn choose<'a>(
    population: &'a [Mutant],
    arguments: &Arguments,
) -> Result<Vec<&'a Mutant>, XtaskError> {
    if population.is_empty() {
        return Err(XtaskError::Usage(
            "no mutants found: `--only` must match code that scenarios/sources.json lists for these scenarios".into(),
        ));
    }

    let count = arguments.mutants as usize;
    let mut chosen = mutant::sample(population, arguments.sample, count + count / 10 + 2);
    for named in population {
        if arguments.id.contains(&named.id) && !chosen.iter().any(|other| other.id == named.id) {
            chosen.push(named);
        }
    }
    match missing_id(&chosen, arguments) {
        Some(id) => Err(XtaskError::Usage(format!(
            "mutant `{id}` not found: its code has changed, or these scenarios do not test it"
        ))),
        None => Ok(chosen),
    }
}

fn missing_id<'a>(mutants: &[&Mutant], arguments: &'a Arguments) -> Option<&'a String> {
    (arguments.id.iter()).find(|id| !mutants.iter().any(|mutant| mutant.id == **id))
}

fn run_trials<'a>(
    mutants: &[&'a Mutant],
    runners: &[Runner<'_>],
    equivalent: &BTreeMap<String, String>,
    arguments: &Arguments,
) -> Result<Vec<Trial<'a>>, XtaskError> {
    let output = Output::of(arguments.json);
    let parallel = arguments.jobs.unwrap_or_else(cargo::processors);
    let budget = Duration::from_secs(arguments.cpu_seconds);

    output.note("running the seeds without a mutant");
    let baselines = pool::map(&Vec::from_iter(runners), parallel, |runner| {
        let is_used = (mutants.iter()).any(|mutant| runner.tested.covers(&mutant.file));
        trial::baseline(runner, if is_used { budget } else { Duration::ZERO })
    })?;
    let batches = Vec::from_iter(baselines.into_iter().flatten());

    pool::map(mutants, parallel, |mutant| {
        let outcome = trial::run(mutant, &batches, budget)?;
        let outcome = outcome.unless_equivalent(equivalent.get(&mutant.id));
        let trial = Trial { mutant, outcome };
        output.note(&trial.to_string());
        Ok(trial)
    })
}
