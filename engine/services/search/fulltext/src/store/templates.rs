//! Templates, which supply settings, mappings and aliases to new indexes.

use super::{Store, parse};
use crate::{
    Error, ErrorKind, TemplateKind, change_settings,
    options::{Options, excerpt, fits, listed, text_of},
};
use serde_json::{Value, json};
use std::borrow::Cow;

/// The maximum total size of all templates.
const MAX_BYTES: usize = 16 << 20;

/// Returns the `priority` or `order` of a template.
fn rank(template: &Value, key: &str) -> i64 {
    text_of(&template[key])
        .and_then(|text| text.parse().ok())
        .unwrap_or(0)
}

fn names<'a>(template: &'a Value, key: &str) -> impl Iterator<Item = &'a str> {
    listed(&template[key]).iter().filter_map(Value::as_str)
}

fn applies(template: &Value, index: &str) -> bool {
    names(template, "index_patterns").any(|pattern| fits(pattern, index))
}

/// Merges the mapping of an object into another. A field's mapping is replaced as a whole.
fn merge_mapping(base: &mut Value, layer: &Value) {
    let is_object = |mapping: &Value| {
        mapping.as_object().is_some_and(|members| {
            members
                .get("type")
                .is_none_or(|name| name == "object" || name == "nested")
        })
    };
    let Some(members) = layer
        .as_object()
        .filter(|_| is_object(base) && is_object(layer))
    else {
        return layer.clone_into(base);
    };
    for (key, value) in members {
        match (key.as_str(), &mut base[key], value) {
            ("properties", known @ Value::Object(_), Value::Object(fields)) => {
                fields
                    .iter()
                    .for_each(|(name, mapping)| merge_mapping(&mut known[name], mapping));
            }
            // The first matching dynamic template applies, so those of the later layer go first.
            ("dynamic_templates", Value::Array(known), Value::Array(added)) => {
                drop(known.splice(0..0, added.iter().cloned()))
            }
            (_, known, _) => value.clone_into(known),
        }
    }
}

/// Merges definitions. Later ones take precedence.
pub(super) fn merge<'a>(layers: impl Iterator<Item = &'a Value>) -> Result<Value, Error> {
    let mut merged = json!({"settings": {}, "mappings": {}, "aliases": {}});
    for layer in layers {
        change_settings(&mut merged["settings"], &layer["settings"])?;
        if !layer["mappings"].is_null() {
            merge_mapping(&mut merged["mappings"], &layer["mappings"]);
        }
        for (alias, options) in Options::of("aliases", &layer["aliases"])?.others() {
            merged["aliases"][alias] = options.clone();
        }
    }
    Ok(merged)
}

impl Store {
    /// Returns the templates of a kind, sorted by name.
    pub fn templates(&self, kind: TemplateKind) -> impl Iterator<Item = (&str, Value)> {
        let own = self
            .later
            .templates
            .iter()
            .filter(move |((own, _), _)| *own == kind);
        own.filter_map(|((_, name), body)| Some((name.as_str(), body.parse().ok()?)))
    }

    /// Returns the definition that an index template gives, including its components.
    pub fn composed(&self, template: &Value) -> Result<Value, Error> {
        let component = |name: &str| {
            let body = self
                .later
                .templates
                .get(&(TemplateKind::Component, name.to_owned()));
            parse(body.ok_or_else(|| format!("component template [{name}] does not exist"))?)
        };
        let components = names(template, "composed_of")
            .map(component)
            .collect::<Result<Vec<_>, _>>()?;
        merge(
            components
                .iter()
                .chain([template])
                .map(|layer| &layer["template"]),
        )
    }

    /// Returns the index template that applies to a name, with its own name.
    pub(super) fn index_template(&self, name: &str) -> Option<(&str, Value)> {
        self.templates(TemplateKind::Index)
            .filter(|(_, template)| applies(template, name))
            .max_by_key(|(_, template)| rank(template, "priority"))
    }

