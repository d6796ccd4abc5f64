//! Parses the actions `index`, `create`, `update` and `delete`, and applies them.
//!
//! A scripted update reads its document, runs the script, and writes the result on the condition that the document has not
//! changed. It is retried if it has.

use super::script::{self, Script};
use crate::{error::SearchError, handle::IndexAccess};
use holdfast_fulltext::{
    Action, ConditionalWrite, Document, Effect, Error, ErrorKind, ExternalVersion, Store, Write,
    Written, options::Options, source,
};
use holdfast_host::Disk;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The number of times that a scripted update is attempted before it reports a conflict.
const MAX_ATTEMPTS: usize = 100;
/// The maximum number of scripted updates whose documents are in memory at once.
const MAX_SCRIPTED: usize = 100;

/// The members of a bulk action line that are also parameters of a single write.
pub(super) const CONDITIONS: [&str; 7] = [
    "routing",
    "if_seq_no",
    "if_primary_term",
    "version",
    "version_type",
    "op_type",
    "require_alias",
];

#[derive(Clone)]
struct Scripted {
    script: Script,
    upsert: Option<String>,
    /// Whether the script also runs on the upsert.
    changes_upsert: bool,
}

/// A write as a client describes it.
pub(super) struct Change {
    write: ConditionalWrite,
    scripted: Option<Box<Scripted>>,
    /// The `_source` of an update, or `null`.
    pub source: Value,
}

/// Converts `if_seq_no` and `if_primary_term` to an index version. Sequence numbers start at 0, and versions at 1.
fn if_version(conditions: &Options<'_>) -> Result<Option<u64>, Error> {
    let read = |name| conditions.parsed::<u64>(name, "a number");
    match (read("if_seq_no")?, read("if_primary_term")?) {
        (None, None) => Ok(None),
        (None, Some(_)) => {
            Err(ErrorKind::Invalid.because("[if_primary_term] requires [if_seq_no]"))
        }
        (Some(number), None | Some(1)) => Ok(Some(number.saturating_add(1))),
        // The primary term is always 1. No document has version 0, so the write conflicts.
        (Some(_), Some(_)) => Ok(Some(0)),
    }
}

pub(super) type Versioning = Option<fn(u64) -> ExternalVersion>;

pub(super) fn read_versioning(options: &Options<'_>) -> Result<Versioning, Error> {
    let types: [(&str, Versioning); 4] = [
        ("internal", None),
        ("external", Some(ExternalVersion::Newer)),
        ("external_gt", Some(ExternalVersion::Newer)),
        ("external_gte", Some(ExternalVersion::NotOlder)),
    ];
    Ok(options.choice("version_type", &types)?.flatten())
}

fn external_version(
    verb: &str,
    conditions: &Options<'_>,
) -> Result<Option<ExternalVersion>, Error> {
    let version = conditions
        .parsed::<i64>("version", "an integer")?
        .map(u64::try_from)
        .transpose();
    match (read_versioning(conditions)?, version.map_err(|_| conditions.wrong("version", "0 or more"))?) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(ErrorKind::Invalid.because("[version] requires [version_type] [external]; use [if_seq_no] and [if_primary_term] for concurrency control")),
        (Some(_), None) => Err(ErrorKind::Invalid.because("an external [version_type] requires [version]")),
        (Some(_), _) if matches!(verb, "create" | "update") => Err(format!("[{verb}] does not support an external [version_type]; use [index]").into()),
        (Some(external), Some(version)) => Ok(Some(external(version))),
    }
}

impl Change {
    /// Parses the target of a write. `conditions` has the [`CONDITIONS`].
    pub fn new(
        verb: &str,
        index: String,
        id: Option<String>,
        conditions: &Options<'_>,
    ) -> Result<Change, Error> {
        let verb = match (verb, conditions.text("op_type")?.as_deref()) {
            (_, None) | ("index", Some("index")) => verb,
            ("index" | "create", Some("create")) => "create",
            (_, Some(other)) => {
                return Err(format!("[op_type] cannot be [{other}] for action [{verb}]").into());
            }
        };
        let action = match verb {
            "index" => Action::Put(String::new()),
            "create" => Action::Create(String::new()),
            "update" => Action::Update(String::new(), None),
            _ => Action::Delete,
        };

        let mut write = ConditionalWrite::from(Write {
            index,
            id,
            action,
            if_version: if_version(conditions)?,
        });
        // There is only one shard, so a delete does not need the routing.
        write.options.routing = conditions
            .text("routing")?
            .filter(|routing| !routing.is_empty() && verb != "delete");
        write.external_version = external_version(verb, conditions)?;
        write.requires_alias = conditions.flag("require_alias")? == Some(true) && verb != "delete";
        if write.external_version.is_some()
            && (write.write.id.is_none() || write.write.if_version.is_some())
        {
            return Err(ErrorKind::Invalid.because(
                "an external [version] requires an id, and cannot be combined with [if_seq_no]",
            ));
        }
        Ok(Change {
            write,
            scripted: None,
            source: Value::Null,
        })
    }

