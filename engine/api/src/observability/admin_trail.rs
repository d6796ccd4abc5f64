//! Adds administrative changes to the replicated audit table, if their services do not keep their state there.
//!
//! The entry cannot be committed first, because the operator must be able to remove a member while the tables accept no
//! commands. The node therefore writes its intent to a local file before the change, and proposes the entry afterwards:
//!
//! ```text
//! <id>.begun   the change may have been applied
//! <id>.done    it has been applied
//! ```
//!
//! The file is removed once the change has been rejected or its entry committed. The id is the entry's idempotency key.

use crate::{
    auth::Actor,
    protocol::problem::{Problem, ProblemKind},
};
use holdfast_host::{Disk, Host, race::both, read_file, write_durably};
use holdfast_tables::{
    ApplyError, Caller, Change, Idempotency, Schema, TableService, TablesHandle,
};
use rand_chacha::rand_core::Rng;
use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    fmt, io,
    path::{Path, PathBuf},
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};
use tokio::sync::Notify;

/// The maximum number of entries that wait. Further ones are only logged.
const MAX_PENDING: usize = 4096;
/// The length at which a resource is truncated.
const MAX_RESOURCE_CHARS: usize = 512;
const MAX_FILE_BYTES: u64 = 8 << 10;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The longest that a stalled disk delays a change. The operator may be moving the leadership away from it.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// The table service whose commands do nothing but create an audit entry.
pub(crate) struct AdminEntries;

impl TableService for AdminEntries {
    /// The resource.
    type Command = String;
    type Outcome = ();
    type Rejection = ();

    const SCHEMA: Schema = Schema {
        name: "admin",
        migrations: &[],
    };
    const SINCE: u32 = 25;

    fn apply(&self, change: &mut Change<'_>, resource: String) -> Result<(), ApplyError<()>> {
        change.concerns(resource);
        Ok(())
    }
}

/// The result of an administrative change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    /// It was applied.
    Done,
    /// It was not applied, and gets no entry.
    Rejected,
    /// It may have been applied. The entry says so.
    #[default]
    Unknown,
}

impl Outcome {
    /// Returns the outcome of a request.
    pub fn of<T>(result: &Result<T, Problem>) -> Outcome {
        result
            .as_ref()
            .map_or_else(Outcome::of_problem, |_| Outcome::Done)
    }

    /// Returns the outcome of a request that has failed.
    pub fn of_problem(problem: &Problem) -> Outcome {
        match problem.kind {
            ProblemKind::OutcomeUnknown | ProblemKind::Internal => Outcome::Unknown,
            _ => Outcome::Rejected,
        }
    }
}

/// An administrative change. Its file has the serialized fields as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    actor: String,
    operation: String,
    resource: String,
    #[serde(skip)]
    id: String,
    #[serde(skip)]
    outcome: Outcome,
}

/// The administrative changes that this node has begun and not yet recorded.
pub struct AdminTrail {
    host: Host,
    directory: PathBuf,
    /// The operations that are recorded by their path.
    operations: Vec<&'static str>,
    /// The beginning of this process's ids.
    prefix: String,
    next_number: AtomicU64,
    pending: Mutex<VecDeque<Entry>>,
    added: Notify,
}

impl fmt::Debug for AdminTrail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AdminTrail").field(&self.directory).finish()
    }
}

/// An administrative change in progress. Dropping it records an unknown outcome.
#[must_use]
pub(crate) struct Intent<'a> {
    trail: &'a AdminTrail,
    entry: Entry,
}

impl Intent<'_> {
    /// Notes the outcome. This does not wait for the cluster.
    pub async fn end(mut self, outcome: Outcome) {
        self.entry.outcome = outcome;
        let id = self.entry.id.clone();
        let update = move |disk: &mut dyn Disk, directory: &Path| {
            let begun = directory.join(format!("{id}.begun"));
            match outcome {
                Outcome::Done => disk.rename(&begun, &directory.join(format!("{id}.done")))?,
                Outcome::Rejected => disk.remove(&begun)?,
                Outcome::Unknown => return Ok(()),
            }
            disk.sync_dir(directory)
        };
        self.trail.update_files(update).await;
    }
}

impl Drop for Intent<'_> {
    fn drop(&mut self) {
        if self.entry.outcome != Outcome::Rejected {
            self.trail.pending().push_back(self.entry.clone());
            self.trail.added.notify_one();
        }
    }
}

impl AdminTrail {
    /// Creates a trail that keeps its files in `directory`. The dispatcher records the requests of `operations`.
    pub fn new(host: &Host, directory: PathBuf, operations: Vec<&'static str>) -> AdminTrail {
        let started_ms = host.unix_time().as_nanos() / 1_000_000;
        let random = host.rng("admin-trail").next_u64();
        AdminTrail {
            host: host.clone(),
            directory,
            operations,
            prefix: format!("{started_ms:013}-{random:016x}"),
            next_number: AtomicU64::new(0),
            pending: Mutex::default(),
            added: Notify::new(),
        }
    }

