//! Unleash's client API and frontend API.

use crate::{
    LiveSet,
    live::live,
    ofrep::{finish, json_body, selected, tagged},
    usage_tables::Counts,
};
use holdfast_api::{Problem, ProblemKind as P, Query, ReplyBody, table::Call};
use holdfast_flags::{Flag, Library};
use http::{Method, Response, StatusCode};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, sync::Arc};

/// Parses a query one parameter at a time, because names may repeat.
fn parameters(call: &Call<'_>) -> Result<Vec<(String, String)>, Problem> {
    let mut all = Vec::new();
    for pair in call.head.uri.query().unwrap_or_default().split('&') {
        let parsed = Query::parse(Some(pair))?.into_parameters();
        all.extend(
            parsed.map(|(name, value)| (name, String::from_utf8_lossy(&value).into_owned())),
        );
    }
    Ok(all)
}

/// The features that a client requests.
struct Selection {
    set: Arc<LiveSet>,
    /// The projects, unless the request names a set.
    projects: Vec<String>,
    prefix: Option<String>,
}

impl Selection {
    /// Reads the query. A single `project` that is the name of a set selects that set.
    async fn of(call: &Call<'_>) -> Result<Selection, Problem> {
        let mut projects = Vec::new();
        let mut prefix = None;
        for (name, value) in parameters(call)? {
            match name.as_str() {
                "project" | "project[]" => {
                    projects.extend(Some(value).filter(|name| !["", "*"].contains(&name.as_str())))
                }
                "namePrefix" if prefix.is_none() => prefix = Some(value),
                "key" => {}
                _ => {
                    let detail = format!(
                        "unknown or repeated query parameter `{name:.60}` (supported: project, namePrefix)"
                    );
                    return Err(Problem::bad_request(detail));
                }
            }
        }

        let flags = live(call.parts);
        let headers = &call.head.headers;
        let fallback = selected(headers, "");
        let name = match &projects[..] {
            [only] => selected(headers, only),
            _ => fallback,
        };
        let sets = flags.sets().await?;
        let has_project = |set: &Arc<LiveSet>| {
            projects
                .iter()
                .any(|project| set.projects().contains(project))
        };
        let is_project = sets.get(name).is_none() && sets.get(fallback).is_some_and(has_project);
        let name = if is_project { fallback } else { name };
        call.check_name(name)?;
        let set = flags.set(name, None).await?;
        if projects.len() == 1 && !has_project(&set) {
            projects.clear();
        }
        Ok(Selection {
            set,
            projects,
            prefix,
        })
    }

    fn file(&self, call: &Call<'_>) -> Value {
        let mut file: Value =
            serde_json::from_str(live(call.parts).fetch(&self.set, Library::Unleash))
                .expect("it was written as JSON");
        if let Some(features) = file["features"].as_array_mut() {
            features.retain(|feature| {
                let project = feature["project"].as_str().unwrap_or("default");
                let name = feature["name"].as_str().unwrap_or_default();
                (self.projects.is_empty()
                    || self.projects.iter().any(|selected| selected == project))
                    && name.starts_with(self.prefix.as_deref().unwrap_or_default())
            });
        }
        file
    }
}

pub(super) async fn features(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let selection = Selection::of(&call).await?;
    let text = if selection.projects.is_empty() && selection.prefix.is_none() {
        live(call.parts)
            .fetch(&selection.set, Library::Unleash)
            .to_owned()
    } else {
        selection.file(&call).to_string()
    };
    Ok(tagged(&call.head.headers, text))
}

pub(super) async fn feature(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = String::from_utf8_lossy(&call.path.get("feature")).into_owned();
    let file = Selection::of(&call).await?.file(&call);
    let found = file["features"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|feature| feature["name"] == name);
    let found =
        found.ok_or_else(|| Problem::new(P::NotFound, format!("feature `{name}` not found")))?;
    Ok(tagged(&call.head.headers, found.to_string()))
}

