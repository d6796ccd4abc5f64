//! The settings of a test, and its search for a failing seed.
#![allow(
    clippy::disallowed_methods,
    reason = "this runs before and after a simulation"
)]

use crate::{
    node, runtime,
    sim::{MAX_CLIENTS, Sim},
};
use holdfast_node::config::EngineConfig;
use holdfast_record::{Failure, Lane};
use holdfast_runner::{
    Found,
    child::{self, Request},
    search::{Detail, Run, RunError, Runner},
};
use holdfast_sim::{
    first::first,
    full::{self, Settings},
    plan::{FaultPlan, Menu, Plan, Recipe},
};
use std::{env, ops::Range, path::Path, process::Command, sync::Mutex, time::Duration};

/// The environment variable that selects one seed, or a range such as `100..2000`.
const SEED: &str = "HOLDFAST_SEED";
/// The environment variable that names a saved plan to replay.
const PLAN: &str = "HOLDFAST_PLAN";
/// The time before the first fault, in which a new cluster elects the leaders of all its groups.
const STARTUP_NS: u64 = 6_000_000_000;
/// The simulated time that clients have to finish once the faults have ended.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
/// The real time that one run may take.
const RUN_TIMEOUT: Duration = Duration::from_secs(300);

/// The names of the simulations that this process has started.
static STARTED: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The settings of a test. Each method is also an argument of [`test`](macro@crate::test).
#[derive(Clone, Debug)]
#[must_use]
pub struct Simulation {
    /// The test's name, as `cargo test` prints it.
    test: String,
    nodes: u32,
    seeds: u64,
    config: String,
    menu: Menu,
    shrink_timeout: Duration,
}

impl Simulation {
    /// Creates the default settings. `path` names the calling test, as in `concat!(module_path!(), "::name")`. Each
    /// seed runs that test again in a child process, so a test can have only one simulation.
    pub fn new(path: &str) -> Simulation {
        let test = path.split_once("::").map_or(path, |(_, test)| test);
        let simulation = Simulation {
            test: test.to_owned(),
            nodes: 3,
            seeds: 100,
            config: String::new(),
            menu: Menu::new(test),
            shrink_timeout: Duration::from_secs(60),
        };
        simulation.seconds(10)
    }

    /// Sets the number of Holdfast nodes, which may be 0. The default is 3.
    pub fn nodes(mut self, nodes: u32) -> Simulation {
        self.nodes = nodes;
        self
    }

    /// Sets the number of seeds. The default is 100.
    pub fn seeds(mut self, seeds: u64) -> Simulation {
        self.seeds = seeds;
        self
    }

    /// Sets the simulated seconds during which faults are injected. The default is 10.
    pub fn seconds(mut self, seconds: u32) -> Simulation {
        self.menu.horizon_ns = u64::from(seconds) * 1_000_000_000;
        self
    }

    /// Sets the nodes' configuration, in the format of their configuration file.
    pub fn config(mut self, toml: &str) -> Simulation {
        toml.clone_into(&mut self.config);
        self
    }

    /// Selects the kinds of fault, from [`Recipe::USUAL`]. The default is all of those.
    ///
    /// # Panics
    /// Panics if another is named.
    pub fn faults(mut self, recipes: impl IntoIterator<Item = Recipe>) -> Simulation {
        self.menu.recipes = Vec::from_iter(recipes);
        for recipe in &self.menu.recipes {
            assert!(
                Recipe::USUAL.contains(recipe),
                "{recipe:?} is not in `Recipe::USUAL`"
            );
        }
        self
    }

    /// Sets the time in milliseconds that the code under test takes to fail over. The durations of faults scale with
    /// it. The default is 300.
    pub fn failover_ms(mut self, milliseconds: u32) -> Simulation {
        self.menu.tempo_ns = u64::from(milliseconds) * 1_000_000;
        self
    }

    /// Sets the real seconds that shrinking may take. The default is 60.
    pub fn shrink_seconds(mut self, seconds: u32) -> Simulation {
        self.shrink_timeout = Duration::from_secs(seconds.into());
        self
    }

    /// Runs the test. A failure is saved in `target/holdfast`.
    ///
    /// # Panics
    /// Panics with the description of the first failure, or if [`search`](Self::search) fails.
    pub fn run(self, setup: impl Fn(&mut Sim)) {
        let test = self.test.clone();
        let Some(mut found) = self.search(setup).unwrap_or_else(|error| panic!("{error}")) else {
            return;
        };

        // The test binary is in `target/PROFILE/deps`.
        let program = env::current_exe().unwrap_or_default();
        let target = program.ancestors().nth(3).unwrap_or(Path::new("target"));
        let directory = target.join("holdfast");
        let saved = found.save(&directory).and_then(|plan| {
            let command = format!("{PLAN}={} cargo test -- --exact {test}", plan.display());
            found.set_command(command.clone());
            found.save(&directory)?;
            Ok(format!(
                "report: {}\nreplay: {command}",
                plan.with_extension("html").display()
            ))
        });
        let saved = saved.unwrap_or_else(|error| format!("cannot save the run: {error}"));
        panic!(
            "\n{found}{saved}\nrun only this seed: {SEED}={}",
            found.plan.seed
        );
    }

