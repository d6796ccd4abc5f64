//! The bulk API. A rejected document is reported with its line number, and the others are still applied.

use super::{
    Answer, Request,
    documents::{Change, describe, if_version},
    reply::Object,
};
use crate::handle::SearchError;
use holdfast_fulltext::{Error, Write, WriteOptions, Written, options::Options};
use serde_json::Value;

const VERBS: [&str; 4] = ["index", "create", "update", "delete"];
/// The maximum number of actions in a request.
const MAX_ACTIONS: usize = 500_000;

type Writes = Vec<(Write, WriteOptions)>;

/// An action of the request.
struct Item {
    verb: &'static str,
    index: String,
    id: Option<String>,
    if_version: Option<u64>,
    routing: Option<String>,
    /// The 1-based line of the action's document.
    line: usize,
    /// The parse error that prevents the action from being attempted.
    fault: Option<String>,
}

fn read_action(text: &str, line: usize, index: Option<&str>) -> Result<Item, String> {
    let expected = || r#"expected an action on one line, such as {"index":{"_id":"1"}}"#.to_owned();
    let action: Value = serde_json::from_str(text).map_err(|_| expected())?;
    let (verb, options) = Options::of("action", &action)
        .and_then(|action| action.other("one action"))
        .map_err(|_| expected())?;
    let verb = VERBS
        .into_iter()
        .find(|known| *known == verb)
        .ok_or_else(expected)?;
    let options = Options::of(verb, options)?;
    let index = options
        .text("_index")?
        .or(index.map(str::to_owned))
        .ok_or("[_index] is missing")?;
    let id = if matches!(verb, "update" | "delete") {
        Some(options.required("_id")?)
    } else {
        options.text("_id")?
    };
    let if_version = if_version(
        options.text("if_seq_no")?.as_deref(),
        options.text("if_primary_term")?.as_deref(),
    )?;
    let routing = options.text("routing")?;
    // Ignored: updates have no conflicts to retry, and mapping types no longer exist.
    options.ignore(&["retry_on_conflict", "_type"]);
    options.finish().map(|()| Item {
        verb,
        index,
        id,
        if_version,
        routing,
        line,
        fault: None,
    })
}

/// Parses the line after an action. `routing` is the request's default.
fn read_write(
    item: &Item,
    text: &str,
    routing: Option<&str>,
) -> Result<(Write, WriteOptions), String> {
    let change = Change::read(item.verb, text, item.routing.as_deref().or(routing))?;
    if !matches!(change.source, Value::Null | Value::Bool(false)) {
        return Err(
            "[update] does not support [_source] in a bulk request; use [_mget]".to_owned(),
        );
    }
    let write = Write {
        index: item.index.clone(),
        id: item.id.clone(),
        action: change.action,
        if_version: item.if_version,
    };
    Ok((write, change.options))
}

/// Returns all items, and the writes of the valid ones.
fn read(
    body: &str,
    index: Option<&str>,
    routing: Option<&str>,
) -> Result<(Vec<Item>, Writes), String> {
    let mut lines = (1..)
        .zip(body.lines())
        .filter(|(_, text)| !text.trim().is_empty());
    let (mut items, mut writes) = (Vec::new(), Vec::new());
    while let Some((line, mut text)) = lines.next() {
        let mut item = read_action(text, line, index)
            .map_err(|fault| format!("Malformed action/metadata line [{line}]: {fault}"))?;
        if item.verb != "delete" {
            (item.line, text) = lines.next().ok_or_else(|| {
                format!("the action on line [{line}] is not followed by a document")
            })?;
        }
        match read_write(&item, text, routing) {
            Ok(write) => writes.push(write),
            Err(fault) => item.fault = Some(fault),
        }
        if items.len() == MAX_ACTIONS {
            return Err(format!(
                "the request exceeds the limit of {MAX_ACTIONS} actions"
            ));
        }
        items.push(item);
    }
    if items.is_empty() {
        Err("the request has no actions".to_owned())
    } else {
        Ok((items, writes))
    }
}

fn answer(items: Vec<Item>, results: Vec<Result<Written, SearchError>>) -> Object {
    let (mut results, mut answers, mut has_errors) = (results.into_iter(), Vec::new(), false);
    for item in items {
        let result = item.fault.map_or_else(
            || results.next().expect("each write has a result"),
            |fault| Err(fault.into()),
        );
        has_errors |= result.is_err();
        let answer = match result.map(|written| describe(&written)) {
            Ok((status, answer)) => answer.with("status", status),
            Err(SearchError::Index(error)) => Object::naming(&item.index, item.id).refusing(
                &Error {
                    message: format!("line {}: {error}", item.line),
                    ..error
                }
                .into(),
            ),
            Err(rejection) => Object::naming(&item.index, item.id).refusing(&rejection),
        };
        answers.push(Object::default().raw(item.verb, answer.json()));
    }
    Object::default()
        .with("errors", has_errors)
        .list("items", &answers)
}

pub(super) async fn bulk(request: &Request<'_>) -> Answer {
    // Parsing a large body inline would stall the cluster's own tasks.
    let (host, body, index) = (
        &request.reach.backend.host,
        request.body().to_owned(),
        request.indexes.clone(),
    );
    let routing = request.parameter("routing").map(str::to_owned);
    request.parameters.finish()?;

    let (items, writes) = host
        .blocking(move |_| read(&body, index.as_deref(), routing.as_deref()))
        .await?;
    let results = request.reach.write_with(writes).await;
    if let Some(Err(rejection @ SearchError::Node(_))) = results.first() {
        return Err(rejection.clone());
    }
    Ok(host
        .blocking(move |_| answer(items, results))
        .await
        .with("took", request.took())
        .into())
}
