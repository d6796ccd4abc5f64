//! A Riak-compatible HTTP interface to the keys. The key `lamp` in the bucket `shop` is `shop/lamp` in
//! [`api`](crate::api).

mod buckets;
mod counters;
mod options;
mod properties;

use crate::{
    Clocks, Command, Stored, Values,
    conditional::{Conditional, ConditionalCommand, ConditionalError, Precondition, tag},
    fold::KeyState,
    keys::Keys,
    problem::to_problem,
    scopes::{READS, WRITES},
    service::{MAX_KEYS, keys_and_counters},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Consistency, Problem, ProblemKind as P, Query, ReplyBody,
    backend::{COMMAND, READ},
    call::json_reply,
    http_date, percent_decode,
    table::{
        Access, BodyLimit, Call, Content, Effect, Head, Operation, Path, Reply, RequestBody,
        ResponseFuture, Run,
    },
};
use holdfast_causality::{Clock, token};
use holdfast_host::UnixTime;
use holdfast_journal::Quorum;
use holdfast_planted::planted;
use holdfast_tables::Reader;
use http::{Method, Response, StatusCode, header, response::Builder};
use options::{InertParameters, Options, VCLOCK};
use rand_chacha::rand_core::Rng;

/// The Riak version reported to clients, which determines the features they use.
const VERSION: &str = "2.2.3";

/// The Riak-compatible routes.
pub const PATHS: &[Path] = &[
    Path {
        template: "/ping",
        operations: &[ABOUT],
        ..PATH
    },
    Path {
        template: "/stats",
        operations: &[ABOUT],
        ..PATH
    },
    Path {
        template: "/types/{type}/props",
        operations: &[TYPE_PROPS],
        ..PATH
    },
    Path {
        template: "/buckets/{bucket}/props",
        operations: &[GET_PROPS, SET_PROPS, RESET_PROPS],
        ..PATH
    },
    Path {
        template: "/buckets",
        operations: &[BUCKETS],
        ..PATH
    },
    Path {
        template: "/buckets/{bucket}/keys",
        operations: &[LIST, POST],
        ..PATH
    },
    Path {
        template: "/types/{type}/buckets/{bucket}/props",
        operations: &[GET_PROPS, SET_PROPS, RESET_PROPS],
        ..PATH
    },
    Path {
        template: "/types/{type}/buckets/{bucket}/keys",
        operations: &[LIST, POST],
        ..PATH
    },
    Path {
        template: "/buckets/{bucket}/keys/{key}",
        operations: &[GET, PUT, POST, DELETE],
        ..PATH
    },
    Path {
        template: "/buckets/{bucket}/counters/{key}",
        operations: &[GET_COUNTER, INCREMENT],
        ..PATH
    },
    Path {
        template: "/types/{type}/buckets/{bucket}/keys/{key}",
        operations: &[GET, PUT, POST, DELETE],
        ..PATH
    },
];

const PATH: Path = Path {
    template: "",
    label: "riak",
    parameters: &[],
    operations: &[],
};
const ABOUT: Operation = operation(Method::GET, false, |call| Box::pin(about(call)));
const TYPE_PROPS: Operation =
    operation(Method::GET, false, |call| timed(call, buckets::get_of_type));
const GET_PROPS: Operation = operation(Method::GET, false, |call| timed(call, buckets::get));
const SET_PROPS: Operation = operation(Method::PUT, true, |call| timed(call, buckets::set));
const RESET_PROPS: Operation = operation(Method::DELETE, false, |call| timed(call, buckets::reset));
const GET: Operation = operation(Method::GET, false, |call| timed(call, get));
const BUCKETS: Operation = operation(Method::GET, false, |call| timed(call, list_buckets));
const LIST: Operation = operation(Method::GET, false, |call| timed(call, list));
const PUT: Operation = operation(Method::PUT, true, |call| timed(call, put));
const POST: Operation = operation(Method::POST, true, |call| timed(call, put));
const DELETE: Operation = operation(Method::DELETE, false, |call| timed(call, delete));
const GET_COUNTER: Operation = operation(Method::GET, false, |call| timed(call, counters::get));
const INCREMENT: Operation = operation(Method::POST, true, |call| timed(call, counters::increment));

