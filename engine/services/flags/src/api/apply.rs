//! Operations that change a flag set.

use super::{
    definition::{Checked, FaultReply, read, read_stored},
    effects::{Policy, review},
    read::find,
    sets::{check_name, check_unprotected, default_set, newest},
};
use crate::{Command, Flags, FlagsError, LiveSet, live::live, scopes::WRITES};
use holdfast_api::{
    HandlerResult, Problem, ProblemKind as P, RequestContext, Typed, TypedResponse,
    backend::{COMMAND, READ},
    operations,
    table::{Operation, Reply},
};
use holdfast_flags::{FlagSet, switch};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{fmt::Write, sync::Arc};

/// Maximum number of attempts to edit a set under concurrent changes.
pub(super) const MAX_ATTEMPTS: usize = 10;
/// The errors that a change to an existing set can return.
pub(super) const CHANGE_ERRORS: &[&[P]] = &[
    &[
        P::NotFound,
        P::PreconditionFailed,
        P::QuotaReached,
        P::WrongStatus,
    ],
    READ,
    COMMAND,
];

/// A request to apply a flag file.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ApplyRequest")]
pub struct ApplyFileRequest {
    /// The flag file, in flagd (JSON or YAML), Unleash or GrowthBook format.
    #[schemars(extend("format" = "file"))]
    pub definition: String,
    /// The flag set, such as an environment name.
    #[serde(default = "default_set")]
    pub set: String,
    /// A description of the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The version that the file is based on. The request is rejected if it is no longer the current version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_version: Option<u64>,
    /// Confirms a change that undoes a shipped variant, or takes a flag away from a library that fetches the set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The active version of a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct InForceReply {
    /// The flag set.
    pub set: String,
    /// The active version.
    pub version: u64,
    /// Whether a new version was created. False if the set was unchanged.
    pub is_new: bool,
    /// The number of flags.
    pub count: u64,
    /// Flags that were disabled and that this change re-enabled.
    pub switched_on: Vec<String>,
    /// Warnings about parts of the file that are valid but may not behave as intended.
    #[serde(rename = "doubts")]
    pub warnings: Vec<FaultReply>,
}

operations! {
    /// Applies a flag file.
    ApplyFile: ApplyFileRequest => InForceReply, at "/v1/flags/definition", by handle_apply,
        Operation::change::<Self>(
            Method::PUT,
            "flagsApply",
            WRITES,
            "Apply a flag file on all nodes",
            Reply::json::<InForceReply>("The active version."),
        )
        .with_body::<Self>("The flag file.")
        .with_errors(&[&[P::PreconditionFailed, P::QuotaReached, P::WrongStatus], READ, COMMAND])
        .verb("apply", &[("definition", "")]),
        show: show_apply;

    /// Restores an earlier version as a new version.
    Restore: RestoreRequest => InForceReply, at "/v1/flags/history", by rollback,
        Operation::change::<Self>(
            Method::POST,
            "flagsRollback",
            WRITES,
            "Roll back to an earlier version, as a new version",
            Reply::json::<InForceReply>("The active version."),
        )
        .with_body::<Self>("The version to restore.")
        .with_errors(CHANGE_ERRORS)
        .verb("rollback", &[("version", "")]),
        show: show_apply;

    /// Enables a flag.
    SwitchOn: SwitchRequest => InForceReply, at "/v1/flags/on/{+flag}", by |context, request| switch_to(context, request, true),
        switching::<Self>("flagsOn", "Enable a flag").verb("on", &[]), show: show_apply;

    /// Disables a flag, so that all clients use the default value in their code.
    SwitchOff: SwitchRequest => InForceReply, at "/v1/flags/off/{+flag}", by |context, request| switch_to(context, request, false),
        switching::<Self>("flagsOff", "Disable a flag, so that all clients use the default value in their code").verb("off", &[]),
        show: show_apply;
}

