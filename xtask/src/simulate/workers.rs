//! Chooses and builds the smallest workers that a run needs.

use super::Arguments;
use crate::worker::Worker;
use crate::{Output, XtaskError, cargo};
use holdfast_record::Lane;
use std::path::Path;

/// The scenarios whose fast lane has a worker of its own, `seeds-NAME`. Those with the fewest dependencies come first, and
/// each pair compiles in parallel.
const CORE: [[&str; 2]; 2] = [["kademlia", "documents"], ["raft-kv", "ledger"]];
/// The share of a default run's time that each core scenario gets.
const CORE_SHARE: f64 = 0.04;
/// The scenarios that need tantivy or polars, which take minutes to compile.
const HEAVY: [&str; 6] = [
    "search",
    "columns",
    "publish",
    "experiments",
    "together",
    "api",
];

/// Returns whether a scenario is missing from a build without the default features.
pub(crate) fn is_heavy(scenario: &str) -> bool {
    HEAVY.contains(&scenario)
}

/// One invocation of cargo.
#[derive(Debug, PartialEq, Eq)]
pub enum Build {
    /// The fast lanes of these scenarios, without planted bugs.
    Core(Vec<&'static str>),
    /// All scenarios but [`HEAVY`].
    Light,
    Full,
}

/// Returns the builds that a run needs, in order. The last one can run everything that `arguments` select.
pub fn builds(arguments: &Arguments) -> Vec<Build> {
    let scenario = arguments.scenario.as_deref();
    let is_plain = arguments.mutant.is_none() && arguments.replay.is_none();
    let is_wanted = |name: &&str| {
        is_plain
            && arguments.lane != Some(Lane::Full)
            && scenario.is_none_or(|wanted| wanted == *name)
    };
    let pairs = CORE.map(|pair| Vec::from_iter(pair.into_iter().filter(is_wanted)));
    let mut builds: Vec<Build> = pairs
        .into_iter()
        .filter(|names| !names.is_empty())
        .map(Build::Core)
        .collect();
    if scenario.is_some() && arguments.lane == Some(Lane::Fast) && !builds.is_empty() {
        return builds;
    }

    // --minutes is divided among all lanes, and only the last worker can list them all.
    if arguments.minutes.is_some() || arguments.seed.is_some() {
        builds.clear();
    }
    let needs_heavy = match scenario {
        Some(name) => is_heavy(name),
        None => arguments.all || arguments.has_extent() || !is_plain,
    };
    builds.push(if needs_heavy {
        Build::Full
    } else {
        Build::Light
    });
    builds
}

impl Build {
    pub fn compile(&self, root: &Path, arguments: &Arguments) -> Result<Vec<Worker>, XtaskError> {
        let output = Output::of(arguments.json);
        let binaries = match self {
            Build::Core(names) => names.iter().map(|name| format!("seeds-{name}")).collect(),
            Build::Light | Build::Full => vec!["seeds".to_owned()],
        };
        let binaries: Vec<&str> = binaries.iter().map(String::as_str).collect();
        let mut command = cargo::command(root);
        command
            .args(["build", "--workspace"])
            .args(binaries.iter().flat_map(|name| ["--bin", name]));

        if *self == Build::Light && !has_heavy_crates(root) {
            command.arg("--no-default-features");
            if arguments.scenario.is_none() {
                output.note(&format!(
                    "skipping {}; pass --all to compile and run them too",
                    HEAVY.join(", ")
                ));
            }
        }
        let built = cargo::built(&mut command, &binaries, output)?;
        Ok(binaries
            .iter()
            .map(|name| Worker::new(built[*name].clone()))
            .collect())
    }

    /// Returns the share of a default run's time that each worker of this build gets.
    pub fn time_share(&self) -> f64 {
        match self {
            Build::Core(_) => CORE_SHARE,
            Build::Light | Build::Full => 1.0 - CORE_SHARE * CORE.as_flattened().len() as f64,
        }
    }
}

/// Returns whether the heavy crates are already compiled. If so, excluding them would only force a second build of the
/// node.
pub(super) fn has_heavy_crates(root: &Path) -> bool {
    let entries = std::fs::read_dir(cargo::target_directory(root).join("debug/deps"));
    let names: Vec<String> = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    ["libholdfast_search-", "libholdfast_columns-"]
        .iter()
        .all(|prefix| {
            names
                .iter()
                .any(|name| name.starts_with(prefix) && name.ends_with(".rlib"))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{Args, Command, FromArgMatches};

    #[test]
    fn a_run_builds_the_smallest_worker_that_has_its_scenarios() {
        use Build::{Core, Full, Light};
        let staged = |last| vec![Core(CORE[0].into()), Core(CORE[1].into()), last];
        for (line, expected) in [
            ("", staged(Light)),
            ("--all", staged(Full)),
            ("--gate", staged(Full)),
            ("--shard 1/2", staged(Full)),
            ("--lane full", vec![Light]),
            ("--minutes 1", vec![Full]),
            ("--replay plan.json", vec![Full]),
            ("search --lane fast", vec![Full]),
            ("ledger", vec![Core(vec!["ledger"]), Light]),
            ("ledger --seed 4", vec![Light]),
            ("ledger --lane fast --seed 4", vec![Core(vec!["ledger"])]),
            ("ledger --lane fast --mutant A3", vec![Light]),
            ("clocks --lane fast", vec![Light]),
        ] {
            let command = Arguments::augment_args(Command::new("simulate").no_binary_name(true));
            let matches = command.get_matches_from(line.split_whitespace());
            let arguments = Arguments::from_arg_matches(&matches).unwrap();
            assert_eq!(builds(&arguments), expected, "{line}");
        }
    }
}
