//! The OpenAPI 3.1 document, generated from the route table.
//!
//! Schemas are derived from the types of requests and replies.

use crate::{
    operation::table::{
        Caching, Content, Effect, Kind, Operation, Parameter, ParameterLocation, Path, Routes,
        SchemaOf,
    },
    protocol::problem::ProblemKind,
};
use schemars::{
    JsonSchema, Schema, SchemaGenerator,
    generate::{Contract, SchemaSettings},
    json_schema,
};
use serde_json::{Map, Value, json};
use std::{borrow::Cow, collections::BTreeMap};

/// The OpenAPI version that the document conforms to.
const OPENAPI: &str = "3.1.1";

const ABOUT: &str = "Holdfast's REST API.\n\nEvery error is a problem document (RFC 9457), whose `type` identifies its kind. Unknown \
 parameters and fields are rejected. HEAD is supported wherever GET is, except on `/v1/kv/watch`. `x-audited` marks \
 operations that are recorded in the audit log.";

/// Generates the document for these services.
///
/// # Panics
/// Panics if a type's schema is named `Problem`.
pub fn document(services: &[&Routes]) -> Value {
    let mut derive = Derive::new();
    let mut schemas = Map::new();
    schemas.insert("Problem".to_owned(), problem_schema());
    let mut paths = Map::new();
    for service in services {
        for path in service.paths {
            let template = path.template.replace("{+", "{");
            paths.insert(template, path_item(service, path, &mut derive));
        }
    }
    for (name, schema) in derive.finish() {
        let before = schemas.insert(name.clone(), schema);
        assert!(before.is_none(), "duplicate schema name {name}");
    }
    let tags = services
        .iter()
        .map(|service| json!({"name": service.name, "description": service.about}));
    json!({
        "openapi": OPENAPI,
        "info": {
            "title": "Holdfast",
            "version": env!("CARGO_PKG_VERSION"),
            "description": ABOUT,
            "license": {"name": "Apache License 2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "/"}],
        "tags": tags.collect::<Vec<_>>(),
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": {
                "Problem": {
                    "description": "The request failed.",
                    "content": {"application/problem+json": {"schema": reference("Problem")}},
                },
            },
            "securitySchemes": {
                "bearer": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "An API key (RFC 6750).",
                },
                "apiKey": {
                    "type": "apiKey",
                    "in": "header",
                    "name": "X-Api-Key",
                    "description": "An API key.",
                },
            },
        },
    })
}

/// Makes the API key optional in `document`, for a node with authentication disabled.
pub fn open_to_all(mut document: Value) -> Value {
    let paths = document["paths"].as_object_mut();
    let items = paths.into_iter().flat_map(|paths| paths.values_mut());
    let operations = items
        .filter_map(Value::as_object_mut)
        .flat_map(Map::values_mut);
    for operation in operations {
        let security = operation.get_mut("security").and_then(Value::as_array_mut);
        if let Some(security) = security.filter(|ways| !ways.is_empty()) {
            security.push(json!({}));
        }
    }
    document
}

/// The schema generators. Fields with a default are optional in requests but always present in responses. A type used
/// in both gets its request schema.
struct Derive {
    requests: SchemaGenerator,
    responses: SchemaGenerator,
}

impl Derive {
    fn new() -> Derive {
        let generator = |contract| {
            let settings = SchemaSettings::draft2020_12().with(|settings| {
                settings.definitions_path = "/components/schemas".into();
                settings.meta_schema = None;
                settings.contract = contract;
            });
            settings.into_generator()
        };
        Derive {
            requests: generator(Contract::Deserialize),
            responses: generator(Contract::Serialize),
        }
    }

    fn finish(mut self) -> Map<String, Value> {
        let mut schemas = self.responses.take_definitions(true);
        for (name, schema) in self.requests.take_definitions(true) {
            let known = schemas.insert(name.clone(), schema.clone());
            let known = known.as_ref().map(|known| &known["description"]);
            debug_assert!(
                known.is_none_or(|known| *known == schema["description"]),
                "duplicate type name {name}"
            );
        }
        schemas.values_mut().for_each(join_lines);
        schemas
    }

