//! Drafts: flag files that await approval.

use super::{
    ComparedReply,
    apply::{CHANGE_ERRORS, InForceReply, show_apply, switched_on, to_problem},
    compare::{Compare, compare},
    definition::{read, read_stored},
    effects::{self, Policy},
    sets::{check_name, default_set},
};
use crate::{
    FlagsError,
    drafts::{self, Command, Draft, DraftError, Drafts, Outcome},
    live::live,
    scopes::{READS, WRITES},
};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind as P, RequestContext, Scope, TypedResponse,
    auth::Actor,
    backend::{COMMAND, READ},
    operations,
    table::{Operation, Reply},
};
use holdfast_units::time;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A request to create a draft.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ProposeRequest")]
pub struct ProposeFileRequest {
    /// The flag file, as for `apply`.
    #[schemars(extend("format" = "file"))]
    pub definition: String,
    /// The flag set, such as an environment name.
    #[serde(default = "default_set")]
    pub set: String,
    /// A description of the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Confirms a change that undoes a shipped variant, or takes a flag away from a library that fetches the set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// A flag file awaiting approval.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DraftReply {
    /// The draft number.
    pub draft: u64,
    /// The flag set.
    pub set: String,
    /// The version that the draft is based on, or 0 for a new set.
    pub from_version: u64,
    /// The time at which the draft was proposed.
    #[schemars(extend("format" = "date-time"))]
    pub proposed_at: String,
    /// The id of the API key that proposed the draft.
    pub author: String,
    /// A description of the change.
    pub note: String,
    /// Whether the set has changed since the draft was proposed. An outdated draft cannot be approved: propose the
    /// change again.
    pub is_outdated: bool,
}

impl From<Draft> for DraftReply {
    fn from(draft: Draft) -> DraftReply {
        DraftReply {
            draft: draft.id,
            set: draft.set,
            from_version: draft.base,
            proposed_at: time::format(draft.at),
            author: draft.author,
            note: draft.note,
            is_outdated: draft.is_outdated,
        }
    }
}

impl DraftReply {
    fn line(&self) -> String {
        let DraftReply {
            draft,
            set,
            from_version,
            proposed_at,
            author,
            note,
            is_outdated,
        } = self;
        let outdated = if *is_outdated { ", outdated" } else { "" };
        format!(
            "{draft}\t{set}\tfrom version {from_version}{outdated}\t{proposed_at}\t{author}\t{note}\n"
        )
    }
}

fn draft_problem(error: DraftError) -> Problem {
    let kind = match error {
        DraftError::Set(FlagsError::OtherVersion(version)) => {
            let detail = format!(
                "the flag set is now at version {version}: review the changes and propose again"
            );
            return Problem::new(P::PreconditionFailed, detail).with("version", version);
        }
        DraftError::Set(inner) => return to_problem(inner),
        DraftError::Unknown(_) => P::NotFound,
        DraftError::OwnDraft => P::WrongStatus,
        DraftError::TooMany => P::QuotaReached,
    };
    Problem::new(kind, error.to_string())
}

/// Checks that the client may change the set of a draft. The draft is read only if its scope has a prefix.
async fn check_access(context: &RequestContext<'_>, draft: u64) -> Result<(), Problem> {
    if context.check_name("").is_ok() {
        return Ok(());
    }
    context.check_name(&find(context, draft).await?.set)
}

async fn find(context: &RequestContext<'_>, draft: u64) -> Result<Draft, Problem> {
    let read = move |reader: holdfast_tables::Reader<'_>| drafts::find(reader, draft);
    let found = context.backend.read_tables(Consistency::Linearizable, read);
    found
        .await?
        .ok_or_else(|| draft_problem(DraftError::Unknown(draft)))
}

