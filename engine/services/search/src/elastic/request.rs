//! Reads the path, the parameters and the body of a request.

use super::ROOT;
use crate::handle::{Reach, Refusal};
use holdfast_api::{Problem, ProblemKind, Query, percent_decode, table::Call};
use holdfast_fulltext::{
    Absent, Error,
    options::{Options, instead},
};
use holdfast_host::Moment;
use http::header::CONTENT_ENCODING;
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, io::Read};

/// Parameters that stand for members of the body.
const IN_BODY: [&str; 9] = [
    "from",
    "size",
    "track_total_hits",
    "track_scores",
    "explain",
    "version",
    "seq_no_primary_term",
    "min_score",
    "stored_fields",
];
/// Parameters that describe the query `q`, with their names in `query_string`.
const OF_QUERY: [(&str, &str); 5] = [
    ("q", "query"),
    ("df", "default_field"),
    ("default_operator", "default_operator"),
    ("analyzer", "analyzer"),
    ("lenient", "lenient"),
];
/// Other parameters that some handler reads.
const READ: &str = "pretty filter_path ignore_unavailable sort _source _source_includes _source_excludes scroll scroll_id keep_alive \
    typed_keys rest_total_hits_as_int op_type if_seq_no if_primary_term conflicts max_docs wait_for_completion format h v bytes s allow_no_indices";
/// Parameters that change no result here: there is one shard, and writes are durable and searchable when they are acknowledged.
const WITHOUT_EFFECT: &str = "refresh routing preference timeout master_timeout cluster_manager_timeout wait_for_active_shards human \
    error_trace request_cache search_type expand_wildcards allow_partial_search_results retry_on_conflict realtime \
    analyze_wildcard rewrite all_shards local level wait_for_status wait_for_no_relocating_shards max_num_segments only_expunge_deletes \
    flush force wait_if_ongoing slices scroll_size requests_per_second max_concurrent_searches batched_reduce_size reopen \
    ccs_minimize_roundtrips max_concurrent_shard_requests include_defaults _source_exclude_vectors";

pub(super) struct Request<'a> {
    pub reach: Reach<'a>,
    /// The names of indexes at the beginning of the path.
    pub indexes: Option<String>,
    /// The rest of the path.
    pub path: Vec<String>,
    parameters: BTreeMap<String, String>,
    pub body: String,
    /// Refuses a caller who may only read.
    pub may_write: Result<(), Problem>,
    began: Moment,
}

async fn read_body(call: &mut Call<'_>, limit: usize) -> Result<String, Refusal> {
    let backend = call.backend;
    let mut bytes: Vec<u8> = call
        .body
        .read(&backend.host, limit, backend.limits.body_timeout)
        .await?
        .into();
    if !bytes.is_empty()
        && call
            .head
            .headers
            .get(CONTENT_ENCODING)
            .is_some_and(|encoding| encoding == "gzip")
    {
        let unpacked = backend.host.blocking(move |_| {
            let mut plain = Vec::new();
            flate2::read::MultiGzDecoder::new(&bytes[..])
                .take(limit as u64 + 1)
                .read_to_end(&mut plain)
                .map(|_| plain)
        });
        bytes = unpacked
            .await
            .map_err(|error| format!("the body is not gzip: {error}"))?;
    }
    if bytes.len() > limit {
        return Err(Problem::new(
            ProblemKind::TooLarge,
            format!("the unpacked body has more than {limit} bytes"),
        )
        .into());
    }
    if bytes.starts_with("\u{feff}".as_bytes()) {
        bytes.drain(..3);
    }
    String::from_utf8(bytes).map_err(|error| {
        let line = error.as_bytes()[..error.utf8_error().valid_up_to()]
            .split(|byte| *byte == b'\n')
            .count();
        format!("line {line} of the body is not UTF-8").into()
    })
}

/// Reads a JSON object. An empty text has no members.
pub(super) fn object(text: &str) -> Result<Value, String> {
    let members = if text.trim().is_empty() {
        Ok(Map::new())
    } else {
        serde_json::from_str(text)
    };
    members
        .map(Value::Object)
        .map_err(|error| format!("the body is not a JSON object: {error}"))
}

