//! The bulk API. A rejected document is reported with its line number, and the others are still applied.

use super::{
    HandlerResult, Request,
    documents::describe,
    reply::Object,
    writes::{self, Change},
};
use crate::error::SearchError;
use holdfast_fulltext::{Error, ErrorKind, Written, options::Options};
use serde_json::{Map, Value};

const VERBS: [&str; 4] = ["index", "create", "update", "delete"];
/// The maximum number of actions in a request.
const MAX_ACTIONS: usize = 500_000;

/// An action of the request.
struct Item {
    verb: &'static str,
    index: String,
    id: Option<String>,

    /// The 1-based line of the action's document.
    line: usize,
    /// The parse error that prevents the action from being attempted.
    error: Option<Error>,
}

/// Parses an action line. `defaults` has the request's parameters.
fn read_action(
    text: &str,
    line: usize,
    index: Option<&str>,
    defaults: &Value,
) -> Result<(Item, Change), Error> {
    let expected = || r#"expected an action on one line, such as {"index":{"_id":"1"}}"#.to_owned();
    let mut action: Map<String, Value> = serde_json::from_str(text).map_err(|_| expected())?;
    let is_single = action.len() == 1;
    let (verb, mut options) = VERBS
        .into_iter()
        .find_map(|verb| Some((verb, action.remove(verb)?)))
        .filter(|_| is_single)
        .ok_or_else(expected)?;
    Options::of(verb, &options)?;
    for (name, value) in defaults.as_object().into_iter().flatten() {
        if options[name].is_null() {
            options[name] = value.clone();
        }
    }

    let options = Options::of(verb, &options)?;
    let index = options
        .text("_index")?
        .or_else(|| index.map(str::to_owned))
        .ok_or_else(|| ErrorKind::Invalid.because("[_index] is missing"))?;
    let id = if matches!(verb, "update" | "delete") {
        Some(options.required("_id")?)
    } else {
        options.text("_id")?
    };
    let change = Change::new(verb, index.clone(), id.clone(), &options)?;
    // Ignored: conflicts are always retried, and mapping types no longer exist.
    options.ignore(&["retry_on_conflict", "_type"]);
    options.finish()?;
    Ok((
        Item {
            verb,
            index,
            id,
            line,
            error: None,
        },
        change,
    ))
}

/// Adds the line after an action.
fn read_body(change: Change, text: &str) -> Result<Change, Error> {
    let change = change.with_body(text)?;
    if !matches!(change.source, Value::Null | Value::Bool(false)) {
        return Err(ErrorKind::Invalid
            .because("[update] does not support [_source] in a bulk request; use [_mget]"));
    }
    Ok(change)
}

/// Returns all items, and the changes of the valid ones.
fn read(
    body: &str,
    index: Option<&str>,
    defaults: &Value,
) -> Result<(Vec<Item>, Vec<Change>), Error> {
    let mut lines = (1..)
        .zip(body.lines())
        .filter(|(_, text)| !text.trim().is_empty());
    let mut items = Vec::new();
    let mut writes = Vec::new();
    while let Some((line, mut text)) = lines.next() {
        let (mut item, change) = read_action(text, line, index, defaults)
            .map_err(|error| format!("Malformed action/metadata line [{line}]: {error}"))?;
        if item.verb != "delete" {
            (item.line, text) = lines.next().ok_or_else(|| {
                format!("the action on line [{line}] is not followed by a document")
            })?;
        }
        match read_body(change, text) {
            Ok(write) => writes.push(write),
            Err(error) => item.error = Some(error),
        }
        if items.len() == MAX_ACTIONS {
            return Err(format!("the request exceeds the limit of {MAX_ACTIONS} actions").into());
        }
        items.push(item);
    }
    if items.is_empty() {
        Err(ErrorKind::Invalid.because("the request has no actions"))
    } else {
        Ok((items, writes))
    }
}

fn build_response(items: Vec<Item>, results: Vec<Result<Written, SearchError>>) -> Object {
    let mut results = results.into_iter();
    let mut responses = Vec::new();
    let mut has_errors = false;
    for item in items {
        let result = item.error.map_or_else(
            || results.next().expect("each write has a result"),
            |error| Err(error.into()),
        );
        has_errors |= result.is_err();
        let response = match result.map(|written| describe(&written)) {
            Ok((status, response)) => response.with("status", status),
            Err(SearchError::Index(error)) if !error.is_blocked() && !error.is_closed() => {
                Object::naming(&item.index, item.id).with_error(
                    &Error {
                        message: format!("line {}: {error}", item.line),
                        ..error
                    }
                    .into(),
                )
            }
            Err(rejection) => Object::naming(&item.index, item.id).with_error(&rejection),
        };
        responses.push(Object::default().raw(item.verb, response.json()));
    }
    Object::default()
        .with("errors", has_errors)
        .list("items", &responses)
}

pub(super) async fn bulk(request: &Request<'_>) -> HandlerResult {
    // Parsing a large body inline would stall the cluster's own tasks.
    let host = &request.access.backend.host;
    let body = request.body().to_owned();
    let index = request.indexes.clone();
    let defaults = request.parameters_as_json(&["routing", "require_alias"]);
    request.parameters.finish()?;

    let (items, writes) = host
        .blocking(move |_| read(&body, index.as_deref(), &defaults))
        .await?;
    let results = writes::apply(request.access, writes).await;
    if let Some(Err(rejection @ SearchError::Node(_))) = results.first() {
        return Err(rejection.clone());
    }
    Ok(host
        .blocking(move |_| build_response(items, results))
        .await
        .with("took", request.elapsed_ms())
        .into())
}
