//! Riak's counters. Increments commute, so they need no context, and no quorum if `w` says so.

use super::{Options, name, options, response};
use crate::{
    api::{READS, to_problem},
    extended::{self, Extended, ExtendedCommand},
    journal,
    keys::Keys,
    merge::Write,
    service::check_name,
};
use holdfast_api::{Problem, Query, ReplyBody, table::Call};
use holdfast_journal::Quorum;
use http::{Response, StatusCode, header};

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
    options::finish(call.head, query, options::OF_OBJECTS)?;
    Ok(reply(
        Keys::of(call.parts)
            .read(&name(&call)?, read, journal::counter)
            .await?,
    ))
}

pub async fn increment(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let (key, body) = (name(&call)?, call.read_body().await?);
    let mut query = Query::parse(call.head.uri.query())?;
    let returns_value = query.switch("returnvalue")?;
    let Options {
        write,
        allows_siblings,
        ..
    } = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OF_OBJECTS)?;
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

    let (keys, caller) = (Keys::of(call.parts), call.caller(&body)?);
    let counter = if keys.journal.serves(write).await && caller.idempotency.is_none() {
        let before = keys
            .read(&key, keys.read_before(write), journal::counter)
            .await?;
        extended::add(before, increment).map_err(to_problem)?;
        keys.append(&key, &Write::Count(increment), write).await?;
        keys.read(&key, Quorum::Nodes(1), journal::counter).await?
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
