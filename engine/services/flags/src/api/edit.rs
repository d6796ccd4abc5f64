//! Operations that edit one flag, without a flag file.

use super::{
    InForceReply,
    apply::{CHANGE_ERRORS, MAX_ATTEMPTS, apply_reviewed, or_replay, show_apply},
    definition::read_stored,
    effects::Policy,
    sets::{check_name, check_unprotected, default_set, newest},
};
use crate::scopes::WRITES;
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, Typed, operations,
    table::{Operation, Reply},
};
use holdfast_flags::{add_flag, set_percentage};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request to create a flag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateFlagRequest {
    /// The flag key.
    flag: String,
    /// The flag set, which is created if necessary.
    #[serde(default = "default_set")]
    set: String,
}

/// A request to give a variant to a percentage of users.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FlagPercentageRequest {
    /// The flag key.
    flag: String,
    /// The variant.
    variant: String,
    /// The percentage of users, from 0 to 100.
    #[schemars(range(max = 100))]
    percent: u8,
    /// The flag set.
    #[serde(default = "default_set")]
    set: String,
    /// Confirms a change that undoes a shipped variant, or takes the flag away from a library that fetches the set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    force: bool,
}

const fn editing<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::json::<InForceReply>("The active version.");
    Operation::change::<T>(Method::POST, id, WRITES, summary, reply)
        .with_body::<T>("The change.")
        .with_errors(CHANGE_ERRORS)
}

operations! {
    /// Creates a flag.
    Create: CreateFlagRequest => InForceReply, at "/v1/flags/create/{+flag}", by create,
        editing::<Self>("flagsCreate", "Create a boolean flag that is off for all users").verb("create", &[]),
        show: show_apply;

    /// Changes a percentage rollout.
    SetPercentage: FlagPercentageRequest => InForceReply, at "/v1/flags/percentage/{+flag}", by change_percentage,
        editing::<Self>("flagsPercentage", "Give a variant to a percentage of users").verb("percentage", &[("variant", ""), ("percent", "")]),
        show: show_apply;
}

async fn create(
    context: RequestContext<'_>,
    CreateFlagRequest { flag, set }: CreateFlagRequest,
) -> HandlerResult<InForceReply> {
    let note = format!("{flag} created");
    let policy = Policy {
        keeps_shipped: false,
        force: false,
    };
    let result = edit(&context, &set, &note, policy, |text| add_flag(text, &flag)).await;
    or_replay(&context, &set, result).await
}

async fn change_percentage(
    context: RequestContext<'_>,
    request: FlagPercentageRequest,
) -> HandlerResult<InForceReply> {
    let FlagPercentageRequest {
        flag,
        variant,
        percent,
        set,
        force,
    } = request;
    if percent > 100 {
        return Err(Problem::bad_request("percent: must be from 0 to 100").with("field", "percent"));
    }
    let note = format!("{flag} {variant} {percent} %");
    let policy = Policy {
        keeps_shipped: false,
        force,
    };
    let result = edit(&context, &set, &note, policy, |text| {
        set_percentage(text, &flag, &variant, percent)
    })
    .await;
    or_replay(&context, &set, result).await
}

/// Applies an edit to the latest version of a set, or to an empty one.
async fn edit(
    context: &RequestContext<'_>,
    set: &str,
    note: &str,
    policy: Policy,
    change: impl Fn(&str) -> Result<String, &'static str>,
) -> HandlerResult<InForceReply> {
    context.check_name(set)?;
    check_name(set)?;
    check_unprotected(context, set).await?;
    let mut tries = 0;
    loop {
        tries += 1;
        let (version, changed) = match newest(context, set).await {
            Ok(current) => (current.version, change(&current.definition)),
            Err(problem) if problem.kind == P::NotFound => (0, change("{\"flags\": {}}")),
            Err(problem) => return Err(problem),
        };
        let changed = changed.map_err(|reason| {
            Problem::new(
                P::WrongStatus,
                format!("cannot edit flag set `{set}`: {reason}"),
            )
        })?;
        match apply_reviewed(
            context,
            set,
            || read_stored(&changed),
            (note, Some(version)),
            policy,
        )
        .await
        {
            Err(problem) if problem.kind == P::PreconditionFailed && tries < MAX_ATTEMPTS => {}
            applied => return applied,
        }
    }
}
