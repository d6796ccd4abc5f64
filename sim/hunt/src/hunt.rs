//! Searches for a seed that violates a property.

use crate::{
    Found,
    watched::{Watched, watch},
};
use holdfast_record::{Failure, TimelineEvent, worker::TurnInfo};
use holdfast_reports::story::turning;
use holdfast_sim::{
    first::{count, first},
    full::{self, Ended, Settings, World},
    plan::{FaultPlan, Menu, shrink, turn},
};
use std::{
    cell::Cell,
    ops::Range,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Mutex, Once, PoisonError},
    time::{Duration, Instant},
};

/// Maximum number of clients in a scenario.
const CLIENTS: u32 = 32;
/// Maximum number of events in a run. A run that exceeds it is reported as endless.
const MAX_EVENTS: u64 = 20_000_000;
/// The time limit for shrinking a failure.
const SHRINK_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for finding the turning point.
const TURNING_POINT_TIMEOUT: Duration = Duration::from_secs(10);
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
/// Panics if the scenario panics outside its machines, the menu has no node counts, or the file is not a valid plan for
/// this scenario.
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
        let (of, here) = (&plan.scenario, &menu.scenario);
        assert_eq!(of, here, "{PLAN}: the plan belongs to a different scenario");
        return replay(&plan, scenario);
    }
    assert!(
        !menu.node_counts.is_empty(),
        "`node_counts` must list at least one machine count"
    );
    let hunter = Hunter::new(scenario);
    let count = usize::try_from(seeds.end.saturating_sub(seeds.start)).unwrap_or(usize::MAX);
    let plan = |index: usize| FaultPlan::draw(seeds.start + index as u64, menu);
    let reported_at = Mutex::new(now());
    let (index, failure) = first(count, |index| {
        if let Ok(mut reported_at) = reported_at.lock()
            && now() >= *reported_at + PROGRESS
        {
            *reported_at = now();
            eprintln!("{}: {index} of {count} seeds", menu.scenario);
        }
        hunter.broken(plan(index))
    })?;
    let plan = plan(index);
    let smaller = hunter.smaller(&plan, &failure, &menu.node_counts);
    Some(hunter.found(&plan, smaller))
}

/// Runs a single plan, typically one saved as a regression test. Returns `None` if no property is violated.
///
/// # Panics
/// Panics if the scenario panics outside its machines.
pub fn replay<F>(
    plan: &FaultPlan,
    scenario: impl Fn(World) -> F + Send + Sync + 'static,
) -> Option<Found>
where
    F: Future<Output = ()>,
{
    let hunter = Hunter::new(scenario);
    hunter.broken(plan.clone())?;
    Some(hunter.found(plan, plan.clone()))
}

struct Hunter<S> {
    scenario: Arc<S>,
}

impl<S, F> Hunter<S>
where
    S: Fn(World) -> F + Send + Sync + 'static,
    F: Future<Output = ()>,
{
    fn new(scenario: S) -> Self {
        keep_quiet();
        Hunter {
            scenario: Arc::new(scenario),
        }
    }

    fn play(&self, plan: FaultPlan, is_drawn: bool) -> Ended<()> {
        let mut settings = Settings::new(plan, CLIENTS);
        (settings.timeline, settings.any_marks) = (is_drawn, true);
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
        played.unwrap_or_else(|payload| {
            let hidden = HIDDEN.lock().unwrap_or_else(PoisonError::into_inner);
            eprintln!("the scenario panicked outside its machines: {hidden}");
            panic::resume_unwind(payload)
        })
    }

    fn broken(&self, plan: FaultPlan) -> Option<Failure> {
        self.play(plan, false).failures.into_iter().next()
    }

    /// Shrinks a plan. `nodes` lists the machine counts that the scenario supports.
    fn smaller(&self, plan: &FaultPlan, failure: &Failure, nodes: &[u32]) -> FaultPlan {
        let until = now() + SHRINK_TIMEOUT;
        shrink(plan, &[], failure.at_ns, &mut |plans| {
            let found = first(plans.len(), |index| {
                let plan = &plans[index];
                if now() >= until || !nodes.contains(&plan.nodes) {
                    return None;
                }
                let broken = self.broken(plan.clone());
                broken.filter(|broken| broken.is_like(failure))
            });
            found.map(|(index, broken)| (index, broken.at_ns))
        })
    }

    /// Finds the turning point of a failure. Returns `None` if none is found in time.
    fn turn(&self, plan: &FaultPlan, failure: &Failure) -> Option<TurnInfo> {
        let until = now() + TURNING_POINT_TIMEOUT;
        let turn = turn(plan, failure.at_ns, &mut |forks| {
            if now() >= until {
                return 0;
            }
            count(forks.len(), |index| {
                let broken = self.broken(forks[index].clone());
                broken.is_some_and(|broken| broken.is_like(failure))
            })
        })?;
        (now() < until).then_some(turn)
    }

    fn found(&self, drawn: &FaultPlan, smaller: FaultPlan) -> Found {
        let ended = self.play(smaller.clone(), true);
        let record = ended.record();
        let failure = record.failure.clone().expect("the failure is reproducible");
        let mut timeline = ended.timeline.expect("a timeline was requested");
        if let Some(turn) = self.turn(&smaller, &failure) {
            timeline.events.insert(0, turning(&turn));
            timeline.events.sort_by_key(TimelineEvent::at);
        }
        Found {
            failure,
            faults: (drawn.faults.len(), smaller.faults.len()),
            plan: smaller,
            record,
            timeline,
        }
    }
}

/// Reads the real clock, for time limits only.
#[allow(clippy::disallowed_methods, reason = "somebody waits for this")]
fn now() -> Instant {
    Instant::now()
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
        panic::set_hook(Box::new(move |info| match IS_QUIET.get() {
            true => *HIDDEN.lock().unwrap_or_else(PoisonError::into_inner) = info.to_string(),
            false => before(info),
        }));
    });
}