impl<'a> Request<'a> {
    pub async fn read(call: &mut Call<'a>) -> Result<Request<'a>, Refusal> {
        let (reach, uri) = (Reach::new(call.backend, call.parts)?, &call.head.uri);
        let text = |bytes: bytes::Bytes| String::from_utf8_lossy(&bytes).into_owned();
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
        let parameters: BTreeMap<_, _> = Query::parse(uri.query())?
            .into_parameters()
            .map(|(name, value)| (name, text(value)))
            .collect();
        let limit = if path == ["_bulk"] {
            reach.handle.limits.bulk_bytes
        } else {
            reach.backend.limits.body_bytes as usize
        };
        let body = read_body(call, limit).await?;
        Ok(Request {
            reach,
            indexes,
            path,
            parameters,
            body,
            may_write: call
                .identity
                .as_ref()
                .map_or(Ok(()), |identity| identity.check(crate::api::WRITES)),
            began: reach.backend.host.now(),
        })
    }

    /// Refuses unknown parameters, and a pattern without indexes if the request says so.
    pub async fn check(&self) -> Result<(), Refusal> {
        let known = || {
            READ.split(' ')
                .chain(IN_BODY)
                .chain(OF_QUERY.map(|(name, _)| name))
                .chain(WITHOUT_EFFECT.split(' '))
        };
        if let Some(name) = self
            .parameters
            .keys()
            .find(|name| !known().any(|known| known == *name))
        {
            return Err(format!(
                "the parameter [{name}] is not supported{}",
                instead(name, &known().collect::<Vec<_>>())
            )
            .into());
        }
        if self.parameter("allow_no_indices") == Some("false")
            && self
                .reach
                .describe(self.names(), Absent::Skipped)
                .await?
                .is_empty()
        {
            return Err(Error::no_index(self.names()).into());
        }
        Ok(())
    }

    /// The named indexes, or all.
    pub fn names(&self) -> &str {
        self.indexes.as_deref().unwrap_or("*")
    }

    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    /// A parameter with commas.
    pub fn list(&self, name: &str) -> Vec<&str> {
        self.parameter(name)
            .into_iter()
            .flat_map(|list| list.split(','))
            .collect()
    }

    pub fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|value| value != "false")
    }

    pub fn absent(&self) -> Absent {
        if self.flag("ignore_unavailable") {
            Absent::Skipped
        } else {
            Absent::Refused
        }
    }

    /// The milliseconds since it was read.
    pub fn took(&self) -> u64 {
        self.reach.backend.host.now().since(self.began).as_millis() as u64
    }

    pub fn json(&self) -> Result<Value, String> {
        object(&self.body)
    }

    /// The body, with these parameters as members, and with the query that `q` gives.
    pub fn json_with(&self, names: &[&str]) -> Result<Value, String> {
        let mut body = self.json()?;
        for (name, value) in names
            .iter()
            .filter_map(|name| Some((name, self.parameter(name)?)))
        {
            body[name] = if value.is_empty() { "true" } else { value }.into();
        }
        if self.parameter("q").is_some() {
            let options: Value = OF_QUERY
                .iter()
                .filter_map(|(name, member)| Some((*member, self.parameter(name)?)))
                .collect();
            body["query"] = json!({"query_string": options});
        }
        Ok(body)
    }

    /// The query of a request that has nothing else.
    pub fn query(&self) -> Result<Value, String> {
        let body = self.json_with(&["min_score"])?;
        let options = Options::of("request", &body)?;
        let query = options.value("query").clone();
        options.finish().map(|()| query)
    }

    /// The member `_source` that the parameters stand for, or `null`.
    pub fn source(&self) -> Value {
        let (includes, excludes) = (self.list("_source_includes"), self.list("_source_excludes"));
        match self.parameter("_source") {
            Some("false") => false.into(),
            None if includes.is_empty() && excludes.is_empty() => Value::Null,
            None | Some("true" | "") => json!({"includes": includes, "excludes": excludes}),
            Some(_) => json!({"includes": self.list("_source"), "excludes": excludes}),
        }
    }

    /// The body of a search, with all that the parameters add.
    pub fn search(&self) -> Result<Value, String> {
        let mut body = self.json_with(&IN_BODY)?;
        if self.parameter("sort").is_some() {
            body["sort"] = self.list("sort").into();
        }
        if !self.source().is_null() {
            body["_source"] = self.source();
        }
        Ok(body)
    }
}
