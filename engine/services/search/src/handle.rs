//! Gives requests access to the node's indexes.

use crate::{
    audit::{self, AdminChange},
    elastic::{parameters::Parameters, query::apply_alias_filters},
    embedder::Embedder,
    error::SearchError,
    machine::{encode, encode_extended, in_store},
    scopes::WRITES,
};
use bytes::Bytes;
use holdfast_api::{
    Backend, Consistency, DiskGroup, GroupCreator, LateGroup, Parts, Problem, ProblemKind, Scope,
    admin_trail::Outcome, auth::Identity, budget::Reservation,
};
use holdfast_fulltext::{
    Absent, Action, Command, ConditionalWrite, Done, Error, ErrorKind, ExtendedCommand, IndexInfo,
    Store, View, Write, Written, reading, with_cancellation,
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use std::{
    collections::BTreeSet,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::Semaphore;

/// The maximum size of the documents in one command, unless a single document is larger. Searches and other commands wait
/// for it, and n-grams take seconds even at this size.
const BATCH_BYTES: usize = 256 << 10;
/// An upper bound on the encoded size of a write, excluding its strings.
const WRITE_OVERHEAD: usize = 64;
/// The maximum number of concurrent searches. Others wait.
const SEARCHES: usize = 16;
/// The size above which a command may take long to index.
const LARGE_COMMAND_BYTES: usize = 128 << 10;
/// The maximum number of large commands that a node has in the log at once: one is indexed while the next is replicated.
const LARGE_COMMANDS: usize = 2;
/// The time that a large command waits for its turn.
const LARGE_COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Request limits.
#[derive(Clone, Copy, Debug)]
pub struct SearchLimits {
    /// The maximum size of a command, and therefore of a document.
    pub command_bytes: usize,
    /// The maximum body size of a bulk request.
    pub bulk_bytes: usize,
}

/// A handle to the indexes of a node.
#[derive(Clone)]
pub struct SearchHandle {
    pub(crate) group: LateGroup,
    pub(crate) limits: SearchLimits,
    searches: Arc<Semaphore>,
    large_commands: Arc<Semaphore>,
    /// Set once the store is known to be [upgraded](IndexAccess::upgrade).
    pub(crate) is_upgraded: Arc<AtomicBool>,
    /// Set once the store is upgraded and all its indexes have the current analysis, which is then final.
    pub(crate) is_analysis_current: Arc<AtomicBool>,
    /// The backend for work that outlasts its request.
    pub(crate) backend: Option<Arc<Backend>>,
    /// Whether this node's replica runs with a corrupt file that no other member can supply.
    pub(crate) has_corrupt_file: Arc<AtomicBool>,
    pub(crate) embedder: Arc<OnceLock<Box<dyn Embedder>>>,
}

impl SearchHandle {
    /// Creates a handle to a Raft group that starts once it is bootstrapped.
    pub fn new(
        group: DiskGroup,
        creator: Arc<dyn GroupCreator>,
        limits: SearchLimits,
    ) -> SearchHandle {
        SearchHandle {
            group: LateGroup { group, creator },
            limits,
            searches: Arc::new(Semaphore::new(SEARCHES)),
            large_commands: Arc::new(Semaphore::new(LARGE_COMMANDS)),
            is_upgraded: Arc::default(),
            is_analysis_current: Arc::default(),
            backend: None,
            has_corrupt_file: Arc::default(),
            embedder: Arc::default(),
        }
    }

    /// Connects the handle to its node.
    pub(crate) fn of_node(
        self,
        backend: Arc<Backend>,
        has_corrupt_file: Arc<AtomicBool>,
    ) -> SearchHandle {
        SearchHandle {
            backend: Some(backend),
            has_corrupt_file,
            ..self
        }
    }
}

/// One request's access to the indexes.
#[derive(Clone, Copy)]
pub(crate) struct IndexAccess<'a> {
    pub handle: &'a SearchHandle,
    pub backend: &'a Backend,
    pub consistency: Consistency,
    /// The parameters of an Elasticsearch API request. Nothing is proposed until the handler has consumed all of them.
    pub parameters: Option<&'a Parameters>,
    /// The client, unless the request is from another service.
    pub identity: Option<&'a Identity>,
    /// The scope that the request's operation requires.
    pub scope: Scope,
    /// The reservation for the response to a client.
    pub memory: Option<&'a Reservation>,
}

impl<'a> IndexAccess<'a> {
    pub fn new(
        backend: &'a Backend,
        parts: &'a Parts,
        identity: Option<&'a Identity>,
        scope: Option<Scope>,
    ) -> Result<IndexAccess<'a>, Problem> {
        let off = || {
            Problem::new(
                ProblemKind::NotFound,
                "search is disabled on this node (`search.enabled = false`)",
            )
        };
        let handle = parts.get::<SearchHandle>().ok_or_else(off)?;
        handle.group.check()?;
        Ok(IndexAccess {
            handle,
            backend,
            consistency: Consistency::Linearizable,
            parameters: None,
            identity,
            scope: scope.unwrap_or(WRITES),
            memory: None,
        })
    }

    pub fn now(self) -> i64 {
        crate::maintenance::now(&self.backend.host)
    }

    /// Runs a function on the store, blocking commands meanwhile. Returns `None` if the cluster has never had an index.
    pub async fn with_store<T: Send + 'static>(
        self,
        operation: impl FnOnce(&mut Store, &mut dyn Disk) -> Result<T, Error> + Clone + Send + 'static,
    ) -> Result<Option<T>, SearchError> {
        let consistency = if planted!("stale-search") {
            Consistency::Stale
        } else {
            self.consistency
        };
        let group = &self.handle.group;
        let host = &self.backend.host;
        let found = group.call(host, consistency, |access| in_store(access, operation));
        Ok(found.await?.transpose()?)
    }

    pub async fn describe(
        self,
        names: &str,
        absent: Absent,
    ) -> Result<Vec<IndexInfo>, SearchError> {
        let requested = self.readable(names)?;
        let found = self
            .with_store(move |store, _| store.describe(&requested, absent))
            .await?;
        Ok(found.map_or_else(|| absent.check(names).map(|()| Vec::new()), Ok)?)
    }

    pub async fn views(self, names: &str, absent: Absent) -> Result<Vec<Arc<View>>, SearchError> {
        let requested = self.searchable(names)?;
        let found = self
            .with_store(move |store, disk| store.views(disk, &requested, absent))
            .await?;
        self.filtered(found.map_or_else(|| absent.check(names).map(|()| Vec::new()), Ok)?)
            .await
    }

    pub async fn view(self, name: &str, version: Option<u64>) -> Result<Arc<View>, SearchError> {
        let requested = self.searchable(name)?;
        let view = self
            .with_store(move |store, disk| store.view(disk, &requested, version))
            .await?;
        Ok(self
            .filtered(vec![view.ok_or_else(|| Error::no_index(name))?])
            .await?
            .remove(0))
    }

    /// Restricts views to the filters of the aliases by which they were requested.
    pub async fn filtered(self, views: Vec<Arc<View>>) -> Result<Vec<Arc<View>>, SearchError> {
        if !views.iter().any(|view| view.has_filter()) {
            return Ok(views);
        }
        let now = self.now();
        self.search(move || apply_alias_filters(views, now)).await
    }

    /// Runs a search over views, concurrently with commands and other searches.
    pub async fn search<T: Send + 'static>(
        self,
        search: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, SearchError> {
        // This future is dropped when the client disconnects. The job holds its permit until it detects the
        // cancellation.
        let waiting = Arc::new(());
        let weak_waiting = Arc::downgrade(&waiting);
        let turn = self.handle.searches.clone().acquire_owned().await;
        let (found, _) = self
            .backend
            .host
            .blocking(move |disk| {
                (
                    with_cancellation(&weak_waiting, || reading(disk, search)),
                    turn,
                )
            })
            .await;
        if let Some(error) = found
            .as_ref()
            .err()
            .filter(|error| error.kind == ErrorKind::Storage)
            .cloned()
        {
            // Let the state machine record the corruption.
            let _ = self.with_store(|_, _| Err::<(), _>(error)).await;
        }
        Ok(found?)
    }

    pub async fn propose(self, command: Command) -> Result<Done, SearchError> {
        self.admit(&command).await?;
        self.propose_audited(audit::of_command(&command), encode(&command))
            .await
    }

    /// Proposes an extended command. The store must be [upgraded](Self::upgrade).
    pub async fn propose_extended(self, command: ExtendedCommand) -> Result<Done, SearchError> {
        self.admit_extended(&command).await?;
        self.propose_audited(audit::of_extended(&command), encode_extended(&command))
            .await
    }

    async fn propose_audited(
        self,
        change: Option<AdminChange>,
        payload: Bytes,
    ) -> Result<Done, SearchError> {
        let (Some((operation, resource)), Some(identity)) = (change, self.identity) else {
            return self.propose_encoded(payload).await;
        };
        let outcome_of = |result: &Result<Done, SearchError>| match result {
            Ok(_) => Outcome::Done,
            Err(SearchError::Index(_)) => Outcome::Rejected,
            Err(SearchError::Node(problem)) => Outcome::of_problem(problem),
        };
        let proposal = Box::pin(self.propose_encoded(payload));
        let log = &self.backend.audit_log;
        log.administer(identity.actor, (operation, &resource), proposal, outcome_of)
            .await
    }

    async fn propose_encoded(self, payload: Bytes) -> Result<Done, SearchError> {
        self.parameters.map_or(Ok(()), Parameters::finish)?;
        // A command that waits here can still be rejected. One that times out in the log has an unknown outcome.
        let _turn = if payload.len() > LARGE_COMMAND_BYTES {
            let turn = self.handle.large_commands.acquire();
            let turn = self.backend.host.timeout(LARGE_COMMAND_TIMEOUT, turn).await;
            let detail = "too many documents are waiting to be indexed: retry later";
            Some(turn.map_err(|_| Problem::new(ProblemKind::Overloaded, detail))?)
        } else {
            None
        };
        let proposed = self.handle.group.propose(self.backend, payload);
        let outcome = proposed.await?;
        Ok(postcard::from_bytes::<Result<Done, Error>>(&outcome)
            .expect("this node has encoded it")?)
    }

    /// Applies writes in order, split into as many commands as needed. If a command fails, the remaining writes are not
    /// attempted.
    pub async fn write(self, writes: Vec<Write>) -> Vec<Result<Written, SearchError>> {
        self.write_with(writes.into_iter().map(ConditionalWrite::from).collect())
            .await
    }

    /// Like [`write`](Self::write), with conditions and [options](holdfast_fulltext::WriteOptions).
    pub async fn write_with(
        self,
        writes: Vec<ConditionalWrite>,
    ) -> Vec<Result<Written, SearchError>> {
        let count = writes.len();
        if let Err(rejection) = self.prepare_writes(&writes).await {
            return vec![Err(rejection); count];
        }

        let max_bytes = self.handle.limits.command_bytes;
        let mut results = Vec::with_capacity(count);
        let mut writes = writes.into_iter().peekable();
        while let Some(first) = writes.next() {
            let mut bytes = bytes_of(&first);
            if bytes > max_bytes {
                results.push(Err(format!("the document takes {bytes} bytes, but the limit is {max_bytes} (limits.command_bytes)").into()));
                continue;
            }
            let mut batch = vec![first];
            while let Some(next) =
                writes.next_if(|next| bytes + bytes_of(next) <= max_bytes.min(BATCH_BYTES))
            {
                bytes += bytes_of(&next);
                batch.push(next);
            }

            match self
                .propose_extended(ExtendedCommand::ConditionalWrite(batch))
                .await
            {
                Ok(done) => results.extend(done.written.into_iter().map(|written| Ok(written?))),
                Err(rejection) => {
                    results.resize(count, Err(rejection));
                    break;
                }
            }
        }
        results
    }

    /// Checks that writes can be proposed.
    async fn prepare_writes(self, writes: &[ConditionalWrite]) -> Result<(), SearchError> {
        if writes.is_empty() {
            return Ok(());
        }
        self.parameters.map_or(Ok(()), Parameters::finish)?;
        if self.handle.has_corrupt_file.load(Ordering::Relaxed) {
            let names: BTreeSet<String> = writes
                .iter()
                .map(|conditional| conditional.write.index.clone())
                .collect();
            names
                .iter()
                .try_for_each(|name| self.check_names(WRITES, name))?;
            self.with_store(move |store, _| {
                names.iter().try_for_each(|name| store.check_intact(name))
            })
            .await?;
        }
        self.upgrade().await
    }
}

fn bytes_of(ConditionalWrite { write, options, .. }: &ConditionalWrite) -> usize {
    let names: usize = write
        .id
        .iter()
        .chain(&options.routing)
        .map(String::len)
        .sum();
    WRITE_OVERHEAD + write.index.len() + names + source_bytes(&write.action)
}

pub(crate) fn source_bytes(action: &Action) -> usize {
    match action {
        Action::Put(source) | Action::Create(source) => source.len(),
        Action::Update(change, new) => change.len() + new.as_ref().map_or(0, String::len),
        Action::Delete => 0,
    }
}
