//! Writes and reads documents by their ids.

use super::{
    Answer, Reply, Request,
    hits::{Budget, MAX_HITS, read_selection},
    reply::Object,
};
use crate::handle::Refusal;
use holdfast_fulltext::{
    Action, Document, Effect, Error, ErrorKind, Write, Written,
    options::Options,
    source::{self, Selection},
};
use serde_json::Value;

/// Reads the body of one of the actions `index`, `create`, `update` and `delete`.
pub(super) fn action(verb: &str, body: &str) -> Result<Action, String> {
    match verb {
        "index" => return Ok(Action::Put(body.to_owned())),
        "create" => return Ok(Action::Create(body.to_owned())),
        "delete" => return Ok(Action::Delete),
        _ => {}
    }
    let (mut change, mut new, mut is_upsert) = (None, None, false);
    for (name, json) in
        source::members(body).map_err(|fault| format!("failed to parse the update: {fault}"))?
    {
        match &*name {
            "doc" => change = Some(json),
            "upsert" => new = Some(json),
            "doc_as_upsert" => is_upsert = json.contains("true"),
            "detect_noop" | "_source" => {}
            _ => {
                return Err(format!(
                    "[update] does not support [{name}]; put the fields to change into [doc]"
                ));
            }
        }
    }
    let change = change.ok_or("[update] needs [doc]")?;
    Ok(Action::Update(
        change.to_owned(),
        is_upsert.then_some(change).or(new).map(str::to_owned),
    ))
}

/// Turns `if_seq_no` into a version of the index. Sequence numbers begin with 0, and versions with 1.
pub(super) fn if_version(sequence_number: Option<&str>) -> Result<Option<u64>, String> {
    let read = |text: &str| {
        text.parse::<u64>()
            .map(|number| number.saturating_add(1))
            .map_err(|_| format!("[if_seq_no] must be a number, not [{text}]"))
    };
    sequence_number.map(read).transpose()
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

/// Returns the status and the answer.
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
    let verb = request
        .parameter("op_type")
        .filter(|asked| verb == "index" && *asked == "create")
        .unwrap_or(verb);
    let (action, if_version) = (
        action(verb, &request.body)?,
        if_version(request.parameter("if_seq_no"))?,
    );
    let write = Write {
        index: request.names().to_owned(),
        id: id.map(str::to_owned),
        action,
        if_version,
    };
    let source = if verb == "update" {
        request.search()?["_source"].take()
    } else {
        Value::Null
    };
    let selection = read_selection(&source)?.filter(|_| !source.is_null());
    let written = request.reach.write(vec![write]).await.remove(0)?;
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

async fn fetch(request: &Request<'_>, id: &str) -> Result<(String, Option<Document>), Refusal> {
    let (name, id) = (request.names().to_owned(), id.to_owned());
    Ok(request
        .reach
        .look(move |store, disk| store.get(disk, &name, &id))
        .await?
        .ok_or_else(|| Error::no_index(request.names()))?)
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

/// Returns the index, the id and the wanted parts of each document.
fn read_wanted(
    request: &Request<'_>,
    body: &Value,
) -> Result<Vec<(String, String, Option<Selection>)>, String> {
    let (body, usual) = (Options::of("mget", body)?, request.source());
    let ids: Vec<Value> = body
        .list("ids")
        .iter()
        .map(|id| serde_json::json!({"_id": id}))
        .collect();
    let read = |one| {
        let one = Options::of("docs", one)?;
        let index = one
            .text("_index")?
            .or(request.indexes.clone())
            .ok_or("[docs] needs [_index]")?;
        let wanted = (
            index,
            one.required("_id")?,
            read_selection(one.get("_source").unwrap_or(&usual))?,
        );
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
        _ => Err(format!(
            "[mget] asks for more than {MAX_HITS} documents, which is the limit"
        )),
    }
}

pub(super) async fn get_many(request: &Request<'_>) -> Answer {
    let wanted = read_wanted(request, &request.json()?)?;
    let mut views = std::collections::BTreeMap::new();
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
                Err(refusal) => Ok(Object::naming(index, id).refusing(refusal)),
            });
        answers.collect::<Result<Vec<_>, _>>()
    });
    Ok(Object::default().list("docs", &documents.await?).into())
}
