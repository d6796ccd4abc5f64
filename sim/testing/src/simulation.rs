//! The settings of a test, and its search for a failing seed.
#![allow(
    clippy::disallowed_methods,
    reason = "this runs before and after a simulation"
)]

use crate::{
    faults,
    found::Found,
    runtime,
    sim::{MAX_CLIENTS, Sim},
    tally::{Outcomes, Source, Tally},
};
use holdfast_record::{Failure, Lane};
use holdfast_sim::{
    first::first,
    full::{self, Settings, World},
    plan::{Action, FaultKind, MAX_NODES, MAX_RUN_NS, Menu, Plan, Recipe},
    runner::{
        Detail, Run, RunError, Runner,
        child::{self, Request},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    ops::Range,
    path::Path,
    process::Command,
    sync::{Mutex, mpsc},
    time::Duration,
};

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
    has_garbled_writes: bool,
    shrink_timeout: Duration,
    /// The only plan to run.
    plan: Option<Plan>,
    /// The names of the methods that have been called.
    named: BTreeSet<&'static str>,
}

impl Simulation {
    /// Creates the default settings. `path` names the calling test, as in `concat!(module_path!(), "::name")`. Each
    /// seed runs that test again in a child process, so a test can have only one simulation.
    pub fn new(path: &str) -> Simulation {
        let test = path.split_once("::").map_or(path, |(_, test)| test);
        let mut menu = Menu::new(test);
        menu.horizon_ns = 10_000_000_000;
        Simulation {
            test: test.to_owned(),
            nodes: if cfg!(feature = "node") { 3 } else { 0 },
            seeds: 100,
            config: String::new(),
            menu,
            has_garbled_writes: true,
            shrink_timeout: Duration::from_secs(60),
            plan: None,
            named: BTreeSet::new(),
        }
    }

    /// Sets the number of Holdfast nodes, which may be 0. The default is 3, or 0 without the feature `node`.
    pub fn nodes(mut self, nodes: u32) -> Simulation {
        self.nodes = nodes;
        self
    }

    /// Sets the number of seeds. The default is 100.
    pub fn seeds(mut self, seeds: u64) -> Simulation {
        self.seeds = seeds;
        self.named.insert("seeds");
        self
    }

    /// Sets the simulated seconds during which faults are injected. The default is 10.
    pub fn seconds(mut self, seconds: u32) -> Simulation {
        self.menu.horizon_ns = u64::from(seconds) * 1_000_000_000;
        self.named.insert("seconds");
        self
    }

    /// Runs only this plan, as a regression test. `json` is the file that a failure has saved, usually from `include_str!`.
    ///
    /// # Panics
    /// Panics if the plan is invalid.
    pub fn plan(mut self, json: &str) -> Simulation {
        let plan =
            Plan::from_bytes("plan", json.as_bytes()).unwrap_or_else(|error| panic!("{error}"));
        // The test may have another name than the one that found the plan.
        self.plan = Some(plan.with(|plan| plan.scenario.clone_from(&self.test)));
        self
    }

    /// Sets the nodes' configuration, in the format of their configuration file.
    pub fn config(mut self, toml: &str) -> Simulation {
        toml.clone_into(&mut self.config);
        self.named.insert("config");
        self
    }

    /// Selects the kinds of fault, from [`Recipe::USUAL`] and [`Recipe::SyncError`]. Each must take effect in some seed. The
    /// default is all the usual ones, of which at least one must.
    ///
    /// # Panics
    /// Panics if another is named.
    pub fn faults(mut self, recipes: impl IntoIterator<Item = Recipe>) -> Simulation {
        self.menu.recipes = Vec::from_iter(recipes);
        self.named.insert("faults");
        for recipe in &self.menu.recipes {
            assert!(
                Recipe::USUAL.contains(recipe) || *recipe == Recipe::SyncError,
                "{recipe:?} is not in `Recipe::USUAL`, nor `Recipe::SyncError`"
            );
        }
        self
    }

    /// Sets the time in milliseconds that the code under test takes to fail over. The durations of faults scale with
    /// it. The default is 300.
    pub fn failover_ms(mut self, milliseconds: u32) -> Simulation {
        self.menu.tempo_ns = u64::from(milliseconds) * 1_000_000;
        self.named.insert("failover_ms");
        self
    }

    /// Sets whether a power cut may leave random bytes in place of an unsynced write. The default is `true`. Turn it off for
    /// a store that is designed for disks on which each byte is either old or new. Writes are still lost and torn.
    pub fn garbled_writes(mut self, are_possible: bool) -> Simulation {
        self.has_garbled_writes = are_possible;
        self.named.insert("garbled_writes");
        self
    }

