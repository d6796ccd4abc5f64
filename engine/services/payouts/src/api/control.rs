//! Service-wide operations.

use super::{TREASURY, WRITES, books, outside, posting, proposer, read_back, reading, show};
use crate::{health, proposer::read, worker};
use holdfast_api::{
    Backend, Consistency, Problem, RequestContext, TypedResponse, operations, table::Reply,
};
use holdfast_payouts_state::{
    command::Order,
    interlock::{ControlState, now},
    rails,
    store::{self, FileRow},
    types::{File, FileState},
};
use holdfast_tables::{Reader, SqlError, rejection::not_found};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The maximum time a request waits for the worker at each step.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of files in a reply.
const MAX_FILES: i64 = 1_000;

/// An empty request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutNoMembers")]
pub struct NoMembers {}

/// The result of a bulk operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutCount")]
pub struct CountReply {
    /// The number of items changed.
    pub done: u32,
    /// The number of items rejected because it was too late or not allowed.
    #[serde(rename = "refused")]
    pub rejected: u32,
}

/// A request to create payment files ahead of schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "PayoutSendRequest")]
pub struct SendRequest {
    /// Restricts the request to this rail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rail: Option<String>,
}

/// The payment files that were created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutSendReply")]
pub struct SendReply {
    /// The number of payouts sent.
    pub sent: u32,
    /// The number of payouts deferred by a daily limit.
    pub put_off: u32,
    /// The files, up to 1,000.
    pub files: Vec<File>,
}

/// The problems that need operator attention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PayoutCheck")]
pub struct CheckReply {
    /// The oldest problem of each kind, with its remedy.
    #[serde(rename = "troubles")]
    pub warnings: Vec<String>,
}

/// Waits until the tables satisfy `is_so`. A timeout is not an error.
async fn until(
    backend: &Backend,
    is_so: impl Fn(Reader<'_>) -> Result<bool, SqlError> + Clone + Send + 'static,
) -> Result<(), Problem> {
    let wait = async {
        let mut changed = backend.tables.changed();
        while !backend
            .read_tables(Consistency::Stale, is_so.clone())
            .await?
            && changed.changed().await.is_ok()
        {}
        Ok(())
    };
    backend.host.timeout(TIMEOUT, wait).await.unwrap_or(Ok(()))
}

/// Waits until the ledger has processed all current entries, or the timeout expires.
pub(crate) async fn until_booked(backend: &Backend) -> Result<(), Problem> {
    let last = backend
        .read_tables(Consistency::Linearizable, store::last_entry)
        .await?;
    until(backend, move |tables| {
        Ok(ControlState::read(tables)?.booked >= last)
    })
    .await
}

async fn send(
    context: RequestContext<'_>,
    SendRequest { rail }: SendRequest,
) -> Result<TypedResponse<SendReply>, Problem> {
    let books = &**books(context.parts)?;
    let backend = context.backend;
    let proposer = proposer(&context).in_parts();
    until_booked(backend).await?;
    let (rails, before) = read(backend, Consistency::Stale, move |tables| {
        let mut rails = rails::read(tables)?;
        rails.retain(|id, terms| rail.as_ref().map_or(terms.is_enabled(), |rail| rail == id));
        match rail {
            Some(rail) if rails.is_empty() => Err(not_found(format!("rail `{rail}` not found"))),
            _ => Ok((
                rails,
                tables.one(
                    "SELECT coalesce(max(place), 0) FROM payouts_files",
                    [],
                    |row| row.get::<_, i64>(0),
                )?,
            )),
        }
    })
    .await?;
    let mut reply = SendReply::default();
    for terms in rails.values() {
        loop {
            let done = worker::cut(&proposer, books, terms, i64::MAX).await?;
            reply.sent += done.count;
            reply.put_off += done.left;
            if (done.count, done.left, done.row_id) == (0, 0, 0) {
                break;
            }
        }
    }
    // Ignore a failed wait: the files have already been created.
    let awaited = if outside(context.parts).section.outbox.is_some() {
        FileState::HandedOver
    } else {
        FileState::Written
    };
    let sql = "SELECT 1 FROM payouts_files WHERE place > ?1 AND state < ?2";
    let _ = until(backend, move |tables| {
        Ok(tables
            .first(sql, [before, awaited as i64], |_| Ok(()))?
            .is_none())
    })
    .await;
    let sql = "SELECT place, body FROM payouts_files WHERE place > ?1 ORDER BY place LIMIT ?2";
    let files = read_back(backend, move |tables| {
        Ok(tables.all(sql, [before, MAX_FILES], FileRow::from_row)?)
    })
    .await?;
    Ok(SendReply {
        files: files.into_iter().map(FileRow::view).collect(),
        ..reply
    }
    .into())
}

async fn check(
    context: RequestContext<'_>,
    _: NoMembers,
) -> Result<TypedResponse<CheckReply>, Problem> {
    let now = now(&context.backend.host);
    let worker_failures = outside(context.parts).failures.all();
    let backlog = context
        .backend
        .read_tables(Consistency::Linearizable, move |tables| {
            health::read(tables, now, worker_failures)
        });
    Ok(CheckReply {
        warnings: backlog.await?.warnings,
    }
    .into())
}

async fn order(context: RequestContext<'_>, order: Order) -> Result<TypedResponse<()>, Problem> {
    proposer(&context).propose(order).await.map(|_| ().into())
}

operations! {
    SendNow: SendRequest => SendReply, at "/v1/payouts/send", by send,
        posting::<Self>("payoutsSend", WRITES, "Batch approved payouts into files now, before their cut-off; future-dated payouts are not included",
            Reply::json::<SendReply>("The files."))
            .verb("send", &[]), show: show::sent;

    Check: NoMembers => CheckReply, at "/v1/payouts/troubles", by check,
        reading::<Self>("payoutsCheck", "List problems that need operator attention; the command fails if there are any", "The problems.")
            .verb("check", &[]), show: show::warnings, fault: show::check_failure;

    Pause: NoMembers => (), at "/v1/payouts/pause", by |context, _| order(context, Order::Pause),
        posting::<Self>("payoutsPause", TREASURY, "Pause sending files; payouts are still accepted and bank responses still imported",
            Reply::nothing("Payouts are paused."))
            .verb("pause", &[]);

    Resume: NoMembers => (), at "/v1/payouts/resume", by |context, _| order(context, Order::Resume),
        posting::<Self>("payoutsResume", TREASURY, "Resume sending files after a pause, a restore, or a clock jump",
            Reply::nothing("Payouts are resumed."))
            .verb("resume", &[]);
}