    /// Splits the schema of a request into parameters and body fields.
    fn split(&mut self, path: &Path, operation: &Operation, schema_of: SchemaOf) -> RequestParts {
        let mut schema: Value = schema_of(&mut self.requests).to_value();
        let required: Vec<Value> = schema["required"].as_array().cloned().unwrap_or_default();
        let has_body = operation.request.is_some();
        let mut parameters = Vec::new();
        let members = schema.get_mut("properties").and_then(Value::as_object_mut);
        for (name, mut member) in members.map(std::mem::take).into_iter().flatten() {
            let is_in_path = path.names(&name);
            if has_body && !is_in_path {
                schema["properties"][&name] = member;
                continue;
            }
            join_lines(&mut member);
            // A query has no null: an absent value is simply omitted.
            if let Some(types) = member["type"].as_array().cloned()
                && let [single, Value::String(null)] = &types[..]
                && null == "null"
            {
                member["type"] = single.clone();
            }
            let about = member
                .as_object_mut()
                .and_then(|all| all.remove("description"));
            parameters.push(json!({
                "name": name,
                "in": if is_in_path { "path" } else { "query" },
                "required": is_in_path || required.contains(&json!(name)),
                "description": about,
                "schema": member,
            }));
        }
        let is_whole = parameters.is_empty();
        if !is_whole && let Some(required) = schema["required"].as_array_mut() {
            required.retain(|name| !name.as_str().is_some_and(|name| path.names(name)));
        }
        RequestParts {
            parameters,
            rest: (has_body && !is_whole).then_some(schema),
        }
    }
}

/// Unwraps each paragraph of a schema's descriptions, which inherit the line breaks of the source.
fn join_lines(schema: &mut Value) {
    match schema {
        Value::Object(members) => {
            if let Some(Value::String(about)) = members.get_mut("description") {
                let paragraphs = about
                    .split("\n\n")
                    .map(|paragraph| paragraph.replace('\n', " "));
                *about = paragraphs.collect::<Vec<_>>().join("\n\n");
            }
            members.values_mut().for_each(join_lines);
        }
        Value::Array(items) => items.iter_mut().for_each(join_lines),
        _ => {}
    }
}

/// The request of a typed operation.
struct RequestParts {
    parameters: Vec<Value>,
    /// The schema of the body, if some request fields are parameters instead.
    rest: Option<Value>,
}

fn path_item(service: &Routes, path: &Path, derive: &mut Derive) -> Value {
    let mut item = Map::new();
    if !path.parameters.is_empty() {
        item.insert("parameters".to_owned(), parameters(path.parameters).into());
    }
    for described in path.operations {
        let method = described.method.as_str().to_ascii_lowercase();
        item.insert(method, operation(service, path, described, derive));
    }
    item.into()
}

fn operation(service: &Routes, path: &Path, operation: &Operation, derive: &mut Derive) -> Value {
    let parts = operation
        .types
        .map(|types| derive.split(path, operation, types.request));
    let mut item = json!({
        "operationId": operation.id,
        "summary": operation.summary,
        "tags": [service.name],
        "responses": responses(operation, derive),
        "security": security(operation),
    });
    if operation.effect == Effect::Change {
        item["x-audited"] = true.into();
    }
    let mut all = parameters(operation.parameters);
    let (derived, rest) =
        parts.map_or_else(Default::default, |parts| (parts.parameters, parts.rest));
    all.extend(derived);
    if !all.is_empty() {
        item["parameters"] = all.into();
    }
    if let Some(body) = &operation.request {
        let limit = body.limit.key();
        let content = match rest {
            Some(schema) => json!({"application/json": {"schema": schema}}),
            None => content(body.content, &mut derive.requests),
        };
        item["requestBody"] = json!({
            "description": format!("{} The size is limited by `{limit}`.", body.about),
            // A value may be empty, in which case the body can be omitted.
            "required": !matches!(body.content, Content::Bytes),
            "content": content,
        });
    }
    item
}

fn security(operation: &Operation) -> Value {
    match operation.scope() {
        Some(scope) => json!([{"bearer": [scope.as_str()]}, {"apiKey": [scope.as_str()]}]),
        None => json!([]),
    }
}

fn parameters(parameters: &[Parameter]) -> Vec<Value> {
    let described = parameters.iter().map(|parameter| {
        let location = match parameter.location {
            ParameterLocation::Path => "path",
            ParameterLocation::Query => "query",
            ParameterLocation::Header => "header",
        };
        let schema = match parameter.kind {
            Kind::Text => json!({"type": "string"}),
            Kind::Digits(count) => {
                json!({"type": "string", "pattern": format!("^[0-9a-f]{{{count}}}$")})
            }
            Kind::Number => json!({"type": "integer", "minimum": 0}),
            Kind::Switch => json!({"type": "boolean", "default": false}),
            Kind::Choice(choices) => json!({"enum": choices}),
        };
        json!({
            "name": parameter.name,
            "in": location,
            "required": parameter.location == ParameterLocation::Path,
            "description": parameter.about,
            "schema": schema,
        })
    });
    described.collect()
}

