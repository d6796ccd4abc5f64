//! The harness of the full lane: turns a scenario's declaration into plans, runs and records.

use crate::{cluster, events::EventMenu};
use futures_util::future::{LocalBoxFuture, join};
use holdfast_record::{
    Lane,
    coverage::{operation_mark, point_mark},
    worker::LaneInfo,
};
use holdfast_sim::{
    full::{self, Ended, Settings, World},
    plan::{Event, FaultKind, Plan},
};
use holdfast_worker::{Outcome, Run, Source, info::lane, record::cpu_ns};
use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// The time for a restore and the final checks, after the end of the plan.
const FINAL_TIME: Duration = Duration::from_secs(30 * 60);

/// The number of operations whose clients never learned the outcome. It is [shared](World::shared) within a world.
#[derive(Default)]
pub struct UnknownOutcomes(pub AtomicU64);

/// Like [`full::run`], for a world with the engine's nodes or with SQLite.
///
/// SQLite's random generator is process-wide, and affects even a file's salt. So a run repeats exactly only if no other
/// runs in its process at the same time.
pub fn run_world<T, F>(
    mut settings: Settings,
    scenario: impl FnOnce(World) -> F + Send + 'static,
) -> Ended<T>
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    holdfast_sqlite::forget_randomness();
    settings.peer_protocol = Some(holdfast_observer::detect_peer_protocol);
    full::run(settings, scenario)
}

/// A scenario's full lane.
pub struct FullLane {
    /// The scenario's name.
    pub name: &'static str,
    /// The number of seeds in a run that names none.
    pub default_seeds: u64,
    /// The coverage marks.
    pub marks: &'static [&'static str],
    /// The maximum number of clients, excluding the harness's operator.
    pub clients: u32,
    /// Generates the network, disks, clocks and timed faults of a seed.
    pub faults: fn(u64) -> Plan,
    /// The events that are added to them.
    pub events: EventMenu,
    /// The largest clock offset or step under which the model can predict results, if there is one.
    pub max_clock_error_ns: Option<u64>,
    /// Starts the nodes before its first await, runs the workload and checks it. Returns the number of operations.
    pub simulate: fn(World, Run) -> LocalBoxFuture<'static, u64>,
}

impl FullLane {
    /// Describes the lane.
    pub fn info(&self) -> LaneInfo {
        lane(self.name, Lane::Full, self.default_seeds, self.marks)
    }

    /// Returns the plan of a seed.
    pub fn plan(&self, seed: u64) -> Plan {
        let mut plan = (self.faults)(seed);
        plan.lane = Lane::Full;
        self.events.draw(&mut plan);
        plan
    }

    /// Returns the number of clients that a plan's calls can refer to.
    pub fn clients(&self) -> u32 {
        self.clients + 1
    }

    /// Checks that this scenario can perform all of `events`.
    ///
    /// # Errors
    /// The field and the problem of the first event that it cannot perform.
    pub fn check(&self, events: &[Event]) -> Result<(), String> {
        self.events.check(events)
    }

    /// Runs a seed or a plan.
    pub fn run(&'static self, run: &Run) -> Outcome {
        self.run_and_inspect(run, |_| ()).0
    }

    /// Like [`run`](Self::run). Unless a violation stops the run, also returns what `inspect` finds at its end.
    pub fn run_and_inspect<T: Send + 'static>(
        &'static self,
        run: &Run,
        inspect: fn(&World) -> T,
    ) -> (Outcome, Option<T>) {
        let began = cpu_ns();
        let mut plan = match &run.source {
            Source::Seed(seed) => self.plan(*seed),
            Source::Plan(plan) => plan.with(|plan| {
                plan.lane = Lane::Full;
                // Full nodes are checked through requests, so they always get time to recover.
                if plan.liveness_ns == 0 {
                    plan.liveness_ns = (self.faults)(plan.seed).liveness_ns;
                }
            }),
        };
        let limited = match self.max_clock_error_ns {
            Some(max) => limit_clock_errors(&mut plan, max),
            None => 0,
        };

        let mut settings = Settings::new(plan.clone(), self.clients());
        settings.timeline = run.timeline;
        settings.marks = self.marks;
        settings.limit += FINAL_TIME;

        let run = run.clone();
        let mut ended = run_world(settings, move |world| async move {
            world.stop_at_first_failure();
            let workload = async {
                let operations = (self.simulate)(world.clone(), run).await;
                cluster::settle(&world).await;
                operations
            };
            // The operator starts second, so that the workload's clients are numbered from 0.
            let (operations, ()) = join(workload, cluster::operate(&world)).await;
            let unknown = world.shared::<UnknownOutcomes>().0.load(Ordering::Relaxed);
            (operations, unknown, world.coverage(), inspect(&world))
        });

        let mut record = ended.record();
        record.scenario = self.name.into();
        if limited > 0 {
            record.marks.insert("clock-error-limited".into(), limited);
        }
        let mut inspected = None;
        if let Some((operations, unknown, coverage, found)) = ended.output {
            inspected = Some(found);
            record.operations = operations;
            record.unknown = unknown;
            record.states = coverage.states;
            for (operation, successes) in coverage.operations {
                record.marks.insert(operation_mark(operation), successes);
            }
            for (point, fired) in coverage.points {
                record.marks.insert(point_mark(point), fired);
            }
        }
        if let Some(timeline) = &mut ended.timeline {
            timeline.plan = plan.to_json();
        }
        record.cpu_ns = cpu_ns() - began;
        let timeline = ended.timeline;
        (Outcome { record, timeline }, inspected)
    }
}

/// Reduces the clock offsets and steps that exceed `max_ns`, and returns their number. Saved plans may have them.
fn limit_clock_errors(plan: &mut Plan, max_ns: u64) -> u64 {
    let offsets = plan.clocks.iter_mut().map(|clock| &mut clock.offset_ns);
    let steps = plan
        .faults
        .iter_mut()
        .filter_map(|fault| match &mut fault.kind {
            FaultKind::ClockStep { delta_ns, .. } => Some(delta_ns),
            _ => None,
        });

    let mut count = 0;
    for error in offsets
        .chain(steps)
        .filter(|error| error.unsigned_abs() > max_ns)
    {
        *error = error.signum() * max_ns.cast_signed();
        count += 1;
    }
    count
}