    /// Adds the document or the update.
    pub fn with_body(mut self, body: &str) -> Result<Change, Error> {
        match &mut self.write.write.action {
            Action::Put(source) | Action::Create(source) => body.clone_into(source),
            Action::Update(..) => self.read_update(body)?,
            Action::Delete => {}
        }
        Ok(self)
    }

    fn read_update(&mut self, body: &str) -> Result<(), Error> {
        // Documents are kept as text, which preserves their numbers and member order.
        let mut documents = BTreeMap::new();
        let mut others = json!({});
        for (name, json) in
            source::members(body).map_err(|error| format!("failed to parse the update: {error}"))?
        {
            match &*name {
                "doc" | "upsert" => drop(documents.insert(name, json.to_owned())),
                _ => {
                    others[&*name] = json
                        .parse()
                        .map_err(|error| format!("failed to parse [{name}]: {error}"))?
                }
            }
        }
        let others = Options::of("update", &others)?;
        others.ignore(&["doc", "upsert"]);
        let upsert = documents.remove("upsert");
        let script = others.get("script");
        self.source = others.value("_source").clone();
        self.write.options.writes_unchanged =
            others.flag("detect_noop")? == Some(false) && script.is_none();
        let changes_upsert = others.flag("scripted_upsert")? == Some(true);
        let inserts_change = others.flag("doc_as_upsert")? == Some(true);
        others.finish()?;

        match (documents.remove("doc"), script) {
            (Some(change), None) => {
                let new = if inserts_change {
                    Some(change.clone())
                } else {
                    upsert
                };
                self.write.write.action = Action::Update(change, new);
            }
            (None, Some(script)) if !inserts_change => {
                self.scripted = Some(Box::new(Scripted {
                    script: Script::read(script)?,
                    upsert,
                    changes_upsert,
                }));
            }
            _ => return Err(ErrorKind::Invalid.because(
                "[update] requires either [doc] or [script], and [doc_as_upsert] requires [doc]",
            )),
        }
        Ok(())
    }
}

/// A document with the name of its index and its routing.
type Current = (String, Option<(Document, Option<String>)>);

fn current(store: &Store, disk: &mut dyn Disk, name: &str, id: &str) -> Result<Current, Error> {
    let index = store.write_index(name)?;
    match store.get(disk, &index, id) {
        Ok((_, Some(document))) => store
            .routing(disk, &index, id)
            .map(|routing| (index, Some((document, routing)))),
        Err(error) if error.kind != ErrorKind::NoIndex => Err(error),
        _ => Ok((index, None)),
    }
}

/// The next step for a change.
enum Step {
    Write(ConditionalWrite),
    Done(Result<Written, SearchError>),
}

impl Scripted {
    fn run(
        &self,
        mut conditional: ConditionalWrite,
        (index, found): Current,
        now: i64,
        added_bytes: &mut usize,
    ) -> Result<Step, Error> {
        // The results of all scripts of a request are retained until they are proposed.
        if *added_bytes > script::MAX_BYTES {
            return Err(format!(
                "the scripts of the request exceed the limit of {} added bytes; send fewer updates at once",
                script::MAX_BYTES
            )
            .into());
        }

        let write = &mut conditional.write;
        let id = write.id.clone().unwrap_or_default();
        let version = found.as_ref().map(|(document, _)| document.version);
        if write
            .if_version
            .is_some_and(|expected| Some(expected) != version)
        {
            return Err(ErrorKind::Conflict.because(format!(
                "[{id}]: version conflict, the document was changed or deleted"
            )));
        }
        let action = match (&found, &self.upsert) {
            (Some((document, _)), _) => {
                script::update(&self.script, &index, &id, &document.source, "index", now)?
            }
            (None, None) => {
                return Err(ErrorKind::NoDocument.because(format!("[{id}]: document missing")));
            }
            (None, Some(upsert)) if !self.changes_upsert => Some(Action::Create(upsert.clone())),
            (None, Some(upsert)) => {
                match script::update(&self.script, &index, &id, upsert, "create", now)? {
                    Some(Action::Put(source)) => Some(Action::Create(source)),
                    _ => None,
                }
            }
        };

        let Some(action) = action else {
            let revision = found.map_or(0, |(document, _)| document.revision);
            return Ok(Step::Done(Ok(Written {
                index,
                id,
                effect: Effect::Unchanged,
                revision,
                version: version.unwrap_or(0),
            })));
        };
        if let Action::Put(source) | Action::Create(source) = &action {
            let old_bytes = found
                .as_ref()
                .map_or(0, |(document, _)| document.source.len());
            *added_bytes += source.len().saturating_sub(old_bytes);
        }
        write.action = action;
        write.if_version = version;
        conditional.options.routing = conditional
            .options
            .routing
            .or(found.and_then(|(_, routing)| routing));
        Ok(Step::Write(conditional))
    }
}

