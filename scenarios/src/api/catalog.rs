//! The operations of a seed's services, with their schemas and examples.

use super::{
    profile::{COMMON, Profile},
    schema::Schemas,
};
use holdfast_api::{
    openapi,
    table::{Content, Effect, Operation, Path, Routes},
};
use holdfast_node::OFFERED;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// An operation on one path.
pub(super) struct Endpoint {
    pub service: &'static str,
    pub template: &'static str,
    pub operation: &'static Operation,
    /// The operation's entry in the OpenAPI document. It is null for third-party APIs and web pages.
    description: Value,
    /// The OpenAPI parameters, including those of the path.
    pub parameters: Vec<Value>,
    /// The profile's requests for this operation and path.
    pub examples: Vec<String>,
}

pub(super) struct Catalog {
    pub endpoints: Vec<Endpoint>,
    pub schemas: Schemas,
    /// The profiles of the enabled services.
    pub profiles: BTreeMap<&'static str, Profile>,
    pub common: Profile,
}

impl Catalog {
    /// Describes the selected services and those that they need.
    pub fn new(selected: &[&'static Routes]) -> Catalog {
        let mut profiles = BTreeMap::new();
        let mut pending: Vec<&str> = selected.iter().map(|service| service.name).collect();
        let mut services = Vec::new();
        while let Some(name) = pending.pop() {
            if !profiles.contains_key(name) {
                let profile = Profile::load(name);
                pending.extend(profile.needs.iter().map(|name| service(name).name));
                profiles.insert(name, profile);
                services.push(service(name));
            }
        }

        let mut document = openapi::document(&services);
        let mut endpoints = Vec::new();
        for service in services {
            for path in service.all_paths() {
                let item = &document["paths"][path.template.replace("{+", "{")];
                let describe = |operation| Endpoint::new(service, path, operation, item);
                endpoints.extend(path.operations.iter().map(describe));
            }
        }

        for profile in profiles.values() {
            for example in profile.setup.iter().chain(&profile.examples) {
                let index = route(&endpoints, example);
                endpoints[index].examples.push(example.clone());
            }
        }
        Catalog {
            endpoints,
            schemas: Schemas::new(document["components"]["schemas"].take()),
            profiles,
            common: Profile::load(COMMON),
        }
    }

    pub fn profile(&self, endpoint: &Endpoint) -> &Profile {
        &self.profiles[endpoint.service]
    }

    /// Returns the endpoint of a profile's request.
    pub fn route(&self, example: &str) -> &Endpoint {
        &self.endpoints[route(&self.endpoints, example)]
    }

    /// Returns whether another enabled service uses this one, and so may change its state at any time.
    pub fn is_needed(&self, service: &str) -> bool {
        let mut needed = self.profiles.values().flat_map(|profile| &profile.needs);
        needed.any(|name| name == service)
    }
}

fn service(name: &str) -> &'static Routes {
    let found = OFFERED.iter().find(|service| service.name == name);
    found.unwrap_or_else(|| panic!("a profile needs the unknown service `{name}`"))
}

/// Splits a profile's request into its method, target and body.
pub(super) fn split_example(example: &str) -> (&str, &str, &str) {
    let (method, rest) = example.split_once(' ').unwrap_or((example, ""));
    let (target, body) = rest.split_once([' ', '\n']).unwrap_or((rest, ""));
    (method, target, body)
}

/// Returns the index of the endpoint whose template matches a profile's request with the fewest parameters.
fn route(endpoints: &[Endpoint], example: &str) -> usize {
    let (method, target, _) = split_example(example);
    let path = target.split('?').next().unwrap_or(target);
    let matching = endpoints.iter().enumerate().filter(|(_, endpoint)| {
        endpoint.operation.method == method && matches(endpoint.template, path)
    });
    let best = matching.min_by_key(|(_, endpoint)| {
        let template = endpoint.template;
        (template.contains("{+"), template.matches('{').count())
    });
    let (index, _) = best.unwrap_or_else(|| panic!("no operation matches `{example}`"));
    index
}

fn matches(template: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    for expected in template.split('/') {
        match segments.next() {
            Some(_) if expected.starts_with("{+") => return true,
            Some(segment) if segment == expected => {}
            Some(segment) if expected.starts_with('{') && segment.ends_with(suffix(expected)) => {}
            _ => return false,
        }
    }
    segments.next().is_none()
}

/// Returns the name of the parameter that a template's segment stands for.
pub(super) fn parameter_name(segment: &str) -> Option<&str> {
    let (name, _) = segment.strip_prefix('{')?.split_once('}')?;
    Some(name.trim_start_matches('+'))
}

/// Returns the literal text after a segment's parameter.
pub(super) fn suffix(segment: &str) -> &str {
    segment.split_once('}').unwrap_or_default().1
}

impl Endpoint {
    fn new(service: &Routes, path: &Path, operation: &'static Operation, item: &Value) -> Self {
        let description = item[operation.method.as_str().to_ascii_lowercase()].clone();
        let lists = [&item["parameters"], &description["parameters"]];
        let declared = lists.into_iter().filter_map(Value::as_array).flatten();
        let mut parameters: Vec<Value> = declared.cloned().collect();
        for name in path.template.split('/').filter_map(parameter_name) {
            if !parameters.iter().any(|known| known["name"] == name) {
                parameters.push(json!({"name": name, "in": "path", "schema": {"type": "string"}}));
            }
        }
        Endpoint {
            service: service.name,
            template: path.template,
            operation,
            description,
            parameters,
            examples: Vec::new(),
        }
    }

    /// Returns the relative frequency of the operation. Changes are more frequent than reads, and deletions less so.
    pub fn weight(&self, profile: &Profile) -> usize {
        let default = match self.operation.method.as_str() {
            "GET" => 6,
            "DELETE" => 4,
            _ => 10,
        };
        let weight = profile.weights.get(self.operation.id);
        weight.copied().unwrap_or(default)
    }

    pub fn id(&self) -> &'static str {
        self.operation.id
    }

    /// Returns whether the OpenAPI document describes the operation, so that the API's conventions apply to it.
    pub fn is_documented(&self) -> bool {
        !self.description.is_null()
    }

    pub fn is_change(&self) -> bool {
        self.operation.effect == Effect::Change
    }

    pub fn is_stream(&self) -> bool {
        matches!(
            self.operation.reply.content,
            Content::Stream(_) | Content::Events(_)
        )
    }

    pub fn parameter(&self, name: &str) -> Option<&Value> {
        let mut parameters = self.parameters.iter();
        parameters.find(|parameter| parameter["name"] == name)
    }

    pub fn body_schema(&self) -> Option<&Value> {
        self.description["requestBody"]["content"]["application/json"].get("schema")
    }

    /// Returns the declared contents of a successful response, by media type.
    pub fn reply_contents(&self) -> &Value {
        &self.description["responses"][self.operation.reply.status.to_string()]["content"]
    }

    pub fn reply_schema(&self) -> Option<&Value> {
        self.reply_contents()["application/json"].get("schema")
    }
}
