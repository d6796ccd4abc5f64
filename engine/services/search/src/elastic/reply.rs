//! Renders responses and errors.

use super::HandlerResult;
use crate::error::SearchError;
use holdfast_api::{ProblemKind, ReplyBody, call::json_response};
use holdfast_fulltext::{Error, ErrorKind, source::Selection};
use http::{HeaderValue, Response, StatusCode, header::CONTENT_TYPE};
use serde::Serialize;
use serde_json::{Value, json};

/// The `_shards` member, which reports success for the only shard.
pub(super) const SHARDS: &str = r#"{"total":1,"successful":1,"skipped":0,"failed":0}"#;

/// The initial capacity of an object, which holds the result of a write.
const INITIAL_BYTES: usize = 224;

/// A JSON object built member by member, so that documents are embedded exactly as they were sent.
#[derive(Clone, Debug, Default)]
pub(super) struct Object(String);

impl Object {
    /// Adds a member whose value is already JSON.
    pub fn raw(mut self, name: &'static str, json: &str) -> Object {
        let before = if self.0.pop().is_some() { ",\"" } else { "{\"" };
        self.0
            .reserve((name.len() + json.len() + 5).max(INITIAL_BYTES.saturating_sub(self.0.len())));
        self.0.extend([before, name, "\":", json, "}"]);
        self
    }

    pub fn with(self, name: &'static str, value: impl Serialize) -> Object {
        // Most values are short, and need no allocation.
        let mut short = std::io::Cursor::new([0; 64]);
        if serde_json::to_writer(&mut short, &value).is_err() {
            return self.raw(name, &serde_json::to_string(&value).expect("values encode"));
        }
        self.raw(
            name,
            str::from_utf8(&short.get_ref()[..short.position() as usize]).expect("JSON is UTF-8"),
        )
    }

    pub fn maybe(self, name: &'static str, value: Option<impl Serialize>) -> Object {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub fn list(self, name: &'static str, items: &[Object]) -> Object {
        // The items may be large, so they are copied only once.
        let Object(mut json) = self.raw(name, "[");
        json.pop();
        json.reserve(
            items
                .iter()
                .map(|item| item.json().len() + 1)
                .sum::<usize>()
                + 2,
        );
        for (index, item) in items.iter().enumerate() {
            json.extend([if index == 0 { "" } else { "," }, item.json()]);
        }
        Object(json + "]}")
    }

    /// Adds the members `error` and `status`.
    pub fn with_error(self, rejection: &SearchError) -> Object {
        let (status, error) = describe(rejection);
        self.with("error", error).with("status", status)
    }

    /// Like [`refusing`](Self::refusing), with the error in the form of a whole response.
    pub fn failing(self, rejection: &SearchError) -> Object {
        let (status, error) = with_root_cause(rejection);
        self.with("error", error).with("status", status)
    }

    pub fn json(&self) -> &str {
        if self.0.is_empty() { "{}" } else { &self.0 }
    }

    pub fn value(&self) -> Result<Value, Error> {
        serde_json::from_str(self.json())
            .map_err(|error| format!("cannot render a document in this response: {error}").into())
    }
}

/// Returns the status and the error object.
pub(super) fn describe(rejection: &SearchError) -> (u16, Value) {
    let error = match rejection {
        SearchError::Index(error) => error,
        SearchError::Node(problem) => {
            let (status, kind) = match problem.kind.status().as_u16() {
                _ if problem.kind == ProblemKind::QuotaReached => (429, "cluster_block_exception"),
                _ if problem.kind == ProblemKind::Overloaded => {
                    (429, "es_rejected_execution_exception")
                }
                403 => (403, "security_exception"),
                status @ 500.. => (status, "unavailable_shards_exception"),
                status => (status, "illegal_argument_exception"),
            };
            return (status, json!({"type": kind, "reason": problem.to_string()}));
        }
    };
    let (status, kind) = match error.kind {
        _ if error.is_blocked() => (403, "cluster_block_exception"),
        _ if error.is_closed() => (400, "index_closed_exception"),
        ErrorKind::Invalid | ErrorKind::Expired => (400, "illegal_argument_exception"),
        ErrorKind::Syntax => (400, "query_shard_exception"),
        ErrorKind::Document => (400, "document_parsing_exception"),
        ErrorKind::Exists => (400, "resource_already_exists_exception"),
        ErrorKind::NoIndex => (404, "index_not_found_exception"),
        ErrorKind::NoDocument => (404, "document_missing_exception"),
        ErrorKind::NoPin => (404, "search_context_missing_exception"),
        ErrorKind::Conflict => (409, "version_conflict_engine_exception"),
        ErrorKind::Storage => (503, "corrupt_index_exception"),
    };
    let mut description = json!({"type": kind, "reason": error.message, "index": error.index});
    if error.kind == ErrorKind::NoIndex {
        (
            description["resource.type"],
            description["resource.id"],
            description["index_uuid"],
        ) = (
            "index_or_alias".into(),
            description["index"].clone(),
            "_na_".into(),
        );
    }
    (status, description)
}

