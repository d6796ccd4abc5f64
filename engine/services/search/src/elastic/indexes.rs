//! Creates, changes, describes and deletes indexes and aliases.

use super::{
    Answer, Reply, Request,
    reply::{Object, SHARDS},
};
use holdfast_fulltext::{
    AliasChange, Command, IndexInfo,
    options::{Options, fits, text_of},
};
use serde_json::{Value, json};

async fn acknowledge(request: &Request<'_>, command: Command) -> Answer {
    request.reach.propose(command).await?;
    Ok(json!({"acknowledged": true}).into())
}

pub(super) async fn create(request: &Request<'_>) -> Answer {
    request
        .reach
        .create(request.names(), request.json()?)
        .await?;
    Ok(json!({"acknowledged": true, "shards_acknowledged": true, "index": request.names()}).into())
}

pub(super) async fn delete(request: &Request<'_>) -> Answer {
    let indexes = request
        .reach
        .describe(request.names(), request.absent())
        .await?;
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
    acknowledge(
        request,
        Command::Drop(indexes.into_iter().map(|index| index.name).collect()),
    )
    .await
}

/// Adds `settings` or `mappings`.
pub(super) async fn define(request: &Request<'_>, part: &str) -> Answer {
    let mut body = request.json()?;
    // The wrapper object is optional. If it has sibling members, the whole body is parsed, and rejected.
    if body
        .as_object()
        .is_some_and(|members| members.len() == 1 && members.contains_key(part))
    {
        body = body[part].take();
    }
    let names = request.present_names().await?;
    request.reach.define(&names, json!({part: body})).await?;
    Ok(json!({"acknowledged": true}).into())
}

/// A no-op: writes are already durable and searchable, and each node merges independently.
pub(super) async fn refresh(request: &Request<'_>) -> Answer {
    request
        .reach
        .describe(request.names(), request.absent())
        .await?;
    Ok(Object::default().raw("_shards", SHARDS).into())
}

/// Returns the aliases of an index that match a list of patterns.
pub(crate) fn aliases(index: &IndexInfo, patterns: &str) -> Value {
    // The last matching pattern wins, and a leading `-` excludes.
    let is_listed = |alias: &str| {
        let last = patterns
            .rsplit(',')
            .find(|pattern| fits(pattern.trim_start_matches('-'), alias));
        last.is_some_and(|pattern| !pattern.starts_with('-'))
    };
    let fitting = index.aliases.iter().filter(|(alias, _)| is_listed(alias));
    fitting
        .map(|(alias, writes)| {
            (
                alias,
                writes.map_or(json!({}), |writes| json!({"is_write_index": writes})),
            )
        })
        .collect()
}

pub(super) async fn describe(request: &Request<'_>, part: Option<&str>) -> Answer {
    let describe = |index: &IndexInfo| {
        let mut settings = json!({"number_of_shards": "1", "number_of_replicas": "0", "provided_name": index.name, "uuid": format!("{:x}", index.id)});
        for (name, value) in index
            .definition
            .settings()
            .as_object()
            .into_iter()
            .flatten()
        {
            settings[name] = text_of(value).map_or(value.clone(), Value::from);
        }
        let whole = json!({"aliases": aliases(index, "*"), "mappings": index.definition.mappings(), "settings": {"index": settings}});
        (
            index.name.clone(),
            part.map(|part| json!({part: whole[part]})).unwrap_or(whole),
        )
    };
    Ok(request
        .reach
        .describe(request.names(), request.absent())
        .await?
        .iter()
        .map(describe)
        .collect::<Value>()
        .into())
}

pub(super) async fn list_aliases(request: &Request<'_>, names: Option<&str>) -> Answer {
    let indexes = request
        .reach
        .describe(request.names(), request.absent())
        .await?;
    let found = indexes.iter().map(|index| {
        (
            &index.name,
            json!({"aliases": aliases(index, names.unwrap_or("*"))}),
        )
    });
    let found: Value = found
        .filter(|(_, found)| names.is_none() || found["aliases"] != json!({}))
        .collect();
    Ok(
        match names.filter(|names| found == json!({}) && !names.contains('*')) {
            Some(names) => Reply {
                status: 404,
                ..json!({"error": format!("alias [{names}] missing"), "status": 404}).into()
            },
            None => found.into(),
        },
    )
}

fn read_changes(body: &Value) -> Result<Command, String> {
    let (body, mut changes) = (Options::of("request", body)?, Vec::new());
    for action in body.list("actions") {
        let (verb, options) = Options::of("actions", action)?.other("one action")?;
        let options = Options::of(verb, options)?;
        let indexes = [options.texts("index")?, options.texts("indices")?]
            .concat()
            .join(",");
        let (aliases, takes_writes) = (
            [options.texts("alias")?, options.texts("aliases")?].concat(),
            options.flag("is_write_index")?,
        );
        if !matches!(verb, "add" | "remove") || indexes.is_empty() || aliases.is_empty() {
            return Err("an action must be [add] or [remove], with [index] and [alias]".to_owned());
        }
        options
            .choice("must_exist", &[("false", ())])
            .and_then(|_| options.finish())?;
        changes.extend(aliases.into_iter().map(|alias| AliasChange {
            indexes: indexes.clone(),
            alias,
            adds: verb == "add",
            takes_writes,
        }));
    }
    body.finish().map(|()| Command::Alias(changes))
}

pub(super) async fn change_aliases(request: &Request<'_>) -> Answer {
    acknowledge(request, read_changes(&request.json()?)?).await
}

pub(super) async fn change_alias(request: &Request<'_>, verb: &str, names: &str) -> Answer {
    let mut options = request.json()?;
    for (key, in_path) in [("index", request.names()), ("alias", names)] {
        if !options[key].is_null() && options[key] != in_path {
            return Err(format!(
                "[{key}] is {} in the body but [{in_path}] in the path; specify only one",
                options[key]
            )
            .into());
        }
    }
    (options["index"], options["alias"]) = (request.names().into(), names.split(',').collect());
    acknowledge(request, read_changes(&json!({"actions": {verb: options}}))?).await
}
