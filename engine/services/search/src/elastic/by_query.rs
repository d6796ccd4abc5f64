//! Deletes, reindexes or copies the documents that match a query at the start of the request.

use super::{Answer, Reply, Request, hits::read_selection, query, reply::Object};
use crate::handle::SearchError;
use holdfast_fulltext::{
    Action, Address, Effect, Error, ErrorKind, Search, Write, WriteOptions,
    options::{Options, text_of},
    source::Selection,
};
use serde_json::{Value, json};
use std::sync::Arc;

/// The maximum number of documents, and the approximate maximum bytes, per batch.
const BATCH: (usize, usize) = (1000, 4 << 20);

/// The change applied to each match.
pub(super) enum Change {
    Delete,
    IndexAgain,
    /// Writes the selected fields to another index, using this action.
    Copy(String, Selection, fn(String) -> Action),
}

struct Job {
    names: String,
    query: Value,
    change: Change,
    most: usize,
    goes_on_after_conflicts: bool,
}

impl Job {
    fn new(names: String, query: Value, change: Change, body: &Options<'_>) -> Result<Job, String> {
        let most = body.count("max_docs")?.unwrap_or(usize::MAX);
        let goes_on_after_conflicts = body
            .choice("conflicts", &[("abort", false), ("proceed", true)])?
            .unwrap_or(false);
        body.choice("wait_for_completion", &[("true", ())])?;
        body.finish().map(|()| Job {
            names,
            query,
            change,
            most,
            goes_on_after_conflicts,
        })
    }

    /// Builds the writes for the first batch of `documents`.
    fn writes(
        &self,
        search: Search<'_>,
        documents: &[Address],
    ) -> Result<Vec<(Write, WriteOptions)>, Error> {
        let (mut writes, mut bytes) = (Vec::new(), 0);
        for address in documents.iter().take(BATCH.0) {
            let (document, own) = (search.document(*address)?, &search.0[address.view()].name);
            bytes += document.source.len();
            let (index, action, if_version) = match &self.change {
                Change::Delete => (own, Action::Delete, Some(document.version)),
                Change::IndexAgain => (own, Action::Put(document.source), Some(document.version)),
                Change::Copy(index, selection, action) => {
                    (index, action(selection.of(&document.source)), None)
                }
            };
            let mut options = WriteOptions::default();
            if action != Action::Delete {
                options.routing = search.routing(*address)?;
            }
            let write = Write {
                index: index.clone(),
                id: Some(document.id),
                action,
                if_version,
            };
            writes.push((write, options));
            if bytes > BATCH.1 {
                break;
            }
        }
        Ok(writes)
    }

    async fn run(self, request: &Request<'_>) -> Answer {
        let (reach, now) = (request.reach, request.reach.now());
        let views = reach.views(&self.names, request.absent()).await?;
        request.parameters.finish()?;
        let work = reach.search(move || {
            let mut matches =
                Search(&views).matches(&query::read_all(&views, &self.query, now)?)?;
            matches.truncate(self.most);
            Ok(Arc::new((self, views, matches)))
        });
        let (work, mut tally) = (work.await?, Tally::default());
        while tally.done < work.2.len() && tally.failures.is_empty() {
            let (own, from) = (work.clone(), tally.done);
            let writes = reach
                .search(move || own.0.writes(Search(&own.1), &own.2[from..]))
                .await?;
            let named: Vec<Object> = writes
                .iter()
                .map(|(write, _)| {
                    Object::default()
                        .with("index", &write.index)
                        .with("id", &write.id)
                })
                .collect();
            for (result, named) in reach.write_with(writes).await.into_iter().zip(named) {
                tally.add(&work.0, result.map(|written| written.effect), named);
            }
            tally.batches += 1;
        }
        let answer = Object::default()
            .with("took", request.took())
            .with("timed_out", false)
            .with("total", work.2.len());
        let answer = answer
            .with("created", tally.created)
            .with("updated", tally.updated)
            .with("deleted", tally.deleted);
        let answer = answer
            .with("batches", tally.batches)
            .with("version_conflicts", tally.conflicts)
            .with("noops", 0);
        let answer = answer
            .with("retries", json!({"bulk": 0, "search": 0}))
            .list("failures", &tally.failures);
        Ok(Reply {
            status: tally.status.max(200),
            ..answer.into()
        })
    }
}

#[derive(Default)]
struct Tally {
    done: usize,
    batches: u64,
    created: u64,
    updated: u64,
    deleted: u64,
    conflicts: u64,
    failures: Vec<Object>,
    status: u16,
}

impl Tally {
    fn add(&mut self, job: &Job, result: Result<Effect, SearchError>, named: Object) {
        let is_conflict = matches!(
            result,
            Err(SearchError::Index(Error {
                kind: ErrorKind::Conflict,
                ..
            }))
        );
        self.done += 1;
        self.conflicts += u64::from(is_conflict);
        match result {
            Ok(Effect::Created) => self.created += 1,
            Ok(Effect::Deleted) => self.deleted += 1,
            Ok(_) => self.updated += 1,
            Err(_) if is_conflict && job.goes_on_after_conflicts => {}
            Err(rejection) => {
                let (status, cause) = super::reply::describe(&rejection);
                self.status = self.status.max(status);
                self.failures
                    .push(named.with("cause", cause).with("status", status));
            }
        }
    }
}

/// Returns the body, merged with the equivalent URL parameters.
fn read_body(request: &Request<'_>) -> Result<Value, String> {
    let mut body = request.json_with(&["conflicts", "wait_for_completion"])?;
    // `size` is the older name.
    for limit in ["max_docs", "size"]
        .into_iter()
        .filter_map(|name| request.parameter(name))
    {
        if let Some(other) = text_of(&body["max_docs"]).filter(|other| other != limit) {
            return Err(format!(
                "[max_docs] is set to both [{other}] and [{limit}]; specify only one"
            ));
        }
        body["max_docs"] = limit.into();
    }
    Ok(body)
}

fn read_change(request: &Request<'_>, change: Change) -> Result<Job, String> {
    let body = read_body(request)?;
    let body = Options::of("request", &body)?;
    let query = request.query_of(&body)?;
    if matches!(change, Change::Delete) && query.is_null() {
        return Err("[query] is missing; use [match_all] to delete all documents".to_owned());
    }
    Job::new(request.names().to_owned(), query, change, &body)
}

pub(super) async fn change(request: &Request<'_>, change: Change) -> Answer {
    read_change(request, change)?.run(request).await
}

fn read_reindex(body: &Value) -> Result<Job, String> {
    let body = Options::of("reindex", body)?;
    let (source, target) = (
        Options::of("source", body.value("source"))?,
        Options::of("dest", body.value("dest"))?,
    );
    let action = target.choice(
        "op_type",
        &[
            ("index", Action::Put as fn(_) -> _),
            ("create", Action::Create),
        ],
    )?;
    let change = Change::Copy(
        target.required("index")?,
        read_selection(source.value("_source"))?.unwrap_or_default(),
        action.unwrap_or(Action::Put),
    );
    let job = Job::new(
        source.texts("index")?.join(","),
        source.value("query").clone(),
        change,
        &body,
    )?;
    // The batch size is ignored.
    source.ignore(&["size"]);
    source.finish().and(target.finish()).map(|()| job)
}

pub(super) async fn reindex(request: &Request<'_>) -> Answer {
    read_reindex(&read_body(request)?)?.run(request).await
}