async fn handle_apply(
    context: RequestContext<'_>,
    request: ApplyFileRequest,
) -> HandlerResult<InForceReply> {
    let ApplyFileRequest {
        definition,
        set,
        note,
        from_version,
        force,
    } = request;
    context.check_name(&set)?;
    check_name(&set)?;
    let note = note.unwrap_or_default();
    let policy = Policy {
        keeps_shipped: true,
        force,
    };
    let change = async {
        check_unprotected(&context, &set).await?;
        apply_reviewed(
            &context,
            &set,
            || read(&definition),
            (&note, from_version),
            policy,
        )
        .await
    };
    or_replay(&context, &set, change.await).await
}

/// Applies a file unless it has unconfirmed effects. It is reviewed again if an experiment changes the set meanwhile.
pub(super) async fn apply_reviewed(
    context: &RequestContext<'_>,
    set: &str,
    file: impl Fn() -> Result<Checked, Problem>,
    (note, expected): (&str, Option<u64>),
    policy: Policy,
) -> HandlerResult<InForceReply> {
    let mut tries = 0;
    loop {
        tries += 1;
        let (file, base) = review(context, set, file()?, policy).await?;
        match apply(
            context,
            set.to_owned(),
            file,
            note.to_owned(),
            expected.or(base),
        )
        .await
        {
            Err(problem)
                if problem.kind == P::PreconditionFailed
                    && expected.is_none()
                    && tries < MAX_ATTEMPTS => {}
            applied => return applied,
        }
    }
}

/// Replaces a rejection with the original reply, if the request is a retry. The set may have lost the flag or the version,
/// or become protected, since the first attempt.
pub(super) async fn or_replay(
    context: &RequestContext<'_>,
    set: &str,
    result: HandlerResult<InForceReply>,
) -> HandlerResult<InForceReply> {
    let depends_on_state = |problem: &Problem| matches!(problem.kind, P::NotFound | P::WrongStatus);
    let is_rejected = result.as_ref().is_err_and(depends_on_state);
    let Some(caller) = context.caller().filter(|_| is_rejected) else {
        return result;
    };
    let Some((version, is_new)) = context.backend.stored_outcome::<Flags>(caller).await? else {
        return result;
    };

    let (_, flags, warnings) = read_stored(&find(context, set, Some(version)).await?.definition)?;
    let reply = InForceReply {
        set: set.to_owned(),
        version,
        is_new,
        count: flags.flags().count() as u64,
        switched_on: Vec::new(),
        warnings,
    };
    Ok(TypedResponse::from(reply).replayed(true))
}

pub(super) fn show_apply(reply: &InForceReply) -> String {
    let mut text = if reply.is_new {
        format!("version {} of `{}` is active", reply.version, reply.set)
    } else {
        format!("`{}` is unchanged at version {}", reply.set, reply.version)
    };
    let noun = if reply.count == 1 { "flag" } else { "flags" };
    let _ = writeln!(text, ": {} {noun}", reply.count);
    if !reply.switched_on.is_empty() {
        let _ = writeln!(text, "re-enabled: {}", reply.switched_on.join(", "));
    }
    for FaultReply {
        line,
        field,
        reason,
    } in &reply.warnings
    {
        let _ = writeln!(text, "warning: line {line}: {field}: {reason}");
    }
    text
}

async fn apply(
    context: &RequestContext<'_>,
    set: String,
    (definition, flags, warnings): Checked,
    note: String,
    expected: Option<u64>,
) -> Result<TypedResponse<InForceReply>, Problem> {
    let before = live(context.parts).set(&set, None).await.ok();
    let switched_on = switched_on(before.as_ref(), &flags);
    let command = Command::Apply {
        set: set.clone(),
        definition,
        note,
        author: context.identity.actor.to_string(),
        expected,
    };
    let proposed = context.propose::<Flags>(&command).await?;
    let (version, is_new) = proposed.outcome.map_err(to_problem)?;
    // Read-your-writes on this node. If the refresh fails, the next read reports the error.
    let _ = live(context.parts).set(&set, Some(version)).await;
    // A replay returns the original version, while `flags` may derive from a later one.
    let flags = if proposed.replayed {
        read_stored(&find(context, &set, Some(version)).await?.definition)?.1
    } else {
        flags
    };
    let reply = InForceReply {
        set,
        version,
        is_new,
        count: flags.flags().count() as u64,
        switched_on,
        warnings,
    };
    Ok(TypedResponse::from(reply).replayed(proposed.replayed))
}

