//! etcd's HTTP routes: the JSON gateway, `/health`, `/livez` and `/version`.

use super::{Etcd, Reply, grpc::Requests};
use crate::etcd::VERSION;
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind, ReplyBody,
    call::json_reply,
    table::{self, Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, RequestBody},
};
use holdfast_etcd::{
    Code, Error, Flow, Json, Method,
    messages::{AlarmType, DeleteRangeRequest, PutRequest, TxnRequest},
};
use holdfast_host::race::{First, first};
use holdfast_http::grpc::{Deframer, PREFIX_BYTES};
use holdfast_text::Charset;
use http::{HeaderValue, Response, StatusCode, header};
use serde_json::{Value, json};
use std::{collections::VecDeque, time::Duration};
use tokio::sync::mpsc;

/// The time within which a healthy node completes a linearizable read.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

const fn path(template: &'static str, operations: &'static [Operation]) -> Path {
    Path {
        template,
        label: "etcd",
        parameters: &[],
        operations,
    }
}

/// The routes.
pub const PATHS: &[Path] = &[
    path("/v3/{+method}", &[GATEWAY]),
    path("/v3beta/{+method}", &[GATEWAY]),
    path("/health", &[HEALTH]),
    path("/livez", &[LIVE]),
    path("/livez/{check}", &[LIVE_CHECK]),
    path("/readyz/{check}", &[READY_CHECK]),
    path("/version", &[ABOUT]),
];

const ABOUT: Operation = Operation {
    method: http::Method::GET,
    head: Head::AsGet,
    id: "etcdVersion",
    summary: "Behaves as in etcd",
    access: Access::Probe,
    effect: Effect::Read,
    parameters: &[],
    types: None,
    request: None,
    reply: table::Reply::text("application/json", "The same response as in etcd."),
    errors: &[],
    run: |_| {
        let versions = json!({"etcdserver": VERSION, "etcdcluster": "3.5.0"});
        Box::pin(std::future::ready(Ok(json_reply(&versions))))
    },
};

const HEALTH: Operation = Operation {
    id: "etcdHealth",
    run: |call| Box::pin(async move { Ok(etcd(&call).health(call.head.uri.query()).await) }),
    ..ABOUT
};

const LIVE: Operation = Operation {
    id: "etcdLive",
    run: |call| Box::pin(async move { Ok(etcd(&call).health(Some(CHECKS[0].1)).await) }),
    ..ABOUT
};

const LIVE_CHECK: Operation = Operation {
    id: "etcdLiveCheck",
    errors: &[&[ProblemKind::UnknownRoute]],
    run: |call| Box::pin(run_check(call, &CHECKS[..1])),
    ..ABOUT
};

const READY_CHECK: Operation = Operation {
    id: "etcdReadyCheck",
    run: |call| Box::pin(run_check(call, &CHECKS)),
    ..LIVE_CHECK
};

/// etcd's individual checks, each with the equivalent query of `/health`. Only the first is a liveness check.
const CHECKS: [(&str, &str); 3] = [
    (
        "serializable_read",
        "serializable=true&exclude=NOSPACE&exclude=CORRUPT",
    ),
    ("data_corruption", "serializable=true&exclude=NOSPACE"),
    ("linearizable_read", "exclude=NOSPACE&exclude=CORRUPT"),
];

async fn run_check(
    call: Call<'_>,
    checks: &[(&str, &str)],
) -> Result<Response<ReplyBody>, Problem> {
    let name = call.path.get("check");
    match checks.iter().find(|(known, _)| *known.as_bytes() == *name) {
        Some((_, query)) => Ok(etcd(&call).health(Some(query)).await),
        None => {
            let names = Vec::from_iter(checks.iter().map(|(name, _)| *name)).join(", ");
            let detail = format!("unknown check (available: {names})");
            Err(Problem::new(ProblemKind::UnknownRoute, detail))
        }
    }
}

const GATEWAY: Operation = Operation {
    method: http::Method::POST,
    head: Head::No,
    id: "etcdGateway",
    // Each method authorizes its own caller, and is audited if it makes a change.
    access: Access::Open,
    request: Some(RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Body,
        about: "An etcd request in JSON, or several for a stream.",
    }),
    errors: &[&[ProblemKind::UnknownRoute]],
    run: |call| Box::pin(etcd(&call).pass_through(call)),
    ..ABOUT
};

pub(crate) fn etcd<'a>(call: &Call<'a>) -> &'a Etcd {
    call.parts.get().expect("the node brings it")
}

fn error_response(error: &Error) -> Response<ReplyBody> {
    let body = json!({"error": error.text, "code": error.code as u16, "message": error.text});
    let mut response = json_reply(&body);
    *response.status_mut() = StatusCode::from_u16(error.code.http_status()).expect("a status");
    response
}

/// Rejects unknown fields in a request that changes keys. Ignoring a `limit` or a misspelt `compare`, as etcd does,
/// loses data.
fn check_members(method: Method, request: &Value) -> Result<(), Error> {
    let unknown = match method {
        Method::Put => PutRequest::unknown_member(request),
        Method::DeleteRange => DeleteRangeRequest::unknown_member(request),
        Method::Txn => TxnRequest::unknown_member(request),
        _ => None,
    };
    unknown.map_or(Ok(()), |path| {
        Err(invalid(format!(
            "unknown field `{path}`: correct or remove it"
        )))
    })
}