fn responses(operation: &Operation, derive: &mut Derive) -> Value {
    let reply = &operation.reply;
    let mut success = json!({"description": reply.about});
    if !matches!(reply.content, Content::Nothing) {
        success["content"] = content(reply.content, &mut derive.responses);
    }
    for (name, about) in reply.headers {
        success["headers"][name] = json!({"description": about, "schema": {"type": "string"}});
    }
    let mut responses = Map::new();
    responses.insert(reply.status.to_string(), success);
    if reply.caching == Caching::ByTag {
        let described = json!({"description": "Not modified: the `ETag` matches `If-None-Match`."});
        responses.insert("304".to_owned(), described);
    }
    let mut problems_by_status = BTreeMap::<u16, Vec<ProblemKind>>::new();
    for kind in operation.problem_kinds() {
        let kinds = problems_by_status
            .entry(kind.status().as_u16())
            .or_default();
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    for (status, kinds) in problems_by_status {
        let descriptions = kinds
            .iter()
            .map(|kind| format!("`{}`: {}.", kind.slug(), kind.title()));
        let error_response = json!({
            "description": descriptions.collect::<Vec<_>>().join("\n\n"),
            "content": {"application/problem+json": {"schema": reference("Problem")}},
        });
        responses.insert(status.to_string(), error_response);
    }
    responses.insert(
        "default".to_owned(),
        json!({"$ref": "#/components/responses/Problem"}),
    );
    responses.into()
}

fn content(content: Content, generator: &mut SchemaGenerator) -> Value {
    match content {
        Content::Json(schema) => json!({"application/json": {"schema": schema(generator)}}),
        Content::Stream(schema) => json!({
            "application/x-ndjson": {"schema": schema(generator)},
            "text/event-stream": {"schema": schema(generator)},
        }),
        Content::Events(schema) => json!({"text/event-stream": {"schema": schema(generator)}}),
        Content::Formats { json, others } => {
            let text = |media_type: &&str| {
                (
                    (*media_type).to_owned(),
                    json!({"schema": {"type": "string"}}),
                )
            };
            let mut formats: Map<String, Value> = others.iter().map(text).collect();
            let json = json!({"schema": json(generator)});
            formats.insert("application/json".to_owned(), json);
            formats.into()
        }
        Content::Nothing => json!({}),
        Content::Text(media_type) => json!({media_type: {"schema": {"type": "string"}}}),
        Content::Bytes => json!({"*/*": {}}),
    }
}

fn reference(schema: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{schema}")})
}

fn problem_schema() -> Value {
    let kinds = ProblemKind::ALL.map(ProblemKind::urn).to_vec();
    json!({
        "type": "object",
        "description": "An error response (RFC 9457). Additional fields depend on the type.",
        "properties": {
            "type": {"enum": kinds, "description": "The problem type."},
            "title": {"type": "string", "description": "A summary of the problem type."},
            "status": {"type": "integer", "minimum": 400, "maximum": 599, "description": "The HTTP status."},
            "detail": {"type": "string", "description": "An explanation of this occurrence."},
            "field": {"type": "string", "description": "The invalid request field."},
            "scope": {"type": "string", "description": "The scope that the API key lacks."},
            "limit": {"type": "integer", "description": "The limit that was exceeded."},
            "revision": {"type": "integer", "description": "The store's revision."},
            "index": {"type": "integer", "description": "The log index at which to open a new session."},
            "retry_after_ms": {"type": "integer", "description": "The time to wait before retrying, in milliseconds."},
        },
        "required": ["type", "title", "status", "detail"],
    })
}

/// The response type of the OpenAPI document.
pub struct OpenApi;

impl JsonSchema for OpenApi {
    fn schema_name() -> Cow<'static, str> {
        "OpenApi".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "description": "An OpenAPI 3.1 document.",
            "properties": {
                "openapi": {"type": "string"},
                "info": {"type": "object"},
                "paths": {"type": "object"},
                "components": {"type": "object"},
            },
            "required": ["openapi", "info", "paths", "components"],
        })
    }
}
