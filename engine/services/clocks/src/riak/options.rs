//! The query parameters, headers and bucket properties of Riak requests. Anything not listed here is rejected with an
//! error that names it.

use crate::{api::context, conditional::Precondition};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Problem, ProblemKind, Query,
    conditional::{Conditions, EntityTag, Tags},
};
use holdfast_causality::Clock;
use http::{HeaderMap, HeaderName, Method, header, request::Parts};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;

pub const VCLOCK: HeaderName = HeaderName::from_static("x-riak-vclock");
const IF_NOT_MODIFIED: HeaderName = HeaderName::from_static("x-riak-if-not-modified");
/// The prefix of user metadata.
const META: &str = "x-riak-meta-";
/// Ignored headers: the server is the only actor in its vector clocks, and always decodes paths.
const INERT_HEADERS: [&str; 2] = ["x-riak-clientid", "x-riak-url-encoding"];

/// The values of a query parameter that cannot affect the result.
#[derive(Clone, Copy)]
pub enum Inert {
    OneOf(&'static [&'static str]),
    /// A number of replicas. Regardless of it, reads are linearizable and writes are committed by a majority.
    Quorum,
    /// Milliseconds. The node's own request timeout applies.
    Timeout,
}

/// The parameters that a route accepts and ignores.
pub type InertParameters = &'static [(&'static str, Inert)];

const BOOLEAN: Inert = Inert::OneOf(&["true", "false", "default"]);
/// A plain response is also a valid stream of one chunk.
const LISTING: Inert = Inert::OneOf(&["true", "stream"]);

pub const OF_OBJECTS: InertParameters = &[
    ("r", Inert::Quorum),
    ("pr", Inert::Quorum),
    ("w", Inert::Quorum),
    ("dw", Inert::Quorum),
    ("pw", Inert::Quorum),
    ("rw", Inert::Quorum),
    ("node_confirms", Inert::Quorum),
    ("basic_quorum", BOOLEAN),
    ("notfound_ok", BOOLEAN),
    ("sloppy_quorum", BOOLEAN),
    (
        "sync_on_write",
        Inert::OneOf(&["default", "backend", "one", "all"]),
    ),
    ("asis", Inert::OneOf(&["false"])),
    // Writes consume this parameter earlier. Some clients also send it with reads and deletes.
    ("returnbody", BOOLEAN),
    ("timeout", Inert::Timeout),
];
pub const OF_KEY_LISTS: InertParameters = &[
    ("keys", LISTING),
    ("props", Inert::OneOf(&["false"])),
    ("timeout", Inert::Timeout),
];
pub const OF_BUCKET_LISTS: InertParameters = &[("buckets", LISTING), ("timeout", Inert::Timeout)];
pub const OF_PROPERTIES: InertParameters = &[
    ("keys", Inert::OneOf(&["false"])),
    ("props", Inert::OneOf(&["true"])),
];

/// Rejects the parameters that the handler has not consumed, unless they are in `inert`, and unsupported headers.
pub fn finish(head: &Parts, mut query: Query, inert: InertParameters) -> Result<(), Problem> {
    for (name, kind) in inert {
        let Some(value) = query.text(name)? else {
            continue;
        };
        let (words, takes_numbers): (&[&str], bool) = match kind {
            Inert::OneOf(words) => (words, false),
            Inert::Quorum => (&["one", "quorum", "all", "default"], true),
            Inert::Timeout => (&["infinity"], true),
        };
        let is_word = words.iter().any(|word| word.eq_ignore_ascii_case(&value));
        if !(is_word || takes_numbers && value.parse::<u64>().is_ok()) {
            let number = if takes_numbers { "a number, " } else { "" };
            return Err(Problem::bad_request(format!(
                "query parameter `{name}={value}` is not supported; use one of: {number}{}",
                words.join(", ")
            )));
        }
    }
    query.finish()?;

    let is_write = [Method::PUT, Method::POST].contains(&head.method);
    for name in head.headers.keys() {
        let text = name.as_str();
        let reason = if text.starts_with("x-riak-index-") {
            is_write.then_some("there are no secondary indexes")
        } else if name == header::CONTENT_RANGE {
            is_write.then_some("send the whole value")
        } else {
            let is_read = name == VCLOCK || name == IF_NOT_MODIFIED || is_stored(name);
            let is_known = is_read || INERT_HEADERS.contains(&text);
            (text.starts_with("x-riak-") && !is_known).then_some("remove it")
        };
        if let Some(reason) = reason {
            let detail = format!("header `{name}` is not supported: {reason}");
            return Err(Problem::bad_request(detail));
        }
    }
    Ok(())
}