    /// Runs the seeds, and returns the first failure after shrinking. The first seed runs twice, to check that the test
    /// is deterministic.
    ///
    /// # Errors
    /// A run crashed or timed out, or two runs of a seed differ.
    ///
    /// # Panics
    /// Panics if the settings or environment variables are invalid.
    pub fn search(mut self, setup: impl Fn(&mut Sim)) -> Result<Option<Found>, RunError> {
        let configs =
            node::configs(&self.config, self.nodes).unwrap_or_else(|error| panic!("{error}"));
        let sim = Sim::new(&setup);
        let machines = self.nodes + sim.machine_count();
        if let Some(request) = Request::receive() {
            let run = simulate(&request, configs, sim);
            request.respond(&run);
        }

        assert!(machines > 0, "a test needs a node or a machine");
        assert!(self.menu.horizon_ns > 0, "`seconds` must not be 0");
        let is_first = STARTED.lock().is_ok_and(|mut started| {
            started.push(self.test.clone());
            started.iter().filter(|test| **test == self.test).count() == 1
        });
        assert!(is_first, "a test can have only one simulation");
        self.menu.node_counts = vec![machines];

        if let Some(file) = env::var_os(PLAN) {
            let plan = Plan::load(file.as_ref()).unwrap_or_else(|error| panic!("{PLAN}: {error}"));
            let is_own =
                plan.scenario == self.test && plan.nodes == machines && plan.events.is_empty();
            assert!(
                is_own,
                "{PLAN}: the plan belongs to another test, or to other machines"
            );
            return self.replay(&plan);
        }
        self.search_seeds(seed_range(self.seeds))
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = FaultPlan::draw(seed, &self.menu);
        plan.lane = Lane::Full;

        let start_ns = if self.nodes > 0 { STARTUP_NS } else { 0 };
        plan.horizon_ns += start_ns;
        for fault in &mut plan.faults {
            fault.at_ns += start_ns;
            fault.until_ns = fault.until_ns.map(|until_ns| until_ns + start_ns);
        }
        plan.into()
    }

    fn search_seeds(&self, seeds: Range<u64>) -> Result<Option<Found>, RunError> {
        let plan = |index: usize| self.plan(seeds.start + index as u64);
        self.run_twice(&plan(0))?;

        let failed = first((seeds.end - seeds.start) as usize, |index| {
            let run = Runner::run(self, &plan(index), Detail::Record);
            run.map(|run| run.record.failure).transpose()
        });
        let Some((index, failure)) = failed else {
            return Ok(None);
        };
        failure?;
        self.shrink(&plan(index), self.shrink_timeout).map(Some)
    }
}

impl Runner for Simulation {
    fn run(&self, plan: &Plan, detail: Detail) -> Result<Run, RunError> {
        let mut command = Command::new(env::current_exe()?);
        command.args(["--exact", &self.test, "--include-ignored", "--nocapture"]);
        let (run, output) = child::run(command, (plan, detail), RUN_TIMEOUT)?;
        if env::var_os(PLAN).is_some() {
            println!("{output}");
        }
        Ok(run)
    }

    fn accepts(&self, plan: &Plan, _: &Failure) -> bool {
        self.menu.node_counts.contains(&plan.nodes)
    }
}

/// Returns the seeds that the environment selects, or else the first `count`.
fn seed_range(count: u64) -> Range<u64> {
    let Ok(text) = env::var(SEED) else {
        assert!(count > 0, "`seeds` must not be 0");
        return 0..count;
    };
    let parse = || match text.split_once("..") {
        Some((start, end)) => Some(start.parse().ok()?..end.parse().ok()?),
        None => text
            .parse()
            .ok()
            .and_then(|seed: u64| Some(seed..seed.checked_add(1)?)),
    };
    let range = parse().filter(|range| !range.is_empty());
    range.unwrap_or_else(|| panic!("{SEED}: expected a seed, or a range such as 100..2000"))
}

/// Runs a plan in this process.
fn simulate(request: &Request, configs: Vec<EngineConfig>, sim: Sim) -> Run {
    runtime::record_panics();
    let mut settings = Settings::new(request.plan.base.clone(), MAX_CLIENTS);
    settings.timeline = request.detail == Detail::Timeline;
    settings.limit = Duration::from_nanos(request.plan.horizon_ns) + RECOVERY_TIMEOUT;

    let ended = full::run(settings, move |world| async move {
        let nodes = configs.len() as u32;
        world.stop_at_first_failure();
        node::start(&world, configs);
        sim.run(&world, nodes).await;
    });
    ended.into()
}