fn with_root_cause(rejection: &SearchError) -> (u16, Value) {
    let (status, cause) = describe(rejection);
    let mut error = match rejection {
        SearchError::Index(error) if error.kind == ErrorKind::Syntax => json!({
            "type": "search_phase_execution_exception", "reason": "all shards failed", "phase": "query", "grouped": true,
            "failed_shards": [{"shard": 0, "index": error.index, "node": "holdfast", "reason": cause}],
        }),
        _ => cause.clone(),
    };
    error["root_cause"] = json!([cause]);
    (status, error)
}

pub(super) struct Reply {
    pub status: u16,
    /// A JSON object or array, or a plain-text table.
    pub body: String,
}

impl From<Object> for Reply {
    fn from(object: Object) -> Reply {
        Reply::ok(object.0)
    }
}

impl From<Value> for Reply {
    fn from(value: Value) -> Reply {
        Reply::ok(value.to_string())
    }
}

impl Reply {
    pub fn ok(body: String) -> Reply {
        Reply { status: 200, body }
    }

    pub fn from_error(rejection: &SearchError) -> Reply {
        let (status, error) = with_root_cause(rejection);
        Reply {
            status,
            ..json!({"error": error, "status": status}).into()
        }
    }

    fn is_json(&self) -> bool {
        self.body.ends_with(['}', ']'])
    }

    /// Applies `filter_path`.
    pub fn filtered(self, paths: &[&str]) -> Reply {
        let mut selection = Selection::default();
        for path in paths {
            match path.strip_prefix('-') {
                Some(path) => selection.excludes.push(path.to_owned()),
                None => selection.includes.push((*path).to_owned()),
            }
        }
        if self.is_json() && selection != Selection::default() {
            Reply {
                body: selection.of(&self.body),
                ..self
            }
        } else {
            self
        }
    }

    /// Pretty-prints the JSON, one member per line.
    pub fn indented(self) -> Reply {
        if !self.is_json() {
            return self;
        }
        let mut body = String::new();
        let mut depth = 0;
        let mut is_quoted = false;
        let mut last = ' ';
        for letter in self.body.chars() {
            if is_quoted {
                is_quoted = letter != '"' || last == '\\';
            } else if letter.is_whitespace() {
                continue;
            } else {
                let opened = matches!(last, '{' | '[');
                let closes = matches!(letter, '}' | ']');
                depth = depth + usize::from(opened) - usize::from(closes);
                if opened != closes || last == ',' {
                    body.extend(["\n", &"  ".repeat(depth)]);
                }
                body.extend((last == ':').then_some(' '));
                is_quoted = letter == '"';
            }
            body.push(letter);
            last = if last == '\\' { ' ' } else { letter };
        }
        Reply { body, ..self }
    }

    pub fn into_response(self) -> Response<ReplyBody> {
        let (kind, end) = if self.is_json() {
            ("application/json", "\n")
        } else {
            ("text/plain; charset=UTF-8", "")
        };
        let mut response = json_response(self.body + end);
        *response.status_mut() = StatusCode::from_u16(self.status).expect("it is a status");
        response
            .headers_mut()
            .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        // The official clients reject a server that omits this header.
        response.headers_mut().insert(
            "x-elastic-product",
            HeaderValue::from_static("Elasticsearch"),
        );
        response
    }
}

pub(super) fn acknowledged() -> HandlerResult {
    Ok(json!({"acknowledged": true}).into())
}
