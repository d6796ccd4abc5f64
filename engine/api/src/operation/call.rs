//! Helpers for operations: reading bodies and queries, writing JSON replies and pages.

use crate::{
    budget::{Reservation, json_bytes},
    operation::table::Call,
    protocol::{
        consistency::Consistency,
        idempotency::{Fingerprint, IdempotencyKey, REPLAYED_HEADER},
        page::{Position, next_link},
        problem::Problem,
        query::Query,
    },
    server::{body::ReplyBody, origin},
};
use bytes::Bytes;
use holdfast_tables::{Caller, Idempotency};
use holdfast_text::Charset;
use http::{HeaderName, HeaderValue, Response, header};
use serde::{Serialize, de::DeserializeOwned};

const JSON: HeaderValue = HeaderValue::from_static("application/json");

impl Call<'_> {
    /// Reads and decodes the JSON body.
    pub async fn json<T: DeserializeOwned>(&mut self) -> Result<T, Problem> {
        decode(&self.json_body().await?)
    }

    /// Reads the JSON body without decoding it.
    pub async fn json_body(&mut self) -> Result<Bytes, Problem> {
        origin::check_json(self.head)?;
        let body = self.read_body().await?;
        self.reserve(json_bytes(&body)).await?;
        Ok(body)
    }

    /// Returns the request's memory reservation.
    pub fn memory(&mut self) -> Reservation {
        self.body.memory(&self.backend.host).clone()
    }

    /// Reserves memory until the request ends. See [`Reservation::grow`].
    pub async fn reserve(&mut self, bytes: u64) -> Result<(), Problem> {
        self.memory().grow(&self.backend.host, bytes).await
    }

    /// Fails with 403 unless the client has the operation's scope for the object with this name. The empty name stands
    /// for all objects.
    pub fn check_name(&self, name: impl AsRef<[u8]>) -> Result<(), Problem> {
        match (&self.identity, self.operation.scope()) {
            (Some(identity), Some(scope)) => identity.check_name(scope, name),
            _ => Ok(()),
        }
    }

    /// Reads the body, up to the operation's limit.
    pub async fn read_body(&mut self) -> Result<Bytes, Problem> {
        let declared = self.operation.request.as_ref();
        let limits = &self.backend.limits;
        let limit = declared.expect("the operation declares a body").limit;
        let limit = limit.of(limits) as usize;
        let timeout = limits.body_timeout;
        self.body.read(&self.backend.host, limit, timeout).await
    }

    /// Returns the actor and operation for the audit log, and the idempotency key that identifies retries.
    ///
    /// # Errors
    /// 400 when the `Idempotency-Key` is malformed.
    pub fn caller(&self, body: &[u8]) -> Result<Caller, Problem> {
        let head = self.head;
        let key = IdempotencyKey::of(&head.headers)?;
        let target = head.uri.path_and_query();
        let target = target.map_or("", |target| target.as_str());
        Ok(Caller {
            actor: self.actor.to_string(),
            operation: self.operation.id.to_owned(),
            idempotency: key.map(|key| Idempotency {
                key: key.as_str().to_owned(),
                fingerprint: Fingerprint::of(&head.method, target, body).short(),
            }),
        })
    }

    /// Adds a `Link` header for the next page, if there is one.
    pub fn paged(
        &self,
        mut response: Response<ReplyBody>,
        next: Option<&str>,
    ) -> Response<ReplyBody> {
        if let Some(next) = next {
            let link = next_link(&self.head.uri, next);
            response.headers_mut().insert(header::LINK, link);
        }
        response
    }
}

/// Decodes a JSON object.
///
/// # Errors
/// 400 if the body is not a JSON object, or its fields do not match `T`.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    // The JSON parser reports where an undecodable body is invalid.
    let text = holdfast_text::decode(bytes, Charset::Utf8);
    let bytes = text.as_deref().map_or(bytes, str::as_bytes);
    // serde would accept an array for a struct, matching elements to fields by position.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(Problem::bad_request("the body must be a JSON object"));
    }
    read_json(bytes).map_err(|(location, error)| unexpected(bytes, &location, &error))
}

/// Deserializes JSON. An error comes with the path of the invalid field.
pub(crate) fn read_json<T: DeserializeOwned>(
    bytes: &[u8],
) -> Result<T, (String, serde_json::Error)> {
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut reader).map_err(with_path)?;
    reader.end().map_err(|error| (String::new(), error))?;
    Ok(value)
}

pub(crate) fn with_path(
    error: serde_path_to_error::Error<serde_json::Error>,
) -> (String, serde_json::Error) {
    (error.path().to_string(), error.into_inner())
}

