//! A validator for the part of JSON Schema that the OpenAPI document uses.

use super::compare::Mismatch;
use regex_lite::Regex;
use serde_json::{Map, Value};
use std::{collections::BTreeMap, sync::Mutex};

/// The named schemas of the OpenAPI document.
pub(super) struct Schemas {
    definitions: Value,
    patterns: Mutex<BTreeMap<String, Regex>>,
}

/// Returns the elements of an array, or none for any other value.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the schemas of which a value must match one.
pub(super) fn alternatives(schema: &Value) -> &[Value] {
    elements(schema.get("oneOf").unwrap_or(&schema["anyOf"]))
}

/// Returns the types that a schema allows, or none if it does not restrict the type.
pub(super) fn types(schema: &Value) -> Vec<&str> {
    let listed = elements(&schema["type"]).iter().chain([&schema["type"]]);
    listed.filter_map(Value::as_str).collect()
}

pub(super) fn is_required(schema: &Value, field: &str) -> bool {
    elements(&schema["required"])
        .iter()
        .any(|name| name == field)
}

impl Schemas {
    pub fn new(definitions: Value) -> Schemas {
        Schemas {
            definitions,
            patterns: Mutex::default(),
        }
    }

    pub fn named(&self, name: &str) -> &Value {
        &self.definitions[name]
    }

    /// Follows a schema's references.
    pub fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        match schema["$ref"].as_str().and_then(|to| to.rsplit_once('/')) {
            Some((_, name)) => self.resolve(self.named(name)),
            None => schema,
        }
    }

    pub fn allows(&self, schema: &Value, value: &Value) -> bool {
        self.check(schema, value).is_ok()
    }

    pub fn check(&self, schema: &Value, value: &Value) -> Result<(), Mismatch> {
        let schema = self.resolve(schema);
        let Some(keywords) = schema.as_object() else {
            if *schema == false {
                return Err(Mismatch::new("no such field", value));
            }
            return Ok(());
        };
        for (keyword, argument) in keywords {
            if !self.satisfies(schema, keyword, argument, value) {
                return Err(Mismatch::new(format!("{keyword} {argument}"), value));
            }
        }

        let errors = alternatives(schema)
            .iter()
            .map(|alternative| self.check(alternative, value).err());
        let errors: Option<Vec<Mismatch>> = errors.collect();
        // The alternative that matches furthest explains the most.
        if let Some(error) = errors.into_iter().flatten().max_by_key(Mismatch::depth) {
            return Err(error);
        }

        match value {
            Value::Object(fields) => self.check_fields(schema, fields),
            Value::Array(items) => items.iter().enumerate().try_for_each(|(index, item)| {
                let checked = self.check(&schema["items"], item);
                checked.map_err(|mismatch| mismatch.inside(index))
            }),
            _ => Ok(()),
        }
    }

    fn check_fields(&self, schema: &Value, fields: &Map<String, Value>) -> Result<(), Mismatch> {
        fields.iter().try_for_each(|(name, field)| {
            let declared = schema["properties"].get(name);
            let checked = self.check(declared.unwrap_or(&schema["additionalProperties"]), field);
            checked.map_err(|mismatch| mismatch.inside(name))
        })
    }

    /// Evaluates a keyword that has no subschemas.
    fn satisfies(&self, schema: &Value, keyword: &str, argument: &Value, value: &Value) -> bool {
        let bound = argument.as_f64();
        let length = |length: usize| Some(length as f64);
        match (keyword, value) {
            ("type", _) => types(schema).iter().any(|name| has_type(value, name)),
            ("const", _) => value == argument,
            ("enum", _) => elements(argument).contains(value),
            ("minimum", Value::Number(number)) => number.as_f64() >= bound,
            ("maximum", Value::Number(number)) => number.as_f64() <= bound,
            ("minItems", Value::Array(items)) => length(items.len()) >= bound,
            ("maxItems", Value::Array(items)) => length(items.len()) <= bound,
            ("minLength", Value::String(text)) => length(text.chars().count()) >= bound,
            ("maxLength", Value::String(text)) => length(text.chars().count()) <= bound,
            ("pattern", Value::String(text)) => self.is_match(argument, text),
            ("required", Value::Object(fields)) => {
                let mut names = elements(argument).iter().filter_map(Value::as_str);
                names.all(|name| fields.contains_key(name))
            }
            _ => true,
        }
    }

    fn is_match(&self, pattern: &Value, text: &str) -> bool {
        let pattern = pattern.as_str().unwrap_or_default();
        let mut patterns = self.patterns.lock().expect("no panic under this lock");
        let compile = || Regex::new(pattern).expect("a declared pattern is valid");
        let regex = patterns.entry(pattern.to_owned()).or_insert_with(compile);
        regex.is_match(text)
    }
}

fn has_type(value: &Value, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::Number(number) => name == "number" || (name == "integer" && !number.is_f64()),
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
    }
}
