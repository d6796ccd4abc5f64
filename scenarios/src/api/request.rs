//! Builds requests from an operation's declaration or from its examples.

use super::{
    catalog::{Endpoint, parameter_name, split_example, suffix},
    compare::excerpt,
    values::{Generator, plain},
};
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use std::fmt::{self, Display, Write};

pub(super) const IDEMPOTENCY_KEY: &str = "Idempotency-Key";
pub(super) const SESSION: &str = "Holdfast-Session";

/// The model that the body `onnx TEXT` stands for. The text is its description, and distinguishes its versions.
const MODEL: &[u8] = include_bytes!("../../../engine/node/demo/ranker.onnx");
/// The protobuf tag of `ModelProto.doc_string`.
const DESCRIPTION_TAG: u8 = 6 << 3 | 2;

#[derive(Clone)]
pub(super) struct Request<'a> {
    pub endpoint: &'a Endpoint,
    pub method: Method,
    pub path: String,
    /// The names and the percent-encoded values of the query parameters.
    pub query: Vec<(String, String)>,
    pub headers: Vec<(&'a str, String)>,
    pub body: Body,
}

#[derive(Clone)]
pub(super) enum Body {
    Json(Value),
    Raw(Bytes),
}

impl<'a> Request<'a> {
    /// Creates a request without parameters or a body.
    pub fn new(endpoint: &'a Endpoint, path: String) -> Request<'a> {
        Request {
            endpoint,
            method: endpoint.operation.method.clone(),
            path,
            query: Vec::new(),
            headers: Vec::new(),
            body: Body::Raw(Bytes::new()),
        }
    }

    pub fn target(&self) -> String {
        let mut target = self.path.clone();
        for (index, (name, value)) in self.query.iter().enumerate() {
            let separator = if index == 0 { '?' } else { '&' };
            write!(target, "{separator}{name}={value}").expect("a string accepts every write");
        }
        target
    }

    pub fn has_header(&self, name: &str) -> bool {
        self.headers.iter().any(|(known, _)| *known == name)
    }

    pub fn remove_parameter(&mut self, name: &str) {
        self.query.retain(|(known, _)| known != name);
    }

    pub fn set_parameter(&mut self, name: &str, value: &str) {
        self.remove_parameter(name);
        self.query.push((name.to_owned(), encode(value)));
    }

    /// Returns whether the request has a key with which the cluster recognizes a retry.
    pub fn is_retryable(&self) -> bool {
        self.has_header(IDEMPOTENCY_KEY) || self.has_header(SESSION)
    }
}

impl Display for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, excerpt(self.target()))?;
        for (name, value) in &self.headers {
            write!(f, " [{name}: {value}]")?;
        }
        match &self.body {
            Body::Json(json) => write!(f, " {}", excerpt(json)),
            Body::Raw(bytes) => match std::str::from_utf8(bytes) {
                Ok("") => Ok(()),
                Ok(text) => write!(f, " {}", excerpt(text)),
                Err(_) => write!(f, " ({} bytes)", bytes.len()),
            },
        }
    }
}

/// Percent-encodes everything but the unreserved characters of RFC 3986.
pub(super) fn encode(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            write!(encoded, "%{byte:02X}").expect("a string accepts every write");
        }
    }
    encoded
}

impl<'a> Generator<'a> {
    /// Generates a request from the declaration, or picks an example.
    pub fn request(&mut self) -> Request<'a> {
        let endpoint = self.endpoint;
        let is_restricted = self.profile().examples_only.contains(endpoint.id());
        let share = if endpoint.is_documented() { 0.6 } else { 0.9 };
        if is_restricted || (!endpoint.examples.is_empty() && self.rng.chance(share)) {
            let example = self.rng.pick(&endpoint.examples);
            let mut request = self.example(example);
            if !is_restricted {
                self.add_optional_fields(&mut request.body);
            }
            return request;
        }

