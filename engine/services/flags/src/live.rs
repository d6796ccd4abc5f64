//! A node's in-memory copy of the flag sets, which follows the tables.

use crate::{
    definitions::{changes, definition_of, sets},
    export::{Export, Written},
    subscribers::Subscribers,
    usage::Usage,
    usage_tables::Counts,
};
use holdfast_api::{Backend, Consistency, Parts, Problem, ProblemKind as P};
use holdfast_flags::{AttributeTypes, Flag, FlagEvaluation, FlagSet, Format, Library, Step};
use holdfast_flags_state::holds::{self, Hold};
use holdfast_host::{Execution, Moment};
use holdfast_planted::planted;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::watch;

/// The staleness bound: every response reflects all changes acknowledged at least this long ago.
pub const FRESH: Duration = Duration::from_secs(2);
/// The idle time after which the task that follows the tables stops.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum interval between two reads by the task that follows the tables.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(5);

/// The exposure callback. Called with the holder, its terms and the context whenever a held flag evaluates to a
/// variant.
pub type Witness = Box<dyn Fn(&str, &str, &Value) + Send + Sync>;

/// A node's in-memory flag sets. Clones share the same state.
#[derive(Clone)]
pub struct LiveFlags(Arc<Inner>);

struct Inner {
    backend: Arc<Backend>,
    subscribers: Subscribers,
    usage: Usage,
    sets: watch::Sender<Arc<Sets>>,
    /// Held during a cluster read, so that concurrent callers share its result.
    refresh_lock: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    witness: OnceLock<Witness>,
}

#[derive(Default)]
struct State {
    /// All changes before this time are known.
    confirmed: Option<Moment>,
    /// The start time of the last cluster read that failed.
    failed: Option<Moment>,
    is_confirming: bool,
    /// The time of the last request, while the task that follows the tables is running.
    followed: Option<Moment>,
}

/// The outcome of waiting for a change.
pub(crate) enum WaitOutcome {
    Change,
    Nothing,
    /// This node may be missing changes.
    Unsure,
}

/// All sets as of one change.
#[derive(Debug, Default)]
pub struct Sets {
    /// The sequence number of the change.
    pub change: u64,
    sets: BTreeMap<String, Arc<LiveSet>>,
}

/// A flag set, ready to be evaluated.
#[derive(Debug)]
pub struct LiveSet {
    /// Its version.
    pub version: u64,
    /// Its flags.
    pub flags: Arc<FlagSet>,
    /// The flag file.
    pub definition: String,
    pub(crate) name: String,
    pub(crate) holds: Vec<Hold>,
    types: OnceLock<AttributeTypes>,
    projects: OnceLock<BTreeSet<String>>,
    /// Lazily exported files for client libraries.
    written: [OnceLock<Export>; Library::ALL.len()],
    /// The counter for Unleash's random rollouts.
    pub(crate) rng: AtomicU64,
    /// A planted bug: the version is part of the salt.
    is_salted: bool,
}

impl LiveSet {
    /// Returns the set exported for a client library that evaluates locally.
    pub fn written(&self, library: Library) -> &Written {
        &self.export(library).written
    }

    pub(crate) fn export(&self, library: Library) -> &Export {
        let export = || {
            Export::new(
                &self.flags,
                &self.definition,
                &self.holds,
                self.version,
                library,
            )
        };
        self.written[library as usize].get_or_init(export)
    }

    /// Returns the types that the rules expect of attributes that arrive as text.
    pub(crate) fn types(&self) -> &AttributeTypes {
        self.types.get_or_init(|| {
            let is_flagd = self.flags.format() == Format::Flagd;
            let file = is_flagd.then(|| serde_json::from_str(&self.definition).ok());
            AttributeTypes::of(&file.flatten().unwrap_or_default())
        })
    }

    /// Returns the projects that the features of a file in Unleash's format belong to.
    pub(crate) fn projects(&self) -> &BTreeSet<String> {
        self.projects.get_or_init(|| {
            let file: Value = serde_json::from_str(&self.written(Library::Unleash).text)
                .expect("it was written as JSON");
            let features = file["features"].as_array().into_iter().flatten();
            features
                .filter_map(|feature| Some(feature["project"].as_str()?.to_owned()))
                .collect()
        })
    }

