//! Watches guardrails on the leader, and stops an experiment when one breaks.

use crate::{
    Experiments, FlagChange, FlagRule, Lab,
    apply::{Command, Order},
    record::Record,
};
use holdfast_api::{Consistency, Problem};
use holdfast_experiment::{Design, Mutant, Report, report::Status};
use holdfast_host::TaskHandle;
use holdfast_tables::Caller;
use std::{collections::BTreeMap, time::Duration};

/// The time between two looks at the list of experiments.
const PAUSE: Duration = Duration::from_secs(2);
/// The time after which a failed analysis is tried again, and the longest between two analyses, which finds late events.
const RETRY: Duration = Duration::from_secs(20);
const LONGEST: Duration = Duration::from_secs(3_600);
const WORK: &str = "watching the guardrails of ";
const ACTOR: &str = "guardrail";

/// The task that watches guardrails. It ends when this is dropped.
pub struct Guard(TaskHandle);

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Guard {
    /// Starts it, unless the configuration says not to.
    pub fn start(lab: &Lab) -> Option<Guard> {
        lab.section.enabled.then(|| {
            Guard(
                lab.backend
                    .host
                    .spawn("experiments-guard", run(lab.clone())),
            )
        })
    }
}

async fn run(lab: Lab) {
    let (backend, host, mut due) = (&lab.backend, &lab.backend.host, BTreeMap::new());
    loop {
        host.sleep(PAUSE).await;
        let leads = backend.tables.standing().borrow().leads;
        let running = match leads {
            true => backend
                .read_tables(Consistency::Stale, Record::running)
                .await
                .unwrap_or_default(),
            false => Vec::new(),
        };
        due.retain(|id: &String, _| {
            let runs = running.iter().any(|record| record.id == *id);
            if !runs {
                lab.note(&format!("{WORK}`{id}`"), None);
            }
            runs
        });
        for record in running {
            if due.get(&record.id).is_some_and(|at| host.now() < *at) {
                continue;
            }
            let watched = watch(&lab, &record).await;
            due.insert(
                record.id.clone(),
                host.now()
                    .saturating_add(*watched.as_ref().unwrap_or(&RETRY)),
            );
            lab.note(
                &format!("{WORK}`{}`", record.id),
                watched.err().map(|problem| problem.detail),
            );
        }
    }
}

/// Looks at the guardrails of an experiment. Returns the time until it is worth looking again.
async fn watch(lab: &Lab, record: &Record) -> Result<Duration, Problem> {
    let design = record.design(lab.mutant)?;
    if !design.plan.metrics.iter().any(|metric| metric.stops) {
        return Ok(LONGEST);
    }
    let report = lab.analyse(record).await?;
    if let Some(reason) = breach(&design, &report) {
        stop(lab, &design, reason).await?;
    }
    let (every, delay) = (design.look_every(), design.plan.delay.unwrap_or_default().0);
    let left = every - (lab.now() - delay - design.start.unwrap_or(0)).rem_euclid(every);
    Ok(Duration::from_micros(left.cast_unsigned()).min(LONGEST))
}

/// Tells of the first guardrail that is broken, and that stops the experiment.
fn breach(design: &Design, report: &Report) -> Option<String> {
    let stopping = design
        .plan
        .metrics
        .iter()
        .zip(&report.metrics)
        .filter(|(metric, _)| metric.stops);
    let mut all =
        stopping.flat_map(|(_, result)| result.comparisons.iter().map(move |one| (result, one)));
    let (metric, one) = all.find(|(_, one)| one.status == Status::Broken)?;
    Some(format!(
        "`{}` breaks the guardrail `{}`. {}",
        one.name, metric.name, one.words
    ))
}

/// Stops an experiment, and has its flags give the control to everybody.
async fn stop(lab: &Lab, design: &Design, reason: String) -> Result<(), Problem> {
    let control = design.variants().next().expect("there is a control");
    let rules = FlagRule::of_shipping(design, control)?;
    let flags = FlagChange::of(design, ACTOR, "is stopped by a guardrail")
        .map(|change| FlagChange { rules, ..change });
    let flags = flags.filter(|_| !Mutant::FlagLeftOn.is_in(lab.mutant));
    let order = Order::Stop {
        reason: reason.clone(),
        shipped: Some(control.to_owned()),
        is_automatic: true,
        flags,
    };
    let caller = Caller {
        actor: ACTOR.to_owned(),
        operation: "experimentsStop".to_owned(),
        idempotency: None,
    };
    lab.backend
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
        "a guardrail has stopped an experiment"
    );
    Ok(())
}
