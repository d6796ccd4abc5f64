//! Every planted bug is found within a budget of seeds, and every plan of a fixed bug passes.
//!
//! `regressions/properties.json` names the property that each planted bug must violate. `regressions/seeds.json` is only a
//! cache of seeds that did: when a code change makes one stale, the search goes on from seed 0. To refresh it, run
//! `HOLDFAST_UPDATE_SEEDS=1 cargo xtask test --all planted_bug`.
//!
//! A bug that random plans find too rarely has a plan of its own name. Its seeds are seed offsets for that plan.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a worker is a process, and a test reads the plans that are kept beside it"
)]

use holdfast_harness::Planted;
use holdfast_record::{Failure, Lane, SeedRecord};
use holdfast_scenarios::mutants;
use holdfast_sim::{first::first, plan::Plan};
use serde::de::DeserializeOwned;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
    sync::Mutex,
};

/// The number of seeds within which a bug must be found.
fn budget(lane: Lane) -> u64 {
    match lane {
        Lane::Fast => 2_000,
        Lane::Full => 400,
    }
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("regressions/{name}.json"))
}

fn by_bug<T: DeserializeOwned>(name: &str) -> BTreeMap<String, T> {
    serde_json::from_slice(&std::fs::read(file(name)).unwrap()).unwrap()
}

fn failure_of(command: &mut Command) -> Option<Failure> {
    let output = command.output().expect("the worker starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    let record: SeedRecord = serde_json::from_slice(&output.stdout).expect("one record");
    record.failure
}

fn worker(scenario: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
    command.args(["run", scenario]);
    command
}

/// Runs a seed of the bug's scenario with these further arguments.
fn run(bug: &Planted, seed: u64, arguments: &[&str]) -> Option<Failure> {
    let mut command = worker(bug.scenario);
    command
        .args(["--lane", &bug.lane.to_string()])
        .args(arguments);
    if !file(bug.name).exists() {
        return failure_of(command.args(["--seed", &seed.to_string()]));
    }

    let mut plan = Plan::load(&file(bug.name)).unwrap_or_else(|error| panic!("{error}"));
    plan.seed_offset += seed as u32;
    let varied = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&varied, plan.to_json()).unwrap();
    failure_of(command.arg("--replay").arg(varied.path()))
}

/// Returns a seed on which the bug violates `property`.
fn find(bug: &Planted, property: &str, cached: Option<u64>) -> Result<u64, String> {
    let mut others = BTreeSet::new();
    for seed in cached.into_iter().chain(0..budget(bug.lane)) {
        match run(bug, seed, &["--mutant", bug.name]) {
            Some(failure) if failure.property == property => return Ok(seed),
            failure => others.extend(failure.map(|failure| failure.property)),
        }
    }
    Err(format!(
        "{}: no seed violates `{property}`; seeds violate {others:?}",
        bug.name
    ))
}

#[test]
fn each_planted_bug_violates_its_property_within_the_budget() {
    let bugs = mutants();
    let properties = by_bug::<String>("properties");
    let cache = by_bug::<u64>("seeds");
    let names = BTreeSet::from_iter(bugs.iter().map(|bug| bug.name));
    assert_eq!(
        BTreeSet::from_iter(properties.keys().map(String::as_str)),
        names
    );

    let found = Mutex::new(BTreeMap::new());
    let problems = Mutex::new(Vec::new());
    let checked = Mutex::new(BTreeSet::new());
    first(bugs.len(), |index| {
        let bug = bugs[index];
        if holdfast_fixtures::suite_left_out(bug.scenario) {
            // An update of the cache must not drop its seed.
            let cached = cache.get(bug.name).map(|seed| (bug.name, *seed));
            found.lock().unwrap().extend(cached);
            return None;
        }
        let problem = match find(bug, &properties[bug.name], cache.get(bug.name).copied()) {
            Ok(seed) => {
                found.lock().unwrap().insert(bug.name, seed);
                // The bug must be the cause. Many bugs share a seed, which is checked once.
                let is_new = checked
                    .lock()
                    .unwrap()
                    .insert((bug.scenario, bug.lane, seed));
                let is_new = is_new || file(bug.name).exists();
                let failure = is_new.then(|| run(bug, seed, &[])).flatten();
                failure.map(|failure| {
                    format!("{}: seed {seed} fails without it: {failure:?}", bug.name)
                })
            }
            Err(problem) => Some(problem),
        };
        problems.lock().unwrap().extend(problem);
        None::<()>
    });

    if std::env::var_os("HOLDFAST_UPDATE_SEEDS").is_some() {
        let json = serde_json::to_string_pretty(&*found.lock().unwrap()).unwrap();
        std::fs::write(file("seeds"), json + "\n").unwrap();
    }
    let problems = problems.into_inner().unwrap();
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn saved_plans_pass() {
    let directory = std::fs::read_dir(file("seeds").with_file_name("")).unwrap();
    for path in directory.map(|entry| entry.unwrap().path()) {
        if path == file("seeds") || path == file("properties") {
            continue;
        }
        let plan = Plan::load(&path).unwrap_or_else(|error| panic!("{error}"));
        let failure = failure_of(worker(&plan.scenario).arg("--replay").arg(&path));
        assert_eq!(failure, None, "{}", path.display());
    }
}

#[test]
fn no_two_planted_bugs_share_a_name_or_a_number() {
    let mut seen = BTreeSet::new();
    for word in mutants()
        .iter()
        .flat_map(|planted| [planted.name, planted.id])
    {
        assert!(seen.insert(word), "{word}");
    }
}
