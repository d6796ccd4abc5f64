//! Reads for editors: the names of the flag sets, and the targeting rules of one flag.

use super::{read::find, sets::default_set};
use crate::{live::live, scopes::READS};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, backend::READ, operations,
    table::Operation,
};
use holdfast_flags::{retarget, rules_and_variants};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A request to list the flag sets.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSetsRequest {}

/// The flag sets.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct FlagSetsReply {
    /// The names of the sets that the client may read.
    sets: Vec<String>,
}

/// A request for a flag's targeting rules.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TargetingRequest {
    /// The flag key.
    flag: String,
    /// The flag set.
    #[serde(default = "default_set")]
    set: String,
    /// Other rules, as JSON, to put into the returned file. Nothing is applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replacement: Option<String>,
}

/// A flag's targeting rules.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct TargetingReply {
    /// The active version of the set.
    version: u64,
    /// The active rules in JSONLogic, or an empty object.
    targeting: Value,
    /// The flag file with `replacement` as the flag's rules, if it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    definition: Option<String>,
}

operations! {
    /// Lists the flag sets.
    ListSets: ListSetsRequest => FlagSetsReply, at "/v1/flags/sets", by list_sets,
        Operation::read::<Self>("flagsSets", READS, "List the flag sets", "The sets.")
            .with_errors(&[READ])
            .verb("sets", &[]),
        header: "SET";

    /// Reads a flag's rules.
    ShowTargeting: TargetingRequest => TargetingReply, at "/v1/flags/targeting/{flag}", by show_targeting,
        Operation::read::<Self>("flagsTargeting", READS, "Show a flag's rules, or the flag file with other rules", "The rules.")
            .with_errors(&[&[P::NotFound], READ]);
}

async fn list_sets(
    context: RequestContext<'_>,
    _: ListSetsRequest,
) -> HandlerResult<FlagSetsReply> {
    let flags = live(context.parts);
    flags.ask().await?;
    let sets = flags.sets().await?;
    let readable = sets
        .all()
        .map(|(name, _)| name)
        .filter(|set| context.check_name(set).is_ok());
    Ok(FlagSetsReply {
        sets: readable.map(|name| name.to_string()).collect(),
    }
    .into())
}

async fn show_targeting(
    context: RequestContext<'_>,
    request: TargetingRequest,
) -> HandlerResult<TargetingReply> {
    let TargetingRequest {
        flag,
        set,
        replacement,
    } = request;
    context.check_name(&set)?;
    let replacement = replacement
        .map(|text| serde_json::from_str::<Value>(&text))
        .transpose();
    let replacement = replacement
        .map_err(|error| Problem::bad_request(format!("`replacement`: invalid JSON: {error}")))?;

    let active = find(&context, &set, None).await?;
    let not_found = || {
        let detail = format!(
            "flag set `{set}` has no flag `{flag}`, or does not use the flagd format and flagd bucketing"
        );
        Problem::new(P::NotFound, detail)
    };
    let (targeting, _) = rules_and_variants(&active.definition, &flag).ok_or_else(not_found)?;
    let definition =
        replacement.map(|rules| retarget(&active.definition, &flag, &rules).ok_or_else(not_found));
    Ok(TargetingReply {
        version: active.version,
        targeting,
        definition: definition.transpose()?,
    }
    .into())
}