    /// Returns the hold of the experiment that gives a context its variant of a flag, if one does.
    pub(crate) fn enrolling_hold(&self, flag: &Flag, context: &Value, time: u64) -> Option<&Hold> {
        let hold = self.holds.iter().find(|hold| hold.flag == flag.key());
        hold.filter(|_| flag.is_on() && self.flags.meets_first_condition(flag, context, time))
    }

    /// Evaluates a flag for a context. `time` is in seconds since the epoch.
    pub fn evaluate(&self, key: &str, context: &Value, time: u64) -> FlagEvaluation<'_> {
        if self.is_salted {
            let mut salted = context.clone();
            salted["targetingKey"] = format!("{}{}", context["targetingKey"], self.version).into();
            return self.flags.evaluate(key, &salted, time);
        }
        self.flags.evaluate_with_rng(key, context, time, &self.rng)
    }

    /// Evaluates a flag and also returns the evaluation trace.
    pub fn explain(
        &self,
        key: &str,
        context: &Value,
        time: u64,
    ) -> (FlagEvaluation<'_>, Vec<Step>) {
        self.flags.explain(key, context, time)
    }
}

impl Sets {
    /// Returns the set called `name`.
    pub fn get(&self, name: &str) -> Option<&Arc<LiveSet>> {
        self.sets.get(name)
    }

    /// Returns all sets, sorted by name.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Arc<LiveSet>)> {
        self.sets.iter().map(|(name, set)| (name.as_str(), set))
    }
}

impl LiveFlags {
    /// Creates a node's in-memory flag sets.
    pub fn new(backend: Arc<Backend>) -> LiveFlags {
        LiveFlags(Arc::new(Inner {
            usage: Usage::new(backend.clone()),
            backend,
            subscribers: Subscribers::default(),
            sets: watch::Sender::default(),
            refresh_lock: tokio::sync::Mutex::default(),
            state: Mutex::default(),
            witness: OnceLock::new(),
        }))
    }

    /// Sets the exposure callback. Later calls have no effect.
    pub fn set_witness(&self, witness: Witness) {
        let _ = self.0.witness.set(witness);
    }

