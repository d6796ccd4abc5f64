//! Stores and lists index, component and search templates, and runs search templates.

use super::{
    HandlerResult, Reply, Request, indexes::print_settings, mustache, reply::acknowledged,
    request::search_body, search,
};
use crate::{define::validate_new, error::SearchError};
use holdfast_fulltext::{
    Error, ErrorKind, ExtendedCommand, TemplateKind,
    options::{Options, fits},
};
use serde_json::{Value, json};

/// Returns the kind of template that a path begins with.
pub(super) fn kind(segment: &str) -> Option<TemplateKind> {
    Some(match segment {
        "_index_template" => TemplateKind::Index,
        "_component_template" => TemplateKind::Component,
        "_template" => TemplateKind::Legacy,
        "_scripts" => TemplateKind::Script,
        _ => return None,
    })
}

/// Accepts only the default value of each option of a data stream.
fn check_data_stream(stream: &Value) -> Result<(), Error> {
    let options = Options::of("data_stream", stream)?;
    options.choice("hidden", &[("false", ())])?;
    options.choice("allow_custom_routing", &[("false", ())])?;
    let field = Options::of("timestamp_field", options.value("timestamp_field"))?;
    field.choice("name", &[("@timestamp", ())])?;
    field.finish()?;
    Ok(options.finish()?)
}

/// Validates a template, and returns it in the form in which it is stored.
fn normalized(kind: TemplateKind, body: &Value) -> Result<Value, Error> {
    let options = Options::of("template", body)?;
    let mut stored = body.clone();
    if kind == TemplateKind::Script {
        let script = Options::of("script", options.value("script"))?;
        script
            .choice("lang", &[("mustache", ())])?
            .ok_or_else(|| ErrorKind::Invalid.because("[script] requires [lang]"))?;
        stored["script"]["source"] = template_text(
            script
                .get("source")
                .ok_or_else(|| ErrorKind::Invalid.because("[script] requires [source]"))?,
        )
        .into();
        script.finish()?;
        options.finish()?;
        return Ok(stored);
    }

    options.parsed::<i64>("version", "an integer")?;
    if kind != TemplateKind::Component {
        let patterns = options.texts("index_patterns")?;
        stored["index_patterns"] = Some(patterns)
            .filter(|patterns| !patterns.is_empty())
            .ok_or_else(|| ErrorKind::Invalid.because("index patterns are missing"))?
            .into();
    }
    if kind == TemplateKind::Legacy {
        stored["order"] = options
            .parsed::<i32>("order", "an integer")?
            .unwrap_or(0)
            .into();
        for part in ["settings", "mappings", "aliases"] {
            stored[part] = options.get(part).cloned().unwrap_or(json!({}));
        }
    } else {
        let template = Options::of("template", options.value("template"))?;
        template.ignore(&["settings", "mappings", "aliases"]);
        template.finish()?;
        options.ignore(&["_meta"]);
    }
    if kind == TemplateKind::Index {
        options.count("priority")?;
        stored["composed_of"] = options.texts("composed_of")?.into();
        if let Some(stream) = options.get("data_stream") {
            check_data_stream(stream)?;
        }
    }
    options.finish()?;
    Ok(stored)
}

pub(super) async fn put(request: &Request<'_>, kind: TemplateKind, name: &str) -> HandlerResult {
    let access = request.access;
    let body = request.json_with(if kind == TemplateKind::Legacy {
        &["order"]
    } else {
        &[]
    })?;
    let template = normalized(kind, &body)?;
    let command = if request.flag("create") {
        ExtendedCommand::CreateTemplate
    } else {
        ExtendedCommand::PutTemplate
    };

    let definition = match kind {
        TemplateKind::Legacy => {
            json!({"settings": template["settings"], "mappings": template["mappings"]})
        }
        TemplateKind::Index => {
            let own = template.clone();
            access
                .with_store(move |store, _| store.composed(&own))
                .await?
                .unwrap_or_else(|| template["template"].clone())
        }
        // A component may refer to analyzers that another one defines.
        _ => json!({"settings": template["template"]["settings"]}),
    };
    let has_data_stream = !template["data_stream"].is_null();
    if has_data_stream
        && definition["aliases"]
            .as_object()
            .is_some_and(|aliases| !aliases.is_empty())
    {
        return Err("a template with [data_stream] does not support [aliases]"
            .to_owned()
            .into());
    }
    access.search(move || validate_new(&definition)).await?;
    access
        .propose_upgraded(command(kind, name.to_owned(), template.to_string()))
        .await?;
    acknowledged()
}

