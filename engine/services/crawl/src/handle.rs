//! The way from a request to the crawler's tables.

use crate::{Command, CrawlError, CrawlJob, Crawls, Done, newest_jobs, sitemap::Published};
use holdfast_api::{Backend, Consistency, LateGroup, Parts, Problem, ProblemKind};
use holdfast_tables::{Caller, Proposed, Reader, SqlError, TablesHandle};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

/// The most jobs that alarms and metrics look at, and the time that this may take.
const RECENT: (usize, Duration) = (200, Duration::from_secs(1));

/// Reaches the frontier and the jobs from any node. Clones reach the same.
#[derive(Clone)]
pub struct CrawlHandle {
    pub(crate) group: LateGroup,
    pub(crate) backend: Arc<Backend>,
    pub(crate) has_search: bool,
    pub(crate) published: Arc<Published>,
}

impl CrawlHandle {
    /// Makes a handle to a group that starts when it is founded. Jobs may name an index if the node has search.
    pub fn new(group: LateGroup, backend: Arc<Backend>, has_search: bool) -> CrawlHandle {
        CrawlHandle {
            group,
            backend,
            has_search,
            published: Arc::default(),
        }
    }

    pub(crate) fn of(parts: &Parts) -> Result<&CrawlHandle, Problem> {
        let off = "the crawler is disabled on this node (`crawl.enabled = false`)";
        parts
            .get()
            .ok_or_else(|| Problem::new(ProblemKind::NotFound, off))
    }

    /// Reads the tables. Before the first job or URL there are none, and the answer is the default one.
    pub async fn read<T: Default + Send + 'static>(
        &self,
        consistency: Consistency,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        self.group
            .read_tables(&self.backend, consistency, read)
            .await
    }

    /// Reads the newest jobs as this node has them, for alarms and metrics. It asks no other node, and does not wait for a slow disk.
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

    /// Replicates a command. Founds the group if need be.
    pub(crate) async fn propose(
        &self,
        caller: Option<Caller>,
        command: &Command,
    ) -> Result<Proposed<Done>, Problem> {
        let proposed = self
            .group
            .propose_to::<Crawls>(&self.backend, caller, command);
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

impl From<CrawlError> for Problem {
    fn from(rejection: CrawlError) -> Problem {
        let kind = match rejection {
            CrawlError::NoJob(_) => ProblemKind::NotFound,
            CrawlError::NotNow(_) | CrawlError::Fenced => ProblemKind::WrongStatus,
        };
        Problem::new(kind, rejection.to_string())
    }
}
