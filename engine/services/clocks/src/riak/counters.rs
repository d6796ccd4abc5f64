//! Riak's counters. Increments commute, so they need no context, and no quorum if `w` says so.

use super::{Options, name, options, response};
use crate::{
    command::check_name,
    counters::{CounterDeletes, DeleteCounter},
    extended::{self, Extended, ExtendedCommand},
    keys::Keys,
    merge::Write,
    problem::to_problem,
    scopes::READS,
};
use holdfast_api::{Problem, ProblemKind, Query, ReplyBody, table::Call};
use holdfast_causality::Clock;
use holdfast_journal::Quorum;
use http::{Response, StatusCode, header};
use std::time::Duration;

/// The time for which a delete waits for the commit of this node's increments.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

fn reply(counter: Option<i64>) -> Response<ReplyBody> {
    let builder = Response::builder().header(header::CONTENT_TYPE, "text/plain");
    match counter {
        Some(value) => response(builder, value.to_string()),
        None => response(builder.status(StatusCode::NOT_FOUND), "not found\n"),
    }
}

pub async fn get(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let Options { read, .. } = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OBJECT_PARAMETERS)?;
    Ok(reply(
        Keys::of(call.parts).counter(&name(&call)?, read).await?,
    ))
}

pub async fn increment(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let key = name(&call)?;
    let body = call.read_body().await?;
    let mut query = Query::parse(call.head.uri.query())?;
    let returns_value = query.switch("returnvalue")?;
    let Options {
        write,
        allows_siblings,
        ..
    } = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OBJECT_PARAMETERS)?;
    if let Some(identity) = call.identity.as_ref().filter(|_| returns_value) {
        identity.check(READS)?;
    }
    if !allows_siblings {
        return Err(Problem::bad_request(
            "counters require the bucket property `allow_mult`",
        ));
    }
    check_name("key", &key).map_err(to_problem)?;
    let increment = str::from_utf8(&body)
        .ok()
        .and_then(|text| text.trim().parse().ok());
    let increment = increment.ok_or_else(|| {
        Problem::bad_request("the body must be a whole number of at most 64 bits")
    })?;

    let keys = Keys::of(call.parts);
    let caller = call.caller(&body)?;
    let counter = if keys.journal.serves(write).await && caller.idempotency.is_none() {
        let before = keys.counter(&key, keys.read_before(write)).await?;
        extended::add(before, increment).map_err(to_problem)?;
        keys.append(&key, &Write::Count(increment), write).await?;
        keys.counter(&key, Quorum::Nodes(1)).await?
    } else {
        let proposed = call
            .backend
            .propose_to::<Extended>(caller, &ExtendedCommand::Count { key, increment })
            .await?;
        proposed.outcome.map_err(to_problem)?
    };

    if returns_value {
        return Ok(reply(counter));
    }
    Ok(response(
        Response::builder().status(StatusCode::NO_CONTENT),
        "",
    ))
}

/// Returns whether this node holds increments of the key that are not committed yet.
pub async fn is_pending(keys: &Keys, key: &str) -> Result<bool, Problem> {
    Ok(keys.journal.last_pending(key).is_some()
        && keys.counter(key, Quorum::Nodes(1)).await?.is_some())
}

/// Deletes a counter, and the key's values that `context` covers.
pub async fn delete(
    call: &Call<'_>,
    key: String,
    context: Clock<u64>,
    quorum: Quorum,
) -> Result<(), Problem> {
    // A delete does not commute with increments, so the log must order it.
    let keys = Keys::of(call.parts);
    if keys.journal.count(quorum) != keys.journal.count(Quorum::Majority) {
        return Err(Problem::bad_request(
            "the key has a counter, which can be deleted only with `w=quorum`: change `w`, `dw`, `pw`, `rw` or \
             `node_confirms`, or the bucket's property of that name",
        ));
    }

    // Increments that this node has acknowledged or shown must not come back.
    if let Some(last) = keys.journal.last_pending(&key) {
        let committed = keys.journal.committed(last.position);
        let waited = call.backend.host.timeout(COMMIT_TIMEOUT, committed).await;
        waited.map_err(|_| {
            let detail = "the counter was not deleted, because this node's writes to it are not committed yet";
            Problem::new(ProblemKind::Unavailable, detail)
        })?;
    }

    keys.check_context(&context).await?;
    let command = DeleteCounter { key, context };
    let proposed = call
        .backend
        .propose_to::<CounterDeletes>(call.caller(&[])?, &command)
        .await?;
    proposed.outcome.map(drop).map_err(to_problem)
}
