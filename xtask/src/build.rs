//! Builds the smallest programs that can run a selection of scenarios.

use crate::worker::Worker;
use crate::{Output, XtaskError, cargo};
use cargo_metadata::Package;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The scenarios of a run without arguments, those with the fewest dependencies first. The fast lane of each also has a
/// worker of its own, which needs no node.
pub const CORE: [&str; 4] = ["documents", "kademlia", "raft-kv", "ledger"];
/// The package with all scenarios, and its worker.
const ALL: (&str, &str) = ("holdfast-scenarios", "seeds");
/// The profile overrides of [`Level::Optimised`].
const OPTIMISED: &str = "xtask/optimised.toml";

/// How much our crates are optimised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Only the simulator, the protocols, storage and state machines, as for the tests.
    Quick,
    /// Slower to compile, for long runs.
    Optimised,
}

/// The workers that one invocation of Cargo builds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Build {
    /// One for the fast lane of each of these core scenarios, without planted bugs.
    FastLanes(Vec<String>),
    /// One for each of these scenarios, with both lanes and the planted bugs.
    Scenarios(Vec<String>),
    /// One for all scenarios.
    All,
}

/// A binary and its package.
pub struct Program {
    package: String,
    /// The name of the binary.
    pub binary: String,
    /// Whether it links `holdfast-node`, and so services that it does not name.
    has_node: bool,
}

impl Build {
    /// Returns the build of the core scenarios.
    pub fn core() -> Build {
        Build::Scenarios(CORE.map(String::from).into())
    }

    /// Returns the build of one scenario.
    pub fn of(scenario: &str) -> Build {
        Build::Scenarios(vec![scenario.to_owned()])
    }

    /// Returns the workers, one for each name.
    pub fn programs(&self, root: &Path) -> Result<Vec<Program>, XtaskError> {
        let members = cargo::members(root)?;
        let with_binary = |binary: String| {
            let has_binary = |package: &&Package| {
                let mut targets = package.targets.iter();
                targets.any(|target| target.name == binary)
            };
            let package = members.iter().find(has_binary);
            let package = package.ok_or_else(|| XtaskError::Build(binary.clone()))?;
            Ok(Program::new(package, binary))
        };
        match self {
            Build::FastLanes(names) => names
                .iter()
                .map(|name| with_binary(format!("seeds-{name}-fast")))
                .collect(),
            Build::Scenarios(names) => names
                .iter()
                .map(|name| with_binary(worker_of(&members, name)?))
                .collect(),
            Build::All => Ok(vec![with_binary(ALL.1.to_owned())?]),
        }
    }

    /// Builds the workers. A build beyond that of the first run is announced.
    pub fn compile(
        &self,
        root: &Path,
        level: Level,
        output: Output,
    ) -> Result<Vec<Worker>, XtaskError> {
        let programs = self.programs(root)?;
        if let Some(description) = self.extra_work(&programs, level) {
            output.note(&format!(
                "building {description}; the first time, this takes minutes"
            ));
        }
        let paths = compile(root, &programs, level, output)?;
        Ok(paths.into_iter().map(Worker::new).collect())
    }

    /// Describes what this build compiles beyond the first run.
    fn extra_work(&self, programs: &[Program], level: Level) -> Option<String> {
        let names = match self {
            Build::FastLanes(_) => return None,
            Build::Scenarios(names) => names.as_slice(),
            Build::All => &[],
        };
        let is_core = |name: &String| CORE.contains(&name.as_str());
        let description = if programs.iter().any(Program::has_everything) {
            "all services, with polars and tantivy".to_owned()
        } else if level == Level::Quick && names.iter().all(is_core) {
            return None;
        } else {
            format!("the services of {}", names.join(", "))
        };
        Some(match level {
            Level::Quick => description,
            Level::Optimised => format!("{description}, optimised for a long run"),
        })
    }
}

impl Program {
    fn new(package: &Package, binary: String) -> Program {
        let mut dependencies = package.dependencies.iter();
        Program {
            package: package.name.to_string(),
            binary,
            has_node: dependencies.any(|dependency| dependency.name == "holdfast-node"),
        }
    }

    fn has_everything(&self) -> bool {
        self.package == ALL.0
    }
}

/// Lists the scenarios that a package declares.
pub(crate) fn scenarios(package: &Package) -> impl Iterator<Item = &str> {
    let names = package.metadata["scenarios"].as_array();
    names.into_iter().flatten().filter_map(|name| name.as_str())
}

/// Returns the name of a scenario's worker. A crate's worker is named after its first scenario.
fn worker_of(members: &[Package], scenario: &str) -> Result<String, XtaskError> {
    let mut packages = members.iter();
    let Some(package) = packages.find(|package| scenarios(package).any(|name| name == scenario))
    else {
        let mut names = Vec::from_iter(members.iter().flat_map(scenarios));
        names.sort_unstable();
        return Err(XtaskError::Usage(format!(
            "scenario `{scenario}` not found; available scenarios: {}",
            names.join(", ")
        )));
    };
    if *package.name == *ALL.0 {
        return Ok(ALL.1.to_owned());
    }
    let first = scenarios(package).next().unwrap_or(scenario);
    Ok(format!("seeds-{first}"))
}

