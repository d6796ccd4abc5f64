//! The requests for bucket properties. A bucket sets the default quorums of its requests, and whether reads return siblings.

use super::{
    options, parts,
    properties::{ALLOW_MULT, Properties, defaults, to_quorum},
    response,
};
use crate::{
    extended::{Extended, ExtendedCommand},
    problem::to_problem,
};
use holdfast_api::{Problem, Query, ReplyBody, table::Call};
use http::{Response, StatusCode};
use serde_json::Value;

/// The properties that are quorums.
const QUORUMS: [&str; 6] = ["r", "pr", "w", "dw", "pw", "rw"];

fn check_options(call: &Call<'_>) -> Result<(), Problem> {
    options::finish(
        call.head,
        Query::parse(call.head.uri.query())?,
        options::PROPERTY_PARAMETERS,
    )
}

pub async fn get(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    check_options(&call)?;
    Ok(Properties::of(&call).await?.to_reply())
}

/// Reads the properties of a bucket type, which are always the defaults.
pub async fn get_of_type(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    check_options(&call)?;
    Ok(Properties::default().to_reply())
}

pub async fn set(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let body: Value = call.json().await?;
    let only_member = body.as_object().filter(|members| members.len() == 1);
    let Some(requested) = only_member.and_then(|members| members.get("props")?.as_object()) else {
        return Err(Problem::bad_request(r#"the body must be {"props": {…}}"#));
    };

    let defaults = defaults();
    let mut changes = Vec::new();
    for (name, value) in requested {
        let reason = match defaults.get(name) {
            Some(default) if default == value => None,
            Some(_) if QUORUMS.contains(&name.as_str()) => to_quorum(value)
                .is_none()
                .then(|| "must be a number, one, quorum or all".to_owned()),
            Some(_) if name == ALLOW_MULT && *value == false => None,
            Some(default) => Some(format!(
                "cannot be set to {value}: it is {default} in every bucket"
            )),
            None => Some("is not supported: remove it".to_owned()),
        };
        if let Some(reason) = reason {
            return Err(Problem::bad_request(format!(
                "bucket property `{name}` {reason}"
            )));
        }
        changes.push((
            name.clone(),
            (defaults[name] != *value).then(|| value.to_string()),
        ));
    }
    change(&call, body.to_string().as_bytes(), changes).await
}

pub async fn reset(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let names = QUORUMS.into_iter().chain([ALLOW_MULT]);
    change(
        &call,
        b"",
        names.map(|name| (name.to_owned(), None)).collect(),
    )
    .await
}

async fn change(
    call: &Call<'_>,
    body: &[u8],
    properties: Vec<(String, Option<String>)>,
) -> Result<Response<ReplyBody>, Problem> {
    check_options(call)?;
    let command = ExtendedCommand::SetProperties {
        bucket: parts(call)?.0,
        properties,
    };
    let proposed = call
        .backend
        .propose_to::<Extended>(call.caller(body)?, &command)
        .await?;
    proposed.outcome.map_err(to_problem)?;
    Ok(response(
        Response::builder().status(StatusCode::NO_CONTENT),
        "",
    ))
}
