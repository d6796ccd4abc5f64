//! Reads the path, the parameters and the body of a request.

use super::{ROOT, lookups, parameters::Parameters};
use crate::{error::SearchError, handle::IndexAccess, scopes::WRITES};
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind,
    auth::Identity,
    budget::{Reservation, json_bytes},
    percent_decode,
    table::Call,
};
use holdfast_fulltext::{
    Absent, Error, ErrorKind, IndexInfo,
    options::Options,
    source::{check_unique_names, members},
};
use holdfast_host::Moment;
use holdfast_text::{Charset, DecodeError, UTF_8};
use http::header::CONTENT_ENCODING;
use serde_json::{Map, Value, json};
use std::io::Read;

/// Parameters that are equivalent to members of the body.
const IN_BODY: [&str; 8] = [
    "from",
    "size",
    "track_total_hits",
    "track_scores",
    "explain",
    "version",
    "seq_no_primary_term",
    "min_score",
];
/// Parameters that describe the query `q`, with their names in `query_string`.
const OF_QUERY: [(&str, &str); 6] = [
    ("q", "query"),
    ("df", "default_field"),
    ("default_operator", "default_operator"),
    ("analyzer", "analyzer"),
    ("lenient", "lenient"),
    ("analyze_wildcard", "analyze_wildcard"),
];

/// The memory for one line of a bulk request: its action, its result and its part of the response.
const BULK_LINE_BYTES: u64 = 400;
/// The compression ratio that is tried first, so that a small body does not reserve memory for the largest.
const USUAL_RATIO: usize = 16;

pub(super) struct Request<'a> {
    pub access: IndexAccess<'a>,
    /// The index names at the start of the path.
    pub indexes: Option<String>,
    /// The rest of the path.
    pub path: Vec<String>,
    pub parameters: &'a Parameters,
    body: String,
    /// An error if the caller has only read permission.
    pub may_write: Result<(), Problem>,
    began: Moment,
}

/// Decompresses a body. The result is cut off after `limit + 1` bytes.
async fn decompress(
    call: &mut Call<'_>,
    body: Bytes,
    limit: usize,
) -> Result<Vec<u8>, SearchError> {
    let mut max_bytes = limit.min(body.len() * USUAL_RATIO);
    loop {
        call.reserve(2 * max_bytes as u64).await?;
        let body = body.clone();
        let plain = call.backend.host.blocking(move |_| {
            let mut plain = Vec::new();
            let mut decoder =
                flate2::read::MultiGzDecoder::new(&body[..]).take(max_bytes as u64 + 1);
            decoder.read_to_end(&mut plain).map(|_| plain)
        });
        let plain = plain
            .await
            .map_err(|error| format!("the body is not valid gzip: {error}"))?;
        if plain.len() <= max_bytes || max_bytes == limit {
            return Ok(plain);
        }
        max_bytes = limit.min(max_bytes * USUAL_RATIO);
    }
}

async fn read_body(call: &mut Call<'_>, limit: usize) -> Result<String, SearchError> {
    let backend = call.backend;
    let body = call
        .body
        .read(&backend.host, limit, backend.limits.body_timeout)
        .await?;
    let is_compressed = call
        .head
        .headers
        .get(CONTENT_ENCODING)
        .is_some_and(|encoding| encoding == "gzip");
    let bytes = if is_compressed && !body.is_empty() {
        decompress(call, body, limit).await?
    } else {
        body.into()
    };
    if bytes.len() > limit {
        return Err(Problem::new(
            ProblemKind::TooLarge,
            format!("the decompressed body exceeds {limit} bytes"),
        )
        .into());
    }
    holdfast_text::decode_owned(bytes, Charset::Exact(UTF_8)).map_err(|error| {
        let line = match error {
            DecodeError::Invalid(line, _) => line,
            _ => 1,
        };
        format!("line {line} of the body is not valid UTF-8").into()
    })
}

/// Parses a JSON object. Empty text is treated as an empty object.
pub(super) fn object(text: &str) -> Result<Value, Error> {
    let members = if text.trim().is_empty() {
        Ok(Map::new())
    } else {
        serde_json::from_str(text)
    };
    let members = members.map_err(|error| format!("the body is not a JSON object: {error}"))?;
    check_unique_names(text)?;
    Ok(members.into())
}

/// Parses the body of a search. A `sort` object with several fields becomes a list, because parsed objects lose their order.
pub(super) fn search_body(text: &str) -> Result<Value, Error> {
    let mut body = object(text)?;
    if body["sort"]
        .as_object()
        .is_none_or(|levels| levels.len() < 2)
    {
        return Ok(body);
    }
    if let Some((_, sort)) = members(text)?.into_iter().find(|(name, _)| name == "sort") {
        let levels = members(sort)?.into_iter();
        let levels: Value = levels
            .map(|(name, _)| json!({&*name: body["sort"][&*name]}))
            .collect();
        body["sort"] = levels;
    }
    Ok(body)
}

