//! The operations on the audit log and on dead letters, which all services with tables share.

use crate::{
    Answer, Asked, HandlerResult, Problem, ProblemKind as P, Scope, Typed, Value,
    backend::READ,
    operations,
    page::{ListRequest, Position},
    table::{Operation, Path, Reply, Service},
    time,
};
use holdfast_tables::{Caller, MAX_RECORDS, Reader, audit_entries, dead_letters};
use http::Method;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The part of the route table.
pub static SERVICE: Service = Service {
    name: "records",
    about: "What services that keep tables have in common: who changed what, and what could not be done outside.",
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
    ..Service::BARE
};

/// A page of the audit log, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditReply {
    /// The entries.
    pub entries: Vec<AuditEntry>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A change that was asked for and carried out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// The entry's number; later entries have greater ones.
    pub id: i64,
    /// The command's place in the log.
    pub index: u64,
    /// The time of the change.
    #[schemars(extend("format" = "date-time"))]
    pub time: String,
    /// Who asked: a key's id, or `anonymous`.
    pub actor: String,
    /// The service that changed.
    pub service: String,
    /// What was asked: an operation's id in the OpenAPI document.
    pub operation: String,
    /// The thing that changed, such as `job` and its id.
    pub resource: String,
    /// `done`, or why it was refused.
    pub outcome: String,
}

/// A page of dead letters, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeadLettersReply {
    /// The letters.
    pub letters: Vec<DeadLetter>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// An outside action, such as a request to a site, that was given up after its last attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeadLetter {
    /// The letter's number.
    pub id: i64,
    /// The service that it belongs to.
    pub service: String,
    /// The queue that it was in. The link checker has one for each host.
    pub lane: String,
    /// The number of attempts.
    pub attempts: u32,
    /// The last error.
    pub reason: String,
    /// The time at which it was given up.
    #[schemars(extend("format" = "date-time"))]
    pub died: String,
    /// The action in the service's own format, base64.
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
struct LettersPosition {
    before: i64,
}

impl Position for LettersPosition {
    const LIST: u8 = 5;
}

operations! {
    /// Lists the audit log.
    ListAudit: ListRequest => AuditReply, at "/v1/audit", by list_audit,
        Operation::read::<Self>(
            "listAudit",
            Scope::ADMIN,
            "List who changed what in the tables, the newest first",
            "A page of the audit log.",
        )
        .refusing(&[&[P::InvalidCursor], READ]);

    /// Lists dead letters.
    ListDeadLetters: ListRequest => DeadLettersReply, at "/v1/outbox/dead-letters", by list_dead_letters,
        Operation::read::<Self>(
            "listDeadLetters",
            Scope::ADMIN,
            "List what was to be done outside and was given up, the newest first",
            "A page of dead letters.",
        )
        .refusing(&[&[P::InvalidCursor], READ]);

    /// Retries a dead letter.
    Revive: ReviveRequest => (), at "/v1/outbox/dead-letters/{id}/revive", by revive,
        Operation::change::<Self>(
            Method::POST,
            "reviveDeadLetter",
            Scope::ADMIN,
            "Try again what was given up",
            Reply::nothing("It is tried again, under another id."),
        )
        .taking(&[])
        .refusing(&[UNNAMED]);
}

async fn list_audit(asked: Asked<'_>, request: ListRequest) -> HandlerResult<AuditReply> {
    let read = |reader: Reader<'_>, from: Option<AuditPosition>, limit| {
        audit_entries(reader, from.map(|from| from.before), limit)
    };
    let position = |last: &holdfast_tables::AuditEntry| AuditPosition { before: last.id };
    let (found, next) = asked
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
    Ok(Answer::from(reply).then(next))
}

async fn list_dead_letters(
    asked: Asked<'_>,
    request: ListRequest,
) -> HandlerResult<DeadLettersReply> {
    let read = |reader: Reader<'_>, from: Option<LettersPosition>, limit| {
        dead_letters(reader, from.map(|from| from.before), limit)
    };
    let position = |last: &holdfast_tables::DeadLetter| LettersPosition { before: last.id };
    let (found, next) = asked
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
    Ok(Answer::from(reply).then(next))
}

/// Refusals of a command that takes no `Idempotency-Key`.
const UNNAMED: &[P] = &[
    P::NotFound,
    P::NoLeader,
    P::Overloaded,
    P::Unavailable,
    P::OutcomeUnknown,
    P::TooLarge,
    P::Internal,
];

/// Names the dead letter to retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReviveRequest {
    /// The dead letter's id.
    pub id: i64,
}

async fn revive(asked: Asked<'_>, ReviveRequest { id }: ReviveRequest) -> HandlerResult<()> {
    // To revive it twice is to be told that it is not there.
    let caller = asked.caller.map(|caller| Caller {
        idempotency: None,
        ..caller
    });
    asked.backend.begin_proposal()?;
    let revived = asked.backend.tables.revive(id, caller).await;
    if !revived.map_err(|error| asked.backend.not_carried_out(error))? {
        let detail = format!("there is no dead letter {id}");
        return Err(Problem::new(P::NotFound, detail));
    }
    Ok(().into())
}
