//! The operations with which other services fill an index.

use crate::{
    SearchHandle,
    elastic::query,
    embedder::{Embedded, Embedder},
    error::SearchError,
    handle::IndexAccess,
    scopes::WRITES,
};
use holdfast_api::{Backend, Consistency, Problem, ProblemKind};
use holdfast_fulltext::{Absent, Action, ErrorKind, Search, Write};
use serde_json::{Map, Value, json};

/// Returns the members of `desired` that `present` lacks. A field that exists is left as it is.
fn missing(desired: &Value, present: &Value) -> Option<Value> {
    match desired {
        _ if present.is_null() => Some(desired.clone()),
        Value::Object(members) if !present["type"].is_string() => {
            let lacking = members.iter().filter_map(|(name, member)| {
                Some((name.clone(), missing(member, &present[name])?))
            });
            Some(Map::from_iter(lacking))
                .filter(|lacking| !lacking.is_empty())
                .map(Value::Object)
        }
        _ => None,
    }
}

/// Adds the members of `desired` that `meta` lacks, recursively.
fn complete_meta(meta: &mut Value, desired: &Value) -> Result<(), Problem> {
    match (meta, desired) {
        (meta @ Value::Null, _) => meta.clone_from(desired),
        (Value::Object(present), Value::Object(members)) => {
            for (name, member) in members {
                complete_meta(present.entry(name).or_insert(Value::Null), member)?;
            }
        }
        (_, Value::Object(_)) => {
            return Err(Problem::bad_request(
                "the index's [_meta] and its entries for Holdfast must be objects",
            ));
        }
        _ => {}
    }
    Ok(())
}

impl SearchHandle {
    fn for_service<'a>(&'a self, backend: &'a Backend) -> IndexAccess<'a> {
        IndexAccess {
            handle: self,
            backend,
            consistency: Consistency::Linearizable,
            parameters: None,
            identity: None,
            scope: WRITES,
            memory: None,
        }
    }

    /// Provides the embedding models. Only the first call has an effect.
    pub fn set_embedder(&self, embedder: Box<dyn Embedder>) {
        let _ = self.embedder.set(embedder);
    }

    /// Calls the [`Embedder`].
    pub async fn embed(&self, model: &str, texts: Vec<String>) -> Result<Embedded, Problem> {
        let disabled = || {
            Problem::new(
                ProblemKind::NotFound,
                "model serving is disabled on this node",
            )
        };
        self.embedder
            .get()
            .ok_or_else(disabled)?
            .embed(model, texts)
            .await
    }

    /// Creates an index, or adds the fields, analyzers, similarities and `_meta` entries of the definition that it lacks. Returns its
    /// `_meta`.
    pub async fn ensure(
        &self,
        backend: &Backend,
        index: &str,
        definition: Value,
    ) -> Result<Value, Problem> {
        let access = self.for_service(backend);
        loop {
            let Some(existing) = access.describe(index, Absent::Skipped).await?.pop() else {
                match access.create(index, definition.clone()).await {
                    Err(SearchError::Index(error)) if error.kind == ErrorKind::Exists => {
                        access.describe(index, Absent::Rejected).await?;
                    }
                    created => created?,
                }
                continue;
            };
            let settings = existing.definition.settings();
            let mappings = existing.definition.mappings();
            let mut meta = mappings["_meta"].clone();
            complete_meta(&mut meta, &definition["mappings"]["_meta"])?;
            let fields = missing(
                &definition["mappings"]["properties"],
                &mappings["properties"],
            );
            if fields.is_none() && meta == mappings["_meta"] {
                return Ok(meta);
            }

            // `_meta` is replaced as a whole.
            let added = json!({"_meta": meta, "properties": fields});
            let mut settings = missing(&definition["settings"], settings).unwrap_or(json!({}));
            // Other default fields would hide the documents that the index already has.
            settings
                .as_object_mut()
                .map(|settings| settings.remove("query"));
            access
                .define(index, json!({"settings": settings, "mappings": added}))
                .await?;
            return Ok(meta);
        }
    }

    /// Writes JSON documents to an index by id; `None` deletes a document. Returns the first error.
    pub async fn write(
        &self,
        backend: &Backend,
        index: &str,
        documents: Vec<(String, Option<String>)>,
    ) -> Result<(), Problem> {
        let action = |(id, source): (String, Option<String>)| {
            (id, source.map_or(Action::Delete, Action::Put))
        };
        self.apply(backend, index, documents.into_iter().map(action).collect())
            .await
    }

    /// Applies actions to documents by id. Deleting or updating a missing document is not an error.
    pub async fn apply(
        &self,
        backend: &Backend,
        index: &str,
        actions: Vec<(String, Action)>,
    ) -> Result<(), Problem> {
        let write = |(id, action)| Write {
            index: index.to_owned(),
            id: Some(id),
            action,
            if_version: None,
        };
        let results = self
            .for_service(backend)
            .write(actions.into_iter().map(write).collect())
            .await;
        results.into_iter().try_for_each(|result| match result {
            Err(SearchError::Index(error))
                if matches!(error.kind, ErrorKind::NoIndex | ErrorKind::NoDocument) =>
            {
                Ok(())
            }
            result => Ok(result.map(drop)?),
        })
    }

    /// Returns the JSON of each document that exists.
    pub async fn read(
        &self,
        backend: &Backend,
        index: &str,
        ids: Vec<String>,
    ) -> Result<Vec<Option<String>>, Problem> {
        let access = self.for_service(backend);
        let view = access.view(index, None).await?;
        let read = move || {
            ids.iter()
                .map(|id| Ok(view.get(id)?.map(|document| document.source)))
                .collect()
        };
        Ok(access.search(read).await?)
    }

    /// Returns the ids of the documents that have a value in a keyword field.
    pub async fn ids_with(
        &self,
        backend: &Backend,
        index: &str,
        field: &str,
        value: &str,
    ) -> Result<Vec<String>, Problem> {
        let access = self.for_service(backend);
        let views = [access.view(index, None).await?];
        let query = json!({"term": {field: value}});
        let now = access.now();
        let find = move || {
            let search = Search(&views);
            let clause = [query::read(&views[0], &query, now)?];
            let matches = search.matching(&clause).addresses()?;
            matches
                .into_iter()
                .map(|address| Ok(search.document(address)?.id))
                .collect()
        };
        Ok(access.search(find).await?)
    }
}
