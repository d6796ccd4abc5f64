//! flagd's evaluation service in the Connect protocol with JSON messages, for its web provider.

use crate::{
    LiveSet,
    events::listen,
    grpc::integer,
    live::live,
    ofrep::{finish, json_body, response, selected},
    subscribers::EventFormat,
};
use holdfast_api::{Problem, ProblemKind as P, Query, ReplyBody, call::json_reply, table::Call};
use holdfast_flags::{ErrorCode, Flag, FlagEvaluation, Kind};
use http::{HeaderValue, Response, StatusCode, header::CONTENT_TYPE};
use serde::Deserialize;
use serde_json::{Map, Value, json};

const STREAM_TYPE: &str = "application/connect+json";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Resolve {
    #[serde(default, rename = "flagKey", alias = "flag_key")]
    flag: String,
    #[serde(default)]
    context: Option<Map<String, Value>>,
}

fn error(code: &str, message: &str) -> Response<ReplyBody> {
    let status = match code {
        "not_found" => StatusCode::NOT_FOUND,
        "invalid_argument" => StatusCode::BAD_REQUEST,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    response(
        status,
        json!({"code": code, "message": message}).to_string(),
    )
}

pub(crate) async fn call(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    finish(Query::parse(call.head.uri.query())?)?;
    let method = call.path.get("method");
    let media_type = call
        .head
        .headers
        .get(CONTENT_TYPE)
        .map_or(&[][..], HeaderValue::as_bytes);
    if media_type.ends_with(b"proto") {
        return Err(Problem::bad_request(
            "binary Connect messages are not supported: use JSON or gRPC",
        ));
    }
    let name = selected(&call.head.headers, "").to_owned();
    call.check_name(&name)?;
    let flags = live(call.parts);
    let set = match flags.set(&name, None).await {
        Err(problem) if problem.kind == P::NotFound => {
            return Ok(error("not_found", &problem.detail));
        }
        set => set?,
    };

    let kind = match &method[..] {
        b"EventStream" => {
            let mut stream = listen(flags, name, set.version, EventFormat::Connect)?;
            stream
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static(STREAM_TYPE));
            return Ok(stream);
        }
        b"ResolveAll" => None,
        b"ResolveBoolean" => Some(Kind::Boolean),
        b"ResolveString" => Some(Kind::String),
        b"ResolveFloat" | b"ResolveInt" => Some(Kind::Number),
        b"ResolveObject" => Some(Kind::Object),
        _ => {
            return Err(Problem::new(
                P::NotFound,
                "flagd's evaluation service has no such method",
            ));
        }
    };
    let Resolve { flag, context } = json_body(&mut call).await?;
    let context = Value::Object(context.unwrap_or_default());
    Ok(match kind {
        None => all(&set, &flags.evaluate_all(&set, &context)),
        Some(kind) => single_response(
            &set,
            &flag,
            flags.expose(&set, &flag, &context).of(kind),
            &method,
        ),
    })
}

fn single_response(
    set: &LiveSet,
    flag: &str,
    evaluation: FlagEvaluation<'_>,
    method: &[u8],
) -> Response<ReplyBody> {
    let value = match (&evaluation.error, evaluation.value) {
        (Some((ErrorCode::FlagNotFound, message)), _) => return error("not_found", message),
        (Some((ErrorCode::TypeMismatch, message)), _) => return error("invalid_argument", message),
        (Some((ErrorCode::ParseError, message)), _) => return error("data_loss", message),
        (Some((ErrorCode::General, message)), _) => return error("unknown", message),
        // Only an error makes clients use their own default.
        (None, None) => {
            return error(
                "not_found",
                &format!("`{flag}` has no value for this context"),
            );
        }
        // The JSON form of a 64-bit integer is a string.
        (None, Some(value)) if method == b"ResolveInt" => match integer(value) {
            Some(integer) => integer.to_string().into(),
            None => return error("invalid_argument", "the flag's values are not integers"),
        },
        (None, Some(value)) => value.clone(),
    };
    let mut metadata = set
        .flags
        .get(flag)
        .map(Flag::metadata)
        .cloned()
        .unwrap_or_default();
    metadata.insert("flagSetVersion".to_owned(), set.version.into());
    json_reply(
        &json!({"value": value, "reason": evaluation.reason.as_str(), "variant": evaluation.variant, "metadata": metadata}),
    )
}

fn all(set: &LiveSet, evaluations: &[(&Flag, FlagEvaluation<'_>)]) -> Response<ReplyBody> {
    let flags = evaluations.iter().filter_map(|(flag, evaluation)| {
        let member = match Kind::of(evaluation.value?)? {
            Kind::Boolean => "boolValue",
            Kind::String => "stringValue",
            Kind::Number => "doubleValue",
            Kind::Object => "objectValue",
        };
        let resolved = json!({
            member: evaluation.value, "reason": evaluation.reason.as_str(), "variant": evaluation.variant, "metadata": flag.metadata(),
        });
        Some((flag.key().to_owned(), resolved))
    });
    json_reply(
        &json!({"flags": Map::from_iter(flags), "metadata": {"flagSetVersion": set.version}}),
    )
}