    pub(crate) fn covers(&self, operation: &str) -> bool {
        self.operations.contains(&operation)
    }

    fn pending(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        self.pending.lock().expect("no panic under this lock")
    }

    /// Stores the intent of a change. Returns `None` if too many entries are waiting.
    pub(crate) async fn begin(
        &self,
        actor: Actor,
        operation: &str,
        resource: &str,
    ) -> Option<Intent<'_>> {
        if self.pending().len() >= MAX_PENDING {
            tracing::warn!(%actor, operation, resource, "cannot add a change to the audit table: too many are waiting");
            return None;
        }
        let entry = Entry {
            actor: actor.to_string(),
            operation: operation.to_owned(),
            resource: resource.chars().take(MAX_RESOURCE_CHARS).collect(),
            id: format!(
                "{}-{:010}",
                self.prefix,
                self.next_number.fetch_add(1, Relaxed)
            ),
            outcome: Outcome::Unknown,
        };

        let name = format!("{}.begun", entry.id);
        let json = serde_json::to_vec(&entry).expect("strings encode");
        let intent = Intent { trail: self, entry };
        self.update_files(move |disk, directory| {
            disk.create_dir(directory)?;
            write_durably(disk, directory, &name, &json)
        })
        .await;
        Some(intent)
    }

    /// Changes the files. A failure must not block the operator, so it is only logged: the entry is still in memory.
    async fn update_files(
        &self,
        update: impl FnOnce(&mut dyn Disk, &Path) -> io::Result<()> + Send + 'static,
    ) {
        let directory = self.directory.clone();
        let updated = self.host.blocking(move |disk| update(disk, &directory));
        let updated = self.host.timeout(DISK_TIMEOUT, updated).await;
        if let Err(error) = updated.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            tracing::warn!(%error, "cannot update the file of a pending audit entry");
        }
    }

    /// Records the entries of this process and those that earlier ones have left, for as long as it is polled.
    pub async fn run(&self, tables: &TablesHandle) {
        let earlier = async {
            for entry in self.recover().await {
                self.record(tables, entry).await;
            }
        };
        let own = async {
            loop {
                let next = self.pending().pop_front();
                match next {
                    Some(entry) => self.record(tables, entry).await,
                    None => self.added.notified().await,
                }
            }
        };
        // An unreadable file must not hold back the new entries.
        both(earlier, own).await;
    }

    async fn recover(&self) -> Vec<Entry> {
        loop {
            let directory = self.directory.clone();
            let prefix = self.prefix.clone();
            let read = move |disk: &mut dyn Disk| read_entries(disk, &directory, &prefix);
            match self.host.blocking(read).await {
                Ok(entries) => return entries,
                Err(error) => tracing::warn!(%error, "cannot read the pending audit entries"),
            }
            self.host.sleep(RETRY_INTERVAL).await;
        }
    }

    async fn record(&self, tables: &TablesHandle, entry: Entry) {
        let resource = match entry.outcome {
            Outcome::Done => entry.resource,
            _ => format!("{} (outcome unknown)", entry.resource)
                .trim_start()
                .to_owned(),
        };
        let caller = Caller {
            actor: entry.actor,
            operation: entry.operation,
            idempotency: Some(Idempotency {
                key: format!("admin-{}", entry.id),
                fingerprint: 0,
            }),
        };
        while let Err(error) = tables
            .propose::<AdminEntries>(Some(caller.clone()), &resource)
            .await
        {
            tracing::debug!(%error, "cannot add a change to the audit table yet");
            self.host.sleep(RETRY_INTERVAL).await;
        }

        self.update_files(move |disk, directory| {
            for state in ["begun", "done"] {
                match disk.remove(&directory.join(format!("{}.{state}", entry.id))) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
            disk.sync_dir(directory)
        })
        .await;
    }
}

/// Reads the entries of other processes, oldest first. Removes partial and corrupt files.
fn read_entries(disk: &mut dyn Disk, directory: &Path, own_prefix: &str) -> io::Result<Vec<Entry>> {
    let names = match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        names => names?,
    };

    let mut entries = Vec::new();
    for name in names.iter().filter(|name| !name.starts_with(own_prefix)) {
        let path = directory.join(name);
        let (id, outcome) = match name.split_once('.') {
            Some((id, "begun")) => (id.to_owned(), Outcome::Unknown),
            Some((id, "done")) => (id.to_owned(), Outcome::Done),
            Some((_, "begun.new")) => {
                disk.remove(&path)?;
                continue;
            }
            _ => continue,
        };
        match serde_json::from_slice(&read_file(disk, &path, MAX_FILE_BYTES)?) {
            Ok(entry) => entries.push(Entry {
                id,
                outcome,
                ..entry
            }),
            Err(error) => {
                tracing::warn!(file = name, %error, "discarding a corrupt audit entry");
                disk.remove(&path)?;
            }
        }
    }
    Ok(entries)
}