/// Returns all features as one event, which the protocol allows in place of a delta.
pub(super) async fn delta(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let selection = Selection::of(&call).await?;
    let mut file = selection.file(&call);
    let segments = Some(file["segments"].take())
        .filter(Value::is_array)
        .unwrap_or(json!([]));
    let event = json!({"type": "hydration", "eventId": selection.set.version, "features": file["features"], "segments": segments});
    Ok(tagged(
        &call.head.headers,
        json!({"events": [event]}).to_string(),
    ))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FrontendRequest {
    #[serde(default)]
    context: Map<String, Value>,
}

/// Returns the fields of the request's context, with those of `properties` among them.
async fn fields(call: &mut Call<'_>) -> Result<Map<String, Value>, Problem> {
    if call.head.method == Method::POST {
        finish(Query::parse(call.head.uri.query())?)?;
        let FrontendRequest { mut context } = json_body(call).await?;
        let Some(Value::Object(mut fields)) = context.remove("properties") else {
            return Ok(context);
        };
        fields.extend(context);
        return Ok(fields);
    }
    let mut fields = Map::new();
    for (name, value) in parameters(call)? {
        match name
            .strip_prefix("properties[")
            .and_then(|name| name.strip_suffix(']'))
        {
            Some(property) => drop(fields.entry(property).or_insert(value.into())),
            None => drop(fields.insert(name, value.into())),
        }
    }
    Ok(fields)
}

/// Returns the features that are enabled for a context. The SDK reports which of them it uses, so nothing is counted.
pub(super) async fn frontend(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut fields = fields(&mut call).await?;
    let flags = live(call.parts);
    let name = selected(&call.head.headers, "");
    call.check_name(name)?;
    let set = flags.set(name, None).await?;

    // Unleash's own rules fall back to the session only where their stickiness says so.
    let is_unleash = set.flags.format() == holdfast_flags::Format::Unleash;
    if let Some(user) = fields
        .get("userId")
        .or(fields.get("sessionId"))
        .filter(|_| !is_unleash)
        .cloned()
    {
        fields.entry("targetingKey").or_insert(user);
    }
    let typed = fields.into_iter().map(|(name, value)| {
        let value = value
            .as_str()
            .map(|text| set.types().value(&name, text))
            .unwrap_or(value);
        (name, value)
    });
    let context = Value::Object(typed.collect());
    let time = flags.time();

    let toggles = set.flags.flags().filter_map(|flag| {
        let mut toggle = set.flags.unleash_toggle(flag, &context, time, &set.rng)?;
        if set.enrolling_hold(flag, &context, time).is_some() {
            toggle["impressionData"] = true.into();
        }
        Some(toggle)
    });
    Ok(tagged(
        &call.head.headers,
        json!({"toggles": toggles.collect::<Value>()}).to_string(),
    ))
}

fn accepted() -> Response<ReplyBody> {
    let mut reply = Response::new(ReplyBody::Full(None));
    *reply.status_mut() = StatusCode::ACCEPTED;
    reply
}

/// Accepts and discards a client's registration.
pub(super) async fn register(_: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    Ok(accepted())
}

/// A usage report. Its other members describe the client.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Metrics {
    bucket: Option<Bucket>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Bucket {
    toggles: BTreeMap<String, Uses>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Uses {
    yes: u32,
    no: u32,
    variants: BTreeMap<String, u32>,
}

impl Uses {
    /// Returns the number of uses of each variant of a flag, and of none.
    fn by_variant<'f>(&self, flag: &'f Flag) -> Vec<(Option<&'f str>, u64)> {
        let with_value = |expected: bool| {
            flag.variants()
                .find(|(_, value)| **value == expected)
                .map(|(name, _)| name)
        };
        if with_value(true).is_some() {
            return vec![
                (with_value(true), self.yes.into()),
                (with_value(false), self.no.into()),
            ];
        }
        let named = flag
            .variants()
            .filter_map(|(name, _)| Some((Some(name), u64::from(*self.variants.get(name)?))));
        let mut all: Vec<_> = named.collect();
        let total = u64::from(self.yes) + u64::from(self.no);
        all.push((
            None,
            total.saturating_sub(all.iter().map(|(_, count)| count).sum()),
        ));
        all
    }
}

/// Counts the evaluations that a client reports. Those of unknown flags are dropped.
pub(super) async fn metrics(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let Metrics { bucket } = json_body(&mut call).await?;
    let flags = live(call.parts);
    let name = selected(&call.head.headers, "");
    let sets = flags.sets().await?;
    if let Some(set) = sets.get(name).filter(|_| call.check_name(name).is_ok()) {
        let toggles = bucket.unwrap_or_default().toggles;
        let known = toggles
            .iter()
            .filter_map(|(key, uses)| Some((set.flags.get(key)?, uses)));
        let counts = known.flat_map(|(flag, uses)| {
            let used = uses
                .by_variant(flag)
                .into_iter()
                .filter(|(_, single)| *single > 0);
            used.map(|(variant, single)| (flag.key(), variant, Counts { single, bulk: 0 }))
        });
        flags.usage().count(name, counts);
    }
    Ok(accepted())
}
