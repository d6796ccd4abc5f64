//! Writes and reads documents by their ids.

use super::{
    HandlerResult, Reply, Request,
    fields::{Fields, SourceFilter},
    reply::Object,
    scope::MAX_HITS,
    writes::{self, CONDITIONS, Change},
};
use crate::{budget::Budget, error::SearchError};
use holdfast_fulltext::{
    Definition, Document, Effect, Error, ErrorKind, Written, options::Options,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

impl Object {
    pub(super) fn naming(index: &str, id: impl serde::Serialize) -> Object {
        Object::default().with("_index", index).with("_id", id)
    }

    pub(super) fn sequenced(self, version: u64) -> Object {
        self.with("_seq_no", version.saturating_sub(1))
            .raw("_primary_term", "1")
    }

    pub(super) fn with_source(
        self,
        definition: &Definition,
        document: &Document,
        filter: Option<&SourceFilter>,
    ) -> Object {
        match filter {
            Some(filter) => self.raw("_source", &filter.apply(definition, &document.source)),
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
    let response = Object::naming(&written.index, &written.id)
        .with("_version", written.revision)
        .with("result", result);
    (
        status,
        response
            .raw("_shards", r#"{"total":1,"successful":1,"failed":0}"#)
            .sequenced(written.version),
    )
}

pub(super) async fn write(request: &Request<'_>, verb: &str, id: Option<&str>) -> HandlerResult {
    let conditions = request.parameters_as_json(&CONDITIONS);
    let change = Change::new(
        verb,
        request.names().to_owned(),
        id.map(str::to_owned),
        &Options::of("request", &conditions)?,
    )?;
    let change = change.with_body(if verb == "delete" { "" } else { request.body() })?;
    let source = match (verb == "update").then(|| request.source()) {
        None | Some(Value::Null) => change.source.clone(),
        Some(source) => source,
    };
    let projection = Projection::read(&source, &[])?;
    let is_refreshed = matches!(request.parameter("refresh"), Some("" | "true"));

    let written = writes::apply(request.access, vec![change])
        .await
        .remove(0)?;
    let (status, mut response) = describe(&written);
    response = response.maybe("forced_refresh", is_refreshed.then_some(true));
    if projection.source.is_some() && !source.is_null() {
        let view = request
            .access
            .view(
                &written.index,
                (written.effect != Effect::Unchanged).then_some(written.version),
            )
            .await?;
        let got = request.access.search(move || {
            projection.describe(
                &view.name,
                &view.definition,
                &written.id,
                view.get(&written.id)?.as_ref(),
            )
        });
        response = response.raw("get", got.await?.json());
    }
    Ok(Reply {
        status,
        ..response.into()
    })
}

/// The parts of a document that a read returns.
struct Projection {
    source: Option<SourceFilter>,
    fields: Fields,
}

impl Projection {
    fn read(source: &Value, stored_fields: &[Value]) -> Result<Projection, Error> {
        let mut fields = Fields::default();
        fields.add(stored_fields)?;
        let has_source = stored_fields.is_empty()
            || !source.is_null()
            || stored_fields.contains(&"_source".into());
        Ok(Projection {
            source: SourceFilter::read(source)?.filter(|_| has_source),
            fields,
        })
    }

    fn describe(
        &self,
        index: &str,
        definition: &Definition,
        id: &str,
        document: Option<&Document>,
    ) -> Result<Object, Error> {
        let named = Object::naming(index, id).with("found", document.is_some());
        let Some(document) = document else {
            return Ok(named);
        };
        let fields = self.fields.of(definition, &document.source)?;
        let response = named
            .with("_version", document.revision)
            .sequenced(document.version);
        Ok(response
            .with_source(definition, document, self.source.as_ref())
            .maybe("fields", (!fields.is_empty()).then_some(fields)))
    }
}

struct Fetched {
    index: String,
    definition: Arc<Definition>,
    document: Option<Document>,
    routing: Option<String>,
}

async fn fetch(request: &Request<'_>, id: &str) -> Result<Fetched, SearchError> {
    let access = request.access;
    let name = access.searchable(request.names())?;
    let attempt = move |budget: Arc<Budget>| {
        let name = name.clone();
        let id = id.to_owned();
        access.with_store(move |store, disk| {
            let (index, document) = store.get(disk, &name, &id)?;
            budget.spend_bytes(document.as_ref().map_or(0, |found| found.source.len()))?;
            Ok(Fetched {
                definition: store.definition(&index)?,
                routing: store.routing(disk, &index, &id)?,
                index,
                document,
            })
        })
    };
    let fetched = Budget::new(access.memory)
        .run(&access.backend.host, attempt)
        .await?
        .ok_or_else(|| Error::no_index(request.names()))?;

    // A read compares versions of all types in the same way.
    writes::read_versioning(&Options::of(
        "request",
        &request.parameters_as_json(&["version_type"]),
    )?)?;
    if let (Some(version), Some(Document { id, revision, .. })) =
        (request.parameter("version"), &fetched.document)
        && version != revision.to_string()
    {
        let message = format!(
            "[{id}]: version conflict, the current version is [{revision}], not [{version}]"
        );
        return Err(ErrorKind::Conflict.because(message).into());
    }
    Ok(fetched)
}

fn stored_fields(request: &Request<'_>) -> Vec<Value> {
    request
        .list("stored_fields")
        .into_iter()
        .map(Value::from)
        .collect()
}

pub(super) async fn get(request: &Request<'_>, id: &str) -> HandlerResult {
    let Fetched {
        index,
        definition,
        document,
        routing,
    } = fetch(request, id).await?;
    let response = Projection::read(&request.source(), &stored_fields(request))?.describe(
        &index,
        &definition,
        id,
        document.as_ref(),
    )?;
    Ok(Reply {
        status: document.map_or(404, |_| 200),
        ..response.maybe("_routing", routing).into()
    })
}

pub(super) async fn source(request: &Request<'_>, id: &str) -> HandlerResult {
    let Fetched {
        definition,
        document,
        ..
    } = fetch(request, id).await?;
    let document = document
        .ok_or_else(|| ErrorKind::NoDocument.because(format!("[{id}]: document missing")))?;
    Ok(Reply::ok(
        SourceFilter::read(&request.source())?
            .unwrap_or_default()
            .apply(&definition, &document.source),
    ))
}

/// Returns the index, the id and the parts of each requested document.
fn read_requested(
    request: &Request<'_>,
    body: &Value,
) -> Result<Vec<(String, String, Projection)>, Error> {
    let body = Options::of("mget", body)?;
    let source = request.source();
    let stored = stored_fields(request);
    let ids: Vec<Value> = body
        .list("ids")
        .iter()
        .map(|id| json!({"_id": id}))
        .collect();
    let read = |entry| {
        let entry = Options::of("docs", entry)?;
        let index = entry
            .text("_index")?
            .or(request.indexes.clone())
            .ok_or_else(|| ErrorKind::Invalid.because("[docs] requires [_index]"))?;
        let stored = entry
            .get("stored_fields")
            .map_or(&stored[..], holdfast_fulltext::options::listed);
        let requested = (
            index,
            entry.required("_id")?,
            Projection::read(entry.get("_source").unwrap_or(&source), stored)?,
        );
        // Routing is ignored, because there is only one shard.
        entry.ignore(&["routing"]);
        entry.finish()?;
        Ok(requested)
    };
    let requested: Vec<_> = ids
        .iter()
        .chain(body.list("docs"))
        .map(read)
        .collect::<Result<_, Error>>()?;
    match requested.len() {
        0..=MAX_HITS => {
            body.finish()?;
            Ok(requested)
        }
        _ => Err(format!("[mget] exceeds the limit of {MAX_HITS} documents").into()),
    }
}

pub(super) async fn get_many(request: &Request<'_>) -> HandlerResult {
    let requested = read_requested(request, &request.json()?)?;
    let mut views = BTreeMap::new();
    for (index, ..) in &requested {
        if !views.contains_key(index) {
            views.insert(index.clone(), request.access.view(index, None).await);
        }
    }
    let documents = request.access.render(move |budget| {
        let responses = requested
            .iter()
            .map(|(index, id, projection)| match &views[index] {
                Ok(view) => budget.spend(projection.describe(
                    &view.name,
                    &view.definition,
                    id,
                    view.get(id)?.as_ref(),
                )?),
                Err(rejection) => Ok(Object::naming(index, id).failing(rejection)),
            });
        responses.collect::<Result<Vec<_>, _>>()
    });
    Ok(Object::default().list("docs", &documents.await?).into())
}
