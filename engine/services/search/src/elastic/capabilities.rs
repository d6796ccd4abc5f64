//! Describes individual fields: `_mapping/field` and `_field_caps`.

use super::{HandlerResult, Request};
use holdfast_fulltext::{
    Definition, Encoding, IndexInfo, Kind,
    options::{Options, fits, text_of},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Returns the mappings of the fields, subfields and objects whose names match a list of patterns.
fn mappings<'a>(definition: &'a Definition, patterns: &[String]) -> Vec<(String, &'a Value)> {
    let mut all = Vec::new();
    for (path, mapping) in definition.flat_mappings() {
        all.push((path.to_owned(), mapping));
        all.extend(
            mapping["fields"]
                .as_object()
                .into_iter()
                .flatten()
                .map(|(name, subfield)| (format!("{path}.{name}"), subfield)),
        );
    }
    all.retain(|(name, _)| patterns.iter().any(|pattern| fits(pattern, name)));
    all
}

pub(super) async fn field_mappings(request: &Request<'_>, names: &str) -> HandlerResult {
    let patterns: Vec<String> = names.split(',').map(str::to_owned).collect();
    let describe = |index: &IndexInfo| {
        let fields = mappings(&index.definition, &patterns)
            .into_iter()
            .filter(|(name, _)| index.definition.field(name).is_some());
        let fields = fields.map(|(name, mapping)| (name.clone(), json!({"full_name": name, "mapping": {name.rsplit('.').next().unwrap_or_default(): mapping}})));
        (
            index.name.clone(),
            json!({"mappings": fields.collect::<Value>()}),
        )
    };
    Ok(request
        .indexes_in("open")
        .await?
        .iter()
        .map(describe)
        .collect::<Value>()
        .into())
}

/// The indexes in which a field has one type, and those of them where it lacks a capability.
#[derive(Default)]
struct Capabilities<'a> {
    indexes: Vec<&'a str>,
    not_searchable: Vec<&'a str>,
    not_aggregatable: Vec<&'a str>,
}

impl<'a> Capabilities<'a> {
    fn add(&mut self, index: &'a IndexInfo, name: &str, mapping: &Value) {
        let is =
            |option: &str, value: &str| text_of(&mapping[option]).is_some_and(|text| text == value);
        let field = index.definition.field(name);
        let is_searchable = field.is_some_and(|field| field.encoding() != Encoding::Binary)
            && !is("index", "false");
        let is_aggregatable = field.is_some_and(|field| match (field.kind, field.encoding()) {
            (Kind::Text, _) => is("fielddata", "true"),
            (Kind::Completion, _) | (_, Encoding::Binary | Encoding::Vector | Encoding::Range) => {
                false
            }
            _ => !is("doc_values", "false"),
        });
        self.indexes.push(&index.name);
        self.not_searchable
            .extend((!is_searchable).then_some(index.name.as_str()));
        self.not_aggregatable
            .extend((!is_aggregatable).then_some(index.name.as_str()));
    }

    fn describe(&self, type_name: &str, has_other_types: bool) -> Value {
        let mut description = json!({"type": type_name, "searchable": self.not_searchable.is_empty(), "aggregatable": self.not_aggregatable.is_empty()});
        let is_partial = |lacking: &[&str]| (1..self.indexes.len()).contains(&lacking.len());
        let lists = [
            ("indices", &self.indexes, has_other_types),
            (
                "non_searchable_indices",
                &self.not_searchable,
                is_partial(&self.not_searchable),
            ),
            (
                "non_aggregatable_indices",
                &self.not_aggregatable,
                is_partial(&self.not_aggregatable),
            ),
        ];
        for (name, indexes, _) in lists.into_iter().filter(|(.., is_shown)| *is_shown) {
            description[name] = json!(indexes);
        }
        description
    }
}

pub(super) async fn field_capabilities(request: &Request<'_>) -> HandlerResult {
    let patterns = {
        let body = request.json()?;
        let body = Options::of("request", &body)?;
        let mut patterns = body.texts("fields")?;
        patterns.extend(request.list("fields").into_iter().map(str::to_owned));
        body.finish().map(|()| patterns)?
    };
    if patterns.is_empty() {
        return Err("[fields] is missing".to_owned().into());
    }
    let includes_unmapped = request.flag("include_unmapped");
    let indexes = request.indexes_in("open").await?;

    let mut fields = BTreeMap::<String, BTreeMap<&str, Capabilities<'_>>>::new();
    for index in &indexes {
        let all: BTreeMap<_, _> = mappings(&index.definition, &["*".to_owned()])
            .into_iter()
            .collect();
        for (name, mapping) in mappings(&index.definition, &patterns) {
            // An alias has the type of its target.
            let mapping = mapping["path"]
                .as_str()
                .and_then(|target| all.get(target).copied())
                .unwrap_or(mapping);
            let type_name = mapping["type"].as_str().unwrap_or("object");
            fields
                .entry(name.clone())
                .or_default()
                .entry(type_name)
                .or_default()
                .add(index, &name, mapping);
        }
    }
    for (name, types) in fields.iter_mut().filter(|_| includes_unmapped) {
        let mapped: Vec<&str> = types
            .values()
            .flat_map(|capabilities| capabilities.indexes.clone())
            .collect();
        for index in indexes
            .iter()
            .filter(|index| !mapped.contains(&index.name.as_str()))
        {
            types
                .entry("unmapped")
                .or_default()
                .add(index, name, &Value::Null);
        }
    }

    let describe = |types: &BTreeMap<&str, Capabilities<'_>>| -> Value {
        types
            .iter()
            .map(|(name, capabilities)| (*name, capabilities.describe(name, types.len() > 1)))
            .collect()
    };
    let fields: Value = fields
        .iter()
        .map(|(name, types)| (name, describe(types)))
        .collect();
    Ok(json!({"indices": Vec::from_iter(indexes.iter().map(|index| &index.name)), "fields": fields}).into())
}