/// Rejects a value of `expand_wildcards` that would exclude open indexes, which are the only ones that can be searched.
pub(super) fn check_expansion(states: &str) -> Result<(), Error> {
    if states
        .split(',')
        .any(|state| matches!(state, "open" | "all"))
    {
        return Ok(());
    }
    Err(format!(
        "[expand_wildcards] is [{states}], but must include [open] or [all] in this request"
    )
    .into())
}

fn name_list<'a>(indexes: impl Iterator<Item = &'a IndexInfo>) -> String {
    // The exclusion keeps the list valid if there is no index.
    let names = ["-*"]
        .into_iter()
        .chain(indexes.map(|index| index.name.as_str()));
    names.collect::<Vec<_>>().join(",")
}

impl<'a> Request<'a> {
    pub async fn read<'c: 'a>(
        call: &mut Call<'c>,
        parameters: &'a Parameters,
        identity: Option<&'a Identity>,
        memory: &'a Reservation,
    ) -> Result<Request<'a>, SearchError> {
        let access = IndexAccess::new(call.backend, call.parts, identity, call.operation.scope())?;
        let uri = &call.head.uri;
        let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
        let segments = uri.path()[ROOT.len()..]
            .split('/')
            .filter(|segment| !segment.is_empty());
        let mut path = segments
            .map(|segment| percent_decode(segment).map(text))
            .collect::<Result<Vec<_>, _>>()?;
        let indexes = path
            .first()
            .is_some_and(|first| !first.starts_with('_') || first == "_all")
            .then(|| path.remove(0));
        let limit = if path == ["_bulk"] {
            access.handle.limits.bulk_bytes
        } else {
            access.backend.limits.body_bytes as usize
        };
        let body = read_body(call, limit).await?;
        // A bulk request's documents stay text.
        let parsed_bytes = if path == ["_bulk"] {
            2 * body.len() as u64 + BULK_LINE_BYTES * body.lines().count() as u64
        } else {
            json_bytes(body.as_bytes())
        };
        call.reserve(parsed_bytes).await?;
        Ok(Request {
            access: IndexAccess {
                parameters: Some(parameters),
                memory: Some(memory),
                ..access
            },
            indexes,
            path,
            parameters,
            body,
            may_write: identity.map_or(Ok(()), |identity| identity.check(WRITES)),
            began: access.backend.host.now(),
        })
    }

    pub fn begin(&self, method: &str, path: &[&str]) {
        self.parameters.begin(method, path, &self.body);
    }

    /// Applies the parameters that control the expansion of index patterns, for a request that reads or writes documents.
    pub async fn check(&self) -> Result<(), SearchError> {
        let has_pattern = self.names().contains('*') || self.names() == "_all";
        if let Some(states) = self.parameter("expand_wildcards").filter(|_| has_pattern) {
            check_expansion(states)?;
        }
        if self.parameters.flag("allow_no_indices") == Some(false)
            && self
                .access
                .describe(self.names(), Absent::Skipped)
                .await?
                .iter()
                .all(|index| index.definition.is_closed())
        {
            return Err(Error::no_index(self.names()).into());
        }
        Ok(())
    }

    /// Describes the indexes of a request about their definitions. Patterns match those whose state is in `expand_wildcards`,
    /// which has a default for each route.
    pub async fn indexes_in(&self, default_states: &str) -> Result<Vec<IndexInfo>, SearchError> {
        let states: Vec<&str> = self
            .parameter("expand_wildcards")
            .unwrap_or(default_states)
            .split(',')
            .collect();
        if let Some(unknown) = states
            .iter()
            .find(|state| !["all", "open", "closed", "hidden", "none"].contains(state))
        {
            return Err(format!("[expand_wildcards] cannot be [{unknown}]").into());
        }
        let mut indexes = self.access.describe(self.names(), self.absent()).await?;
        indexes.retain(|index| {
            let is_named = self
                .names()
                .split(',')
                .any(|name| name == index.name || index.aliases.contains_key(name));
            is_named
                || states.contains(&"all")
                || states.contains(&if index.definition.is_closed() {
                    "closed"
                } else {
                    "open"
                })
        });
        if self.parameters.flag("allow_no_indices") == Some(false) && indexes.is_empty() {
            return Err(Error::no_index(self.names()).into());
        }
        Ok(indexes)
    }

    /// Like [`indexes_in`](Self::indexes_in), as a list of names for a command.
    pub async fn names_in(&self, default_states: &str) -> Result<String, SearchError> {
        let indexes = self.indexes_in(default_states).await?;
        // An alias may give access to indexes whose own names do not.
        if self.absent() == Absent::Rejected && self.parameter("expand_wildcards").is_none() {
            return Ok(self.names().to_owned());
        }
        Ok(name_list(indexes.iter()))
    }

    /// Returns the index names, or `*` for all.
    pub fn names(&self) -> &str {
        self.indexes.as_deref().unwrap_or("*")
    }

    /// Returns the names for a pin. Commands reject missing and closed indexes, so these are removed if `ignore_unavailable`
    /// is set. Aliases stay, because they may have filters.
    pub async fn present_names(&self) -> Result<String, SearchError> {
        if self.absent() == Absent::Rejected {
            return Ok(self.names().to_owned());
        }
        let indexes = self.access.describe(self.names(), Absent::Skipped).await?;
        let is_available = |name: &str| {
            let mut named = indexes
                .iter()
                .filter(|index| name == index.name || index.aliases.contains_key(name))
                .peekable();
            named.peek().is_some() && named.all(|index| !index.definition.is_closed())
        };
        let present = self.names().split(',').filter(|name| {
            name.contains('*') || name.starts_with('-') || *name == "_all" || is_available(name)
        });
        // The exclusion keeps the list valid if no name is left.
        Ok(Vec::from_iter(["-*"].into_iter().chain(present)).join(","))
    }

    pub fn parameter(&self, name: &'static str) -> Option<&str> {
        self.parameters.get(name)
    }

    /// Returns the items of a comma-separated parameter.
    pub fn list(&self, name: &'static str) -> Vec<&str> {
        self.parameter(name)
            .into_iter()
            .flat_map(|list| list.split(','))
            .collect()
    }

    pub fn flag(&self, name: &'static str) -> bool {
        self.parameters.flag(name).unwrap_or(false)
    }

    pub fn absent(&self) -> Absent {
        if self.flag("ignore_unavailable") {
            Absent::Skipped
        } else {
            Absent::Rejected
        }
    }

    /// Returns the milliseconds since the request was read.
    pub fn elapsed_ms(&self) -> u64 {
        self.access.backend.host.now().since(self.began).as_millis() as u64
    }

    pub fn body(&self) -> &str {
        self.parameters.consume_body();
        &self.body
    }

    pub fn json(&self) -> Result<Value, Error> {
        object(self.body())
    }

    /// Returns the body, with these parameters added as members.
    pub fn json_with(&self, names: &[&'static str]) -> Result<Value, Error> {
        Ok(self.with_parameters(self.json()?, names))
    }

    fn with_parameters(&self, mut body: Value, names: &[&'static str]) -> Value {
        for name in names {
            if let Some(value) = self.parameter(name) {
                body[name] = if value.is_empty() { "true" } else { value }.into();
            }
        }
        body
    }

    /// Returns those of these parameters that are present, as an object.
    pub fn parameters_as_json(&self, names: &[&'static str]) -> Value {
        names
            .iter()
            .filter_map(|name| Some((*name, self.parameter(name)?)))
            .collect()
    }

    /// Returns the query given by the parameter `q`.
    fn query_parameter(&self) -> Option<Value> {
        self.parameter("q")?;
        let options: Value = OF_QUERY
            .iter()
            .filter_map(|(name, member)| Some((*member, self.parameter(name)?)))
            .collect();
        Some(json!({"query_string": options}))
    }

    /// Returns the query from the body or from the parameter `q`, or `null`.
    pub fn query_of(&self, body: &Options<'_>) -> Result<Value, Error> {
        match (self.query_parameter(), body.get("query")) {
            (Some(_), Some(_)) => Err(ErrorKind::Invalid
                .because("the request has both a [q] parameter and a [query]; specify only one")),
            (parameter, member) => Ok(parameter.or(member.cloned()).unwrap_or_default()),
        }
    }

    /// Returns the query of a request whose body may contain nothing else.
    pub async fn query(&self) -> Result<Value, SearchError> {
        let mut query = {
            let body = self.json()?;
            let options = Options::of("request", &body)?;
            let query = self.query_of(&options)?;
            options.finish()?;
            query
        };
        lookups::resolve(self.access, &mut query)
            .await
            .map(|()| query)
    }

    /// Returns the `_source` member equivalent to the parameters, or `null`.
    pub fn source(&self) -> Value {
        let includes = self.list("_source_includes");
        let excludes = self.list("_source_excludes");
        let excludes_vectors = self.flag("_source_exclude_vectors");
        match self.parameter("_source") {
            Some("false") => false.into(),
            None if includes.is_empty() && excludes.is_empty() && !excludes_vectors => Value::Null,
            Some(list) if includes.is_empty() && !matches!(list, "true" | "") => {
                json!({"includes": self.list("_source"), "excludes": excludes, "exclude_vectors": excludes_vectors})
            }
            _ => {
                json!({"includes": includes, "excludes": excludes, "exclude_vectors": excludes_vectors})
            }
        }
    }

    /// Returns the body of a search, merged with the URL parameters.
    pub fn search(&self) -> Result<Value, Error> {
        let mut body = self.with_parameters(search_body(self.body())?, &IN_BODY);
        for name in ["sort", "stored_fields", "docvalue_fields"] {
            if self.parameter(name).is_some() {
                body[name] = self.list(name).into();
            }
        }
        if let Some(query) = self.query_parameter() {
            body["query"] = query;
        }
        if !self.source().is_null() {
            body["_source"] = self.source();
        }
        Ok(body)
    }
}