/// Runs the scripts of updates on the current documents.
async fn run_scripts(
    access: IndexAccess<'_>,
    updates: Vec<(ConditionalWrite, Scripted)>,
) -> Result<Vec<Step>, SearchError> {
    let target = |(ConditionalWrite { write, .. }, _): &(ConditionalWrite, Scripted)| {
        access
            .searchable(&write.index)
            .map(|index| (index, write.id.clone().unwrap_or_default()))
    };
    let targets = updates.iter().map(target).collect::<Result<Vec<_>, _>>()?;
    let absent = targets
        .iter()
        .map(|(index, _)| Ok((index.clone(), None)))
        .collect();
    let found = access
        .with_store(move |store, disk| {
            Ok(Vec::from_iter(
                targets
                    .iter()
                    .map(|(index, id)| current(store, disk, index, id)),
            ))
        })
        .await?;
    let now = access.now();
    let mut added_bytes = 0;
    let steps = updates.into_iter().zip(found.unwrap_or(absent)).map(
        move |((write, scripted), current)| {
            current
                .and_then(|current| scripted.run(write, current, now, &mut added_bytes))
                .unwrap_or_else(|error| Step::Done(Err(error.into())))
        },
    );
    access.search(move || Ok(steps.collect())).await
}

/// Applies scripted updates of different documents.
async fn apply_scripted(
    access: IndexAccess<'_>,
    updates: &[(ConditionalWrite, Scripted)],
) -> Vec<Result<Written, SearchError>> {
    let conflict = ErrorKind::Conflict.because(format!(
        "version conflict, the document changed during each of {MAX_ATTEMPTS} attempts"
    ));
    let mut results = vec![Err(conflict.into()); updates.len()];
    let mut pending: Vec<usize> = (0..updates.len()).collect();
    for _ in 0..MAX_ATTEMPTS {
        let steps = match run_scripts(
            access,
            pending
                .iter()
                .map(|position| updates[*position].clone())
                .collect(),
        )
        .await
        {
            Ok(steps) => steps,
            Err(rejection) => pending
                .iter()
                .map(|_| Step::Done(Err(rejection.clone())))
                .collect(),
        };
        let mut positions = Vec::new();
        let mut writes = Vec::new();
        for (position, step) in pending.drain(..).zip(steps) {
            match step {
                Step::Done(result) => results[position] = result,
                Step::Write(write) => {
                    positions.push(position);
                    writes.push(write);
                }
            }
        }
        for (position, result) in positions.into_iter().zip(access.write_with(writes).await) {
            match result {
                Err(SearchError::Index(error)) if error.kind == ErrorKind::Conflict => {
                    pending.push(position)
                }
                result => results[position] = result,
            }
        }
        if pending.is_empty() {
            break;
        }
    }
    results
}

/// Applies changes in order. After a failure of the node, the remaining ones are not attempted.
pub(super) async fn apply(
    access: IndexAccess<'_>,
    changes: Vec<Change>,
) -> Vec<Result<Written, SearchError>> {
    let count = changes.len();
    let mut results: Vec<Result<Written, SearchError>> = Vec::with_capacity(count);
    let mut changes = changes.into_iter().peekable();
    while changes.peek().is_some() {
        let mut updates: Vec<(ConditionalWrite, Scripted)> = Vec::new();
        let is_new = |change: &Change, updates: &[(ConditionalWrite, Scripted)]| {
            updates
                .iter()
                .all(|(other, _)| other.write.id != change.write.write.id)
        };
        while let Some(Change {
            write,
            scripted: Some(scripted),
            ..
        }) = changes.next_if(|change| {
            change.scripted.is_some() && updates.len() < MAX_SCRIPTED && is_new(change, &updates)
        }) {
            updates.push((write, *scripted));
        }
        if updates.is_empty() {
            let plain = std::iter::from_fn(|| changes.next_if(|change| change.scripted.is_none()))
                .map(|change| change.write)
                .collect();
            results.extend(access.write_with(plain).await);
        } else {
            results.extend(apply_scripted(access, &updates).await);
        }
        if let Some(failure @ Err(SearchError::Node(_))) = results.last().cloned() {
            results.resize(count, failure);
            break;
        }
    }
    results
}
