//! Deletes, reindexes or copies the documents that match a query at the start of the request.

use super::{
    HandlerResult, Reply, Request,
    fields::SourceFilter,
    lookups, query,
    reply::Object,
    script::{self, Script},
    tally::Tally,
    tasks::{TASK, Task},
    writes::{Versioning, read_versioning},
};
use crate::{error::SearchError, handle::IndexAccess};
use holdfast_fulltext::{
    Action, Address, ConditionalWrite, Error, ErrorKind, Search, View, Write,
    options::{Options, text_of},
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The maximum number of documents, and the approximate maximum bytes, per batch.
const BATCH: (usize, usize) = (1000, 4 << 20);

/// The change applied to each match.
pub(super) enum Change {
    Delete,
    IndexAgain,
    Copy(Destination),
}

pub(super) struct Destination {
    index: String,
    source: SourceFilter,
    /// Whether an existing document is a conflict.
    only_creates: bool,
    versioning: Versioning,
}

struct Job {
    names: String,
    query: Value,
    change: Change,
    script: Option<Script>,
    max_documents: usize,
    continues_after_conflicts: bool,
    is_in_background: bool,
}

/// A job whose matches have been found.
struct Work {
    job: Job,
    views: Vec<Arc<View>>,
    matches: Vec<Address>,
    now: i64,
}

impl Job {
    fn new(names: String, query: Value, change: Change, body: &Options<'_>) -> Result<Job, Error> {
        let script = (!matches!(change, Change::Delete))
            .then(|| body.get("script"))
            .flatten();
        let job = Job {
            names,
            query,
            change,
            script: script.map(Script::read).transpose()?,
            max_documents: body.count("max_docs")?.unwrap_or(usize::MAX),
            continues_after_conflicts: body
                .choice("conflicts", &[("abort", false), ("proceed", true)])?
                .unwrap_or(false),
            is_in_background: body.flag("wait_for_completion")? == Some(false),
        };
        body.finish()?;
        Ok(job)
    }

    async fn start(mut self, request: &Request<'_>) -> HandlerResult {
        let access = request.access;
        let now = request.access.now();
        lookups::resolve(access, &mut self.query).await?;
        let views = access.views(&self.names, request.absent()).await?;
        request.parameters.finish()?;
        let work = access.search(move || {
            let mut matches = Search(&views)
                .matching(&query::read_all(&views, &self.query, now)?)
                .addresses()?;
            matches.truncate(self.max_documents);
            Ok(Arc::new(Work {
                job: self,
                views,
                matches,
                now,
            }))
        });

        let work = work.await?;
        if work.job.is_in_background {
            return spawn(access, &work.job.names.clone(), work).await;
        }
        let tally = work.run(access, None).await?;
        Ok(Reply {
            status: tally.status.max(200),
            ..tally.describe().into()
        })
    }
}

impl Work {
    /// Builds the writes for the batch of matches that begins at an index. A script may leave a document unchanged.
    fn writes(&self, first: usize) -> Result<Vec<Option<ConditionalWrite>>, Error> {
        let search = Search(&self.views);
        let mut writes = Vec::new();
        let mut bytes = 0;
        for address in self.matches[first..].iter().take(BATCH.0) {
            let document = search.document(*address)?;
            let view = &self.views[address.view()];
            let source_bytes = document.source.len();
            let (index, source, if_version) = match &self.job.change {
                Change::Copy(target) => (
                    &target.index,
                    target.source.apply(&view.definition, &document.source),
                    None,
                ),
                _ => (&view.name, document.source, Some(document.version)),
            };
            let action = match (&self.job.change, &self.job.script) {
                (Change::Delete, _) => Some(Action::Delete),
                (_, Some(script)) => {
                    script::update(script, &view.name, &document.id, &source, "index", self.now)?
                }
                (_, None) => Some(Action::Put(source)),
            };
            // A script may make a document much larger.
            bytes += match &action {
                Some(Action::Put(source)) => source.len().max(source_bytes),
                _ => source_bytes,
            };

            let routing = action
                .as_ref()
                .is_some_and(|action| *action != Action::Delete)
                .then(|| search.routing(*address))
                .transpose()?;
            writes.push(action.map(|action| {
                let mut write = ConditionalWrite::from(Write {
                    index: index.clone(),
                    id: Some(document.id),
                    action,
                    if_version,
                });
                write.options.routing = routing.flatten();
                if let Change::Copy(target) = &self.job.change {
                    write.external_version = target
                        .versioning
                        .map(|external| external(document.revision));
                    if let (Action::Put(source), true) =
                        (&mut write.write.action, target.only_creates)
                    {
                        write.write.action = Action::Create(std::mem::take(source));
                    }
                }
                write
            }));
            if bytes > BATCH.1 {
                break;
            }
        }
        Ok(writes)
    }

    async fn run(
        self: Arc<Work>,
        access: IndexAccess<'_>,
        task: Option<&Task>,
    ) -> Result<Tally, SearchError> {
        let mut tally = Tally::new(self.matches.len(), self.job.continues_after_conflicts);
        while tally.done < tally.total && tally.failures.is_empty() {
            if let Some(task) = task {
                task.report(access, &tally).await?;
            }
            let work = self.clone();
            let first = tally.done;
            let writes = access.search(move || work.writes(first)).await?;
            tally.done += writes.len();
            tally.noops += writes.iter().filter(|write| write.is_none()).count();

            let writes: Vec<ConditionalWrite> = writes.into_iter().flatten().collect();
            let named = writes.iter().map(|conditional| {
                Object::default()
                    .with("index", &conditional.write.index)
                    .with("id", &conditional.write.id)
            });
            let named: Vec<Object> = named.collect();
            for (result, named) in access.write_with(writes).await.into_iter().zip(named) {
                tally.add(result.map(|written| written.effect), named);
            }
            tally.batches += 1;
        }
        tally.elapsed_ms = (access.now() - self.now).max(0);
        Ok(tally)
    }
}

/// Runs work in the background, and responds with the id of its task.
async fn spawn(access: IndexAccess<'_>, names: &str, work: Arc<Work>) -> HandlerResult {
    let backend = access
        .handle
        .backend
        .clone()
        .ok_or_else(|| "[wait_for_completion] must be true on this node".to_owned())?;
    let task = Task::start(access, names).await?;
    let id = task.id();

    let handle = access.handle.clone();
    let identity = access.identity.cloned();
    let consistency = access.consistency;
    let scope = access.scope;
    access.backend.host.spawn(TASK, async move {
        let access = IndexAccess {
            handle: &handle,
            backend: &backend,
            consistency,
            parameters: None,
            identity: identity.as_ref(),
            scope,
            memory: None,
        };
        let outcome = work.run(access, Some(&task)).await;
        task.finish(access, outcome).await;
    });
    Ok(json!({"task": id}).into())
}

/// Returns the body, merged with the equivalent URL parameters.
fn read_body(request: &Request<'_>) -> Result<Value, Error> {
    let mut body = request.json_with(&["conflicts", "wait_for_completion"])?;
    // `size` is the older name.
    for limit in ["max_docs", "size"]
        .into_iter()
        .filter_map(|name| request.parameter(name))
    {
        if let Some(other) = text_of(&body["max_docs"]).filter(|other| other != limit) {
            return Err(format!(
                "[max_docs] is set to both [{other}] and [{limit}]; specify only one"
            )
            .into());
        }
        body["max_docs"] = limit.into();
    }
    Ok(body)
}

fn read_change(request: &Request<'_>, change: Change) -> Result<Job, Error> {
    let body = read_body(request)?;
    let body = Options::of("request", &body)?;
    let query = request.query_of(&body)?;
    if matches!(change, Change::Delete) && query.is_null() {
        return Err(ErrorKind::Invalid
            .because("[query] is missing; use [match_all] to delete all documents"));
    }
    Job::new(request.names().to_owned(), query, change, &body)
}

pub(super) async fn change(request: &Request<'_>, change: Change) -> HandlerResult {
    read_change(request, change)?.start(request).await
}

fn read_reindex(body: &Value) -> Result<Job, Error> {
    let body = Options::of("reindex", body)?;
    let source = Options::of("source", body.value("source"))?;
    let target = Options::of("dest", body.value("dest"))?;
    let destination = Destination {
        index: target.required("index")?,
        source: SourceFilter::read(source.value("_source"))?.unwrap_or_default(),
        only_creates: target
            .choice("op_type", &[("index", false), ("create", true)])?
            .unwrap_or(false),
        versioning: read_versioning(&target)?,
    };
    if destination.only_creates && destination.versioning.is_some() {
        return Err(ErrorKind::Invalid
            .because("[op_type] [create] does not support an external [version_type]"));
    }
    let job = Job::new(
        source.texts("index")?.join(","),
        source.value("query").clone(),
        Change::Copy(destination),
        &body,
    )?;
    // The batch size is ignored.
    source.ignore(&["size"]);
    source.finish()?;
    target.finish()?;
    Ok(job)
}

pub(super) async fn reindex(request: &Request<'_>) -> HandlerResult {
    read_reindex(&read_body(request)?)?.start(request).await
}