    /// Sets the real seconds that shrinking may take. The default is 60.
    pub fn shrink_seconds(mut self, seconds: u32) -> Simulation {
        self.shrink_timeout = Duration::from_secs(seconds.into());
        self.named.insert("shrink_seconds");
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

        // The test binary is in `target/PROFILE/build/PACKAGE/HASH/out`.
        let program = env::current_exe().unwrap_or_default();
        let target = program.ancestors().nth(6).unwrap_or(Path::new("target"));
        let directory = target.join("holdfast");
        let saved = found.save(&directory).and_then(|plan| {
            let command = format!("{PLAN}={} cargo test -- --exact {test}", plan.display());
            found.set_command(command.clone());
            found.save(&directory)?;
            Ok(format!(
                "report: {}\nreplay: {command}\n\
                 keep as a regression test: copy the plan next to the test, and pass `plan = include_str!({:?})`",
                plan.with_extension("html").display(),
                plan.file_name().unwrap_or_default()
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
    /// A run crashed or timed out, two runs of a seed differ, or a fault had no effect in any seed.
    ///
    /// # Panics
    /// Panics if the settings or environment variables are invalid.
    pub fn search(mut self, setup: impl Fn(&mut Sim)) -> Result<Option<Found>, RunError> {
        let start_nodes = self.prepare_nodes();
        let sim = Sim::new(&setup);
        let machines = self.nodes.saturating_add(sim.machine_count());
        if let Some(request) = Request::receive() {
            let result = simulate(&request, start_nodes, sim);
            request.respond(&result);
        }

        self.validate(machines);
        let is_first = STARTED.lock().is_ok_and(|mut started| {
            started.push(self.test.clone());
            started.iter().filter(|test| **test == self.test).count() == 1
        });
        assert!(is_first, "a test can have only one simulation");
        self.menu.node_counts = vec![machines];

        if let Some(file) = env::var_os(PLAN) {
            assert!(
                env::var_os(SEED).is_none(),
                "set only one of {PLAN} and {SEED}"
            );
            let plan = Plan::load(file.as_ref()).unwrap_or_else(|error| panic!("{PLAN}: {error}"));
            assert!(
                plan.scenario == self.test,
                "{PLAN}: the plan belongs to another test"
            );
            validate_plan(&plan, machines);
            return Ok(self.replay(&plan)?.map(Found::new));
        }
        match &self.plan {
            Some(plan) => self.run_plan(plan),
            None => self.search_seeds(seed_range(self.seeds)),
        }
    }

    /// Returns the function that starts the Holdfast nodes.
    #[cfg(feature = "node")]
    fn prepare_nodes(&self) -> impl FnOnce(&World) + Send + use<> {
        assert!(
            self.nodes <= MAX_NODES,
            "`nodes` must be at most {MAX_NODES}"
        );
        let configs = crate::node::configs(&self.config, self.nodes);
        let configs = configs.unwrap_or_else(|error| panic!("{error}"));
        move |world| crate::node::start(world, configs)
    }

    #[cfg(not(feature = "node"))]
    fn prepare_nodes(&self) -> impl FnOnce(&World) + Send + use<> {
        assert!(self.nodes == 0, "`nodes` needs the feature `node`");
        |_| {}
    }

    /// Rejects the settings that are invalid, or that can have no effect.
    fn validate(&self, machines: u32) {
        assert!(
            (1..=MAX_NODES).contains(&machines),
            "a test needs 1 to {MAX_NODES} nodes and machines: see `Sim::machine`"
        );
        assert!(self.menu.horizon_ns > 0, "`seconds` must not be 0");
        assert!(
            self.menu.horizon_ns <= MAX_RUN_NS,
            "`seconds` must be at most {}",
            MAX_RUN_NS / 1_000_000_000
        );
        assert!(self.menu.tempo_ns > 0, "`failover_ms` must not be 0");

        let reject = |name: &str, reason: &str| {
            assert!(
                !self.named.contains(name),
                "`{name}` has no effect {reason}"
            );
        };
        if self.nodes == 0 && !self.config.trim().is_empty() {
            reject("config", "without Holdfast nodes");
        }
        if self.menu.recipes.is_empty() {
            reject("failover_ms", "without generated faults");
        }
        if let Some(plan) = &self.plan {
            for name in [
                "seeds",
                "seconds",
                "faults",
                "failover_ms",
                "garbled_writes",
                "shrink_seconds",
            ] {
                reject(name, "on a test with a `plan`");
            }
            validate_plan(plan, machines);
        }
    }

    /// Returns the plan of a seed, and the recipe of each of its faults.
    fn generate(&self, seed: u64) -> (Plan, BTreeMap<u32, Recipe>) {
        let (mut plan, recipes) = Plan::draw_with_recipes(seed, &self.menu);
        plan.lane = Lane::Full;
        if !self.has_garbled_writes {
            plan.disk.power_cut.garbage = 0.0;
        }

        let start_ns = if self.nodes > 0 { STARTUP_NS } else { 0 };
        plan.horizon_ns += start_ns;
        for fault in &mut plan.faults {
            fault.at_ns += start_ns;
            fault.until_ns = fault.until_ns.map(|until_ns| until_ns + start_ns);
        }

        let mut kinds = plan.faults.iter().map(|fault| &fault.kind);
        if kinds.any(|kind| matches!(kind, FaultKind::Partition { .. } | FaultKind::Bridge { .. }))
        {
            plan.add_event(0, Action::PartitionClients);
        }
        (plan, recipes)
    }

    fn search_seeds(&self, seeds: Range<u64>) -> Result<Option<Found>, RunError> {
        self.run_twice(&self.generate(seeds.start).0)?;

        let is_named = self.named.contains("faults");
        let tally = Mutex::new(Tally::new(if is_named { &self.menu.recipes } else { &[] }));
        let failed = first((seeds.end - seeds.start) as usize, |index| {
            let (plan, recipes) = self.generate(seeds.start + index as u64);
            let failure = self
                .run_child(&plan, Detail::Record)
                .map(|(run, outcomes)| {
                    let mut tally = tally.lock().expect("no panic under this lock");
                    tally.add(plan.seed, &Source::Recipes(&recipes), outcomes);
                    run.record.failure.map(|_| plan)
                });
            failure.transpose()
        });
        if let Some((_, plan)) = failed {
            let found = self.shrink(&plan?, self.shrink_timeout)?;
            return Ok(Some(Found::new(found)));
        }

        let tally = tally.into_inner().expect("no panic under this lock");
        print!("{tally}");
        // The seeds that the environment selects are not the test's own claim.
        if env::var_os(SEED).is_some() {
            return Ok(None);
        }
        let mut problems = tally.ineffective_faults();
        if !is_named && problems.is_empty() {
            problems.extend(tally.check_any_effect().err());
        }
        require_none(problems)
    }

    fn run_plan(&self, plan: &Plan) -> Result<Option<Found>, RunError> {
        let (run, outcomes) = self.run_child(plan, Detail::Record)?;
        if run.record.failure.is_some() {
            return Ok(self.replay(plan)?.map(Found::new));
        }

        let mut tally = Tally::default();
        tally.add(plan.seed, &Source::Plan, outcomes);
        print!("{tally}");
        require_none(tally.ineffective_faults())
    }

    fn run_child(&self, plan: &Plan, detail: Detail) -> Result<(Run, Outcomes), RunError> {
        holdfast_os::disable_address_randomization();
        let mut command = Command::new(env::current_exe()?);
        command.args(["--exact", &self.test, "--include-ignored", "--nocapture"]);
        let (result, output) = child::run(command, plan, detail, RUN_TIMEOUT)?;
        if env::var_os(PLAN).is_some() {
            println!("{output}");
        }
        Ok(result)
    }
}

impl Runner for Simulation {
    fn run(&self, plan: &Plan, detail: Detail) -> Result<Run, RunError> {
        self.run_child(plan, detail).map(|(run, _)| run)
    }

    fn accepts(&self, plan: &Plan, _: &Failure) -> bool {
        self.menu.node_counts.contains(&plan.nodes)
    }
}

fn require_none(problems: Vec<String>) -> Result<Option<Found>, RunError> {
    if problems.is_empty() {
        Ok(None)
    } else {
        Err(RunError::NoEffect(problems))
    }
}

/// Rejects a saved plan that this test cannot run as it is written.
fn validate_plan(plan: &Plan, machines: u32) {
    assert!(
        plan.nodes == machines,
        "the plan is for {} nodes and machines, but the test has {machines}",
        plan.nodes
    );
    for event in &plan.events {
        let name = event.action.name();
        assert!(
            !event.action.needs_operator(),
            "a test cannot perform the plan's `{name}`"
        );
    }
    let is_for_fast_lane = plan.joining_nodes > 0 || plan.upgrade || !plan.outcasts.is_empty();
    assert!(
        !is_for_fast_lane,
        "a test's plan cannot have `spares`, `upgrade` or `outcasts`"
    );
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
fn simulate(
    request: &Request,
    start_nodes: impl FnOnce(&World) + Send + 'static,
    sim: Sim,
) -> (Run, Outcomes) {
    holdfast_os::install();
    runtime::record_panics();
    let mut settings = Settings::new(request.plan.clone(), MAX_CLIENTS);
    settings.timeline = request.detail == Detail::Timeline;
    settings.limit = Duration::from_nanos(request.plan.horizon_ns) + RECOVERY_TIMEOUT;
    #[cfg(feature = "node")]
    crate::node::prepare(&mut settings);

    let (sender, receiver) = mpsc::channel();
    let ended = full::run(settings, move |world| async move {
        _ = sender.send(world.clone());
        world.stop_at_first_failure();
        start_nodes(&world);
        sim.run(&world).await;
    });

    let world = receiver.recv().expect("the run has started");
    let outcomes = Outcomes {
        planned: world.fault_outcomes(),
        injected: faults::outcomes(&world),
    };
    (ended.into(), outcomes)
}
