//! Proposes results in batches, after their pages are in the archive and in the search index.

use super::{
    Ended, LEASE, Running, Session, archive::Archive, error::OutputError, propose, stopped,
};
use crate::{
    Command, DocumentChange, Index,
    command::{Note, Report, Results, Visit},
    index::Definition,
    job::Job,
};
use holdfast_host::Host;
use holdfast_planted::planted;
use holdfast_replica::Consistency;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot};

/// The approximate size limits of a batch, in bytes: for the log, and for archives and documents.
const BATCH_BYTES: (usize, usize) = (512 << 10, 16 << 20);
/// The time to wait for more results when a batch would be small.
const LINGER: Duration = Duration::from_millis(4);
const SMALL: usize = 64;
/// The number of attempts to write to an index, and the delay between attempts.
const INDEXING: (u32, Duration) = (5, Duration::from_secs(1));

/// Results waiting to be written to the log. An empty value only renews the lease.
#[derive(Default)]
pub(super) struct Recorded {
    pub job: Option<Arc<Running>>,
    pub reports: Vec<Report>,
    /// Records for the job's archive.
    pub warc: Vec<u8>,
    /// A document for the job's index.
    pub document: Option<Indexed>,
    /// Known URLs whose results this response outdates. The visit schedules them again.
    pub outdated: Vec<(String, Outdated)>,
    /// Notified when the results are in the log.
    pub done: Option<oneshot::Sender<()>>,
}

/// A change to a job's index.
pub(super) struct Indexed {
    pub id: String,
    /// The document, or `None` to delete it.
    pub json: Option<String>,
    /// The analyzer for the page's language.
    pub analyzer: Option<&'static str>,
}

/// The condition under which the result for a URL is outdated.
#[derive(Clone, Copy)]
pub(super) enum Outdated {
    /// It was fetched before this time, in milliseconds.
    IfBefore(i64),
    /// Its only visit was redirected, maybe for want of a cookie that has now been set.
    IfRedirected,
}

fn log_bytes(report: &Report) -> usize {
    256 + match report {
        Report::Found(found) => found.links.iter().map(|link| link.url.len() + 4).sum(),
        Report::Robots { copy, .. } => copy.file.as_ref().map_or(0, |file| file.len()),
        Report::Visited(visited) => match &visited.visit {
            Visit::Read(read) => crate::encode(read).len(),
            _ => visited.url.len(),
        },
        _ => 0,
    }
}

/// Whether fetching the page again would repeat this report.
fn is_of_visit(report: &Report) -> bool {
    match report {
        Report::Visited(_) => true,
        Report::Noted { note, .. } => *note != Note::DelayCut,
        _ => false,
    }
}

/// Records results until a proposal fails.
pub(super) async fn run(
    session: &Session,
    mut waiting: mpsc::Receiver<Recorded>,
) -> Result<(), Ended> {
    let host = &session.worker.host;
    let start = session.start;
    let mut archives = BTreeMap::new();
    loop {
        let mut next = Some(waiting.recv().await.ok_or_else(stopped)?);
        if waiting.len() < SMALL {
            host.sleep(LINGER).await;
        }
        if planted!("crawl-recorder-paused") {
            let mut running = session.running.subscribe();
            let _ = running.wait_for(|jobs| !jobs.is_empty()).await;
        }
        let mut results = Results {
            epoch: start.epoch,
            node: start.node,
            ..Results::default()
        };
        let mut outputs = BTreeMap::new();
        let mut done = Vec::new();
        let mut bytes = (0, 0);
        while let Some(recorded) = next {
            done.extend(recorded.done);
            if let Some(job) = recorded.job {
                let text = recorded
                    .document
                    .as_ref()
                    .and_then(|document| document.json.as_ref());
                bytes.0 += recorded.reports.iter().map(log_bytes).sum::<usize>();
                bytes.1 += recorded.warc.len() + text.map_or(0, String::len);
                results.reports.extend(
                    recorded
                        .reports
                        .into_iter()
                        .map(|report| (job.number, report)),
                );
                let output = outputs
                    .entry(job.number)
                    .or_insert_with(|| (job, Vec::new(), Vec::new()));
                output.1.extend(recorded.warc);
                output.2.extend(recorded.document);
            }
            let has_room = bytes.0 < BATCH_BYTES.0 && bytes.1 < BATCH_BYTES.1;
            next = has_room.then(|| waiting.try_recv().ok()).flatten();
        }
        for (job, warc, documents) in outputs.into_values() {
            let written = async {
                holdfast_api::budget::admit_write(host, "crawl", (warc.len() + bytes.0) as u64)
                    .await?;
                index(session, &job, documents).await?;
                archive(session, &mut archives, &job, warc).await
            };
            match written.await {
                Ok(length) => results.archived.extend(length),
                Err(error) => {
                    // The job's pages stay in their queues.
                    results
                        .reports
                        .retain(|(of, report)| *of != job.number || !is_of_visit(report));
                    session.pause(&job, error.to_string()).await?;
                }
            }
        }
        let sent = host.now();
        results.clock = session.clock();
        propose(&session.tables, &Command::Record(results)).await?;
        session.lease.send_replace(sent.saturating_add(LEASE));
        for done in done {
            let _ = done.send(());
        }
    }
}

