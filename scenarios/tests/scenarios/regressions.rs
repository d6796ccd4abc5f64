//! Every plan in `regressions/` that is named after a planted bug finds it, and finds nothing where nothing is planted. All other plans
//! there pass.
//!
//! Plans are kept as they were drawn. `applied-index-apart` and `folders-from-hearsay` need a rare moment, so they repeat their faults. Each can also
//! be given to `cargo xtask simulate --replay`. No plan says what befalls an overlay, or what comes after the last fault: such
//! bugs are kept by seeds, in `regressions/seeds.json`. Those that a scenario declares itself are found by seed 0, unless that
//! file names another.
//!
//! The engine changes, and with it what else happens in a run. So a plan may be played with another seed offset, and a seed may be followed
//! by the next ones, a few times.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a worker is a process, and a test reads the plans that are kept beside it"
)]

use holdfast_record::SeedRecord;
use holdfast_scenarios::{Planted, Switch, mutants};
use holdfast_sim::plan::FaultPlan;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    process::Command,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("regressions")
        .join(format!("{name}.json"))
}

/// The seeds of bugs that have no plan.
fn seeds() -> BTreeMap<String, u64> {
    let json = std::fs::read_to_string(file("seeds")).expect("a file of seeds");
    serde_json::from_str(&json).expect("a seed for each name")
}

/// The most runs to find a bug.
const TRIES: u64 = 40;

/// Runs a bug's plan or seed in a worker, with the bug or without it. `again` is how often it was run before.
fn run(planted: &Planted, seed: Option<&u64>, again: u64, is_planted: bool) -> SeedRecord {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
    let lane = planted.lane.to_string();
    command.args(["run", planted.scenario, "--lane", &lane]);
    if is_planted {
        command.args(["--mutant", planted.name]);
    }
    let output = match seed {
        Some(seed) => command
            .args(["--seed", &(seed + again).to_string()])
            .output(),
        None => {
            let plan = std::fs::read(file(planted.name)).expect("a plan");
            let mut plan: FaultPlan = serde_json::from_slice(&plan).expect("a plan");
            plan.luck += again as u32;
            let mut other = tempfile::NamedTempFile::new().expect("a file");
            serde_json::to_writer(&mut other, &plan).expect("it is written");
            command.arg("--replay").arg(other.path()).output()
        }
    };
    let output = output.expect("the worker starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {errors}", planted.name);
    serde_json::from_slice(&output.stdout).expect("one record")
}

/// The scenarios, lanes and seeds that were run without a bug. Many bugs share one.
type Cleared = Mutex<BTreeSet<(&'static str, String, u64)>>;

/// What is wrong with what is kept of a bug.
fn faults(planted: &Planted, seed: Option<&u64>, cleared: &Cleared) -> Vec<String> {
    let name = planted.name;
    if seed.is_some() == file(name).exists() {
        return vec![format!("{name} has no plan and no seed, or both")];
    }
    let mut faults = Vec::new();
    let is_first = |seed: &u64| {
        let place = (planted.scenario, planted.lane.to_string(), *seed);
        cleared.lock().expect("no panic under it").insert(place)
    };
    if seed.is_none_or(is_first) {
        let clean = run(planted, seed, 0, false);
        if let Some(failure) = &clean.failure {
            faults.push(format!("{name}: nothing is planted: {failure:?}"));
        }
        if clean.trace_hash != run(planted, seed, 0, false).trace_hash {
            faults.push(format!("{name}: two runs differ"));
        }
    }
    match (0..TRIES).find(|again| run(planted, seed, *again, true).failure.is_some()) {
        None => faults.push(format!("{name} is not found")),
        Some(0) => {}
        Some(again) => println!("{name}: found after {again} retries; update its seed or plan"),
    }
    faults
}

#[test]
fn each_plan_or_seed_finds_its_bug_and_nothing_else() {
    let (seeds, mutants) = (seeds(), mutants());
    let (next, cleared) = (AtomicUsize::new(0), Cleared::default());
    let look = || {
        let mut wrong = Vec::new();
        while let Some(planted) = mutants.get(next.fetch_add(1, Ordering::Relaxed)) {
            let first = matches!(planted.switch, Switch::OfScenario(_)).then_some(&0);
            wrong.extend(faults(planted, seeds.get(planted.name).or(first), &cleared));
        }
        wrong
    };
    let wrong: Vec<String> = std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(look)).collect();
        let ends = threads.into_iter().map(|thread| thread.join());
        ends.flat_map(|end| end.expect("it looks to the end"))
            .collect()
    });
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn plans_of_fixed_bugs_pass() {
    let folder = std::fs::read_dir(file("seeds").with_file_name("")).expect("a folder");
    for path in folder.map(|entry| entry.expect("a file").path()) {
        if path == file("seeds") || mutants().iter().any(|planted| file(planted.name) == path) {
            continue;
        }
        let plan = FaultPlan::load(&path).unwrap_or_else(|error| panic!("{error}"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_seeds"));
        let output = command
            .args(["run", &plan.scenario, "--replay"])
            .arg(&path)
            .output();
        let record: SeedRecord =
            serde_json::from_slice(&output.expect("the worker starts").stdout).expect("one record");
        assert_eq!(record.failure, None, "{}", path.display());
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
