//! Creates, changes, describes and deletes indexes.

use super::{
    HandlerResult, Request,
    aliases::aliases,
    reply::{Object, SHARDS, acknowledged},
};
use holdfast_fulltext::{
    Command, Error, ExtendedCommand, IndexInfo, change_settings,
    options::{fits, text_of},
};
use serde_json::{Value, json};

pub(super) async fn create(request: &Request<'_>) -> HandlerResult {
    request
        .access
        .create(request.names(), request.json()?)
        .await?;
    Ok(json!({"acknowledged": true, "shards_acknowledged": true, "index": request.names()}).into())
}

pub(super) async fn delete(request: &Request<'_>) -> HandlerResult {
    let indexes = request.indexes_in("all").await?;
    if indexes
        .iter()
        .any(|index| !request.names().split(',').any(|name| name == index.name))
    {
        return Err(
            "wildcards and aliases are not allowed when deleting indexes; specify the index names"
                .to_owned()
                .into(),
        );
    }
    request
        .access
        .propose(Command::Drop(
            indexes.into_iter().map(|index| index.name).collect(),
        ))
        .await?;
    acknowledged()
}

/// Adds `settings` or `mappings`.
pub(super) async fn define(request: &Request<'_>, part: &str) -> HandlerResult {
    let mut body = request.json()?;
    // The wrapper object is optional. If it has sibling members, the whole body is parsed, and rejected.
    if body
        .as_object()
        .is_some_and(|members| members.len() == 1 && members.contains_key(part))
    {
        body = body[part].take();
    }
    let names = request.names_in("all").await?;
    request.access.define(&names, json!({part: body})).await?;
    acknowledged()
}

pub(super) async fn set_open(
    request: &Request<'_>,
    command: fn(String) -> ExtendedCommand,
) -> HandlerResult {
    request
        .access
        .propose_upgraded(command(request.names_in("all").await?))
        .await?;
    Ok(json!({"acknowledged": true, "shards_acknowledged": true}).into())
}

/// A no-op: writes are already durable and searchable, and each node merges independently.
pub(super) async fn refresh(request: &Request<'_>) -> HandlerResult {
    request.indexes_in("open").await?;
    Ok(Object::default().raw("_shards", SHARDS).into())
}

/// Adds each setting under its dotted name, as text. Analysis keeps its types, because clients compare it with their own.
fn flatten(name: String, value: &Value, flat: &mut Vec<(String, Value)>) {
    let text = |value: &Value| text_of(value).map_or(value.clone(), Value::from);
    match value {
        Value::Object(members) => members
            .iter()
            .for_each(|(key, member)| flatten(format!("{name}.{key}"), member, flat)),
        _ if name.starts_with("index.analysis.") => flat.push((name, value.clone())),
        Value::Array(items) => flat.push((name, items.iter().map(text).collect())),
        _ => flat.push((name, text(value))),
    }
}

/// Formats the settings whose names match a list of patterns.
pub(super) fn print_settings(
    request: &Request<'_>,
    settings: &Value,
    patterns: &str,
) -> Result<Value, Error> {
    let mut normal = json!({});
    change_settings(&mut normal, settings)?;
    let mut flat = Vec::new();
    flatten("index".to_owned(), &normal, &mut flat);
    let is_selected = |name: &str| {
        patterns
            .split(',')
            .any(|pattern| pattern == "_all" || fits(pattern, name))
    };
    let flat: Value = flat
        .into_iter()
        .filter(|(name, _)| is_selected(name))
        .collect();
    if request.flag("flat_settings") || flat == json!({}) {
        return Ok(flat);
    }
    let mut nested = json!({});
    change_settings(&mut nested, &flat)?;
    Ok(json!({"index": nested}))
}

/// Describes indexes, or one part of their definitions. `settings` is a list of patterns.
pub(super) async fn describe(
    request: &Request<'_>,
    part: Option<&str>,
    settings: &str,
) -> HandlerResult {
    request.flag("flat_settings");
    let describe = |index: &IndexInfo| {
        let mut all = json!({"number_of_shards": "1", "number_of_replicas": "0", "provided_name": index.name, "uuid": format!("{:x}", index.id)});
        change_settings(&mut all, index.definition.settings())?;
        let description = json!({"aliases": aliases(index, "*"), "mappings": index.definition.mappings(), "settings": print_settings(request, &all, settings)?});
        Ok((
            index.name.clone(),
            part.map(|part| json!({part: description[part]}))
                .unwrap_or(description),
        ))
    };
    let indexes = request
        .indexes_in(if part == Some("settings") {
            "all"
        } else {
            "open"
        })
        .await?;
    let described = indexes
        .iter()
        .map(describe)
        .collect::<Result<Vec<_>, Error>>()?;
    Ok(described
        .into_iter()
        .filter(|(_, found)| found["settings"] != json!({}))
        .collect::<Value>()
        .into())
}
