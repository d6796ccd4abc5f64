//! The OpenFeature Remote Evaluation Protocol (OFREP), for its official clients.

use crate::{
    DEFAULT_SET, LiveSet, events::listen, live::live, scopes::EVALUATES, subscribers::EventFormat,
};
use data_encoding::BASE64URL_NOPAD;
use holdfast_api::{
    Problem, ProblemKind as P, Query, ReplyBody,
    backend::READ,
    call::json_response,
    events::last_event_id,
    percent_encode,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, Reply, RequestBody, Run,
    },
};
use holdfast_flags::{ErrorCode, Flag, FlagEvaluation};
use holdfast_planted::planted;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use serde::{Deserialize, Serialize, Serializer, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

/// The header that selects the flag set, as sent by flagd's clients.
const SELECTOR: &str = "flagd-selector";

/// Evaluates a flag.
pub(crate) const EVALUATE_FLAG: Path = Path {
    template: "/ofrep/v1/evaluate/flags/{+key}",
    operations: &[operation("ofrepEvaluate", Method::POST, |call| {
        Box::pin(evaluate_flag(call))
    })],
    ..PATH
};
/// Evaluates all flags.
pub(crate) const ALL: Path = Path {
    template: "/ofrep/v1/evaluate/flags",
    operations: &[operation("ofrepEvaluate", Method::POST, |call| {
        Box::pin(all(call))
    })],
    ..PATH
};
/// Streams change notifications.
pub(crate) const EVENTS: Path = Path {
    template: "/ofrep/v1/events",
    operations: &[operation("ofrepEvents", Method::GET, |call| {
        Box::pin(events(call))
    })],
    ..PATH
};

const PATH: Path = Path {
    template: "",
    label: "ofrep",
    parameters: &[],
    operations: &[],
};

/// Declares an operation of a third-party protocol that reveals no rules.
pub(crate) const fn operation(id: &'static str, method: Method, run: Run) -> Operation {
    let is_get = matches!(method, Method::GET);
    let body = RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Body,
        about: "The request body defined by the protocol.",
    };
    Operation {
        head: Head::No,
        id,
        summary: "Compatibility endpoint for feature flag clients",
        access: Access::Scope(EVALUATES),
        effect: Effect::Read,
        parameters: &[],
        types: None,
        request: if is_get { None } else { Some(body) },
        reply: Reply::text("application/json", "The response defined by the protocol."),
        errors: &[READ, &[P::NotFound]],
        method,
        run,
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    #[serde(default)]
    context: Option<Map<String, Value>>,
}

/// The value of a flag, or the reason why it has none.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Evaluation<'a> {
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    variant: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_code: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error_details: Option<&'a str>,
    metadata: FlagMetadata<'a>,
}

/// The metadata of a flag, and the version of its set.
struct FlagMetadata<'a>(&'a Map<String, Value>, u64);

impl Serialize for FlagMetadata<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        const VERSION: &str = "flagSetVersion";
        let version = self.1.into();
        let notes = self.0.iter().filter(|(name, _)| *name != VERSION);
        let notes = notes.map(|(name, value)| (name.as_str(), value));
        serializer.collect_map(notes.chain([(VERSION, &version)]))
    }
}

impl<'a> Evaluation<'a> {
    fn new(
        set: &'a LiveSet,
        key: &'a str,
        flag: Option<&'a Flag>,
        evaluation: &'a FlagEvaluation<'a>,
    ) -> Self {
        let error = evaluation.error.as_ref();
        Evaluation {
            key,
            value: evaluation.value,
            reason: error.is_none().then_some(evaluation.reason.as_str()),
            // Clients require a variant even when the caller's default applies.
            variant: error
                .is_none()
                .then_some(evaluation.variant.unwrap_or_default()),
            error_code: error.map(|(code, _)| code.as_str()),
            error_details: error.map(|(_, message)| message.as_str()),
            metadata: FlagMetadata(
                flag.map_or(set.flags.metadata(), Flag::metadata),
                set.version,
            ),
        }
    }
}

/// Reads a JSON body, whatever its content type. An empty body is an empty object.
pub(crate) async fn json_body<T: DeserializeOwned>(call: &mut Call<'_>) -> Result<T, Problem> {
    let body = call.read_body().await?;
    call.reserve(holdfast_api::budget::json_bytes(&body))
        .await?;
    holdfast_api::call::decode(if body.trim_ascii().is_empty() {
        b"{}"
    } else {
        &body
    })
}

/// Reads the context of a request.
async fn context(call: &mut Call<'_>) -> Result<Result<Value, Response<ReplyBody>>, Problem> {
    let body = call.read_body().await?;
    call.reserve(holdfast_api::budget::json_bytes(&body))
        .await?;
    let body: &[u8] = if body.trim_ascii().is_empty() {
        b"{}"
    } else {
        &body
    };
    Ok(match serde_json::from_slice::<Request>(body) {
        Ok(request) => Ok(Value::Object(request.context.unwrap_or_default())),
        Err(error) => {
            let details = format!("the body must be {{\"context\": {{…}}}}: {error}");
            let fault = json!({"errorCode": "PARSE_ERROR", "errorDetails": details});
            Err(response(StatusCode::BAD_REQUEST, fault.to_string()))
        }
    })
}

pub(crate) fn response(status: StatusCode, body: String) -> Response<ReplyBody> {
    let mut response = json_response(body);
    *response.status_mut() = status;
    response
}

/// Returns the set selected by `explicit` or by the selector header, or else the default set.
pub(crate) fn selected<'a>(headers: &'a HeaderMap, explicit: &'a str) -> &'a str {
    selector(headers, explicit).unwrap_or(DEFAULT_SET)
}