const fn operation(method: Method, has_body: bool, run: Run) -> Operation {
    let is_read = matches!(method, Method::GET);
    let body = RequestBody {
        content: Content::Bytes,
        limit: BodyLimit::Value,
        about: "A value.",
    };
    Operation {
        method,
        head: if is_read { Head::AsGet } else { Head::No },
        id: if is_read { "riakRead" } else { "riakWrite" },
        summary: "Call the Riak-compatible API",
        access: Access::Scope(if is_read { READS } else { WRITES }),
        effect: if is_read {
            Effect::Read
        } else {
            Effect::Change
        },
        parameters: &[],
        types: None,
        request: if has_body { Some(body) } else { None },
        reply: Reply::text("*/*", "The Riak-compatible response."),
        errors: &[
            READ,
            COMMAND,
            &[P::PreconditionFailed, P::QuotaReached, P::WrongStatus],
            &[P::UnsupportedMediaType],
        ],
        run,
    }
}

/// Runs a handler within the request's `timeout`.
fn timed<'a, F>(call: Call<'a>, handler: fn(Call<'a>) -> F) -> ResponseFuture<'a>
where
    F: Future<Output = Result<Response<ReplyBody>, Problem>> + Send + 'a,
{
    Box::pin(async move {
        let mut query = Query::parse(call.head.uri.query())?;
        let Some(timeout) = options::timeout(&mut query)? else {
            return handler(call).await;
        };
        let is_stream = ["keys", "buckets"]
            .into_iter()
            .any(|name| query.bytes(name).is_some_and(|value| value == "stream"));
        let host = &call.backend.host;
        let effect = call.operation.effect;
        let kind = if effect == Effect::Read {
            P::ReadTimeout
        } else {
            P::OutcomeUnknown
        };
        let began = host.now();
        match host.timeout(timeout, handler(call)).await {
            // Timers fire late. The result of a change is still worth more than an error.
            Ok(result) if effect == Effect::Change || host.now().since(began) <= timeout => result,
            // As in Riak, a stream reports its errors in a chunk.
            _ if is_stream => Ok(json_reply(&serde_json::json!({"error": "timeout"}))),
            _ => Err(Problem::new(
                kind,
                format!(
                    "timed out after {} ms (query parameter `timeout`)",
                    timeout.as_millis()
                ),
            )),
        }
    })
}

fn response(builder: Builder, body: impl Into<bytes::Bytes>) -> Response<ReplyBody> {
    let response = builder.body(ReplyBody::full(body));
    response.expect("headers are ASCII")
}

/// Checks a request whose handler consumes no query parameter.
fn check_options(call: &Call<'_>, inert: InertParameters) -> Result<(), Problem> {
    options::finish(call.head, Query::parse(call.head.uri.query())?, inert)
}

/// Handles `/ping` and `/stats`.
async fn about(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    if call.head.uri.path() == "/ping" {
        return Ok(response(Response::builder(), "OK"));
    }
    Ok(json_reply(&serde_json::json!({"riak_kv_version": VERSION})))
}

/// Returns the decoded bucket, and the key if the path has one. `+` is a space, as Riak clients send it.
fn parts(call: &Call<'_>) -> Result<(String, Option<String>), Problem> {
    // Path segments alternate between a label and a value.
    let path = call.head.uri.path();
    let values = path.split('/').skip(2).step_by(2).map(|value| {
        let text = percent_decode(&value.replace('+', " "))?;
        let text = String::from_utf8(text.to_vec());
        text.map_err(|_| Problem::bad_request("bucket names and keys must be valid UTF-8"))
    });
    let mut values = values.collect::<Result<Vec<_>, _>>()?;
    let key = (values.len() > 1 + usize::from(path.starts_with("/types/"))).then(|| values.pop());
    // A type is followed by a colon, a bucket by a slash.
    let plain = |text: &str| {
        text.replace('%', "%25")
            .replace('/', "%2F")
            .replace(':', "%3A")
    };
    let bucket = match &values[..] {
        [bucket] => plain(bucket),
        [kind, bucket] if kind == "default" => plain(bucket),
        [kind, bucket, ..] => format!("{}:{}", plain(kind), plain(bucket)),
        [] => return Err(Problem::bad_request("the bucket name is missing")),
    };
    Ok((format!("{bucket}/"), key.flatten()))
}

/// Returns the key's name in the tables, generating a random key if the path has none.
fn name(call: &Call<'_>) -> Result<String, Problem> {
    let (bucket, key) = parts(call)?;
    let new = || format!("{:016x}", call.backend.host.rng("riak-key").next_u64());
    Ok(bucket + &key.unwrap_or_else(new))
}

/// Reads a key. In a bucket without siblings, only the value written last is returned, with the context of all.
async fn found(
    call: &Call<'_>,
    name: &str,
    quorum: Quorum,
    options: &Options,
) -> Result<Values, Problem> {
    let all = Keys::of(call.parts).values(name, quorum).await?;
    let last = all
        .values()
        .iter()
        .max_by_key(|(dot, value)| (value.written_at, *dot));
    Ok(match last.filter(|_| !options.allows_siblings) {
        Some((dot, _)) => sibling(&all, &format!("{:x}", tag(*dot))),
        None => all,
    })
}

/// Lists the keys of a bucket, including those of counters.
async fn list(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    check_options(&call, options::KEY_LIST_PARAMETERS)?;
    let (bucket, _) = parts(&call)?;
    let mut names = Vec::new();
    let mut after = bucket.clone();
    loop {
        let from = after.clone();
        let read = move |reader: Reader<'_>| keys_and_counters(reader, &from, MAX_KEYS);
        let found = call
            .backend
            .read_tables(Consistency::Linearizable, read)
            .await?;
        let inside = found.iter().map_while(|name| name.strip_prefix(&bucket));
        names.extend(inside.map(str::to_owned));
        match found
            .last()
            .filter(|last| found.len() == MAX_KEYS && last.starts_with(&bucket))
        {
            Some(last) => after = last.clone(),
            None => return Ok(json_reply(&serde_json::json!({"keys": names}))),
        }
    }
}

/// Lists the buckets of the default type.
async fn list_buckets(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    check_options(&call, options::BUCKET_LIST_PARAMETERS)?;
    let read = |reader: Reader<'_>| {
        reader.all(
            "SELECT DISTINCT substr(name, 1, instr(name, '/') - 1) AS bucket
             FROM (SELECT name FROM clock_keys UNION ALL SELECT name FROM clock_counters)
             WHERE instr(name, '/') > 1 ORDER BY bucket",
            [],
            |row| row.get::<_, String>(0),
        )
    };
    let found = call
        .backend
        .read_tables(Consistency::Linearizable, read)
        .await?;
    let found = found.iter().filter(|bucket| !bucket.contains(':'));
    let found = found.map(|bucket| percent_decode(bucket).unwrap_or_default());
    let found: Vec<_> = found
        .map(|bucket| String::from_utf8_lossy(&bucket).into_owned())
        .collect();
    Ok(json_reply(&serde_json::json!({"buckets": found})))
}

