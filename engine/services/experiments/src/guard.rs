//! Monitors guardrails on the leader, stops an experiment when one is violated, and otherwise advances its ramp.

use crate::{
    Experiments, ExperimentsHandle, FlagChange, Ramps,
    apply::{Command, Order},
    record::Record,
};
use holdfast_api::{Consistency, Problem};
use holdfast_experiment::{Design, Report, report::Status};
use holdfast_host::{BoxFuture, Moment, TaskHandle};
use holdfast_planted::planted;
use holdfast_replica::tasks::{Next, Schedule, Task, TaskResult};
use holdfast_tables::Caller;
use std::{collections::BTreeMap, time::Duration};

/// The interval at which the list of experiments is polled.
const PAUSE: Duration = Duration::from_secs(2);
/// The retry delay after a failed analysis, and the maximum interval between analyses, which picks up late events.
const RETRY: Duration = Duration::from_secs(20);
const MAX_INTERVAL: Duration = Duration::from_secs(3_600);
const WORK: &str = "watching the guardrails of ";
const ACTOR: &str = "guardrail";
const SCHEDULER: &str = "schedule";
/// The delay after which a phase that a broken guardrail or split holds back is considered again.
const BLOCKED_RETRY_DELAY: Duration = Duration::from_secs(300);

/// The task that monitors guardrails. It is aborted on drop.
pub struct Guard(TaskHandle);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Guard {
    /// Starts the task, unless it is disabled in the configuration.
    pub fn start(handle: &ExperimentsHandle) -> Option<Guard> {
        handle.section.enabled.then(|| {
            let task = Guardrails {
                handle: handle.clone(),
                checks: BTreeMap::new(),
            };
            let schedule = Schedule::on_leader("experiments-guard", PAUSE).delayed();
            Guard(schedule.spawn(&handle.backend.host, handle.backend.tables.replica(), task))
        })
    }
}

struct Guardrails {
    handle: ExperimentsHandle,
    /// The last check of each running experiment.
    checks: BTreeMap<String, Check>,
}

struct Check {
    next: Moment,
    error: Option<String>,
}

impl Guardrails {
    /// Drops the checks and alarms of all experiments except these.
    fn retain(&mut self, running: &[Record]) {
        let has_ended = |id: &String, _: &mut Check| !running.iter().any(|record| record.id == *id);
        for (id, _) in self.checks.extract_if(.., has_ended) {
            self.handle.note(&format!("{WORK}`{id}`"), None);
        }
    }
}

impl Task for Guardrails {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let backend = self.handle.backend.clone();
            let running = backend.read_tables(Consistency::Stale, Record::running);
            let running = running.await?;
            self.retain(&running);

            for record in running {
                let last = self.checks.get(&record.id);
                if last.is_some_and(|check| backend.host.now() < check.next) {
                    continue;
                }
                let (delay, error) = match watch(&self.handle, &record).await {
                    Ok(delay) => (delay, None),
                    Err(problem) => (RETRY, Some(problem.detail)),
                };
                self.handle
                    .note(&format!("{WORK}`{}`", record.id), error.clone());
                let next = backend.host.now().saturating_add(delay);
                self.checks.insert(record.id, Check { next, error });
            }

            let mut checks = self.checks.iter();
            match checks.find_map(|(id, check)| Some((id, check.error.as_ref()?))) {
                Some((id, error)) => Err(format!("experiment `{id}`: {error}").into()),
                None => Ok(Next::Idle),
            }
        })
    }

    fn end_term(&mut self) {
        self.retain(&[]);
    }
}

/// Checks the guardrails of an experiment, and begins its next phase if that is due. Returns the delay until the next
/// check.
async fn watch(handle: &ExperimentsHandle, record: &Record) -> Result<Duration, Problem> {
    let design = record.design()?;
    let stops = design.plan.metrics.iter().any(|metric| metric.stops);
    if !stops && design.schedule(0).is_empty() {
        return Ok(MAX_INTERVAL);
    }
    let progress = handle.progress(record).await?;
    let next = progress.next_phase(record);
    let due = next.filter(|(time, _)| *time <= handle.now() && !progress.is_paused());

    if stops || due.is_some() {
        let report = handle.analyse(progress.design.clone(), None).await?;
        let mut comparisons = report.metrics.iter().flat_map(|metric| &metric.comparisons);
        let is_healthy = report.split.is_healthy
            && comparisons.all(|comparison| comparison.status != Status::Broken);
        if let Some(reason) = breach(&design, &report) {
            stop(handle, &design, reason).await?;
        } else if let Some((_, traffic)) = due.filter(|_| is_healthy) {
            if let Some(raise) = handle
                .raise(record, progress.design, traffic, SCHEDULER)
                .await?
            {
                handle
                    .backend
                    .propose_to::<Ramps>(caller(SCHEDULER, "experimentsRamp"), &raise)
                    .await?
                    .outcome?;
            }
            return Ok(Duration::ZERO);
        }
    }

    let micros = |time: i64| Duration::from_micros(time.cast_unsigned());
    let every = design.look_every();
    let delay = design.plan.delay.unwrap_or_default().0;
    let until_look =
        micros(every - (handle.now() - delay - design.start.unwrap_or(0)).rem_euclid(every));
    let phase = match next.map(|(time, _)| time - handle.now()) {
        None => MAX_INTERVAL,
        Some(left @ 1..) => micros(left),
        Some(_) if due.is_some() => BLOCKED_RETRY_DELAY,
        Some(_) if stops => RETRY,
        Some(_) => PAUSE,
    };
    Ok(until_look.min(phase).min(MAX_INTERVAL))
}

fn caller(actor: &str, operation: &str) -> Caller {
    Caller {
        actor: actor.to_owned(),
        operation: operation.to_owned(),
        idempotency: None,
    }
}

/// Describes the first violated guardrail that is configured to stop the experiment.
fn breach(design: &Design, report: &Report) -> Option<String> {
    let stopping = design
        .plan
        .metrics
        .iter()
        .zip(&report.metrics)
        .filter(|(metric, _)| metric.stops);
    let mut all = stopping.flat_map(|(_, result)| {
        result
            .comparisons
            .iter()
            .map(move |comparison| (result, comparison))
    });
    let (metric, comparison) = all.find(|(_, comparison)| comparison.status == Status::Broken)?;
    Some(format!(
        "`{}` breaks the guardrail `{}`. {}",
        comparison.name, metric.name, comparison.words
    ))
}

/// Stops an experiment, and makes its flags serve the control to all units.
async fn stop(handle: &ExperimentsHandle, design: &Design, reason: String) -> Result<(), Problem> {
    let control = design.variants().next().expect("there is a control");
    let rules = handle.flag_states(design).await?.reverting_rules(control)?;
    let flags = FlagChange::of(design, ACTOR, "is stopped by a guardrail")
        .map(|change| FlagChange { rules, ..change });
    let flags = flags.filter(|_| !planted!("flag-left-on"));
    let order = Order::Stop {
        reason: reason.clone(),
        shipped: Some(control.to_owned()),
        is_automatic: true,
        flags,
    };
    let caller = caller(ACTOR, "experimentsStop");
    handle
        .backend
        .propose_to::<Experiments>(
            caller,
            &Command {
                id: design.plan.id.clone(),
                order,
            },
        )
        .await?
        .outcome?;
    tracing::warn!(
        experiment = design.plan.id,
        reason,
        "experiment stopped by a guardrail"
    );
    Ok(())
}
