//! The command line of `holdfast-sim`.
#![allow(
    clippy::disallowed_methods,
    reason = "this runs before and after a simulation"
)]

mod catalog;
mod effects;
mod search;
mod summary;
mod sweep;

use crate::{FileError, Scenario, file::DEFAULT_SEEDS, run};
use clap::Parser;
use effects::Effects;
use holdfast_sim::{
    plan::{Plan, PlanError},
    runner::{RunError, child::Request},
};
use holdfast_text::{Charset, decode};
use search::Search;
use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
};

const MAX_FILE_BYTES: u64 = 4 << 20;
/// The highest seed that a TOML file can hold.
const MAX_SEED: u64 = i64::MAX as u64;

/// Run a scenario file in Holdfast's deterministic simulator
///
/// Exits with code 1 if a run fails or a part of the file has no effect, and with code 2 if the file or the options are invalid.
#[derive(Parser)]
#[command(
    name = "holdfast-sim",
    version,
    after_help = "To step through a run in the browser: holdfast-sim explore FILE --folder DIRECTORY"
)]
struct Arguments {
    /// The scenario file
    file: String,
    /// The number of seeds [default: the file's, or 10]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_SEED))]
    seeds: Option<u64>,
    /// The first seed
    #[arg(long, value_name = "S")]
    from: Option<u64>,
    /// Run only this seed, and write its HTML report
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Replay a plan that `explore` has saved, and write its HTML report
    #[arg(long, value_name = "PLAN", conflicts_with_all = ["seeds", "from", "seed"])]
    replay: Option<PathBuf>,
    /// The directory for reports and shrunk failures
    #[arg(long, value_name = "DIRECTORY", default_value = "reports/runs")]
    out: PathBuf,
    /// Validate the file without running it
    #[arg(long, conflicts_with_all = ["seeds", "from", "seed", "replay"])]
    check: bool,
    /// The command that printed commands start with
    #[arg(long, hide = true, default_value = "holdfast-sim")]
    program: String,
}

#[derive(Debug, thiserror::Error)]
enum CommandError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error("{path}: {1}", path = .0.display())]
    Io(PathBuf, io::Error),
    #[error("{0}")]
    Usage(String),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Passed,
    Failed,
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let words = Vec::from_iter(
        std::env::args_os()
            .skip(1)
            .map(|word| word.to_string_lossy().into_owned()),
    );
    let result = match &words[..] {
        [command, file, ..] if ["explore", "run"].contains(&command.as_str()) => {
            load(file).map(catalog::serve)
        }
        _ => simulate(&Arguments::parse())
            .map(|verdict| ExitCode::from(u8::from(verdict == Verdict::Failed))),
    };
    result.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(if matches!(error, CommandError::Run(_)) {
            1
        } else {
            2
        })
    })
}

fn load(path: &str) -> Result<Scenario, CommandError> {
    let read = || {
        if std::fs::metadata(path)?.len() > MAX_FILE_BYTES {
            return Err(io::Error::other("the file is larger than 4 MiB"));
        }
        let bytes = std::fs::read(path)?;
        let text = decode(&bytes, Charset::Utf8).map_err(io::Error::other)?;
        Ok(text.into_owned())
    };
    let text = read().map_err(|error| CommandError::Io(path.into(), error))?;
    Ok(Scenario::parse(path, &text)?)
}

fn write(path: &Path, contents: impl AsRef<[u8]>) -> Result<(), CommandError> {
    let directory = path.parent().unwrap_or(path);
    let written = std::fs::create_dir_all(directory).and_then(|()| std::fs::write(path, contents));
    written.map_err(|error| CommandError::Io(path.to_owned(), error))
}

fn simulate(arguments: &Arguments) -> Result<Verdict, CommandError> {
    let scenario = load(&arguments.file)?;
    if let Some(request) = Request::receive() {
        let measurement = run::run(Arc::new(scenario), &request.plan, request.detail);
        request.respond(&measurement);
    }

    let variants = scenario.variants()?;
    if arguments.check {
        println!("{}: valid", arguments.file);
        return Ok(Verdict::Passed);
    }
    let directory = arguments.out.join(&scenario.base.scenario);
    let search = Search {
        scenario: &scenario,
        directory: &directory,
        program: &arguments.program,
    };
    let seeds = seeds(arguments, &scenario)?;

    match (&arguments.replay, variants) {
        (Some(_), Some(_)) => Err(CommandError::Usage(
            "--replay runs one plan, but the file has a [sweep]".into(),
        )),
        (Some(path), None) => {
            let plan = Plan::load(path)?;
            let problem = catalog::check_plan(&scenario, &plan).err();
            problem.map_or(Ok(()), |message| {
                Err(CommandError::Usage(format!(
                    "{}: {message}",
                    path.display()
                )))
            })?;
            Ok(search.run_one(&plan)?.0)
        }
        (None, Some(variants)) => sweep::run(&search, variants, seeds),
        (None, None) => {
            let (verdict, runs) = if seeds.end - seeds.start == 1 {
                search.run_one(&scenario.plan(seeds.start))?
            } else {
                search.run_seeds(seeds)?
            };
            // A violation stops its run, so later faults cannot take effect.
            Ok(match verdict {
                Verdict::Passed => effects::verdict(&Effects::new(&scenario, &runs).ineffective()),
                Verdict::Failed => verdict,
            })
        }
    }
}

/// Returns the seeds that the options select, or else those of the file.
fn seeds(arguments: &Arguments, scenario: &Scenario) -> Result<Range<u64>, CommandError> {
    let file = &scenario.file;
    let has_range = arguments.seeds.is_some() || arguments.from.is_some();
    let (start, count) = match arguments.seed.or(file.seed.filter(|_| !has_range)) {
        Some(seed) => (seed, 1),
        None => (
            arguments.from.unwrap_or(0),
            arguments.seeds.or(file.seeds).unwrap_or(DEFAULT_SEEDS),
        ),
    };
    let end = start.checked_add(count).filter(|end| *end <= MAX_SEED);
    Ok(start
        ..end.ok_or(CommandError::Usage(format!(
            "seeds must be below {MAX_SEED}"
        )))?)
}
