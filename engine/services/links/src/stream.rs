use crate::{
    CheckJob, JobId, LinkResult, Verdict,
    query::{self, Filter, MAX_PAGE},
    report::{Format, PathMap, Report, ReportOptions, Totals},
};
use holdfast_host::Host;
use holdfast_links_state::compare::Change;
use holdfast_replica::{Consistency, RequestError};
use holdfast_tables::{CallError, Reader, SqlError, TablesHandle};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// The number of retries of a read that is rejected because of overload, and the delay between them.
const TRIES: u32 = 50;
const PAUSE: Duration = Duration::from_millis(100);

/// A streaming report of a job's results, which reads [`MAX_PAGE`] results at a time regardless of their total number.
pub struct ReportStream {
    host: Host,
    tables: TablesHandle,
    job: CheckJob,
    filter: Filter,
    /// `None` once the report has ended.
    report: Option<Report>,
    /// The last result that was written.
    after: u64,
    /// The header, which precedes the first result.
    head: String,
    paths: Option<PathMap>,
}

/// The reason why a report cannot be completed.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The job was deleted while the report was being written.
    #[error("the job was deleted")]
    Deleted,
    /// The results cannot be read.
    #[error(transparent)]
    Read(#[from] CallError),
}

/// A page of results.
struct Page {
    results: Vec<LinkResult>,
    /// The ids of the results that are newly broken.
    newly_broken: BTreeSet<u64>,
    crawled_hosts: Vec<String>,
}

impl ReportStream {
    /// Starts a report of the results of `job` that match `filter`.
    pub fn begin(
        host: &Host,
        tables: TablesHandle,
        job: CheckJob,
        filter: Filter,
        format: Format,
        options: &ReportOptions,
    ) -> ReportStream {
        let mut head = String::new();
        let shown = options.paths.as_ref().map(|paths| paths.job(&job));
        let report = Report::begin(format, shown.as_ref().unwrap_or(&job), options, &mut head);
        ReportStream {
            host: host.clone(),
            tables,
            job,
            filter,
            report: Some(report),
            after: 0,
            head,
            paths: options.paths.clone(),
        }
    }

    /// Returns a job's number of results per verdict, for [`ReportOptions::totals`].
    pub fn totals(reader: Reader<'_>, id: JobId) -> Result<Totals, SqlError> {
        let mut totals = Totals::default();
        for (name, count) in query::verdicts(reader, id)? {
            totals.add_many(Verdict::named(&name), count);
        }
        Ok(totals)
    }

    /// Returns the next chunk, which may be empty, or `None` after the last one.
    ///
    /// # Errors
    /// Returns [`ReportError`] if the next chunk cannot be produced before the report has ended.
    pub async fn next(&mut self) -> Result<Option<String>, ReportError> {
        if self.report.is_none() {
            return Ok(None);
        }
        let Page {
            results,
            newly_broken,
            crawled_hosts,
        } = self.page().await?;
        let last = results.last().map(|last| last.id);
        let is_full = results.len() == MAX_PAGE;
        let mut text = std::mem::take(&mut self.head);
        let report = self.report.as_mut().expect("it has not ended");
        report.set_crawled_hosts(crawled_hosts);
        for mut result in results {
            if self
                .paths
                .as_ref()
                .is_none_or(|paths| paths.show(&mut result))
            {
                report.push(
                    &result,
                    change(&self.job, &result, &newly_broken),
                    &mut text,
                );
            } else {
                report.add_local_page(&result);
            }
        }
        match last {
            Some(last) if is_full => self.after = last,
            _ => {
                let report = self.report.take().expect("it has not ended");
                report.finish(&mut text);
            }
        }
        Ok(Some(text))
    }

    /// Reads the next page of results. The future borrows nothing, so it is `Send` even though the stream is not
    /// `Sync`.
    fn page(&self) -> impl Future<Output = Result<Page, ReportError>> + Send + use<> {
        let id = self.job.id;
        let filter = self.filter;
        let after = self.after;
        let has_previous = self.job.previous.is_some();
        let host = self.host.clone();
        let tables = self.tables.clone();
        let read = Arc::new(move |reader: Reader<'_>| {
            let Some(results) = query::results(reader, id, filter, after, MAX_PAGE)? else {
                return Ok(None);
            };
            let mut newly_broken = BTreeSet::new();
            if has_previous && results.iter().any(is_broken) {
                let last = results.last().map_or(after, |result| result.id);
                newly_broken = query::newly_broken(reader, id, after, last)?;
            }
            Ok(Some(Page {
                results,
                newly_broken,
                crawled_hosts: query::crawled_hosts(reader, id)?,
            }))
        });
        async move {
            let mut tries = 0;
            loop {
                let read = read.clone();
                let result = tables.read(Consistency::Stale, move |r| read(r));
                match result.await {
                    Ok(page) => return page.ok_or(ReportError::Deleted),
                    Err(CallError::Request(RequestError::Rejected(_))) if tries < TRIES => {
                        tries += 1;
                        host.sleep(PAUSE).await;
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        }
    }
}

fn is_broken(result: &LinkResult) -> bool {
    result.verdict.is_some_and(Verdict::is_broken)
}

/// Returns the change since the previous run, for broken links only.
fn change(job: &CheckJob, result: &LinkResult, newly_broken: &BTreeSet<u64>) -> Option<Change> {
    if job.previous.is_none() || !is_broken(result) {
        return None;
    }
    Some(if newly_broken.contains(&result.id) {
        Change::NewlyBroken
    } else {
        Change::StillBroken
    })
}
