//! Operations that return a unit's variant and an experiment's results.

use super::{Named, READ_PROBLEMS, READS, experiments_handle};
use crate::lookup;
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, Query, ReplyBody, RequestContext,
    operations,
    table::{Call, Operation},
};
use holdfast_experiment::{Assignment, Report};
use http::{HeaderValue, Response, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A request for a unit's variant.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ExperimentAssignRequest")]
pub struct AssignRequest {
    /// The experiment ID.
    pub id: String,
    /// The unit ID.
    pub unit: String,
    /// The unit's cluster, if the plan randomizes by cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Additional attributes of the unit as a JSON object, if the plan has an audience or its flag has conditions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
}

/// A unit's variant.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExperimentAssigned")]
pub struct Assigned {
    /// The variant, if the unit is enrolled.
    pub variant: Option<String>,
    /// The reason why the unit is not enrolled.
    pub reason: Option<String>,
}

/// Sets an attribute, whose name may be a dotted path.
fn set(context: &mut Value, attribute: &str, text: String) {
    let slot = attribute.split('.').fold(context, |within, name| {
        if !within.is_object() {
            *within = Map::new().into();
        }
        &mut within[name]
    });
    *slot = text.into();
}

operations! {
    /// Returns a unit's variant without recording an exposure.
    Assign: AssignRequest => Assigned, at "/v1/experiments/{id}/assignment", by assign,
        Operation::read::<Self>(
            "experimentsAssign",
            READS,
            "Show a unit's variant without recording an exposure",
            "The variant.",
        )
        .with_errors(READ_PROBLEMS)
        .verb("assign", &[("unit", "")]),
        show: show_assign;

    /// Analyses an experiment.
    GetReport: Named => Report, at "/v1/experiments/{id}/report", by get_report,
        Operation::read::<Self>("experimentsReport", READS, "Analyse an experiment", "The report.")
            .with_errors(READ_PROBLEMS);
}

async fn assign(ctx: RequestContext<'_>, request: AssignRequest) -> HandlerResult<Assigned> {
    let parsed =
        serde_json::from_str::<Map<String, Value>>(request.context.as_deref().unwrap_or("{}"));
    let mut context = parsed
        .map_err(|error| Problem::bad_request(format!("context: must be a JSON object: {error}")))?
        .into();
    let record = lookup::started(ctx.backend, &request.id).await?;
    let handle = experiments_handle(ctx.parts);
    let design = handle.current_design(&record).await?;
    if design.changes_weights() {
        return Err(Problem::new(
            P::WrongStatus,
            "the plan's `ramp` changes its weights, so another system assigns its variants",
        ));
    }
    set(&mut context, design.unit(), request.unit);
    if let Some((attribute, cluster)) = design.plan.cluster.as_ref().zip(request.cluster) {
        set(&mut context, attribute, cluster);
    }

    let seconds = (handle.now() / 1_000_000).cast_unsigned();
    if let Some(flag) = handle
        .flag_states(&design)
        .await?
        .excluding(&context, seconds)
    {
        let reason =
            format!("the unit does not reach a rule of flag `{flag}` that the experiment replaces");
        return Ok(Assigned {
            variant: None,
            reason: Some(reason),
        }
        .into());
    }

    let assigner = Assignment {
        design: &design,
        first_slot: record.allocation.first_slot,
    }
    .assigner();
    let assigned = assigner
        .map_err(|reason| Problem::new(P::Internal, reason))?
        .assign(&context);
    Ok(Assigned {
        reason: assigned.as_ref().err().map(ToString::to_string),
        variant: assigned.ok(),
    }
    .into())
}

fn show_assign(reply: &Assigned) -> String {
    match &reply.variant {
        Some(variant) => format!("{variant}\n"),
        None => format!(
            "no variant: {}\n",
            reply.reason.as_deref().unwrap_or_default()
        ),
    }
}

async fn get_report(context: RequestContext<'_>, request: Named) -> HandlerResult<Report> {
    Ok(report(experiments_handle(context.parts), &request.id)
        .await?
        .into())
}

async fn report(handle: &crate::ExperimentsHandle, id: &str) -> Result<Report, Problem> {
    let record = lookup::started(&handle.backend, id).await?;
    // Exposures that cannot be stored now are retried, and have their own alarm.
    let _ = handle.flush().await;
    let mut report = handle
        .analyse(handle.progress(&record).await?.design, record.stopped)
        .await?;
    if record.stopped.is_none() || record.shipped.is_some() {
        let design = record.design()?;
        let flags = handle.flags;
        let off = handle.backend.read_tables(Consistency::Stale, move |tables| {
            let mut off = Vec::new();
            for flag in design.flags() {
                if flags.is_off(tables, design.set(), flag)? {
                    off.push(format!("The flag `{flag}` is switched off, so no variants are assigned. Units that were already assigned \
                     no longer receive their variant."));
                }
            }
            Ok(off)
        });
        report.warnings.splice(..0, off.await?);
    }
    if let Some(reason) = &record.reason {
        report.warnings.insert(
            0,
            format!(
                "The experiment was stopped: {}.",
                reason.trim_end_matches('.')
            ),
        );
        if let Some(variant) = &record.shipped {
            report.next = format!(
                "`{variant}` was rolled out to the whole audience. The recommendation was: {}",
                report.next
            );
        }
    }
    Ok(report)
}

pub(super) async fn page(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let id = String::from_utf8_lossy(&call.path.get("id")).into_owned();
    let mut response = Response::new(ReplyBody::full(
        report(experiments_handle(call.parts), &id).await?.html(),
    ));
    let policy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";
    for (name, value) in [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, policy),
    ] {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}