/// Adds the options that make `cargo build` produce `programs`.
pub fn select(cargo: &mut Command, root: &Path, programs: &[Program], level: Level) {
    cargo.args(["--package", cargo::FEATURES]);
    for program in programs {
        cargo.args(["--package", &program.package, "--bin", &program.binary]);
    }

    // Once the tests have compiled the whole node, a smaller one would only be a second build.
    let reuses_node = level == Level::Quick
        && programs.iter().any(|program| program.has_node)
        && has_whole_node(root);
    if !reuses_node && !programs.iter().any(Program::has_everything) {
        cargo.arg("--no-default-features");
    }
    if level == Level::Optimised {
        cargo.arg("--config").arg(root.join(OPTIMISED));
    }
}

fn compile(
    root: &Path,
    programs: &[Program],
    level: Level,
    output: Output,
) -> Result<Vec<PathBuf>, XtaskError> {
    let mut command = cargo::command(root);
    select(command.arg("build"), root, programs, level);
    let binaries = Vec::from_iter(programs.iter().map(|program| program.binary.as_str()));
    let built = cargo::built(&mut command, &binaries, output)?;
    Ok(binaries.iter().map(|name| built[*name].clone()).collect())
}

/// Builds the smallest worker that has `scenario` and the planted bug `mutant`, if they are given.
pub(crate) fn worker(
    root: &Path,
    scenario: Option<&str>,
    mutant: Option<&str>,
    level: Level,
    output: Output,
) -> Result<Worker, XtaskError> {
    let candidates = match (scenario, mutant) {
        (Some(name), _) => Build::of(name).compile(root, level, output)?,
        // Only a worker knows its bugs. Those of the core are usually built already.
        (None, Some(_)) => Build::core().compile(root, level, output)?,
        (None, None) => Vec::new(),
    };
    for worker in candidates {
        let Some(name) = mutant else {
            return Ok(worker);
        };
        let bugs = worker.mutants()?;
        if bugs.iter().any(|bug| bug.name == name || bug.id == name) {
            return Ok(worker);
        }
    }
    Ok(Build::All.compile(root, level, output)?.remove(0))
}

/// Returns whether the node has been compiled with all of its services. Only that build has the commands of search.
pub(crate) fn has_whole_node(root: &Path) -> bool {
    let entries = |directory: PathBuf| std::fs::read_dir(directory).into_iter().flatten().flatten();
    // Cargo gives each configuration of a package a directory. One that was only checked has no rlib.
    entries(cargo::target_directory(root).join("debug/build/holdfast-search-cli"))
        .flat_map(|unit| entries(unit.path().join("out")))
        .any(|file| file.path().extension() == Some("rlib".as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> &'static Path {
        Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
    }

    /// Asserts that the small build of `package` compiles none of the `absent` crates.
    #[track_caller]
    fn assert_lacks(package: &str, absent: &[&str]) {
        let mut options = vec!["--edges=normal,build", "--no-default-features"];
        options.extend(["--package", cargo::FEATURES, "--package", package]);
        options.extend(absent.iter().flat_map(|name| ["--invert", name]));
        let dependents = cargo::tree(root(), &options).unwrap();
        let mut names = dependents.iter().map(|(name, _)| name.split(' ').next());
        assert!(!names.any(|name| name == Some(package)), "{package}");
    }

    #[test]
    fn every_scenario_has_a_worker() {
        let members = cargo::members(root()).unwrap();
        let names = members.iter().flat_map(scenarios).map(str::to_owned);
        let build = Build::Scenarios(names.collect());
        assert!(build.programs(root()).unwrap().len() > CORE.len());
        assert_eq!(worker_of(&members, "business").unwrap(), "seeds-invoices");
        assert_eq!(worker_of(&members, "together").unwrap(), "seeds");

        let error = worker_of(&members, "raft").unwrap_err().to_string();
        assert!(error.contains("not found") && error.contains("raft-kv"));
    }

    #[test]
    fn the_first_run_compiles_only_the_core() {
        assert_lacks("xtask", &["parquet", "polars"]);
        let fast_lanes = Build::FastLanes(CORE.map(String::from).into());
        for program in fast_lanes.programs(root()).unwrap() {
            assert_lacks(
                &program.package,
                &["holdfast-api", "hyper", "rustls", "rusqlite"],
            );
        }
        for program in Build::core().programs(root()).unwrap() {
            let absent = ["holdfast-invoices", "holdfast-links", "age"];
            assert_lacks(&program.package, &absent);
        }
    }

    #[test]
    fn long_runs_optimise_every_state_machine_and_scenario() {
        let read = |file| crate::read_text(&root().join(file)).unwrap();
        let manifest = read("Cargo.toml");
        let optimised = read(OPTIMISED);
        for line in manifest.lines() {
            if let Some(name) = line.strip_suffix(".opt-level = 0")
                && (name.ends_with("-state") || name.ends_with("-scenario"))
            {
                assert!(optimised.contains(&format!("\n{name}.")), "{name}");
            }
        }
    }

    #[test]
    fn simulator_crate_has_no_heavy_dependencies() {
        let heavy = ["polars", "polars-arrow", "tantivy", "krilla", "rten"];
        assert_lacks("holdfast-simulator", &heavy);
    }
}
