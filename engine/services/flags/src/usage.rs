//! Counts evaluations by flag and variant, and remembers which libraries fetch a set.
//!
//! A node counts in memory, and adds its counts to the tables periodically. No evaluation waits for that.

use crate::usage_tables::{Batch, Counts, UsageTables};
use holdfast_api::{Backend, Consistency, Problem, ProblemKind as P};
use holdfast_flags::Library;
use holdfast_host::Moment;
use holdfast_tables::params;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The interval over which counts are batched.
const FLUSH_INTERVAL: Duration = Duration::from_secs(10);
/// The interval at which a node records again that a library still fetches a set.
const FETCH_INTERVAL: Duration = Duration::from_secs(3_600);
/// The time after its last fetch for which a library counts as a user of a set.
const LIBRARY_EXPIRY: Duration = Duration::from_secs(30 * 86_400);
/// Maximum number of variants in one command.
const MAX_BATCH: usize = 400;

/// A node's counters. Clones share them.
#[derive(Clone)]
pub(crate) struct Usage {
    backend: Arc<Backend>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The counts that are not stored yet, by set, flag and variant.
    counts: BTreeMap<String, BTreeMap<String, BTreeMap<String, Counts>>>,
    /// The fetches that are not stored yet.
    fetches: BTreeMap<String, Vec<String>>,
    /// The time at which each library's fetch of a set was last recorded.
    recorded: BTreeMap<(String, String), Moment>,
    has_flusher: bool,
}

/// Returns an entry, and allocates only if it is new.
fn entry<'m, T: Default>(map: &'m mut BTreeMap<String, T>, key: &str) -> &'m mut T {
    if !map.contains_key(key) {
        map.insert(key.to_owned(), T::default());
    }
    map.get_mut(key).expect("it was inserted")
}

impl Usage {
    pub fn new(backend: Arc<Backend>) -> Usage {
        Usage {
            backend,
            state: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under this lock")
    }

    /// Adds counts, each with its flag and variant. The set must have these.
    pub fn count<'a>(
        &self,
        set: &str,
        all: impl IntoIterator<Item = (&'a str, Option<&'a str>, Counts)>,
    ) {
        let mut state = self.state();
        let flags = entry(&mut state.counts, set);
        for (flag, variant, added) in all {
            let counts = entry(entry(flags, flag), variant.unwrap_or_default());
            counts.single = counts.single.saturating_add(added.single);
            counts.bulk += added.bulk;
        }
        self.schedule(&mut state);
    }

    /// Records that a library has fetched a set.
    pub fn note_fetch(&self, set: &str, library: Library) {
        let key = (set.to_owned(), library.to_string());
        let now = self.backend.host.now();
        let mut state = self.state();
        if state
            .recorded
            .get(&key)
            .is_none_or(|last| now.since(*last) > FETCH_INTERVAL)
        {
            let waiting = entry(&mut state.fetches, set);
            waiting.retain(|known| *known != key.1);
            waiting.push(key.1.clone());
            state.recorded.insert(key, now);
            self.schedule(&mut state);
        }
    }

    /// Returns the libraries that have fetched a set recently, from any node.
    pub async fn libraries(&self, set: &str) -> Result<Vec<Library>, Problem> {
        let since = self
            .backend
            .host
            .unix_time()
            .as_nanos()
            .saturating_sub(LIBRARY_EXPIRY.as_nanos() as u64);
        let name = set.to_owned();
        let stored = self.backend.read_tables(Consistency::Stale, move |reader| {
            let sql = "SELECT library FROM flag_libraries WHERE set_name = ?1 AND fetched_at >= ?2";
            reader.all(sql, params![name, since.cast_signed()], |row| {
                row.get::<_, String>(0)
            })
        });
        let mut names = stored.await?;
        let state = self.state();
        let now = self.backend.host.now();
        let local = state
            .recorded
            .iter()
            .filter(|((set_name, _), last)| set_name == set && now.since(**last) < LIBRARY_EXPIRY);
        names.extend(local.map(|((_, library), _)| library.clone()));
        Ok(Library::ALL
            .into_iter()
            .filter(|library| names.contains(&library.to_string()))
            .collect())
    }

    fn schedule(&self, state: &mut State) {
        if std::mem::replace(&mut state.has_flusher, true) {
            return;
        }
        let usage = self.clone();
        self.backend.host.spawn("flags-usage", async move {
            loop {
                usage.backend.host.sleep(FLUSH_INTERVAL).await;
                if let Err(problem) = usage.flush().await {
                    tracing::debug!(%problem, "cannot store flag usage yet");
                }
                let mut state = usage.state();
                state.has_flusher = !state.counts.is_empty() || !state.fetches.is_empty();
                if !state.has_flusher {
                    return;
                }
            }
        });
    }

    fn take_batch(&self) -> Option<Batch> {
        let mut state = self.state();
        let set = state
            .counts
            .keys()
            .chain(state.fetches.keys())
            .next()?
            .clone();
        let mut flags = state.counts.remove(&set).unwrap_or_default();
        let mut counts = Vec::new();
        while counts.len() < MAX_BATCH
            && let Some((flag, variants)) = flags.pop_first()
        {
            counts.extend(
                variants
                    .into_iter()
                    .map(|(variant, variant_counts)| (flag.clone(), variant, variant_counts)),
            );
        }
        if !flags.is_empty() {
            state.counts.insert(set.clone(), flags);
        }
        Some(Batch {
            libraries: state.fetches.remove(&set).unwrap_or_default(),
            set,
            counts,
        })
    }

    /// Stores this node's counts. Those whose outcome is unknown are dropped, so that none counts twice.
    pub async fn flush(&self) -> Result<(), Problem> {
        let batches: Vec<Batch> = std::iter::from_fn(|| self.take_batch()).collect();
        let mut result = Ok(());
        for batch in batches {
            let mut is_counted = false;
            if result.is_ok() {
                let proposed = self
                    .backend
                    .tables
                    .propose::<UsageTables>(None, &batch)
                    .await;
                result = proposed
                    .map(drop)
                    .map_err(|error| self.backend.not_applied(error));
                is_counted = result
                    .as_ref()
                    .err()
                    .is_none_or(|problem| problem.kind == P::OutcomeUnknown);
            }
            if result.is_err() {
                let counts = batch.counts.iter().filter(|_| !is_counted);
                self.count(
                    &batch.set,
                    counts.map(|(flag, variant, counts)| (&**flag, Some(&**variant), *counts)),
                );
                entry(&mut self.state().fetches, &batch.set).extend(batch.libraries);
            }
        }
        result
    }
}