/// Returns the set that a request explicitly selects, if any.
pub(crate) fn selector<'a>(headers: &'a HeaderMap, explicit: &'a str) -> Option<&'a str> {
    // An unreadable selector names a set that does not exist, not the default one.
    let selector = headers
        .get(SELECTOR)
        .map(|value| value.to_str().unwrap_or("?"));
    let selectors = [explicit, selector.unwrap_or_default()].into_iter();
    let mut names = selectors.map(|text| text.trim().trim_start_matches("flagSetId="));
    names.find(|name| !name.is_empty())
}

/// Rejects query parameters that the handler has not consumed. Ignores `key`, which a node without API keys does not
/// use.
pub(crate) fn finish(mut query: Query) -> Result<(), Problem> {
    query.bytes("key");
    query.finish()
}

/// Evaluates a flag.
async fn evaluate_flag(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let key = String::from_utf8_lossy(&call.path.get("key")).into_owned();
    let context = match context(&mut call).await? {
        Ok(context) => context,
        Err(response) => return Ok(response),
    };
    finish(Query::parse(call.head.uri.query())?)?;
    let name = selected(&call.head.headers, "");
    call.check_name(name)?;
    let set = live(call.parts).set(name, None).await;
    let set = match set {
        Err(problem) if problem.kind == P::NotFound => {
            let fault =
                json!({"key": key, "errorCode": "FLAG_NOT_FOUND", "errorDetails": problem.detail});
            return Ok(response(StatusCode::NOT_FOUND, fault.to_string()));
        }
        Err(_) if planted!("unconfirmed-flag-has-value") => {
            let metadata = json!({"flagSetVersion": live(call.parts).version(name)});
            let result = json!({"key": key, "value": false, "metadata": metadata});
            return Ok(response(StatusCode::OK, result.to_string()));
        }
        set => set?,
    };
    let result = live(call.parts).expose(&set, &key, &context);
    let status = match &result.error {
        None => StatusCode::OK,
        Some((ErrorCode::FlagNotFound, _)) => StatusCode::NOT_FOUND,
        Some(_) => StatusCode::BAD_REQUEST,
    };
    let evaluation = Evaluation::new(&set, &key, set.flags.get(&key), &result);
    let body = serde_json::to_string(&evaluation).expect("replies encode");
    Ok(response(status, body))
}

/// Evaluates all flags.
async fn all(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let min_version = query.text("flagConfigEtag")?;
    let _ = query.text("flagConfigLastModified")?;
    finish(query)?;
    let min_version = min_version.and_then(|etag| etag.trim_matches('"').parse().ok());
    let context = match context(&mut call).await? {
        Ok(context) => context,
        Err(response) => return Ok(response),
    };
    let headers = &call.head.headers;
    let name = selected(headers, "");
    call.check_name(name)?;
    let set = live(call.parts).set(name, min_version).await?;
    let evaluations = live(call.parts).evaluate_all(&set, &context);
    let flags: Vec<Evaluation<'_>> = evaluations
        .iter()
        .map(|(flag, evaluation)| Evaluation::new(&set, flag.key(), Some(flag), evaluation))
        .collect();
    // Browsers cannot add headers to this request. The stream starts with the changes since this response.
    let encoded_name = percent_encode(name.as_bytes());
    let events = format!(
        "/ofrep/v1/events?set={encoded_name}&version={}",
        set.version
    );
    let stream = json!({"type": "sse", "endpoint": {"requestUri": events}});
    let metadata = if planted!("flag-version-omitted") {
        json!({})
    } else {
        json!({"flagSetVersion": set.version})
    };
    let body = json!({
        "flags": flags,
        "metadata": metadata,
        "eventStreams": [stream],
    })
    .to_string();
    Ok(tagged(headers, body))
}

/// Builds a response whose ETag hashes the whole body, covering both definition and context. Returns 304 if the
/// client's tag matches.
pub(crate) fn tagged(headers: &HeaderMap, body: String) -> Response<ReplyBody> {
    let tag = BASE64URL_NOPAD.encode(&Sha256::digest(&body)[..18]);
    let known = headers.get_all(header::IF_NONE_MATCH).iter();
    let is_known = known
        .filter_map(|value| value.to_str().ok())
        .any(|value| value.contains(&tag));
    let mut reply = if is_known {
        Response::new(ReplyBody::Full(None))
    } else {
        json_response(body)
    };
    if is_known {
        *reply.status_mut() = StatusCode::NOT_MODIFIED;
    }
    let tag = HeaderValue::from_str(&format!("\"{tag}\"")).expect("it is ASCII");
    reply.headers_mut().insert(header::ETAG, tag);
    reply
}

/// Streams a notification whenever the flags change.
async fn events(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let mut query = Query::parse(call.head.uri.query())?;
    let explicit = query.text("set")?.unwrap_or_default();
    let shown = query.number("version")?;
    finish(query)?;
    let name = selected(&call.head.headers, &explicit).to_owned();
    call.check_name(&name)?;
    // Browsers never reconnect after an error response, so even a possibly stale node opens the stream, and closes it
    // soon after.
    let _ = live(call.parts).sets().await;
    let known = live(call.parts).version(&name);
    let seen = last_event_id(&call.head.headers)?.or(shown);
    let seen = seen.filter(|_| !planted!("resumed-from-now"));
    let known = seen.unwrap_or(known);
    let format = EventFormat::Events(None, |id| {
        json!({"type": "refetchEvaluation", "etag": id}).to_string()
    });
    listen(live(call.parts), name, known, format)
}
