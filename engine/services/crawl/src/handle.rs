//! Access to the crawler's tables for request handlers.

use crate::{
    Command, CrawlError, CrawlJob, Crawls, Done, ExtendedCommand, ExtendedCrawls, Index,
    newest_jobs, sitemap::Published,
};
use holdfast_api::{Backend, Consistency, LateGroup, Parts, Problem, ProblemKind};
use holdfast_tables::{Caller, Proposed, Reader, SqlError, TableService, TablesHandle};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// The maximum number of jobs to read for alarms and metrics, and the timeout for that read.
const RECENT: (usize, Duration) = (200, Duration::from_secs(1));

/// A handle to the frontier and the jobs, usable on any node. Clones share the same state.
#[derive(Clone)]
pub struct CrawlHandle {
    pub(crate) group: LateGroup,
    pub(crate) backend: Arc<Backend>,
    pub(crate) has_search: bool,
    pub(crate) index: Option<Arc<dyn Index>>,
    pub(crate) has_chromium: bool,
    pub(crate) published: Arc<Published>,
}

impl CrawlHandle {
    /// Creates a handle to a group that starts once it is bootstrapped. With `has_search`, jobs may specify a search
    /// index.
    pub fn new(group: LateGroup, backend: Arc<Backend>, has_search: bool) -> CrawlHandle {
        CrawlHandle {
            group,
            backend,
            has_search,
            index: None,
            has_chromium: false,
            published: Arc::default(),
        }
    }

    pub(crate) fn of(parts: &Parts) -> Result<&CrawlHandle, Problem> {
        let off = "the crawler is disabled on this node (`crawl.enabled = false`)";
        parts
            .get()
            .ok_or_else(|| Problem::new(ProblemKind::NotFound, off))
    }

    /// Reads the tables. Returns the default value if they do not exist yet, which is the case before the first job or
    /// URL.
    pub async fn read<T: Default + Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        self.group
            .read_tables(&self.backend, consistency, read)
            .await
    }

    /// Reads the newest jobs from the local replica, for alarms and metrics. Contacts no other node, and times out if
    /// the disk is slow.
    pub async fn recent_jobs(&self) -> Vec<CrawlJob> {
        let Some(replica) = self.group.group.begun() else {
            return Vec::new();
        };
        let tables = TablesHandle::new(replica, watch::channel(0).1);
        let read = tables.read(Consistency::Stale.into(), |reader| {
            newest_jobs(reader, None, RECENT.0)
        });
        self.backend
            .host
            .timeout(RECENT.1, read)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default()
    }

    /// Replicates a command, bootstrapping the group if necessary.
    pub(crate) async fn propose(
        &self,
        caller: Option<Caller>,
        command: &Command,
    ) -> Result<Proposed<Done>, Problem> {
        self.propose_to::<Crawls>(caller, command).await
    }

    /// Starts or resumes a job that renders pages or has an index.
    pub(crate) async fn run(
        &self,
        caller: Option<Caller>,
        command: Command,
        renders: Option<bool>,
    ) -> Result<Proposed<Done>, Problem> {
        let command = ExtendedCommand::Run { command, renders };
        self.propose_to::<ExtendedCrawls>(caller, &command).await
    }

    async fn propose_to<S: TableService<Outcome = Done, Rejection = CrawlError>>(
        &self,
        caller: Option<Caller>,
        command: &S::Command,
    ) -> Result<Proposed<Done>, Problem> {
        let proposed = self.group.propose_to::<S>(&self.backend, caller, command);
        let Proposed {
            index,
            replayed,
            outcome,
        } = proposed.await?;
        Ok(Proposed {
            index,
            replayed,
            outcome: outcome?,
        })
    }
}
