//! Writes and reads documents by their ids.

use super::{
    Answer, Reply, Request,
    hits::{Budget, MAX_HITS, read_selection},
    reply::Object,
};
use crate::handle::SearchError;
use holdfast_fulltext::{
    Action, Document, Effect, Error, ErrorKind, Write, WriteOptions, Written,
    options::Options,
    source::{self, Selection},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// One of the actions `index`, `create`, `update` and `delete`, as its body describes it.
pub(super) struct Change {
    pub action: Action,
    pub options: WriteOptions,
    /// The `_source` of an update, or `null`.
    pub source: Value,
}

impl Change {
    pub fn read(verb: &str, body: &str, routing: Option<&str>) -> Result<Change, String> {
        let mut options = WriteOptions::default();
        options.routing = routing
            .filter(|routing| !routing.is_empty())
            .map(str::to_owned);
        let action = match verb {
            "index" => Action::Put(body.to_owned()),
            "create" => Action::Create(body.to_owned()),
            "update" => return Change::read_update(body, options),
            _ => {
                // There is only one shard, so a delete does not need the routing.
                options.routing = None;
                Action::Delete
            }
        };
        Ok(Change {
            action,
            options,
            source: Value::Null,
        })
    }

    fn read_update(body: &str, mut options: WriteOptions) -> Result<Change, String> {
        // Documents are kept as text, which preserves their numbers and member order.
        let mut documents = BTreeMap::new();
        let mut others = json!({});
        for (name, json) in
            source::members(body).map_err(|fault| format!("failed to parse the update: {fault}"))?
        {
            match &*name {
                "doc" | "upsert" => drop(documents.insert(name, json)),
                "doc_as_upsert" | "detect_noop" | "_source" => {
                    others[&*name] = json
                        .parse()
                        .map_err(|error| format!("failed to parse [{name}]: {error}"))?
                }
                _ => {
                    return Err(format!(
                        "[update] does not support [{name}]; put the changed fields in [doc]"
                    ));
                }
            }
        }

        let others = Options::of("update", &others)?;
        let change = documents.get("doc").ok_or("[update] requires [doc]")?;
        let new = if others.flag("doc_as_upsert")? == Some(true) {
            Some(change)
        } else {
            documents.get("upsert")
        };
        options.writes_unchanged = others.flag("detect_noop")? == Some(false);
        Ok(Change {
            action: Action::Update((*change).to_owned(), new.map(|new| (*new).to_owned())),
            options,
            source: others.value("_source").clone(),
        })
    }
}

/// Converts `if_seq_no` and `if_primary_term` to an index version. Sequence numbers start at 0, and versions at 1.
pub(super) fn if_version(
    sequence_number: Option<&str>,
    primary_term: Option<&str>,
) -> Result<Option<u64>, String> {
    let read = |name, text: Option<&str>| {
        let parse = |text: &str| {
            text.parse::<u64>()
                .map_err(|_| format!("[{name}] must be a number, not [{text}]"))
        };
        text.map(parse).transpose()
    };
    match (
        read("if_seq_no", sequence_number)?,
        read("if_primary_term", primary_term)?,
    ) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err("[if_primary_term] requires [if_seq_no]".to_owned()),
        (Some(number), None | Some(1)) => Ok(Some(number.saturating_add(1))),
        // The primary term is always 1. No document has version 0, so the write conflicts.
        (Some(_), Some(_)) => Ok(Some(0)),
    }
}

impl Object {
    pub(super) fn naming(index: &str, id: impl serde::Serialize) -> Object {
        Object::default().with("_index", index).with("_id", id)
    }

    pub(super) fn sequenced(self, version: u64) -> Object {
        self.with("_seq_no", version.saturating_sub(1))
            .raw("_primary_term", "1")
    }

    pub(super) fn with_source(self, document: &Document, selection: Option<&Selection>) -> Object {
        match selection {
            Some(selection) => self.raw("_source", &selection.of(&document.source)),
            None => self,
        }
    }
}