/// Whether a header is stored with a value and returned with it.
pub fn is_stored(name: &HeaderName) -> bool {
    name.as_str().starts_with(META) || name == header::CONTENT_ENCODING || name == header::LINK
}

/// Returns the fixed properties of every bucket.
pub fn properties() -> Value {
    json!({
        "allow_mult": true, "last_write_wins": false, "dvv_enabled": true,
        "r": "quorum", "w": "quorum", "dw": "quorum", "rw": "quorum",
        "basic_quorum": false, "notfound_ok": true, "precommit": [], "postcommit": [], "search": false,
    })
}

/// Rejects any property value that differs from the fixed one.
pub fn check_properties(body: &Value) -> Result<(), Problem> {
    let only_member = body.as_object().filter(|members| members.len() == 1);
    let Some(given) = only_member.and_then(|members| members.get("props")?.as_object()) else {
        return Err(Problem::bad_request(r#"the body must be {"props": {…}}"#));
    };

    let fixed = properties();
    for (name, value) in given {
        let reason = match fixed.get(name) {
            Some(own) if own == value => continue,
            Some(own) => format!("cannot be set to {value}: it is {own} in every bucket"),
            None => "is not supported: remove it".to_owned(),
        };
        let detail = format!("bucket property `{name}` {reason}");
        return Err(Problem::bad_request(detail));
    }
    Ok(())
}

/// Decodes a header that holds the vector clock of `key`.
pub fn vclock(
    headers: &HeaderMap,
    name: &HeaderName,
    key: &str,
) -> Result<Option<Clock<u64>>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let token = BASE64.decode(value).unwrap_or_default();
    context(key, Some(&String::from_utf8_lossy(&token))).map(Some)
}

/// Parses a date header into seconds since the epoch.
pub fn date(headers: &HeaderMap, name: &HeaderName) -> Result<Option<u64>, Problem> {
    let Some(value) = headers.get(name) else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(value.as_bytes());
    let time = httpdate::parse_http_date(&text).ok();
    match time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()) {
        Some(elapsed) => Ok(Some(elapsed.as_secs())),
        None => Err(Problem::bad_request(format!(
            "header `{name}` has the invalid date `{text}`: send the Last-Modified of a read"
        ))),
    }
}

/// Returns the preconditions of a request for `key`, in the order of RFC 9110, section 13.2.2.
pub fn preconditions(headers: &HeaderMap, key: &str) -> Result<Vec<Precondition>, Problem> {
    let conditions = Conditions::of(headers)?;
    let expected = match conditions.if_match {
        Some(Tags::Any) => Some(Precondition::Exists),
        Some(Tags::These(tags)) => {
            let strong = tags.iter().filter(|tag| !tag.is_weak);
            Some(Precondition::OneOf(
                strong.filter_map(write_number).collect(),
            ))
        }
        None => date(headers, &header::IF_UNMODIFIED_SINCE)?.map(Precondition::UnmodifiedSince),
    };
    let context = vclock(headers, &IF_NOT_MODIFIED, key)?.map(Precondition::Context);
    let excluded = conditions.if_none_match.map(|tags| match tags {
        Tags::Any => Precondition::Absent,
        Tags::These(tags) => Precondition::NoneOf(tags.iter().filter_map(write_number).collect()),
    });
    Ok([expected, context, excluded]
        .into_iter()
        .flatten()
        .collect())
}

/// Returns the write number encoded in an entity tag.
fn write_number(tag: &EntityTag) -> Option<u64> {
    let text = str::from_utf8(&tag.opaque).ok()?;
    let number = u64::from_str_radix(text, 16).ok()?;
    (format!("{number:x}") == text).then_some(number)
}

/// Returns the error for a failed precondition. As in Riak, a failed `X-Riak-If-Not-Modified` is a conflict.
pub fn failed(precondition: &Precondition) -> Problem {
    let (kind, name) = match precondition {
        Precondition::Exists | Precondition::OneOf(_) => {
            (ProblemKind::PreconditionFailed, "If-Match")
        }
        Precondition::Absent | Precondition::NoneOf(_) => {
            (ProblemKind::PreconditionFailed, "If-None-Match")
        }
        Precondition::UnmodifiedSince(_) => {
            (ProblemKind::PreconditionFailed, "If-Unmodified-Since")
        }
        Precondition::Context(_) => (ProblemKind::WrongStatus, "X-Riak-If-Not-Modified"),
    };
    Problem::new(
        kind,
        format!("precondition {name} failed: read the key again"),
    )
}
