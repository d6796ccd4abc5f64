//! Reconciles a job's search index with all its pages.
//!
//! The recorder writes each page as it is read. This task does what needs the whole site or much time: it removes
//! duplicates and vanished pages, stores PageRank and embeddings, and has missing pages fetched again.

use super::{
    Ended, Running, Session, capture::Capture, error::OutputError, recorder::with_retries,
};
use crate::{
    DocumentChange, ExtendedCommand, ExtendedCrawls, Outcome, SiteIndex,
    command::{Kind, Note},
    decode,
    index::{Definition, Stored, document_id},
    job::Job,
    page::Page,
    rules::Rules,
};
use holdfast_replica::Consistency;
use holdfast_tables::{Reader, SqlError, params};
use holdfast_web::sitemap::{Facts, Survey};
use serde_json::json;
use std::{collections::BTreeSet, time::Duration};
use url::Url;

/// The number of pages per read or write.
const CHUNK: usize = 32;
/// The interval at which the job is checked.
const POLL: Duration = Duration::from_millis(100);
/// The minimum interval between passes over a job that revisits: once it has visited all URLs, and before that.
const SETTLED_INTERVAL: Duration = Duration::from_secs(5);
const GROWING_INTERVAL: Duration = Duration::from_secs(600);
/// The minimum ratio of that interval to the duration of a pass.
const IDLE_RATIO: u32 = 10;
/// The factor by which a PageRank must change before its document is rewritten.
const RANK_TOLERANCE: f64 = 1.25;
/// A site of this many pages does not shrink to a single one, unless that is a maintenance page.
const MAINTENANCE_THRESHOLD: usize = 10;

/// Reconciles the index whenever it is due, until a table operation fails.
pub(super) async fn run(session: &Session, running: &Running) -> Result<(), Ended> {
    let host = &session.worker.host;
    let number = running.number;
    let mut changed = session.tables.changed();
    let mut last = host.now();
    let mut duration = Duration::ZERO;
    loop {
        changed.mark_unchanged();
        let Some(job) = session
            .tables
            .read(Consistency::Stale, move |reader| {
                Job::by_number(reader, number)
            })
            .await?
        else {
            return Ok(());
        };
        let revisits = job.info.options.revisit.is_some();
        let interval = if job.info.waiting == 0 {
            SETTLED_INTERVAL
        } else {
            GROWING_INTERVAL
        };
        if !job.is_index_stale() || !(revisits || job.is_ending()) {
            changed.changed().await.map_err(|_| super::stopped())?;
        } else if job.is_ending() || host.now().since(last) >= interval.max(duration * IDLE_RATIO) {
            let start = host.now();
            match with_retries(host, || reconcile(session, &job)).await {
                Ok(commands) => {
                    for command in commands {
                        session
                            .tables
                            .propose::<ExtendedCrawls>(None, &command)
                            .await?
                            .outcome?;
                    }
                }
                Err(error) => {
                    return session
                        .pause(running, format!("cannot update the index: {error}"))
                        .await;
                }
            }
            (last, duration) = (host.now(), host.now().since(start));
        }
        host.sleep(POLL).await;
    }
}

/// A page that is in the index, or that belongs there.
struct Candidate {
    url: String,
    digest: String,
    /// The stored PageRank, if the document exists.
    rank: Option<f64>,
    has_vectors: bool,
}

/// The pages of a job.
#[derive(Default)]
struct Site {
    survey: Survey,
    candidates: Vec<Candidate>,
    /// The document ids of all visited URLs.
    visited: BTreeSet<String>,
    /// Whether a page that was never read may have links.
    has_gap: bool,
}

struct Pass<'a> {
    session: &'a Session,
    job: &'a Job,
    index: &'a dyn SiteIndex,
    name: &'a str,
}

/// Updates the index, and returns the commands that record it.
async fn reconcile(session: &Session, job: &Job) -> Result<Vec<ExtendedCommand>, OutputError> {
    let index = session
        .worker
        .settings
        .index
        .as_ref()
        .and_then(|index| index.as_site_index());
    let index = index.ok_or(OutputError::SearchDisabled)?;
    let name = job.info.options.index.as_deref().unwrap_or_default();
    let model = Definition::default().apply(index, name).await?;
    let pass = Pass {
        session,
        job,
        index,
        name,
    };

    let mut site = pass.read_site().await?;
    let retained = pass.remove_vanished(&site).await?;
    // Of the pages with the same text, the one with the shortest URL stays.
    site.candidates
        .sort_by(|left, other| (left.url.len(), &left.url).cmp(&(other.url.len(), &other.url)));
    let survey = site.survey;
    let ranked = session
        .worker
        .host
        .blocking(move |_| survey.rank(None))
        .await;

    let mut digests = BTreeSet::new();
    let mut missing = Vec::new();
    for chunk in site.candidates.chunks(CHUNK) {
        let mut changes = Vec::new();
        for page in chunk {
            let id = document_id(&page.url);
            let is_original = digests.insert(&page.digest);
            let Some(stored_rank) = page.rank else {
                missing.extend(is_original.then(|| page.url.clone()));
                continue;
            };
            if !is_original {
                changes.push((id, DocumentChange::Delete));
                continue;
            }
            let mut fields = match model.as_ref().filter(|_| !page.has_vectors) {
                Some(model) => pass.embed(model, &id).await?,
                None => None,
            };
            let rank = ranked.page_rank(&page.url);
            if rank.max(stored_rank) > RANK_TOLERANCE * rank.min(stored_rank) {
                fields.get_or_insert_default()["rank"] = json!((rank * 100.0).round() / 100.0);
            }
            changes.extend(fields.map(|fields| {
                (
                    id,
                    DocumentChange::Update(json!({"crawl": fields}).to_string()),
                )
            }));
        }
        pass.change(changes).await?;
    }

    let refetch = |urls: &[String]| ExtendedCommand::Refetch {
        job: job.number,
        urls: urls.to_vec(),
    };
    Ok(if missing.is_empty() {
        vec![ExtendedCommand::Indexed {
            job: job.number,
            version: job.version,
            retained,
        }]
    } else {
        missing.chunks(4 * CHUNK).map(refetch).collect()
    })
}

