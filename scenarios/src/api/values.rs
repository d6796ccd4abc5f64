//! Generates values from schemas, from a profile's lists and from earlier responses.

use super::{
    Workload,
    catalog::Endpoint,
    profile::Profile,
    schema::{alternatives, is_required, types},
};
use holdfast_sim::draw::SeededRng;
use serde_json::{Map, Value, json};

/// The depth from which arrays are empty and objects have only their required fields.
const MAX_DEPTH: usize = 6;

/// The source of the values of one request.
pub(super) struct Generator<'a> {
    pub workload: &'a Workload,
    pub endpoint: &'a Endpoint,
    pub rng: &'a mut SeededRng,
    /// A number that no other step has.
    pub unique: u64,
    /// The client's time, in RFC 3339.
    pub now: String,
    /// The probability that an optional field is present.
    pub optional: f64,
    /// The probability that a value is at the limits of its type.
    pub boundary: f64,
}

/// Returns a value as it appears in a path, a query or a text.
pub(super) fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

impl<'a> Generator<'a> {
    pub fn profile(&self) -> &'a Profile {
        self.workload.catalog.profile(self.endpoint)
    }

    /// Generates a field or a parameter. Returns `None` if it must be omitted.
    pub fn field(&mut self, name: &str, schema: &Value, depth: usize) -> Option<Value> {
        if self.profile().limited.contains(name) {
            let listed = self.listed(name).unwrap_or_default();
            return self.choose(listed, schema);
        }
        Some(self.value(name, schema, depth))
    }

    /// Generates a path parameter. `collection` is the part of the template before it.
    pub fn path_value(&mut self, collection: &str, name: &str, schema: &Value) -> Value {
        let memory = &self.workload.memory;
        let listed = self.listed(collection).or_else(|| self.listed(name));
        let mut known = listed.unwrap_or_default();
        if self.profile().limited.contains(name) {
            return self.choose(known, schema).unwrap_or_else(|| json!("none"));
        }
        known.extend(memory.recall(&format!("{collection}/id")));
        if name != "id" {
            known.extend(memory.recall(&format!("{collection}/{name}")));
        }

        if !self.rng.chance(self.boundary)
            && let Some(value) = self.choose(known, &Value::Null)
        {
            return value;
        }
        self.value(name, schema, 0)
    }

    /// Replaces each `${key}` in a text, applying `escape` to its value.
    pub fn expand(&mut self, text: &str, escape: fn(&str) -> String) -> String {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("${") {
            let (key, after) = after.split_once('}').unwrap_or((after, ""));
            let value = match key {
                "unique" => self.unique.to_string(),
                "now" => self.now.clone(),
                "today" => self.now[..10].to_owned(),
                _ => {
                    let known = self.known(key);
                    let chosen = self.choose(known, &Value::Null);
                    chosen.map_or_else(|| "1".to_owned(), |value| plain(&value))
                }
            };
            expanded.push_str(before);
            expanded.push_str(&escape(&value));
            rest = after;
        }
        expanded + rest
    }

    pub fn value(&mut self, name: &str, schema: &Value, depth: usize) -> Value {
        let schemas = &self.workload.catalog.schemas;
        let schema = schemas.resolve(schema);
        let is_boundary = self.rng.chance(self.boundary);
        if !is_boundary {
            let known = self.known(name);
            if let Some(value) = self.choose(known, schema) {
                return value;
            }
        }

        if let Some(constant) = schema.get("const") {
            return constant.clone();
        }
        if let Some(choices) = schema["enum"].as_array() {
            return self.rng.pick(choices).clone();
        }
        let mut choices: Vec<&Value> = alternatives(schema).iter().collect();
        choices.retain(|choice| choice["type"] != "null");
        if !choices.is_empty() {
            let choice = *self.rng.pick(&choices);
            let mut value = self.value(name, choice, depth);
            if let Value::Object(fields) = &mut value {
                fields.extend(self.object(name, schema, depth));
            }
            return value;
        }

        let mut types = types(schema);
        types.retain(|name| *name != "null");
        match types.first().copied().unwrap_or("any") {
            "object" => self.object(name, schema, depth).into(),
            "array" => self.array(name, schema, depth),
            "boolean" => self.rng.chance(0.5).into(),
            kind if is_boundary => self.scalar(&format!("boundary {kind}"), schema),
            kind => self.scalar(kind, schema),
        }
    }

    fn object(&mut self, name: &str, schema: &Value, depth: usize) -> Map<String, Value> {
        let mut fields = Map::new();
        for (field, declared) in schema["properties"].as_object().into_iter().flatten() {
            let is_included = depth < MAX_DEPTH && self.rng.chance(self.optional);
            if (is_included || is_required(schema, field))
                && let Some(value) = self.field(field, declared, depth + 1)
            {
                fields.insert(field.clone(), value);
            }
        }

        let entries = &schema["additionalProperties"];
        if entries.is_object() || *entries == true {
            for _ in 0..self.length(depth) {
                let key = self.value(&format!("{name} key"), &json!({"type": "string"}), depth);
                fields.insert(plain(&key), self.value(name, entries, depth + 1));
            }
        }
        fields
    }

    fn array(&mut self, name: &str, schema: &Value, depth: usize) -> Value {
        let min = schema["minItems"].as_u64().unwrap_or(0);
        let max = schema["maxItems"].as_u64().unwrap_or(u64::MAX);
        let length = self.length(depth).clamp(min, max);
        let items = (0..length).map(|_| self.value(name, &schema["items"], depth + 1));
        items.collect()
    }

    fn length(&mut self, depth: usize) -> u64 {
        if depth >= MAX_DEPTH || self.rng.chance(self.boundary) {
            return 0;
        }
        *self.rng.pick(&[1, 1, 2, 3])
    }

    /// Chooses from the common profile's list for the schema's format or, if it has none, for `kind`.
    fn scalar(&mut self, kind: &str, schema: &Value) -> Value {
        let formats = ["pattern", "format", "contentEncoding"];
        let format = formats.iter().find_map(|keyword| schema[keyword].as_str());
        let specific = format.and_then(|format| self.listed(&format!("{kind} {format}")));
        let mut listed = specific.or_else(|| self.listed(kind)).unwrap_or_default();
        if kind.starts_with("boundary") {
            listed.extend(schema.get("maximum").cloned());
        }
        self.choose(listed, schema).unwrap_or_else(|| json!("0"))
    }

    /// Returns the values that the profiles list for a field or, if they list none, those of earlier responses.
    fn known(&mut self, name: &str) -> Vec<Value> {
        if let Some(listed) = self.listed(name) {
            return listed;
        }
        if self.rng.chance(0.2) {
            return Vec::new();
        }
        let key = format!("{}.{name}", self.endpoint.service);
        self.workload.memory.recall(&key)
    }

    fn listed(&self, key: &str) -> Option<Vec<Value>> {
        let endpoint = self.endpoint;
        let own = &self.profile().values;
        let listed = own
            .get(&format!("{}.{key}", endpoint.id()))
            .or_else(|| own.get(key))
            .or_else(|| self.workload.catalog.common.values.get(key))?;

        let mut values = Vec::new();
        for value in listed {
            match value.as_str().and_then(|text| text.strip_prefix('@')) {
                Some(key) => {
                    let key = key.replace("SERVICE", endpoint.service);
                    let key = key.replace("TEMPLATE", endpoint.template);
                    values.extend(self.workload.memory.recall(&key));
                }
                None => values.push(value.clone()),
            }
        }
        Some(values)
    }

    /// Chooses one of the values that the schema allows.
    fn choose(&mut self, mut values: Vec<Value>, schema: &Value) -> Option<Value> {
        let schemas = &self.workload.catalog.schemas;
        if values.is_empty() {
            return None;
        }
        let first = self.rng.range(0, values.len() as u64);
        values.rotate_left(first as usize);
        values.into_iter().find_map(|value| {
            let value = match value {
                Value::String(text) => self.expand(&text, str::to_owned).into(),
                other => other,
            };
            schemas.allows(schema, &value).then_some(value)
        })
    }
}
