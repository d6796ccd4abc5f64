//! The query parameters and headers of Riak requests. Anything not listed here is rejected with an
//! error that names it.

use super::properties::Properties;
use crate::{
    conditional::Precondition,
    keys::{Keys, context},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Problem, ProblemKind, Query,
    conditional::{Conditions, EntityTag, Tags},
    table::Call,
};
use holdfast_causality::Clock;
use holdfast_journal::Quorum;
use http::{HeaderMap, HeaderName, Method, header, request::Parts};
use std::time::{Duration, UNIX_EPOCH};

pub const VCLOCK: HeaderName = HeaderName::from_static("x-riak-vclock");
const IF_NOT_MODIFIED: HeaderName = HeaderName::from_static("x-riak-if-not-modified");
/// The prefix of user metadata.
const META: &str = "x-riak-meta-";
/// Ignored headers: the server is the only actor in its vector clocks, and always decodes paths.
const INERT_HEADERS: [&str; 2] = ["x-riak-clientid", "x-riak-url-encoding"];

/// The parameters that a route accepts and ignores, with the values that cannot affect its result.
pub type InertParameters = &'static [(&'static str, &'static [&'static str])];

const BOOLEAN: &[&str] = &["true", "false", "default"];
/// A plain response is also a valid stream of one chunk.
const LISTING: &[&str] = &["true", "stream"];

pub const OBJECT_PARAMETERS: InertParameters = &[
    // Every member stores every key, and syncs every write.
    ("basic_quorum", BOOLEAN),
    ("notfound_ok", BOOLEAN),
    ("sloppy_quorum", BOOLEAN),
    ("sync_on_write", &["default", "backend", "one", "all"]),
    ("asis", &["false"]),
    // Writes consume this parameter earlier. Some clients also send it with reads and deletes.
    ("returnbody", BOOLEAN),
];
pub const KEY_LIST_PARAMETERS: InertParameters = &[("keys", LISTING), ("props", &["false"])];
pub const BUCKET_LIST_PARAMETERS: InertParameters = &[("buckets", LISTING)];
pub const PROPERTY_PARAMETERS: InertParameters = &[("keys", &["false"]), ("props", &["true"])];

/// The options of a request for an object: its parameters, or else its bucket's properties.
pub struct Options {
    pub read: Quorum,
    pub write: Quorum,
    pub allows_siblings: bool,
}

impl Options {
    /// Consumes the quorum parameters. All members are primaries and sync every write, so the largest of each kind counts.
    pub async fn take(call: &Call<'_>, query: &mut Query) -> Result<Options, Problem> {
        let properties = Properties::of(call).await?;
        let mut take = |name| {
            let Some(text) = query
                .text(name)?
                .filter(|text| !text.eq_ignore_ascii_case("default"))
            else {
                return Ok(properties.quorum(name));
            };
            Quorum::parse(&text)
                .map(Some)
                .ok_or_else(|| unsupported(name, &text, "a number, one, quorum, all, default"))
        };

        let of_deletes = take("rw")?.filter(|_| call.head.method == Method::DELETE);
        let read = take("r")?.or(of_deletes);
        let write = take("w")?.or(of_deletes);
        let journal = &Keys::of(call.parts).journal;
        let largest = |first: Option<Quorum>, others: &[Option<Quorum>]| {
            let larger = |this, other| {
                if journal.count(other) > journal.count(this) {
                    other
                } else {
                    this
                }
            };
            others
                .iter()
                .flatten()
                .copied()
                .fold(first.unwrap_or_default(), larger)
        };
        Ok(Options {
            read: largest(read, &[take("pr")?]),
            write: largest(write, &[take("dw")?, take("pw")?, take("node_confirms")?]),
            allows_siblings: properties.allows_siblings(),
        })
    }
}

/// Consumes the parameter `timeout`, which is in milliseconds.
pub fn timeout(query: &mut Query) -> Result<Option<Duration>, Problem> {
    let Some(text) = query
        .text("timeout")?
        .filter(|text| !text.eq_ignore_ascii_case("infinity"))
    else {
        return Ok(None);
    };
    let millis: u64 = text
        .parse()
        .map_err(|_| unsupported("timeout", &text, "a number, infinity"))?;
    Ok((millis > 0).then(|| Duration::from_millis(millis.min(u32::MAX.into()))))
}

fn unsupported(name: &str, value: &str, supported: &str) -> Problem {
    Problem::bad_request(format!(
        "query parameter `{name}={value}` is not supported; use one of: {supported}"
    ))
}

/// Rejects the parameters that the handler has not consumed, unless they are in `inert`, and unsupported headers.
pub fn finish(head: &Parts, mut query: Query, inert: InertParameters) -> Result<(), Problem> {
    // Its value has been applied to the whole request.
    timeout(&mut query)?;
    for (name, words) in inert {
        if let Some(value) = query.text(name)?
            && !words.iter().any(|word| word.eq_ignore_ascii_case(&value))
        {
            return Err(unsupported(name, &value, &words.join(", ")));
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

/// Returns the number encoded in an entity tag.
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