/// Returns the flags that were disabled and are now enabled.
pub(super) fn switched_on(before: Option<&Arc<LiveSet>>, flags: &FlagSet) -> Vec<String> {
    let was_off = |key: &str| {
        let before = before.and_then(|before| before.flags.get(key));
        before.is_some_and(|flag| !flag.is_on())
    };
    let on = flags
        .flags()
        .filter(|flag| flag.is_on() && was_off(flag.key()));
    on.map(|flag| flag.key().to_owned()).collect()
}

pub(super) fn to_problem(rejection: FlagsError) -> Problem {
    match rejection {
        FlagsError::OtherVersion(version) => {
            let detail = format!("{rejection}: review the changes and apply again");
            Problem::new(P::PreconditionFailed, detail).with("version", version)
        }
        FlagsError::TooManySets => Problem::new(P::QuotaReached, rejection.to_string()),
        FlagsError::Locked { .. } | FlagsError::Ended { .. } => {
            Problem::new(P::WrongStatus, rejection.to_string())
        }
    }
}

/// A request to roll back a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "RollbackRequest")]
pub struct RestoreRequest {
    /// The version to restore.
    pub version: u64,
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
    /// Confirms a change that undoes a shipped variant, or takes a flag away from a library that fetches the set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

async fn rollback(
    context: RequestContext<'_>,
    request: RestoreRequest,
) -> HandlerResult<InForceReply> {
    let RestoreRequest {
        version,
        set,
        force,
    } = request;
    context.check_name(&set)?;
    let note = format!("back to version {version}");
    let policy = Policy {
        keeps_shipped: false,
        force,
    };
    let change = async {
        let found = find(&context, &set, Some(version)).await?;
        check_unprotected(&context, &set).await?;
        apply_reviewed(
            &context,
            &set,
            || read_stored(&found.definition),
            (&note, None),
            policy,
        )
        .await
    };
    or_replay(&context, &set, change.await).await
}

/// A request to enable or disable a flag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SwitchRequest {
    /// The flag key.
    pub flag: String,
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
}

async fn switch_to(
    context: RequestContext<'_>,
    request: SwitchRequest,
    is_on: bool,
) -> Result<TypedResponse<InForceReply>, Problem> {
    let SwitchRequest { flag, set } = request;
    context.check_name(&set)?;
    let result = try_switch(&context, &set, &flag, is_on).await;
    or_replay(&context, &set, result).await
}

async fn try_switch(
    context: &RequestContext<'_>,
    set: &str,
    flag: &str,
    is_on: bool,
) -> HandlerResult<InForceReply> {
    if is_on {
        check_unprotected(context, set).await?;
    }
    let mut tries = 0;
    loop {
        tries += 1;
        let current = newest(context, set).await?;
        let changed = switch(&current.definition, flag, is_on).map_err(|_| {
            let detail = format!("flag `{flag}` not found in flag set `{set}`");
            Problem::new(P::NotFound, detail)
        })?;
        let note = format!("{flag} {}", if is_on { "on" } else { "off" });
        let applied = apply(
            context,
            set.to_owned(),
            read_stored(&changed)?,
            note,
            Some(current.version),
        )
        .await;
        match applied {
            Err(problem) if problem.kind == P::PreconditionFailed && tries < MAX_ATTEMPTS => {}
            applied => return applied,
        }
    }
}

const fn switching<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::json::<InForceReply>("The active version.");
    Operation::change::<T>(Method::POST, id, WRITES, summary, reply)
        .with_body::<T>("The flag set.")
        .with_errors(CHANGE_ERRORS)
}