/// Adds records to a job's archive. Returns the job's number, the archive's name in the log, and its new length.
async fn archive(
    session: &Session,
    archives: &mut BTreeMap<i64, Archive>,
    job: &Running,
    records: Vec<u8>,
) -> Result<Option<(i64, String, u64)>, OutputError> {
    if records.is_empty() {
        return Ok(None);
    }
    let worker = &session.worker;
    let number = job.number;
    let node = session.start.node;
    let file = format!(
        "{node}:{}",
        worker
            .settings
            .archives
            .path(&job.id)
            .file_name()
            .unwrap_or_default()
            .display()
    );
    let archive = match archives.remove(&number) {
        Some(archive) => archive,
        None => {
            let read = session.tables.read(Consistency::Stale, move |reader| {
                Job::by_number(reader, number)
            });
            let Some(known) = read.await? else {
                return Ok(None);
            };
            Archive::new(
                worker,
                job,
                known.archived.get(&file).copied().unwrap_or_default(),
            )
        }
    };
    let archive = worker
        .host
        .blocking(move |disk| archive.append(disk, &records))
        .await?;
    let length = archive.length;
    archives.insert(number, archive);
    Ok(Some((number, file, length)))
}

async fn index(
    session: &Session,
    job: &Running,
    documents: Vec<Indexed>,
) -> Result<(), OutputError> {
    let Some(name) = job
        .rules
        .options
        .index
        .as_ref()
        .filter(|_| !documents.is_empty())
    else {
        return Ok(());
    };
    let index = session
        .worker
        .settings
        .index
        .as_ref()
        .ok_or(OutputError::SearchDisabled)?;
    let written = with_retries(&session.worker.host, || {
        write(&**index, job, name, &documents)
    })
    .await;
    written.map_err(|cause| OutputError::Index {
        name: name.clone(),
        cause: Box::new(cause),
    })
}

async fn write(
    index: &dyn Index,
    job: &Running,
    name: &str,
    documents: &[Indexed],
) -> Result<(), OutputError> {
    let all = Vec::from_iter(
        documents
            .iter()
            .map(|document| (document.id.clone(), document.json.clone())),
    );
    let Some(index) = index.as_site_index().filter(|_| job.reconciles) else {
        return index.write(name, all).await.map_err(OutputError::Documents);
    };
    let analyzers = documents
        .iter()
        .filter_map(|document| document.analyzer)
        .collect();
    let definition = Definition {
        analyzers,
        model: None,
    };
    definition.apply(index, name).await?;
    // An upsert keeps the page's rank and vectors.
    let changes = all.into_iter().map(|(id, json)| {
        (
            id,
            json.map_or(DocumentChange::Delete, DocumentChange::Upsert),
        )
    });
    Ok(index.change(name, changes.collect()).await?)
}

/// Retries an operation on an index for the duration of an election.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, OutputError>>>(
    host: &Host,
    attempt: impl Fn() -> F,
) -> Result<T, OutputError> {
    for _ in 1..INDEXING.0 {
        if let Ok(result) = attempt().await {
            return Ok(result);
        }
        host.sleep(INDEXING.1).await;
    }
    attempt().await
}