operations! {
    /// Proposes a flag file, which takes effect only after approval.
    ProposeFile: ProposeFileRequest => DraftReply, at "/v1/flags/drafts", by propose,
        Operation::change::<Self>(
            Method::POST,
            "flagsPropose",
            WRITES,
            "Propose a flag file for approval",
            Reply::json::<DraftReply>("The draft."),
        )
        .with_body::<Self>("The flag file.")
        .with_errors(&[&[P::NotFound, P::QuotaReached, P::WrongStatus], READ, COMMAND])
        .verb("propose", &[("definition", "")]),
        show: show_propose;

    /// Lists the drafts.
    ListDrafts: ListDraftsRequest => DraftsReply, at ProposeFile::PATH, by list_drafts,
        Operation::read::<Self>(
            "flagsDrafts",
            READS,
            "List drafts awaiting approval",
            "The drafts.",
        )
        .verb("drafts", &[]),
        header: "DRAFT\tSET\tBASE\tPROPOSED\tAUTHOR\tNOTE",
        show: |reply| reply.drafts.iter().map(DraftReply::line).collect();

    /// Shows a draft and how it would change evaluations.
    Review: DraftRequest => ReviewReply, at "/v1/flags/drafts/{draft}", by review,
        Operation::read::<Self>(
            "flagsReview",
            READS,
            "Show a draft and how it would change evaluations",
            "The draft.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("review", &[]),
        show: |reply| reply.draft.line() + &Compare::show(&reply.difference);

    /// Approves and applies a draft.
    Approve: DraftRequest => InForceReply, at Review::PATH, by approve,
        Operation::change::<Self>(
            Method::POST,
            "flagsApprove",
            WRITES,
            "Approve and apply a draft",
            Reply::json::<InForceReply>("The active version."),
        )
        .with_errors(CHANGE_ERRORS)
        .verb("approve", &[]),
        show: show_apply;

    /// Deletes a draft.
    Withdraw: DraftRequest => (), at Review::PATH, by withdraw,
        Operation::change::<Self>(
            Method::DELETE,
            "flagsWithdraw",
            WRITES,
            "Delete a draft",
            Reply::nothing("The draft was deleted."),
        )
        .with_errors(&[&[P::NotFound], COMMAND])
        .verb("withdraw", &[]),
        show: |()| "done\n".to_owned();

    /// Protects a set: each change then requires approval by a user other than its author. Flags can still be disabled.
    Protect: ProtectRequest => (), at "/v1/flags/protected/{set}", by protect,
        Operation::change::<Self>(
            Method::PUT,
            "flagsProtect",
            Scope::ADMIN,
            "Protect a flag set: require a second user to approve each change",
            Reply::nothing("The flag set is protected."),
        )
        .with_errors(&[COMMAND])
        .verb("protect", &[]),
        show: |()| "done\n".to_owned();

    /// Removes the protection from a set.
    Unprotect: ProtectRequest => (), at Protect::PATH, by unprotect,
        Operation::change::<Self>(
            Method::DELETE,
            "flagsUnprotect",
            Scope::ADMIN,
            "Unprotect a flag set: allow changes without approval",
            Reply::nothing("The flag set is not protected."),
        )
        .with_errors(&[COMMAND])
        .verb("unprotect", &[]),
        show: |()| "done\n".to_owned();
}

async fn propose(
    context: RequestContext<'_>,
    request: ProposeFileRequest,
) -> HandlerResult<DraftReply> {
    let ProposeFileRequest {
        definition,
        set,
        note,
        force,
    } = request;
    context.check_name(&set)?;
    check_name(&set)?;
    let policy = Policy {
        keeps_shipped: true,
        force,
    };
    let ((definition, ..), _) = effects::review(&context, &set, read(&definition)?, policy).await?;
    let command = Command::Propose {
        set,
        definition,
        note: note.unwrap_or_default(),
        author: context.identity.actor.to_string(),
    };
    let proposed = context.propose::<Drafts>(&command).await?;
    let Outcome::Proposed(draft) = proposed.outcome.map_err(draft_problem)? else {
        unreachable!("a proposal returns a draft number");
    };
    let found = find(&context, draft).await?;
    Ok(TypedResponse::from(DraftReply::from(found)).replayed(proposed.replayed))
}

fn show_propose(reply: &DraftReply) -> String {
    let number = reply.draft;
    format!(
        "draft {number}: run `engine flags review {number}` to view it, and `approve {number}` to apply it\n"
    )
}

/// A request to list all drafts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListDraftsRequest {}

/// All drafts.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DraftsReply {
    /// The drafts, oldest first.
    pub drafts: Vec<DraftReply>,
}