    /// Returns the definition of a new index, merged with the templates that match its name.
    pub fn with_templates<'a>(
        &self,
        index: &str,
        definition: &'a Value,
    ) -> Result<Cow<'a, Value>, Error> {
        let legacy = self
            .templates(TemplateKind::Legacy)
            .map(|(_, template)| template);
        let mut layers: Vec<Value> = match self.index_template(index) {
            Some((_, template)) => vec![self.composed(&template)?],
            None => legacy.filter(|template| applies(template, index)).collect(),
        };
        if layers.is_empty() {
            return Ok(Cow::Borrowed(definition));
        }

        let options = Options::of("index definition", definition)?;
        options.ignore(&["settings", "mappings", "aliases"]);
        options.finish()?;
        layers.sort_by_key(|template| rank(template, "order"));
        let mut merged = merge(layers.iter().chain([definition]))?;
        let aliases = merged["aliases"].as_object().into_iter().flatten();
        merged["aliases"] = aliases
            .map(|(alias, options)| (alias.replace("{index}", index), options.clone()))
            .collect();
        Ok(Cow::Owned(merged))
    }

    pub(super) fn create_template(
        &mut self,
        kind: TemplateKind,
        name: &str,
        body: &str,
    ) -> Result<(), Error> {
        if self.later.templates.contains_key(&(kind, name.to_owned())) {
            return Err(format!("template [{name}] already exists").into());
        }
        self.put_template(kind, name, body)
    }

    pub(super) fn put_template(
        &mut self,
        kind: TemplateKind,
        name: &str,
        body: &str,
    ) -> Result<(), Error> {
        if name.len() > 255 || name.contains(['*', ',']) {
            return Err(format!(
                "invalid template name [{}]: it must have at most 255 bytes, and no * or ,",
                excerpt(name)
            )
            .into());
        }
        let key = (kind, name.to_owned());
        let others = self
            .later
            .templates
            .iter()
            .filter(|(other, _)| **other != key);
        if others.fold(body.len(), |bytes, (_, other)| bytes + other.len()) > MAX_BYTES {
            return Err(
                format!("the templates would exceed the limit of {MAX_BYTES} bytes").into(),
            );
        }

        let template = parse(body)?;
        if kind == TemplateKind::Index {
            self.composed(&template)?;
            let overlaps = |other: &Value| {
                names(other, "index_patterns").any(|other_pattern| {
                    names(&template, "index_patterns")
                        .any(|own| fits(other_pattern, own) || fits(own, other_pattern))
                })
            };
            let mut others = self.templates(kind).filter(|(other, _)| *other != name);
            if let Some((other, _)) = others.find(|(_, other)| {
                rank(other, "priority") == rank(&template, "priority") && overlaps(other)
            }) {
                return Err(format!("index template [{name}] has the same [priority] as [{other}], and their patterns overlap").into());
            }
        }
        self.later.templates.insert(key, body.to_owned());
        Ok(())
    }

    pub(super) fn delete_templates(
        &mut self,
        kind: TemplateKind,
        pattern: &str,
    ) -> Result<(), Error> {
        for (user, template) in self
            .templates(TemplateKind::Index)
            .filter(|_| kind == TemplateKind::Component)
        {
            if let Some(name) = names(&template, "composed_of").find(|name| fits(pattern, name)) {
                return Err(format!(
                    "component template [{name}] is in use by index template [{user}]"
                )
                .into());
            }
        }
        if kind == TemplateKind::Index {
            self.check_templates_unused(pattern)?;
        }
        let deleted = self
            .later
            .templates
            .extract_if(.., |(own, name), _| *own == kind && fits(pattern, name))
            .count();
        if deleted == 0 && !pattern.contains('*') {
            return Err(ErrorKind::NoDocument.because(format!("template [{pattern}] missing")));
        }
        Ok(())
    }
}