async fn get(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = name(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let tag = query.text("vtag")?;
    let options = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OBJECT_PARAMETERS)?;
    let preconditions = options::preconditions(&call.head.headers, &name)?;

    let mut found = found(&call, &name, options.read, &options).await?;
    if let Some(tag) = tag {
        found = sibling(&found, &tag);
    }

    let is_cached = match first_failed(&preconditions, &found) {
        Some(Precondition::Absent | Precondition::NoneOf(_)) => true,
        Some(failed) => return Err(options::failed(failed)),
        None => is_unmodified(&call.head.headers, &found),
    };
    if is_cached {
        let builder = Response::builder().status(StatusCode::NOT_MODIFIED);
        return Ok(response(builder, ""));
    }
    Ok(respond(&call, &name, &found))
}

/// Returns only the sibling with this tag, if any, with the key's full context.
fn sibling(all: &Values, requested_tag: &str) -> Values {
    let mut selected = Values::default();
    let mut values = all.values().iter();
    if let Some((dot, value)) = values.find(|(dot, _)| format!("{:x}", tag(*dot)) == requested_tag)
    {
        selected.put(*dot, &all.context(), value.clone());
    }
    selected
}

fn first_failed<'p>(all: &'p [Precondition], current: &Values) -> Option<&'p Precondition> {
    all.iter().find(|precondition| !precondition.holds(current))
}

/// Evaluates `If-Modified-Since`. `If-None-Match` overrides it, and an invalid date only costs a full response.
fn is_unmodified(headers: &http::HeaderMap, current: &Values) -> bool {
    let Ok(Some(second)) = options::date(headers, &header::IF_MODIFIED_SINCE) else {
        return false;
    };
    !headers.contains_key(header::IF_NONE_MATCH)
        && current.values().len() == 1
        && Precondition::UnmodifiedSince(second).holds(current)
}

