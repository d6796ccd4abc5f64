//! Searches for a seed that violates a property.

use crate::{
    Found,
    search::{Detail, Run, RunError, Runner, mark_turning_point, now},
    watched::{Watched, watch},
};
use holdfast_record::Failure;
use holdfast_sim::{
    first::first,
    full::{self, Settings, World},
    plan::{FaultPlan, Menu, Plan},
};
use std::{
    cell::Cell,
    ops::Range,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, Once, PoisonError},
    time::Duration,
};

/// Maximum number of clients in a scenario.
const CLIENTS: u32 = 32;
/// Maximum number of events in a run. A run that exceeds it is reported as endless.
const MAX_EVENTS: u64 = 20_000_000;
/// The time limit for shrinking a failure.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between progress lines.
const PROGRESS: Duration = Duration::from_secs(5);
/// The environment variable that names a plan file to run instead of seeds.
const PLAN: &str = "HOLDFAST_PLAN";

/// Runs `scenario` with the faults of each seed until a property is violated. Returns the first failed run after
/// shrinking, or `None`.
///
/// The scenario must create as many machines as [`World::plan`] specifies. After it returns, the run continues until
/// the plan ends. Violations are reported by [`World::fail`], [`World::promise`] and any panic on a machine.
///
/// If the environment variable `HOLDFAST_PLAN` names a plan file, only that plan is run.
///
/// # Panics
/// Panics if the scenario panics outside its machines, the menu has no node counts, the file is not a valid plan for
/// this scenario, or a failure cannot be reproduced.
#[deprecated(note = "use `holdfast-testing`")]
pub fn hunt<F>(
    seeds: Range<u64>,
    menu: &Menu,
    scenario: impl Fn(World) -> F + Send + Sync + 'static,
) -> Option<Found>
where
    F: Future<Output = ()>,
{
    if let Some(file) = std::env::var_os(PLAN) {
        let plan = FaultPlan::load(file.as_ref()).unwrap_or_else(|error| panic!("{PLAN}: {error}"));
        let of = &plan.scenario;
        let current = &menu.scenario;
        assert_eq!(
            of, current,
            "{PLAN}: the plan belongs to a different scenario"
        );
        return replay(&plan, scenario);
    }
    assert!(
        !menu.node_counts.is_empty(),
        "`node_counts` must list at least one machine count"
    );
    let hunter = Hunter::new(scenario, &menu.node_counts);
    let count = usize::try_from(seeds.end.saturating_sub(seeds.start)).unwrap_or(usize::MAX);
    let plan = |index: usize| Plan::from(FaultPlan::draw(seeds.start + index as u64, menu));
    let reported_at = Mutex::new(now());
    let (index, _) = first(count, |index| {
        if let Ok(mut reported_at) = reported_at.lock()
            && now() >= *reported_at + PROGRESS
        {
            *reported_at = now();
            eprintln!("{}: {index} of {count} seeds", menu.scenario);
        }
        hunter.play(&plan(index), Detail::Record).record.failure
    })?;
    let found = hunter.shrink(&plan(index), SHRINK_TIMEOUT);
    Some(found.unwrap_or_else(|error| panic!("{error}")))
}

/// Runs a single plan, typically one saved as a regression test. Returns `None` if no property is violated.
///
/// # Panics
/// Panics if the scenario panics outside its machines.
#[deprecated(note = "use `holdfast-testing`")]
pub fn replay<F>(
    plan: &FaultPlan,
    scenario: impl Fn(World) -> F + Send + Sync + 'static,
) -> Option<Found>
where
    F: Future<Output = ()>,
{
    let hunter = Hunter::new(scenario, &[]);
    let plan = Plan::from(plan.clone());
    let replayed = hunter.replay(&plan);
    let mut found = replayed.expect("a run in this process has a result")?;
    mark_turning_point(&hunter, &mut found);
    Some(found)
}

/// Runs a scenario in this process.
struct Hunter<S> {
    scenario: Arc<S>,
    /// The machine counts that the scenario supports.
    node_counts: Vec<u32>,
}

impl<S, F> Hunter<S>
where
    S: Fn(World) -> F + Send + Sync + 'static,
    F: Future<Output = ()>,
{
    fn new(scenario: S, node_counts: &[u32]) -> Self {
        keep_quiet();
        Hunter {
            scenario: Arc::new(scenario),
            node_counts: node_counts.to_vec(),
        }
    }

    fn play(&self, plan: &Plan, detail: Detail) -> Run {
        let mut settings = Settings::new(plan.base.clone(), CLIENTS);
        (settings.timeline, settings.any_marks) = (detail == Detail::Timeline, true);
        settings.max_events = MAX_EVENTS;
        let scenario = self.scenario.clone();
        let _watched = Watched::new(settings.plan.seed);
        let played = panic::catch_unwind(AssertUnwindSafe(|| {
            full::run(settings, move |world| {
                // A machine's panic is reported once, together with the failing run.
                IS_QUIET.set(true);
                let run = scenario(world.clone());
                async move {
                    run.await;
                    world.until_end().await;
                }
            })
        }));
        played.map(Run::from).unwrap_or_else(|payload| {
            let hidden = HIDDEN.lock().unwrap_or_else(PoisonError::into_inner);
            eprintln!("the scenario panicked outside its machines: {hidden}");
            panic::resume_unwind(payload)
        })
    }
}

impl<S, F> Runner for Hunter<S>
where
    S: Fn(World) -> F + Send + Sync + 'static,
    F: Future<Output = ()>,
{
    fn run(&self, plan: &Plan, detail: Detail) -> Result<Run, RunError> {
        Ok(self.play(plan, detail))
    }

    fn accepts(&self, plan: &Plan, _: &Failure) -> bool {
        self.node_counts.contains(&plan.nodes)
    }
}

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// The last suppressed panic message.
static HIDDEN: Mutex<String> = Mutex::new(String::new());

/// Suppresses panic output from simulated machines: such panics are reported as failures, and there may be thousands.
#[allow(
    clippy::disallowed_methods,
    reason = "the thread that looks after runs is not part of one"
)]
fn keep_quiet() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        std::thread::spawn(watch);
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if IS_QUIET.get() {
                *HIDDEN.lock().unwrap_or_else(PoisonError::into_inner) = info.to_string();
            } else {
                before(info)
            }
        }));
    });
}
