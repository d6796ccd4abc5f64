//! GrowthBook's SDK endpoints. The client key is the name of a set.

use crate::{
    events::listen,
    live::live,
    ofrep::{finish, json_body, tagged},
    subscribers::EventFormat,
};
use holdfast_api::{
    Problem, ProblemKind, Query, ReplyBody, call::json_reply, events::last_event_id, table::Call,
};
use holdfast_flags::Library;
use holdfast_planted::planted;
use http::{HeaderValue, Response};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Map, Value, json};

/// Returns the name of the set, which the client must be allowed to use.
fn set_name(call: &Call<'_>) -> Result<String, Problem> {
    finish(Query::parse(call.head.uri.query())?)?;
    let name = String::from_utf8_lossy(&call.path.get("set")).into_owned();
    call.check_name(&name).map(|()| name)
}

/// Tells the SDK that it can subscribe to changes.
fn with_stream(mut reply: Response<ReplyBody>) -> Response<ReplyBody> {
    reply
        .headers_mut()
        .insert("x-sse-support", HeaderValue::from_static("enabled"));
    reply
}

pub(super) async fn features(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let flags = live(call.parts);
    let name = set_name(&call)?;
    let set = match flags.set(&name, None).await {
        Err(problem)
            if problem.kind != ProblemKind::NotFound && planted!("unconfirmed-file-empty") =>
        {
            let file = json!({"features": {}, "flagSetVersion": flags.version(&name)});
            return Ok(tagged(&call.head.headers, file.to_string()));
        }
        set => set?,
    };
    Ok(with_stream(tagged(
        &call.head.headers,
        flags.fetch(&set, Library::GrowthBook).to_owned(),
    )))
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Remote {
    attributes: Map<String, Value>,
    forced_variations: Map<String, Value>,
    forced_features: Vec<(String, Value)>,
    /// Only visual experiments depend on it, and they are not evaluated remotely.
    #[serde(rename = "url")]
    _url: IgnoredAny,
}

/// Evaluates all flags, and returns each as a feature that has one value.
pub(super) async fn evaluate(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = set_name(&call)?;
    let request: Remote = json_body(&mut call).await?;
    if !request.forced_variations.is_empty() {
        return Err(Problem::bad_request(
            "`forcedVariations` is not supported: force the feature's value instead",
        ));
    }
    let mut context = Value::Object(request.attributes);
    if context["targetingKey"].is_null() && !context["id"].is_null() {
        context["targetingKey"] = context["id"].clone();
    }

    let flags = live(call.parts);
    let set = flags.set(&name, None).await?;
    let mut features = Map::new();
    for (flag, evaluation) in flags.evaluate_all(&set, &context) {
        let Some((value, variant)) = evaluation.value.zip(evaluation.variant) else {
            continue;
        };
        let track = match set.enrolling_hold(flag, &context, flags.time()) {
            Some(hold) => flag.growthbook_exposure(&hold.holder, variant, &context["targetingKey"]),
            None => set.flags.growthbook_tracking(flag, &context),
        };
        let mut feature = json!({"defaultValue": value});
        if let Some(track) = track {
            feature["rules"] = json!([{"force": value, "tracks": [track]}]);
        }
        features.insert(flag.key().to_owned(), feature);
    }
    let forced = request.forced_features.into_iter();
    features.extend(forced.map(|(key, value)| (key, json!({"defaultValue": value}))));
    Ok(with_stream(json_reply(
        &json!({"status": 200, "features": features, "flagSetVersion": set.version}),
    )))
}

pub(super) async fn events(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = set_name(&call)?;
    // Browsers never reconnect after an error response, so a transient failure must not produce one.
    if let Err(problem) = live(call.parts).set(&name, None).await
        && problem.kind == ProblemKind::NotFound
    {
        return Err(problem);
    }
    // The set may have changed since the client fetched its features, so a new stream starts with one notification.
    let known = last_event_id(&call.head.headers)?.unwrap_or(0);
    listen(
        live(call.parts),
        name,
        known,
        EventFormat::Events(Some("features-updated"), |_| String::new()),
    )
}