fn invalid(reason: String) -> Error {
    Error::new(Code::InvalidArgument, reason)
}

/// Converts a body of JSON objects to protobuf. An empty body is a request without fields.
fn requests(method: Method, body: &[u8]) -> Result<Requests, Error> {
    // The JSON parser reports where an undecodable body is invalid.
    let text = holdfast_text::decode(body, Charset::Utf8);
    let body = text.as_deref().map_or(body, str::as_bytes);
    let objects = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    let mut all = VecDeque::new();
    for object in objects {
        let object = object.map_err(|error| invalid(error.to_string()))?;
        check_members(method, &object)?;
        all.push_back(method.request_of(&object).map_err(invalid)?);
    }

    if method.flow() != Flow::Duplex {
        if all.len() > 1 {
            return Err(invalid(format!(
                "the body contains {} requests: send one per call",
                all.len()
            )));
        }
        all.resize(1, Bytes::new());
    }
    Ok(Requests::Read(all))
}

/// Writes each response of a stream as a line of JSON. `head` is its first chunk, if that has been taken.
async fn write_json_lines(
    method: Method,
    mut head: Option<Bytes>,
    mut chunks: mpsc::Receiver<Result<Bytes, Error>>,
    lines: mpsc::Sender<Bytes>,
) {
    let mut messages = Deframer::new(usize::MAX);
    loop {
        let chunk = match head.take() {
            Some(head) => Ok(head),
            None => match first(chunks.recv(), lines.closed()).await {
                First::One(Some(chunk)) => chunk,
                _ => return,
            },
        };
        let mut replies = Vec::new();
        match chunk {
            Ok(chunk) => messages.push(chunk),
            Err(error) => replies.push(json!({"error": {
                "grpc_code": error.code as u16, "http_code": error.code.http_status(), "message": error.text,
            }})),
        }
        while let Ok(Some(message)) = messages.message() {
            replies.push(json!({"result": method.response_to_json(message)}));
        }
        for line in replies {
            if lines.send(format!("{line}\n").into()).await.is_err() {
                return;
            }
        }
    }
}

impl Etcd {
    async fn pass_through(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let name = call.path.get("method");
        let Some(method) = str::from_utf8(&name).ok().and_then(Method::of_gateway) else {
            let detail = "unknown etcd gateway method; available methods include /v3/kv/put, /v3/kv/range and /v3/watch";
            return Err(Problem::new(ProblemKind::UnknownRoute, detail));
        };
        let remote = *call.head.extensions.get().expect("the node notes it");
        let body = call.read_body().await?;
        let result = match requests(method, &body) {
            Ok(all) => {
                self.call(method, (&call.head.headers, remote), None, all)
                    .await
            }
            Err(error) => Err(error),
        };
        Ok(match result {
            Err(error) => error_response(&error),
            Ok(Reply::One(frame)) => {
                json_reply(&method.response_to_json(frame.slice(PREFIX_BYTES..)))
            }
            Ok(Reply::Many(mut chunks)) => {
                // With status 200, clients would take a failed renewal for a success or for an expired lease.
                let head = match method {
                    Method::LeaseKeepAlive => chunks.recv().await.transpose(),
                    _ => Ok(None),
                };
                let head = match head {
                    Ok(head) => head,
                    Err(error) => return Ok(error_response(&error)),
                };
                let (lines, body) = mpsc::channel(1);
                self.host.spawn(
                    "etcd-gateway",
                    write_json_lines(method, head, chunks, lines),
                );
                let mut response = Response::new(ReplyBody::Stream(body));
                let json = HeaderValue::from_static("application/json");
                response.headers_mut().insert(header::CONTENT_TYPE, json);
                response
            }
        })
    }

    /// Handles `/health`. With `serializable=true` it needs no quorum, and `exclude` names alarms to ignore.
    pub async fn health(&self, query: Option<&str>) -> Response<ReplyBody> {
        let has_param =
            |part: &str| query.is_some_and(|all| all.split('&').any(|param| param == part));
        let store = if has_param("serializable=true") {
            Ok(self.local().await)
        } else {
            self.host.timeout(HEALTH_TIMEOUT, self.current()).await
        };
        let reason = if let Ok(Ok(store)) = store {
            let alarms = self.alarms(&store).into_iter();
            let mut names = alarms.map(|alarm| match alarm.alarm {
                AlarmType::NOSPACE => "NOSPACE",
                _ => "CORRUPT",
            });
            let found = names.find(|name| !has_param(&format!("exclude={name}")));
            found.map(|name| format!("ALARM {name}"))
        } else if self.has_leader() {
            Some(format!("RANGE ERROR:{}", Error::TIMED_OUT))
        } else {
            Some("RAFT NO LEADER".to_owned())
        };
        let health = reason.is_none().to_string();
        let mut response =
            json_reply(&json!({"health": health, "reason": reason.as_deref().unwrap_or("")}));
        if reason.is_some() {
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        }
        response
    }
}