type Row = (i64, String, Page, Option<Facts>);

fn pages_after(reader: Reader<'_>, job: i64, after: i64) -> Result<Vec<Row>, SqlError> {
    let sql = "SELECT id, url, page, facts FROM crawl_pages WHERE crawl = ?1 AND id > ?2 ORDER BY id LIMIT ?3";
    reader.all(sql, params![job, after, CHUNK as i64], |row| {
        let facts = row.get_ref(3)?.as_blob_or_null()?.map(decode).transpose()?;
        Ok((
            row.get(0)?,
            row.get(1)?,
            decode(row.get_ref(2)?.as_blob()?)?,
            facts,
        ))
    })
}

impl Pass<'_> {
    async fn read_tables<T: Send + 'static>(
        &self,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, OutputError> {
        Ok(self.session.tables.read(Consistency::Stale, read).await?)
    }

    /// Reads documents. One that another client has written in another form counts as having no fields.
    async fn read_documents(&self, ids: Vec<String>) -> Result<Vec<Option<Stored>>, OutputError> {
        let sources = self.index.read(self.name, ids).await?;
        let parse =
            |source: Option<String>| Some(serde_json::from_str(&source?).unwrap_or_default());
        Ok(self
            .session
            .worker
            .host
            .blocking(move |_| sources.into_iter().map(parse).collect())
            .await)
    }

    async fn change(&self, changes: Vec<(String, DocumentChange)>) -> Result<(), OutputError> {
        Ok(self.index.change(self.name, changes).await?)
    }

    async fn read_site(&self) -> Result<Site, OutputError> {
        let mut site = Site::default();
        let number = self.job.number;
        let mut after = 0;
        loop {
            let pages = self
                .read_tables(move |reader| pages_after(reader, number, after))
                .await?;
            let Some((last, ..)) = pages.last() else {
                return Ok(site);
            };
            after = *last;
            let ids = Vec::from_iter(pages.iter().map(|(_, url, ..)| document_id(url)));
            let documents = self.read_documents(ids.clone()).await?;
            site.visited.extend(ids);

            for ((_, url, page, facts), stored) in pages.into_iter().zip(documents) {
                match &facts {
                    Some(facts) => site.survey.see(&url, facts),
                    None => {
                        // A missing page keeps its document only during an outage.
                        let is_gone = matches!(page.status, Some(404 | 410)) && stored.is_none();
                        site.has_gap |= page.outcome == Outcome::Failed && !is_gone;
                    }
                }
                let (digest, rank, passages_of) = match stored {
                    Some(Stored { crawl, .. }) => {
                        (crawl.digest, crawl.rank.or(Some(1.0)), crawl.passages_of)
                    }
                    // A page without a capture is written again by its next visit.
                    None => (
                        Capture::of(&page.validators).and_then(Capture::indexed_digest),
                        None,
                        None,
                    ),
                };
                if let Some(digest) = digest {
                    let has_vectors = passages_of.as_ref() == Some(&digest);
                    site.candidates.push(Candidate {
                        url,
                        digest,
                        rank,
                        has_vectors,
                    });
                }
            }
        }
    }

    /// Removes the pages that an earlier job with the same start URL found, and that this one would have visited. If
    /// this crawl is incomplete, returns their number and an example instead.
    async fn remove_vanished(&self, site: &Site) -> Result<Option<(u64, String)>, OutputError> {
        let job = self.job.clone();
        let info = &self.job.info;
        let rules = Rules::new(
            info.options.clone(),
            &self
                .read_tables(move |reader| job.root_urls(reader))
                .await?,
        )?;
        let mut vanished = self
            .index
            .ids_with(self.name, "crawl.start", &info.url)
            .await?;
        vanished.retain(|id| {
            !site.visited.contains(id)
                && Url::parse(id).map_or(true, |url| rules.link(&url, Kind::Page, 0).is_ok())
        });

        let has_note = |note: Note| info.notes.contains_key(note.words().0);
        let is_incomplete = info.waiting > 0
            || self.job.retrying > 0
            || site.has_gap
            || [Note::TooDeep, Note::FrontierFull]
                .into_iter()
                .any(has_note)
            || info.pages == 0
            || (info.pages == 1 && vanished.len() + 1 >= MAINTENANCE_THRESHOLD);
        if is_incomplete {
            return Ok(vanished
                .first()
                .map(|example| (vanished.len() as u64, example.clone())));
        }
        self.change(
            vanished
                .into_iter()
                .map(|id| (id, DocumentChange::Delete))
                .collect(),
        )
        .await?;
        Ok(None)
    }

    /// Returns the internal fields with the vectors of a document, if it still exists.
    async fn embed(&self, model: &str, id: &str) -> Result<Option<serde_json::Value>, OutputError> {
        let Some(stored) = self.read_documents(vec![id.to_owned()]).await?.remove(0) else {
            return Ok(None);
        };
        let (_, vectors) = self.index.embed(model, stored.passages()).await?;
        Ok(Some(stored.with_vectors(&vectors)))
    }
}
