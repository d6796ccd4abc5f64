//! The operations on the audit log and dead letters, shared by all table-backed services.

use crate::{
    auth::scope::Scope,
    observability::admin_trail::AdminEntries,
    operation::{
        backend::READ,
        table::{Operation, Path, Reply, Routes},
        typed::{HandlerResult, RequestContext, Typed, TypedResponse},
    },
    operations,
    protocol::{
        page::{ListRequest, Position},
        problem::{Problem, ProblemKind as P},
        value::Value,
    },
};
use holdfast_tables::{Caller, MAX_RECORDS, Reader, audit_entries, dead_letters};
use holdfast_units::time;
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The routes of these operations.
pub static SERVICE: Routes = Routes {
    name: "records",
    about: "Records shared by table-backed services: the audit log, and external actions that failed permanently (dead letters).",
    paths: &[
        Path {
            template: ListAudit::PATH,
            label: "audit",
            parameters: &[],
            operations: &[ListAudit::OPERATION],
        },
        Path {
            template: ListDeadLetters::PATH,
            label: "dead-letters",
            parameters: &[],
            operations: &[ListDeadLetters::OPERATION],
        },
        Path {
            template: Revive::PATH,
            label: "revive",
            parameters: &[],
            operations: &[Revive::OPERATION],
        },
    ],
    tables: Some(|services| services.with(AdminEntries)),
    ..Routes::BARE
};

/// A page of the audit log, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditReply {
    /// The entries.
    pub entries: Vec<AuditEntry>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An audited change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// The entry's id. Ids increase over time.
    pub id: i64,
    /// The command's log index.
    pub index: u64,
    /// The time of the change.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// The client: an API key id, or `anonymous`.
    pub actor: String,
    /// The affected service.
    pub service: String,
    /// The operation id from the OpenAPI document.
    pub operation: String,
    /// The affected resource, such as `job` and its id.
    pub resource: String,
    /// `done`, or the reason for the rejection.
    pub outcome: String,
}

/// A page of dead letters, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeadLettersReply {
    /// The dead letters.
    pub letters: Vec<DeadLetter>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An external action, such as a request to a website, that was abandoned after its last attempt failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeadLetter {
    /// The dead letter's id.
    pub id: i64,
    /// The service that it belongs to.
    pub service: String,
    /// The queue that it was in. The link checker has one per host.
    pub lane: String,
    /// The number of attempts.
    pub attempts: u32,
    /// The last error.
    pub reason: String,
    /// The time at which it was abandoned.
    #[schemars(extend("format" = "date-time"))]
    pub died: String,
    /// The action in the service's own format, base64-encoded.
    pub payload: Value,
}

/// The start of a page of the audit log.
#[derive(Debug, Serialize, Deserialize)]
struct AuditPosition {
    before: i64,
}

impl Position for AuditPosition {
    const LIST: u8 = 4;
}

/// The start of a page of dead letters.
#[derive(Debug, Serialize, Deserialize)]
struct DeadLetterCursor {
    before: i64,
}

impl Position for DeadLetterCursor {
    const LIST: u8 = 5;
}

operations! {
    /// Lists the audit log.
    ListAudit: ListRequest => AuditReply, at "/v1/audit", by list_audit,
        Operation::read::<Self>(
            "listAudit",
            Scope::ADMIN,
            "List audit log entries, newest first",
            "A page of the audit log.",
        )
        .with_errors(&[&[P::InvalidCursor], READ]);

    /// Lists dead letters.
    ListDeadLetters: ListRequest => DeadLettersReply, at "/v1/outbox/dead-letters", by list_dead_letters,
        Operation::read::<Self>(
            "listDeadLetters",
            Scope::ADMIN,
            "List dead letters, newest first",
            "A page of dead letters.",
        )
        .with_errors(&[&[P::InvalidCursor], READ]);

    /// Retries a dead letter.
    Revive: ReviveRequest => (), at "/v1/outbox/dead-letters/{id}/revive", by revive,
        Operation::change::<Self>(
            Method::POST,
            "reviveDeadLetter",
            Scope::ADMIN,
            "Retry a dead letter",
            Reply::nothing("The action was requeued under a new id."),
        )
        .taking(&[])
        .with_errors(&[UNKEYED_COMMAND_ERRORS]);
}

async fn list_audit(
    context: RequestContext<'_>,
    request: ListRequest,
) -> HandlerResult<AuditReply> {
    let read = |reader: Reader<'_>, from: Option<AuditPosition>, limit| {
        audit_entries(reader, from.map(|from| from.before), limit)
    };
    let position = |last: &holdfast_tables::AuditEntry| AuditPosition { before: last.id };
    let (found, next) = context
        .list(&request, MAX_RECORDS - 1, read, position)
        .await?;
    let entries = found.into_iter().map(|entry| AuditEntry {
        id: entry.id,
        index: entry.index,
        time: time::format(entry.time),
        actor: entry.actor,
        service: entry.service,
        operation: entry.operation,
        resource: entry.resource,
        outcome: entry.outcome,
    });
    let reply = AuditReply {
        entries: entries.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

async fn list_dead_letters(
    context: RequestContext<'_>,
    request: ListRequest,
) -> HandlerResult<DeadLettersReply> {
    let read = |reader: Reader<'_>, from: Option<DeadLetterCursor>, limit| {
        dead_letters(reader, from.map(|from| from.before), limit)
    };
    let position = |last: &holdfast_tables::DeadLetter| DeadLetterCursor { before: last.id };
    let (found, next) = context
        .list(&request, MAX_RECORDS - 1, read, position)
        .await?;
    let letters = found.into_iter().map(|letter| DeadLetter {
        id: letter.id,
        service: letter.service,
        lane: letter.lane,
        attempts: letter.attempts,
        reason: letter.reason,
        died: time::format(letter.died),
        payload: Value(letter.payload),
    });
    let reply = DeadLettersReply {
        letters: letters.collect(),
        next: next.clone(),
    };
    Ok(TypedResponse::from(reply).then(next))
}

/// The errors of a command that takes no `Idempotency-Key`.
const UNKEYED_COMMAND_ERRORS: &[P] = &[
    P::NotFound,
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::OutcomeUnknown,
    P::TooLarge,
    P::Internal,
];

/// Identifies the dead letter to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReviveRequest {
    /// The dead letter's id.
    pub id: i64,
}

async fn revive(
    context: RequestContext<'_>,
    ReviveRequest { id }: ReviveRequest,
) -> HandlerResult<()> {
    // No idempotency key is needed: a second attempt returns "not found".
    let caller = context.caller.map(|caller| Caller {
        idempotency: None,
        ..caller
    });
    context.backend.begin_proposal()?;
    let revived = context.backend.tables.revive(id, caller).await;
    if !revived.map_err(|error| context.backend.not_applied(error))? {
        let detail = format!("dead letter {id} not found");
        return Err(Problem::new(P::NotFound, detail));
    }
    Ok(().into())
}