/// Builds the response for a single value, for siblings, or for a missing key.
fn respond(call: &Call<'_>, name: &str, found: &Values) -> Response<ReplyBody> {
    let all: Vec<_> = found
        .values()
        .iter()
        .map(|(dot, stored)| (format!("{:x}", tag(*dot)), stored))
        .collect();
    let context = token::encode(name.as_bytes(), &found.context());
    let builder = Response::builder().header(VCLOCK, BASE64.encode(context));
    let is_multipart = |value: &http::HeaderValue| {
        value
            .to_str()
            .is_ok_and(|text| text.contains("multipart/mixed"))
    };
    match &all[..] {
        [(tag, value)] => {
            let mut builder = builder.header(header::ETAG, format!("\"{tag}\""));
            for (name, value) in headers(value) {
                builder = builder.header(name, value);
            }
            response(builder, value.bytes.clone())
        }
        [] => {
            let builder = builder.status(StatusCode::NOT_FOUND);
            response(
                builder.header(header::CONTENT_TYPE, "text/plain"),
                "not found\n",
            )
        }
        _ if call
            .head
            .headers
            .get_all(header::ACCEPT)
            .iter()
            .any(is_multipart) =>
        {
            let boundary = format!("{:032x}", call.backend.host.rng("boundary").next_u64());
            let mut body = Vec::new();
            for (tag, value) in &all {
                body.extend(format!("\r\n--{boundary}\r\nEtag: {tag}\r\n").into_bytes());
                for (name, value) in headers(value) {
                    body.extend([name.as_bytes(), b": ", &value, b"\r\n"].concat());
                }
                body.extend([b"\r\n", &value.bytes[..]].concat());
            }
            body.extend(format!("\r\n--{boundary}--\r\n").into_bytes());
            let kind = format!("multipart/mixed; boundary={boundary}");
            let builder = builder.status(StatusCode::MULTIPLE_CHOICES);
            response(builder.header(header::CONTENT_TYPE, kind), body)
        }
        _ => {
            let tags: Vec<&str> = all.iter().map(|(tag, _)| tag.as_str()).collect();
            let builder = builder.status(StatusCode::MULTIPLE_CHOICES);
            let builder = builder.header(header::CONTENT_TYPE, "text/plain");
            response(builder, format!("Siblings:\n{}\n", tags.join("\n")))
        }
    }
}

/// Returns the response headers of a value.
fn headers(value: &Stored) -> impl Iterator<Item = (String, Vec<u8>)> {
    let written = http_date(UnixTime::from_nanos(value.written_at));
    let standard = [
        ("Content-Type", value.content_type.clone()),
        ("Last-Modified", written),
    ];
    let standard = standard.map(|(name, value)| (name.to_owned(), value.into_bytes()));

    // Riak's clients split a long list of links into several headers, but read only one.
    let (links, others): (Vec<_>, Vec<_>) = value
        .headers
        .iter()
        .cloned()
        .partition(|(name, _)| name == header::LINK.as_str());
    let links = links
        .into_iter()
        .reduce(|(name, all), (_, more)| (name, [all, more].join(&b", "[..])));
    standard.into_iter().chain(others).chain(links)
}

/// Writes or deletes a key if the request's preconditions hold.
async fn write(
    call: &Call<'_>,
    key: &str,
    (context, value): (Clock<u64>, Option<Stored>),
    options: &Options,
) -> Result<(), Problem> {
    let backend = call.backend;
    let keys = Keys::of(call.parts);
    let caller = call.caller(value.as_ref().map_or(&[], |value| &value.bytes))?;
    let mut preconditions = options::preconditions(&call.head.headers, key)?;
    let is_conditional = !preconditions.is_empty() || caller.idempotency.is_some();
    if keys.journal.serves(options.write).await && !is_conditional {
        return keys
            .replace(key, context, value, options.write)
            .await
            .map(drop);
    }

    keys.check_context(&context).await?;
    if planted!("precondition-checked-early") {
        let current = keys.values(key, keys.read_before(options.write)).await?;
        preconditions.retain(|precondition| !precondition.holds(&current));
    }
    let command = match value {
        None => Command::Delete {
            key: key.to_owned(),
            context,
        },
        Some(value) => {
            // All data versions evaluate this precondition in the log.
            let is_new = preconditions
                .pop_if(|last| *last == Precondition::Absent)
                .is_some();
            Command::Put {
                key: key.to_owned(),
                context,
                value,
                is_new,
            }
        }
    };
    if !preconditions.is_empty() {
        let conditional = ConditionalCommand {
            key: key.to_owned(),
            preconditions,
            command,
        };
        let proposed = backend
            .propose_to::<Conditional>(caller, &conditional)
            .await?;
        return proposed.outcome.map(drop).map_err(|error| match error {
            ConditionalError::Failed(failed) => options::failed(&failed),
            ConditionalError::Command(error) => to_problem(error),
        });
    }

    let proposed = backend.propose_to::<Clocks>(caller, &command).await?;
    proposed.outcome.map(drop).map_err(to_problem)
}