async fn list_drafts(
    context: RequestContext<'_>,
    _: ListDraftsRequest,
) -> HandlerResult<DraftsReply> {
    let all = context
        .backend
        .read_tables(Consistency::Linearizable, drafts::drafts);
    let drafts = all
        .await?
        .into_iter()
        .filter(|draft| context.check_name(&draft.set).is_ok());
    let drafts = drafts.map(DraftReply::from).collect();
    Ok(TypedResponse::from(DraftsReply { drafts }))
}

/// A request that identifies a draft.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DraftRequest {
    /// The draft number.
    pub draft: u64,
}

/// A draft and its effect on evaluations.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReviewReply {
    /// The draft.
    pub draft: DraftReply,
    /// The flag file.
    pub definition: String,
    /// The differences from the active version.
    pub difference: ComparedReply,
}

async fn review(context: RequestContext<'_>, request: DraftRequest) -> HandlerResult<ReviewReply> {
    let found = find(&context, request.draft).await?;
    let difference = compare(&context, &found.set, &found.definition, Vec::new()).await?;
    Ok(TypedResponse::from(ReviewReply {
        definition: found.definition.clone(),
        draft: found.into(),
        difference,
    }))
}

async fn approve(
    context: RequestContext<'_>,
    request: DraftRequest,
) -> HandlerResult<InForceReply> {
    check_access(&context, request.draft).await?;
    let before = live(context.parts).sets().await?;
    let command = Command::Approve {
        draft: request.draft,
        by: context.identity.actor.to_string(),
    };
    let proposed = context.propose::<Drafts>(&command).await?;
    let Outcome::InForce {
        set,
        version,
        is_new,
    } = proposed.outcome.map_err(draft_problem)?
    else {
        unreachable!("an approval applies a version");
    };
    // Refresh so that the next read on this node sees the change.
    let _ = live(context.parts).set(&set, Some(version)).await;
    let applied = super::read::find(&context, &set, Some(version)).await?;
    let (_, flags, warnings) = read_stored(&applied.definition)?;
    let switched_on = switched_on(before.get(&set), &flags);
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

async fn withdraw(context: RequestContext<'_>, request: DraftRequest) -> HandlerResult<()> {
    let DraftRequest { draft } = request;
    check_access(&context, draft).await?;
    execute(context, Command::Withdraw { draft }).await
}

async fn execute(
    context: RequestContext<'_>,
    command: Command,
) -> Result<TypedResponse<()>, Problem> {
    let proposed = context.propose::<Drafts>(&command).await?;
    proposed.outcome.map_err(draft_problem)?;
    Ok(TypedResponse::from(()).replayed(proposed.replayed))
}

/// A request that identifies a flag set.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProtectRequest {
    /// The flag set.
    pub set: String,
}

async fn protect(context: RequestContext<'_>, request: ProtectRequest) -> HandlerResult<()> {
    check_name(&request.set)?;
    if context.identity.actor == Actor::Anonymous {
        let detail = "protection requires API keys to identify users, but authentication is disabled on this node";
        return Err(Problem::bad_request(detail));
    }
    let command = Command::Protect {
        set: request.set,
        is_protected: true,
    };
    execute(context, command).await
}

async fn unprotect(context: RequestContext<'_>, request: ProtectRequest) -> HandlerResult<()> {
    let command = Command::Protect {
        set: request.set,
        is_protected: false,
    };
    execute(context, command).await
}