    /// Evaluates a flag that the client is about to use, and records the exposure for any experiment.
    pub(crate) fn expose<'s>(
        &self,
        set: &'s LiveSet,
        key: &str,
        context: &Value,
    ) -> FlagEvaluation<'s> {
        let time = self.time();
        let evaluation = set.evaluate(key, context, time);
        let Some(flag) = set.flags.get(key) else {
            return evaluation;
        };
        self.usage()
            .count(&set.name, [(key, evaluation.variant, Counts::SINGLE)]);
        let hold = set
            .enrolling_hold(flag, context, time)
            .filter(|_| evaluation.variant.is_some());
        if let Some((hold, witness)) = hold.zip(self.0.witness.get()) {
            witness(&hold.holder, &hold.terms, context);
        }
        evaluation
    }

    /// Evaluates all flags of a set. The client may use none of them, so this is no exposure.
    pub(crate) fn evaluate_all<'s>(
        &self,
        set: &'s LiveSet,
        context: &Value,
    ) -> Vec<(&'s Flag, FlagEvaluation<'s>)> {
        let time = self.time();
        let all: Vec<_> = set
            .flags
            .flags()
            .map(|flag| (flag, set.evaluate(flag.key(), context, time)))
            .collect();
        self.usage().count(
            &set.name,
            all.iter()
                .map(|(flag, evaluation)| (flag.key(), evaluation.variant, Counts::BULK)),
        );
        all
    }

    /// Returns the file for a library that is fetching a set.
    pub(crate) fn fetch<'s>(&self, set: &'s LiveSet, library: Library) -> &'s str {
        self.usage().note_fetch(&set.name, library);
        &set.written(library).text
    }

    pub(crate) fn usage(&self) -> &Usage {
        &self.0.usage
    }

    /// Returns the sets, including every change acknowledged at least [`FRESH`] ago.
    ///
    /// # Errors
    /// Fails if the cluster does not respond and this node may have missed a change.
    pub async fn sets(&self) -> Result<Arc<Sets>, Problem> {
        let now = self.0.backend.host.now();
        let (is_fresh, confirm, is_followed) = {
            let mut state = self.state();
            let age = state.confirmed.map(|at| now.since(at));
            let is_forgotten = planted!("never-confirmed");
            let is_fresh = age.is_some_and(|age| age < FRESH || is_forgotten);
            let is_due = age.is_none_or(|age| age > FRESH / 4 && !is_forgotten);
            let is_due = is_due && !state.is_confirming;
            state.is_confirming |= is_fresh && is_due;
            (is_fresh, is_due, state.followed.replace(now).is_some())
        };
        if !is_followed {
            self.follow();
        }
        if !is_fresh {
            self.confirm(now).await?;
        } else if confirm {
            let this = self.clone();
            self.0.backend.host.spawn("flags-confirm", async move {
                // On failure, the next request retries.
                let _ = this.confirm(now).await;
                this.state().is_confirming = false;
            });
        }
        Ok(self.0.sets.borrow().clone())
    }

    /// Returns a set at version `at_least` or later.
    ///
    /// # Errors
    /// Fails if the set or the version is not found.
    pub async fn set(&self, name: &str, at_least: Option<u64>) -> Result<Arc<LiveSet>, Problem> {
        let at_least = at_least.filter(|_| !planted!("older-version-told"));
        let is_enough =
            |set: &Arc<LiveSet>| at_least.is_none_or(|min_version| set.version >= min_version);
        let known = self.sets().await?.get(name).cloned();
        if let Some(set) = known.filter(is_enough) {
            return Ok(set);
        }
        // This node may just be lagging.
        self.ask().await?;
        match self.0.sets.borrow().get(name) {
            Some(set) if is_enough(set) => Ok(set.clone()),
            Some(set) => Err(Problem::new(
                P::Unavailable,
                format!(
                    "the requested version is not available: the latest version of the flag set is {}",
                    set.version
                ),
            )),
            None => Err(no_set(name)),
        }
    }

    pub(crate) fn backend(&self) -> &Backend {
        &self.0.backend
    }

    /// Returns this node's version of a set, or 0 if the set is unknown.
    pub(crate) fn version(&self, name: &str) -> u64 {
        self.0.sets.borrow().get(name).map_or(0, |set| set.version)
    }

    /// Returns the names of the flags in this node's version of a set.
    pub(crate) fn keys(&self, name: &str) -> Vec<String> {
        let sets = self.0.sets.borrow();
        let flags = sets.get(name).into_iter().flat_map(|set| set.flags.flags());
        flags.map(|flag| flag.key().to_owned()).collect()
    }

    pub(crate) fn subscribers(&self) -> &Subscribers {
        &self.0.subscribers
    }

    /// Fetches changes from the cluster immediately.
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn ask(&self) -> Result<(), Problem> {
        self.confirm(self.0.backend.host.now()).await
    }

    /// Returns the time used by rules, in seconds since the epoch.
    pub fn time(&self) -> u64 {
        self.0.backend.host.unix_time().as_nanos() / 1_000_000_000
    }

    /// Waits for a change. Returns false if this node may be missing changes.
    pub async fn next_change(&self, changed: &mut watch::Receiver<Arc<Sets>>) -> bool {
        let mut failures = 0;
        loop {
            match self.wait(changed, &mut failures).await {
                WaitOutcome::Change => return true,
                WaitOutcome::Nothing => {}
                WaitOutcome::Unsure => return false,
            }
        }
    }

    /// Waits up to [`FRESH`] for a change. `failures` counts consecutive failed cluster reads.
    pub(crate) async fn wait(
        &self,
        changed: &mut watch::Receiver<Arc<Sets>>,
        failures: &mut u32,
    ) -> WaitOutcome {
        match self.0.backend.host.timeout(FRESH, changed.changed()).await {
            Ok(Ok(())) => {
                *failures = 0;
                return WaitOutcome::Change;
            }
            Ok(Err(_)) => return WaitOutcome::Unsure,
            Err(_) if self.sets().await.is_ok() => *failures = 0,
            Err(_) => *failures += 1,
        }
        // A single failure may just be an election.
        if *failures < 2 {
            WaitOutcome::Nothing
        } else {
            WaitOutcome::Unsure
        }
    }

    /// Subscribes to changes, for use with [`next_change`](LiveFlags::next_change).
    pub fn changed(&self) -> watch::Receiver<Arc<Sets>> {
        self.0.sets.subscribe()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no panic under this lock")
    }

    /// Fetches changes from the cluster, unless another fetch has started since `since`.
    async fn confirm(&self, since: Moment) -> Result<(), Problem> {
        let _guard = self.0.refresh_lock.lock().await;
        let (confirmed, failed) = {
            let state = self.state();
            (state.confirmed, state.failed)
        };
        if confirmed.is_some_and(|at| at >= since) {
            return Ok(());
        }
        let host = &self.0.backend.host;
        let unresponsive = || {
            let detail = "the cluster is not responding, so this node's flags may be stale";
            Problem::new(P::Unavailable, detail)
        };
        if failed.is_some_and(|at| at >= since) {
            return Err(unresponsive());
        }
        let now = host.now();
        let consistency = if planted!("asked-itself") {
            Consistency::Stale
        } else {
            Consistency::Linearizable
        };
        let refresh = host.timeout(FRESH, self.load_changes(consistency));
        let mut result = refresh.await.unwrap_or_else(|_| Err(unresponsive()));
        if confirmed.is_some() && planted!("silence-forgiven") {
            result = Ok(());
        }
        let mut state = self.state();
        match result {
            Ok(()) => state.confirmed = Some(now),
            Err(_) => state.failed = Some(now),
        }
        result
    }

    /// Loads new changes from the tables.
    async fn load_changes(&self, consistency: Consistency) -> Result<(), Problem> {
        let known = self.0.sets.borrow().clone();
        let last = self
            .0
            .backend
            .read_tables_as(Execution::Inline, consistency, changes);
        if last.await? == known.change {
            return Ok(());
        }

        let versions: BTreeMap<String, u64> = known
            .sets
            .iter()
            .map(|(name, set)| (name.clone(), set.version))
            .collect();
        let read = self
            .0
            .backend
            .read_tables(Consistency::Stale, move |reader| {
                let mut new = Vec::new();
                for (name, version) in sets(reader)? {
                    if versions.get(&name) != Some(&version) {
                        let holds = holds::of_set(reader, &name)?;
                        new.extend(
                            definition_of(reader, &name, None)?.map(|set| (name, set, holds)),
                        );
                    }
                }
                Ok((changes(reader)?, new))
            });
        let (change, new) = read.await?;
        let mut all = known.sets.clone();
        for (name, set, holds) in new {
            let flags = match FlagSet::read(&set.definition) {
                Ok((flags, _)) => flags,
                Err(fault) => {
                    // It was validated by a newer release.
                    tracing::error!(set = name, %fault, "cannot parse flag set");
                    FlagSet::default()
                }
            };
            let before = all.get(&name).filter(|_| planted!("rules-kept"));
            let live = LiveSet {
                version: set.version,
                flags: before.map_or_else(|| Arc::new(flags), |before| before.flags.clone()),
                definition: set.definition,
                name: name.clone(),
                holds,
                types: OnceLock::new(),
                projects: OnceLock::new(),
                written: Default::default(),
                rng: self.0.backend.host.unix_time().as_nanos().into(),
                is_salted: planted!("salted-by-version"),
            };
            all.insert(name, Arc::new(live));
        }
        self.0.sets.send_if_modified(|sets| {
            let is_newer = change > sets.change;
            if is_newer {
                *sets = Arc::new(Sets { change, sets: all });
            }
            is_newer
        });
        Ok(())
    }

    /// Starts a task that follows the tables for as long as requests arrive.
    fn follow(&self) {
        let this = self.clone();
        self.0.backend.host.spawn("flags-follow", async move {
            let backend = &this.0.backend;
            let mut changed = backend.tables.changed_for("flags");
            loop {
                changed.mark_unchanged();
                // On failure, the next change or cluster read catches up.
                let _ = this.load_changes(Consistency::Stale).await;
                backend.host.sleep(MIN_REFRESH_INTERVAL).await;
                let notified = backend.host.timeout(IDLE_TIMEOUT, changed.changed()).await;
                let mut state = this.state();
                let is_idle = state
                    .followed
                    .is_none_or(|at| backend.host.now().since(at) > IDLE_TIMEOUT);
                if is_idle || matches!(notified, Ok(Err(_))) {
                    state.followed = None;
                    return;
                }
            }
        });
    }
}

/// Returns this node's in-memory flags.
pub(crate) fn live(parts: &Parts) -> &LiveFlags {
    parts.get().expect("every node has flags")
}

/// Returns the problem for a set that does not exist.
pub(crate) fn no_set(name: &str) -> Problem {
    Problem::new(
        P::NotFound,
        format!(
            "flag set `{name}` not found: select another with `--set`, or create it with `engine flags apply FILE`"
        ),
    )
}
