//! An experiment as a rollout: its flags, phases, pauses, guardrails and result.

use super::{
    Get, Named, experiments_handle,
    plans::{WithEnrolment, changing, giving},
};
use crate::{Ramps, Refresh, lookup, record::Record};
use holdfast_api::{
    HandlerResult, Problem, RequestContext, TypedResponse, operations, table::Operation,
};
use holdfast_events::format_time;
use holdfast_experiment::{Share, plan::Role};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt::Write;

/// An experiment with its phases and pauses.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentRollout")]
pub struct Rollout {
    #[serde(flatten)]
    experiment: WithEnrolment,
    /// The whole plan. Unlike `plan`, it includes `ramp`, `segments` and `events`.
    definition: Value,
    /// The flags that assign the variants.
    flags: Vec<String>,
    /// The names of the guardrail metrics.
    guardrails: Vec<String>,
    /// The phases so far. The last is the current one.
    phases: Vec<Phase>,
    /// The next planned phase. It waits while the flag is off, a guardrail is broken or the split is broken.
    next_phase: Option<Phase>,
    /// The periods in which a flag was off.
    pauses: Vec<Pause>,
}

/// A period with one share of the traffic.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentPhase")]
pub struct Phase {
    /// The time at which it begins.
    start: String,
    /// The fraction of all units that are enrolled.
    traffic: f64,
    /// The API key that began it, or `schedule`.
    author: Option<String>,
}

/// A period in which a flag was off.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentPause")]
pub struct Pause {
    /// The time at which it was switched off.
    start: String,
    /// The time at which it was switched on again.
    end: Option<String>,
}

/// A request to raise the traffic of an experiment.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentRampRequest")]
pub struct RampRequest {
    /// The experiment ID.
    id: String,
    /// The new share of all units, such as 50% or 0.5.
    #[schemars(extend("type" = ["string", "number"]))]
    traffic: Share,
}

operations! {
    /// Returns an experiment with its phases.
    GetRollout: Named => Rollout, at Get::PATH, by get,
        Operation::read::<Self>("experimentsGet", super::READS, "Show an experiment with its phases and its plan", "The experiment.")
            .with_errors(super::READ_PROBLEMS).verb("show", &[]),
        show: |reply| format!("{}{:#}\n", summary(reply), reply.definition);

    /// Raises the traffic.
    Ramp: RampRequest => Rollout, at "/v1/experiments/{id}/ramp", by ramp,
        changing::<Self>(Method::POST, "experimentsRamp", "Enroll a larger share of units; those already enrolled keep their variants")
            .with_body::<Self>("The share.").verb("ramp", &[("traffic", "")]),
        show: summary;
}

fn summary(rollout: &Rollout) -> String {
    let mut text = rollout.experiment.text();
    let percent = |phase: &Phase| (phase.traffic * 1e4).round() / 100.0;
    for phase in &rollout.phases {
        let _ = writeln!(text, "{} % of units from {}", percent(phase), phase.start);
    }
    if let Some(phase) = &rollout.next_phase {
        let _ = writeln!(text, "{} % is planned for {}", percent(phase), phase.start);
    }
    for Pause { start, end } in &rollout.pauses {
        let _ = writeln!(
            text,
            "paused from {start} until {}",
            end.as_deref().unwrap_or("now")
        );
    }
    text
}

async fn view(context: &RequestContext<'_>, record: Record) -> Result<Rollout, Problem> {
    let handle = experiments_handle(context.parts);
    let design = record.design()?;
    let progress = handle.progress(&record).await?;
    let phase = |(start, traffic), author| Phase {
        start: format_time(start),
        traffic,
        author,
    };
    let first = record
        .started
        .map(|start| phase((start, design.plan.traffic.0), None));
    let later = progress
        .raises
        .iter()
        .map(|raise| phase((raise.started, raise.traffic), Some(raise.author.clone())));
    let guardrails = design
        .plan
        .metrics
        .iter()
        .filter(|metric| metric.role == Role::Guardrail);
    let pauses = progress.pauses.iter().map(|(start, end)| Pause {
        start: format_time(*start),
        end: end.map(format_time),
    });
    Ok(Rollout {
        definition: serde_json::from_str(&design.definition()).expect("it is JSON"),
        flags: design.flags().map(str::to_owned).collect(),
        guardrails: guardrails.map(|metric| metric.name.clone()).collect(),
        phases: first.into_iter().chain(later).collect(),
        next_phase: progress.next_phase(&record).map(|next| phase(next, None)),
        pauses: pauses.collect(),
        experiment: WithEnrolment::new(context, &design, record.view()?).await?,
    })
}

async fn get(context: RequestContext<'_>, Named { id }: Named) -> HandlerResult<Rollout> {
    let record = lookup::record(context.backend, &id).await?;
    Ok(view(&context, record).await?.into())
}

async fn ramp(
    context: RequestContext<'_>,
    RampRequest { id, traffic }: RampRequest,
) -> HandlerResult<Rollout> {
    let handle = experiments_handle(context.parts);
    let record = lookup::started(context.backend, &id).await?;
    let design = handle.current_design(&record).await?;
    let is_approved =
        giving(&context, &design, "", Vec::new())?.is_none_or(|change| change.is_approved);
    // The experiment may have been ramped further or stopped since the first attempt of a retried request.
    let first = match context.caller() {
        Some(caller) => context.backend.stored_outcome::<Ramps>(caller).await?,
        None => None,
    };

    if first.is_none()
        && let Some(mut raise) = handle
            .raise(
                &record,
                design,
                traffic.0,
                &context.identity.actor.to_string(),
            )
            .await?
    {
        raise
            .flags
            .iter_mut()
            .for_each(|flags| flags.is_approved = is_approved);
        context.propose::<Ramps>(&raise).await?.outcome?;
        if let Some(Refresh(refresh)) = context.parts.get() {
            refresh().await;
        }
    }
    Ok(TypedResponse::from(view(&context, record).await?).replayed(first.is_some()))
}
