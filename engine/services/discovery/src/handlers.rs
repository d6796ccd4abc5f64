//! Handlers for the cluster's member list in the DHT.

use crate::{DiscoveryHandle, RoundError, api::DhtClusterReply};
use holdfast_api::{Problem, ProblemKind, Query, ReplyBody, call::json_reply, table::Call};
use holdfast_peers::api::unstored;
use http::Response;

pub(crate) async fn dht_cluster(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Query::parse(call.head.uri.query())?.finish()?;
    let state = discovery(&call)?.state();
    Ok(json_reply(&DhtClusterReply::from(&state)))
}

pub(crate) async fn dht_publish(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let replace = query.switch("replace")?;
    query.finish()?;
    let published = discovery(&call)?.publish(replace).await;
    let state = published.map_err(unpublished)?;
    Ok(json_reply(&DhtClusterReply::from(&state)))
}

fn discovery<'a>(call: &Call<'a>) -> Result<&'a DiscoveryHandle, Problem> {
    call.parts.get().ok_or_else(|| {
        let detail =
            "member discovery is disabled on this node: its configuration has no `discovery.key`";
        Problem::new(ProblemKind::NotFound, detail)
    })
}

fn unpublished(error: RoundError) -> Problem {
    let kind = match &error {
        RoundError::Dht(error) => return unstored(*error),
        RoundError::Busy => ProblemKind::Overloaded,
        RoundError::Stopped
        | RoundError::NotStored
        | RoundError::Overtaken
        | RoundError::Missing { .. } => ProblemKind::Unavailable,
        RoundError::ReadOnly
        | RoundError::Unusable(_)
        | RoundError::OtherMembers { .. }
        | RoundError::List(_)
        | RoundError::Exhausted => ProblemKind::WrongStatus,
    };
    Problem::new(kind, error.to_string())
}