async fn put(mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = name(&call)?;
    let bytes = call.read_body().await?;
    let request_headers = &call.head.headers;
    let mut query = Query::parse(call.head.uri.query())?;
    let returns = query.switch("returnbody")?;
    let options = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OBJECT_PARAMETERS)?;
    if let Some(identity) = call.identity.as_ref().filter(|_| returns) {
        identity.check(READS)?;
    }
    let content_type = request_headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let content_type =
        content_type.ok_or_else(|| Problem::bad_request("the Content-Type header is required"))?;
    let stored_headers = request_headers
        .iter()
        .filter(|(name, _)| options::is_stored(name));
    let value = Stored {
        bytes: bytes.to_vec(),
        content_type: content_type.to_owned(),
        headers: stored_headers
            .map(|(name, value)| (name.to_string(), value.as_bytes().to_vec()))
            .collect(),
        written_at: 0,
    };
    let read = Keys::of(call.parts).read_before(options.write);
    let mut context = options::vclock(request_headers, &VCLOCK, &name)?.unwrap_or_default();
    if !options.allows_siblings {
        context.merge(&found(&call, &name, read, &options).await?.context());
    }

    write(&call, &name, (context, Some(value)), &options).await?;
    let mut response = if returns {
        respond(&call, &name, &found(&call, &name, read, &options).await?)
    } else {
        response(Response::builder().status(StatusCode::NO_CONTENT), "")
    };
    if parts(&call)?.1.is_none() {
        *response.status_mut() = StatusCode::CREATED;
        let key = name.rsplit('/').next().unwrap_or_default();
        let location = format!("{}/{key}", call.head.uri.path());
        let location = location.parse().expect("a path is ASCII");
        response.headers_mut().insert(header::LOCATION, location);
    }
    Ok(response)
}

/// Deletes the values that the client has read, or all current values if it sends no context. An unconditional delete that names no
/// values also deletes the key's counter.
async fn delete(call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
    let name = name(&call)?;
    let mut query = Query::parse(call.head.uri.query())?;
    let has_read_quorum = Query::parse(call.head.uri.query())?.bytes("r").is_some();
    let options = Options::take(&call, &mut query).await?;
    options::finish(call.head, query, options::OBJECT_PARAMETERS)?;
    let read = if has_read_quorum {
        options.read
    } else {
        Keys::of(call.parts).read_before(options.write)
    };

    let keys = Keys::of(call.parts);
    let context = options::vclock(&call.head.headers, &VCLOCK, &name)?;
    let is_whole_key = context.as_ref().is_none_or(Clock::is_empty)
        && options::preconditions(&call.head.headers, &name)?.is_empty();
    // The journal comes first: an increment that leaves it in between is then in the tables.
    let is_pending = is_whole_key && counters::is_pending(keys, &name).await?;
    let KeyState { values, counter } = keys.read(&name, read).await?;
    let context = context.unwrap_or_else(|| values.context());
    if is_pending || (is_whole_key && counter.is_some()) {
        counters::delete(&call, name, context, options.write).await?;
        return Ok(response(
            Response::builder().status(StatusCode::NO_CONTENT),
            "",
        ));
    }

    write(&call, &name, (context, None), &options).await?;
    let status = if values.values().is_empty() {
        StatusCode::NOT_FOUND
    } else {
        StatusCode::NO_CONTENT
    };
    Ok(response(Response::builder().status(status), ""))
}