/// Returns the status and the response body for a write.
pub(super) fn describe(written: &Written) -> (u16, Object) {
    let (status, result) = match written.effect {
        Effect::Created => (201, "created"),
        Effect::Updated => (200, "updated"),
        Effect::Unchanged => (200, "noop"),
        Effect::Deleted => (200, "deleted"),
        Effect::NotFound => (404, "not_found"),
    };
    let answer = Object::naming(&written.index, &written.id)
        .with("_version", written.revision)
        .with("result", result);
    (
        status,
        answer
            .raw("_shards", r#"{"total":1,"successful":1,"failed":0}"#)
            .sequenced(written.version),
    )
}

pub(super) async fn write(request: &Request<'_>, verb: &str, id: Option<&str>) -> Answer {
    if request.parameter("version").is_some() {
        return Err(
            "[version] is not supported for writes; use [if_seq_no] and [if_primary_term]"
                .to_owned()
                .into(),
        );
    }
    let verb = match (verb, request.parameter("op_type")) {
        (_, None) | ("index", Some("index")) => verb,
        ("index" | "create", Some("create")) => "create",
        (_, Some(other)) => {
            return Err(format!("[op_type] cannot be [{other}] for action [{verb}]").into());
        }
    };
    let body = if verb == "delete" { "" } else { request.body() };
    let change = Change::read(verb, body, request.parameter("routing"))?;
    let write = Write {
        index: request.names().to_owned(),
        id: id.map(str::to_owned),
        action: change.action,
        if_version: if_version(
            request.parameter("if_seq_no"),
            request.parameter("if_primary_term"),
        )?,
    };
    let source = match (verb == "update").then(|| request.source()) {
        None | Some(Value::Null) => change.source,
        Some(source) => source,
    };
    let selection = read_selection(&source)?.filter(|_| !source.is_null());

    let written = request
        .reach
        .write_with(vec![(write, change.options)])
        .await
        .remove(0)?;
    let (status, mut answer) = describe(&written);
    if selection.is_some() {
        let view = request
            .reach
            .view(
                &written.index,
                (written.effect != Effect::Unchanged).then_some(written.version),
            )
            .await?;
        let got = request.reach.search(move || {
            Ok(found(
                &view.name,
                &written.id,
                view.get(&written.id)?.as_ref(),
                selection.as_ref(),
            ))
        });
        answer = answer.raw("get", got.await?.json());
    }
    Ok(Reply {
        status,
        ..answer.into()
    })
}

async fn fetch(request: &Request<'_>, id: &str) -> Result<(String, Option<Document>), SearchError> {
    let (name, id) = (request.reach.searchable(request.names())?, id.to_owned());
    let (index, document) = request
        .reach
        .look(move |store, disk| store.get(disk, &name, &id))
        .await?
        .ok_or_else(|| Error::no_index(request.names()))?;
    if let (Some(version), Some(Document { id, revision, .. })) =
        (request.parameter("version"), &document)
        && version != revision.to_string()
    {
        let message = format!(
            "[{id}]: version conflict, the current version is [{revision}], not [{version}]"
        );
        return Err(ErrorKind::Conflict.because(message).into());
    }
    Ok((index, document))
}

fn found(
    index: &str,
    id: &str,
    document: Option<&Document>,
    selection: Option<&Selection>,
) -> Object {
    let named = Object::naming(index, id).with("found", document.is_some());
    match document {
        Some(document) => named
            .with("_version", document.revision)
            .sequenced(document.version)
            .with_source(document, selection),
        None => named,
    }
}

pub(super) async fn get(request: &Request<'_>, id: &str) -> Answer {
    let (index, document) = fetch(request, id).await?;
    let answer = found(
        &index,
        id,
        document.as_ref(),
        read_selection(&request.source())?.as_ref(),
    );
    Ok(Reply {
        status: document.map_or(404, |_| 200),
        ..answer.into()
    })
}

pub(super) async fn source(request: &Request<'_>, id: &str) -> Answer {
    let document = fetch(request, id)
        .await?
        .1
        .ok_or_else(|| ErrorKind::NoDocument.because(format!("[{id}]: document missing")))?;
    Ok(Reply::ok(
        read_selection(&request.source())?
            .unwrap_or_default()
            .of(&document.source),
    ))
}

/// Returns the index, the id and the source filter of each requested document.
fn read_wanted(
    request: &Request<'_>,
    body: &Value,
) -> Result<Vec<(String, String, Option<Selection>)>, String> {
    let (body, usual) = (Options::of("mget", body)?, request.source());
    let ids: Vec<Value> = body
        .list("ids")
        .iter()
        .map(|id| json!({"_id": id}))
        .collect();
    let read = |one| {
        let one = Options::of("docs", one)?;
        let index = one
            .text("_index")?
            .or(request.indexes.clone())
            .ok_or("[docs] requires [_index]")?;
        let wanted = (
            index,
            one.required("_id")?,
            read_selection(one.get("_source").unwrap_or(&usual))?,
        );
        // Routing is ignored, because there is only one shard.
        one.ignore(&["routing"]);
        one.finish().map(|()| wanted)
    };
    let wanted: Vec<_> = ids
        .iter()
        .chain(body.list("docs"))
        .map(read)
        .collect::<Result<_, String>>()?;
    match wanted.len() {
        0..=MAX_HITS => body.finish().map(|()| wanted),
        _ => Err(format!("[mget] exceeds the limit of {MAX_HITS} documents")),
    }
}

pub(super) async fn get_many(request: &Request<'_>) -> Answer {
    let wanted = read_wanted(request, &request.json()?)?;
    let mut views = BTreeMap::new();
    for (index, ..) in &wanted {
        if !views.contains_key(index) {
            views.insert(index.clone(), request.reach.view(index, None).await);
        }
    }
    let documents = request.reach.search(move || {
        let budget = Budget::default();
        let answers = wanted
            .iter()
            .map(|(index, id, selection)| match &views[index] {
                Ok(view) => budget.spend(found(
                    &view.name,
                    id,
                    view.get(id)?.as_ref(),
                    selection.as_ref(),
                )),
                Err(rejection) => Ok(Object::naming(index, id).refusing(rejection)),
            });
        answers.collect::<Result<Vec<_>, _>>()
    });
    Ok(Object::default().list("docs", &documents.await?).into())
}
