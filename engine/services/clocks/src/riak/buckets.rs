//! Bucket properties. A bucket sets the default quorums of its requests, and whether reads return siblings.

use super::{options, parts, response};
use crate::{
    api::to_problem,
    extended::{self, Extended, ExtendedCommand},
};
use holdfast_api::{Consistency, Problem, Query, ReplyBody, call::json_reply, table::Call};
use holdfast_journal::Quorum;
use http::{Response, StatusCode};
use serde_json::{Map, Value, json};

/// The properties that are quorums.
const QUORUMS: [&str; 6] = ["r", "pr", "w", "dw", "pw", "rw"];
const ALLOW_MULT: &str = "allow_mult";

/// The properties of one bucket that differ from the defaults.
#[derive(Default)]
pub struct Properties(Map<String, Value>);

fn defaults() -> Value {
    json!({
        ALLOW_MULT: true, "last_write_wins": false, "dvv_enabled": true,
        "r": "quorum", "w": "quorum", "dw": "quorum", "rw": "quorum", "pr": 0, "pw": 0,
        "basic_quorum": false, "notfound_ok": true, "precommit": [], "postcommit": [], "search": false,
    })
}

fn to_quorum(value: &Value) -> Option<Quorum> {
    match value {
        Value::String(word) if word.parse::<u64>().is_err() => Quorum::parse(word),
        number => Some(Quorum::Nodes(usize::try_from(number.as_u64()?).ok()?)),
    }
}

impl Properties {
    /// Reads this node's copy, so that it needs no quorum.
    pub async fn of(call: &Call<'_>) -> Result<Properties, Problem> {
        let (bucket, _) = parts(call)?;
        let read = call.backend.read_tables(Consistency::Stale, move |reader| {
            extended::properties(reader, &bucket)
        });
        Ok(Properties(read.await?))
    }

    pub fn quorum(&self, name: &str) -> Option<Quorum> {
        self.0.get(name).and_then(to_quorum)
    }

    pub fn allows_siblings(&self) -> bool {
        !self.0.contains_key(ALLOW_MULT)
    }

    pub fn to_reply(&self) -> Response<ReplyBody> {
        let mut all = defaults();
        self.0
            .iter()
            .for_each(|(name, value)| all[name] = value.clone());
        json_reply(&json!({"props": all}))
    }
}

fn check_options(call: &Call<'_>) -> Result<(), Problem> {
    options::finish(
        call.head,
        Query::parse(call.head.uri.query())?,
        options::OF_PROPERTIES,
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
    // Clients often confirm the defaults, which also works during an upgrade.
    let only_resets = properties.iter().all(|(_, value)| value.is_none());
    if !only_resets
        || call
            .backend
            .tables
            .required_version()
            .await
            .is_ok_and(|version| version >= holdfast_journal::SINCE)
    {
        let command = ExtendedCommand::SetProperties {
            bucket: parts(call)?.0,
            properties,
        };
        let proposed = call
            .backend
            .propose_to::<Extended>(call.caller(body)?, &command)
            .await?;
        proposed.outcome.map_err(to_problem)?;
    }
    Ok(response(
        Response::builder().status(StatusCode::NO_CONTENT),
        "",
    ))
}