/// Returns the problem for a body that failed to decode at the path `location`.
fn unexpected(bytes: &[u8], location: &str, error: &serde_json::Error) -> Problem {
    let is_json = serde_json::from_slice::<serde::de::IgnoredAny>(bytes).is_ok();
    let message = reword_json_error(&error.to_string(), is_json);
    // Inside an array, the column alone does not identify the element.
    let location = if location.contains('[') {
        format!("{location}: ")
    } else {
        String::new()
    };
    Problem::bad_request(format!("invalid JSON body: {location}{message}"))
}

/// Rewrites a serde error in JSON terms, without Rust type names.
pub(crate) fn reword_json_error(message: &str, is_json: bool) -> String {
    // An object for an enum must have exactly one member, the variant's name.
    if is_json && let Some(location) = message.strip_prefix("expected value") {
        return format!("expected an object with exactly one field that names its type{location}");
    }
    if let Some((_, location)) = message.split_once(" found in flattened data") {
        return format!("missing the field with the value to compare against{location}");
    }
    let mut words = message.split(' ').map(str::to_owned).collect::<Vec<_>>();
    for at in 1..words.len() {
        let plain = match (words[at - 1].as_str(), words[at].trim_end_matches(',')) {
            ("expected", "u16" | "u32" | "u64" | "usize" | "i64") => "a whole number",
            ("expected", "struct" | "map") => "an object",
            ("a", "sequence") => "list",
            ("unknown", "variant") => "value",
            _ => continue,
        };
        let is_named = words[at] == "struct";
        words[at] = plain.to_owned();
        if is_named && at + 1 < words.len() {
            words[at + 1].clear();
        }
    }
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

/// Serializes `body` into a JSON response.
pub fn json_reply(body: &impl Serialize) -> Response<ReplyBody> {
    json_response(serde_json::to_vec(body).expect("replies encode"))
}

/// Creates a response from already serialized JSON.
pub fn json_response(bytes: impl Into<Bytes>) -> Response<ReplyBody> {
    let mut response = Response::new(ReplyBody::full(bytes));
    response.headers_mut().insert(header::CONTENT_TYPE, JSON);
    response
}

/// Marks a response as a replay of an earlier request with the same `Idempotency-Key`.
pub fn note_replay(response: &mut Response<ReplyBody>, is_replayed: bool) {
    if is_replayed {
        let name = HeaderName::from_static(REPLAYED_HEADER);
        let value = HeaderValue::from_static("true");
        response.headers_mut().insert(name, value);
    }
}

/// Truncates a page to `limit`. Returns the cursor of the next page, if there is one.
pub fn cut<T, P: Position>(
    items: &mut Vec<T>,
    limit: usize,
    position: impl FnOnce(&T) -> P,
) -> Option<String> {
    let has_more = items.len() > limit;
    items.truncate(limit);
    let last = items.last().filter(|_| has_more)?;
    Some(position(last).to_cursor())
}

/// Parses the `consistency` query parameter.
///
/// # Errors
/// 400 when it is neither `linearizable` nor `stale`.
pub fn consistency(query: &mut Query) -> Result<Consistency, Problem> {
    match query.text("consistency")?.as_deref() {
        None | Some("linearizable") => Ok(Consistency::Linearizable),
        Some("stale") => Ok(Consistency::Stale),
        Some(other) => Err(Problem::bad_request(format!(
            "query parameter `consistency` must be linearizable or stale, not `{other}`"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "snake_case")]
    #[allow(dead_code, reason = "only what is refused is looked at")]
    enum Step {
        Put(Inner),
    }

    #[derive(Debug, Deserialize)]
    #[allow(dead_code, reason = "only what is refused is looked at")]
    struct Inner {
        size: u64,
    }

    #[derive(Debug, Deserialize)]
    #[allow(dead_code, reason = "only what is refused is looked at")]
    struct Document {
        steps: Vec<Step>,
    }

    #[test]
    fn decode_errors_do_not_mention_rust_types() {
        for (body, message) in [
            (
                r#"{"steps": 3}"#,
                "invalid type: integer `3`, expected a list at line 1",
            ),
            (
                r#"{"steps": [{}]}"#,
                "expected an object with exactly one field that names its type at line 1",
            ),
            (r#"{"steps": [{"put": 3}]}"#, "expected an object at line 1"),
            (
                r#"{"steps": [{"put": {"size": "x"}}]}"#,
                "expected a whole number at line 1",
            ),
            (
                r#"{"steps": [{"get": 3}]}"#,
                "unknown value `get`, expected `put`",
            ),
            (r#"{"steps": ]"#, "expected value at line 1"),
        ] {
            let detail = decode::<Document>(body.as_bytes()).expect_err(body).detail;
            assert!(detail.contains(message), "{body}: {detail}");
        }
    }
}