        let mut request = Request::new(endpoint, self.path());
        self.add_parameters(&mut request);
        request.body = self.body();
        self.add_retry_key(&mut request);
        request
    }

    /// Builds one of a profile's requests.
    pub fn example(&mut self, example: &str) -> Request<'a> {
        let (_, target, body) = split_example(example);
        let target = self.expand(target, encode);
        let (path, query) = target.split_once('?').unwrap_or((&target, ""));

        let mut request = Request::new(self.endpoint, path.to_owned());
        for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            request.query.push((name.to_owned(), value.to_owned()));
        }
        request.body = self.example_body(body);
        self.add_retry_key(&mut request);
        request
    }

    fn path(&mut self) -> String {
        let endpoint = self.endpoint;
        let templates: Vec<&str> = endpoint.template.split('/').collect();
        let mut segments = Vec::new();
        for (index, template) in templates.iter().enumerate() {
            let Some(name) = parameter_name(template) else {
                segments.push((*template).to_owned());
                continue;
            };
            let parameter = endpoint.parameter(name).unwrap_or(&Value::Null);
            let value = self.path_value(&templates[..index].join("/"), name, &parameter["schema"]);
            let segment = match encode(&plain(&value)) {
                // An empty segment would select another route.
                encoded if encoded.is_empty() => "-".to_owned(),
                encoded if template.starts_with("{+") => encoded.replace("%2F", "/"),
                encoded => encoded,
            };
            segments.push(segment + suffix(template));
        }
        segments.join("/")
    }

    fn add_parameters(&mut self, request: &mut Request<'a>) {
        let endpoint = self.endpoint;
        for parameter in &endpoint.parameters {
            let name = parameter["name"].as_str().unwrap_or_default();
            let is_included = parameter["required"] == true || self.rng.chance(self.optional);
            if !is_included
                || parameter["in"] == "path"
                || [IDEMPOTENCY_KEY, SESSION].contains(&name)
            {
                continue;
            }
            let Some(value) = self.field(name, &parameter["schema"], 0) else {
                continue;
            };
            let value = plain(&value);
            if parameter["in"] == "query" {
                request.set_parameter(name, &value);
            } else if value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
                request.headers.push((name, value));
            }
        }

        let contents = endpoint.reply_contents().as_object();
        let media_types: Vec<&String> = contents.into_iter().flat_map(|all| all.keys()).collect();
        if media_types.len() > 1 && self.rng.chance(self.optional) {
            let media_type = *self.rng.pick(&media_types);
            request.headers.push(("Accept", media_type.clone()));
        }
    }

    fn add_retry_key(&mut self, request: &mut Request<'a>) {
        if self.rng.chance(0.1) {
            return;
        }
        if self.endpoint.parameter(IDEMPOTENCY_KEY).is_some() {
            let key = format!("key-{}", self.unique);
            request.headers.push((IDEMPOTENCY_KEY, key));
        } else if self.endpoint.parameter(SESSION).is_some() {
            let ticket = format!("{:032x}:1", self.unique);
            request.headers.push((SESSION, ticket));
        }
    }

    fn body(&mut self) -> Body {
        let endpoint = self.endpoint;
        let schema = endpoint.body_schema();
        if let Some(bodies) = self.profile().bodies.get(endpoint.id())
            && endpoint.operation.method != Method::GET
            && (schema.is_none() || self.rng.chance(0.7))
        {
            let text = self.rng.pick(bodies);
            let mut body = self.example_body(text);
            self.add_optional_fields(&mut body);
            return body;
        }
        match schema {
            Some(schema) => Body::Json(self.value("body", schema, 0)),
            None if endpoint.operation.request.is_some() => {
                let text = self.value("body", &json!({"type": "string"}), 0);
                Body::Raw(plain(&text).into())
            }
            None => Body::Raw(Bytes::new()),
        }
    }

    fn example_body(&mut self, text: &str) -> Body {
        let text = self.expand(text, str::to_owned);
        if let Some(description) = text.strip_prefix("onnx ") {
            let header = [DESCRIPTION_TAG, description.len() as u8];
            return Body::Raw([MODEL, &header, description.as_bytes()].concat().into());
        }
        match serde_json::from_str(&text) {
            Ok(json) if self.endpoint.body_schema().is_some() => Body::Json(json),
            _ => Body::Raw(text.into()),
        }
    }

    /// Sometimes extends an example with generated fields.
    fn add_optional_fields(&mut self, body: &mut Body) {
        if let (Body::Json(Value::Object(fields)), Some(schema)) =
            (body, self.endpoint.body_schema())
            && self.rng.chance(0.5)
            && let Value::Object(generated) = self.value("body", schema, 0)
        {
            for (name, value) in generated {
                fields.entry(name).or_insert(value);
            }
        }
    }
}