pub(super) async fn delete(
    request: &Request<'_>,
    kind: TemplateKind,
    pattern: &str,
) -> HandlerResult {
    request
        .access
        .propose_upgraded(ExtendedCommand::DeleteTemplates(kind, pattern.to_owned()))
        .await?;
    acknowledged()
}

async fn find(
    request: &Request<'_>,
    kind: TemplateKind,
    patterns: &str,
) -> Result<Vec<(String, Value)>, SearchError> {
    let patterns = patterns.to_owned();
    let found = request.access.with_store(move |store, _| {
        let matching = store
            .templates(kind)
            .filter(|(name, _)| patterns.split(',').any(|pattern| fits(pattern, name)));
        Ok(matching
            .map(|(name, template)| (name.to_owned(), template))
            .collect())
    });
    Ok(found.await?.unwrap_or_default())
}

/// Formats the settings and aliases of a definition as those of an index.
fn print_definition(request: &Request<'_>, definition: &mut Value) -> Result<(), Error> {
    if let Some(settings) = definition.get_mut("settings") {
        *settings = print_settings(request, settings, "*")?;
    }
    let aliases = definition
        .get_mut("aliases")
        .and_then(Value::as_object_mut)
        .into_iter()
        .flat_map(|aliases| aliases.values_mut());
    for options in aliases.filter_map(Value::as_object_mut) {
        if let Some(routing) = options.remove("routing") {
            for name in ["index_routing", "search_routing"] {
                options.entry(name).or_insert(routing.clone());
            }
        }
    }
    Ok(())
}

pub(super) async fn get(
    request: &Request<'_>,
    kind: TemplateKind,
    patterns: Option<&str>,
) -> HandlerResult {
    request.access.check_names(request.access.scope, "*")?;
    request.flag("flat_settings");
    let mut found = find(request, kind, patterns.unwrap_or("*")).await?;
    for (_, template) in &mut found {
        let definition = if kind == TemplateKind::Legacy {
            Some(template)
        } else {
            template.get_mut("template")
        };
        definition
            .map(|definition| print_definition(request, definition))
            .transpose()?;
    }

    let status = if found.is_empty() && patterns.is_some() {
        404
    } else {
        200
    };
    let listed = |key: &str| json!({format!("{key}s"): Vec::from_iter(found.iter().map(|(name, template)| json!({"name": name, key: template})))});
    let body = match (kind, found.first()) {
        (TemplateKind::Index, _) => listed("index_template"),
        (TemplateKind::Component, _) => listed("component_template"),
        (TemplateKind::Script, Some((name, stored))) => {
            json!({"_id": name, "found": true, "script": stored["script"]})
        }
        (TemplateKind::Script, None) => json!({"_id": patterns, "found": false}),
        _ => found.iter().cloned().collect(),
    };
    Ok(Reply {
        status,
        ..body.into()
    })
}

fn template_text(source: &Value) -> String {
    source
        .as_str()
        .map_or_else(|| source.to_string(), str::to_owned)
}

/// Returns the search that the template of a request gives.
async fn rendered(request: &Request<'_>) -> Result<Value, SearchError> {
    let (source, id, parameters) = {
        let body = request.json()?;
        let options = Options::of("search template", &body)?;
        options.either("source", "id")?;
        let members = (
            options.get("source").map(template_text),
            options.text("id")?,
            options.value("params").clone(),
        );
        options.finish().map(|()| members)?
    };
    let source = match (source, id) {
        (Some(source), _) => source,
        (_, Some(id)) => {
            let stored = find(request, TemplateKind::Script, &id)
                .await?
                .into_iter()
                .find(|(name, _)| *name == id);
            template_text(
                &stored
                    .ok_or_else(|| {
                        ErrorKind::NoDocument.because(format!("unable to find script [{id}]"))
                    })?
                    .1["script"]["source"],
            )
        }
        _ => {
            return Err("a search template requires [source] or [id]"
                .to_owned()
                .into());
        }
    };
    request
        .access
        .search(move || search_body(&mustache::render(&source, &parameters)?))
        .await
}

pub(super) async fn search(request: &Request<'_>) -> HandlerResult {
    search::run(request, rendered(request).await?).await
}

pub(super) async fn render(request: &Request<'_>) -> HandlerResult {
    Ok(json!({"template_output": rendered(request).await?}).into())
}
