//! Replaces the references to other documents in a request by their contents, before its queries are parsed.

use crate::{error::SearchError, handle::IndexAccess};
use holdfast_fulltext::{
    Error,
    options::{Options, listed},
};
use serde_json::Value;

/// The maximum number of references in a request.
const MAX_LOOKUPS: usize = 100;

enum Lookup<'a> {
    /// The values of a `terms` query: an object with `index`, `id` and `path`.
    Terms(&'a mut Value),
    /// A document of `more_like_this`, with `_index` and `_id`.
    Example(&'a mut Value),
}

fn find<'a>(value: &'a mut Value, found: &mut Vec<Lookup<'a>>) {
    let members = match value {
        Value::Array(items) => return items.iter_mut().for_each(|item| find(item, found)),
        Value::Object(members) => members,
        _ => return,
    };
    for (name, member) in members {
        let has_lookup = member
            .as_object()
            .is_some_and(|fields| fields.values().any(|values| values["index"].is_string()));
        match name.as_str() {
            "terms" if has_lookup => {
                let fields = member
                    .as_object_mut()
                    .into_iter()
                    .flat_map(|fields| fields.values_mut());
                found.extend(
                    fields
                        .filter(|values| values.is_object())
                        .map(Lookup::Terms),
                );
            }
            "more_like_this" => {
                let options = member
                    .as_object_mut()
                    .into_iter()
                    .flat_map(|options| options.values_mut());
                let examples = options.flat_map(|examples| match examples {
                    Value::Array(items) => items.as_mut_slice(),
                    single => std::slice::from_mut(single),
                });
                found.extend(
                    examples
                        .filter(|example| {
                            example.get("_index").is_some() && example.get("doc").is_none()
                        })
                        .map(Lookup::Example),
                );
            }
            "params" | "meta" => {}
            _ => find(member, found),
        }
    }
}

async fn source(access: IndexAccess<'_>, index: String, id: String) -> Result<Value, SearchError> {
    let index = access.searchable(&index)?;
    let missing = holdfast_fulltext::Error::no_index(&index);
    let (_, document) = access
        .with_store(move |store, disk| store.get(disk, &index, &id))
        .await?
        .ok_or(missing)?;
    let source = document.map_or("{}".to_owned(), |document| document.source);
    Ok(source
        .parse()
        .map_err(|error| format!("cannot read a document that the query refers to: {error}"))?)
}

/// Returns the index, the id and the path of a terms lookup.
fn read_terms(lookup: &Value) -> Result<(String, String, String), Error> {
    let options = Options::of("terms lookup", lookup)?;
    let members = (
        options.required("index")?,
        options.required("id")?,
        options.required("path")?,
    );
    // There is only one shard.
    options.ignore(&["routing"]);
    options.finish()?;
    Ok(members)
}

fn values_at(value: &Value, path: &str) -> Vec<Value> {
    let mut values = Vec::new();
    for (name, member) in listed(value).iter().filter_map(Value::as_object).flatten() {
        match path.strip_prefix(name.as_str()) {
            Some("") => values.extend(
                listed(member)
                    .iter()
                    .filter(|item| !item.is_null())
                    .cloned(),
            ),
            Some(rest) if rest.starts_with('.') => values.extend(values_at(member, &rest[1..])),
            _ => {}
        }
    }
    values
}

pub(super) async fn resolve(access: IndexAccess<'_>, body: &mut Value) -> Result<(), SearchError> {
    let mut lookups = Vec::new();
    find(body, &mut lookups);
    if lookups.len() > MAX_LOOKUPS {
        return Err(format!("the request refers to more than {MAX_LOOKUPS} documents").into());
    }
    for lookup in lookups {
        match lookup {
            Lookup::Terms(values) => {
                let (index, id, path) = read_terms(values)?;
                *values = values_at(&source(access, index, id).await?, &path).into();
            }
            Lookup::Example(example) => {
                let (index, id) = Options::of("like", example).and_then(|options| {
                    Ok((options.required("_index")?, options.required("_id")?))
                })?;
                example["doc"] = source(access, index, id).await?;
            }
        }
    }
    Ok(())
}
