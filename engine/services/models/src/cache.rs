//! A node's in-memory models, kept in sync with the tables.

use crate::{
    ModelsConfig, VersionStats, lock, names::no_model, runner::Runner, runtimes::Runtimes,
    store::Store, tally::Tally,
};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_flags::bucket::{Algorithm, Salted};
use holdfast_models_state::record::{Model, Version};
use holdfast_planted::planted;
use holdfast_tensor::categories::Encoder;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{OnceCell, watch};

/// The maximum number of cached versions that have no role or alias.
const SPARE_VERSIONS: usize = 4;
/// The initial and maximum exponential backoff after a failure to read the tables or to load a version.
const RETRY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(60));

/// One revision of a model, with its routed versions loaded. A request uses the same revision throughout.
pub(crate) struct Served {
    pub model: Model,
    pub runners: BTreeMap<u64, Arc<Runner>>,
    /// The routed versions that this node cannot load, each with the error.
    pub faults: BTreeMap<u64, String>,
    /// The hashers that assign units to buckets for the canary and the shadow. Each version has its own salt, so the
    /// same units are not picked for every version.
    pub salts: [Salted; 2],
}

/// The reason why a version could not be loaded.
enum LoadFailure {
    /// This node lacks the version's runtime, or has a corrupt copy of its file.
    Unloadable(String),
    /// The tables could not be read, or the version was deleted.
    Unread(Problem),
}

impl From<Problem> for LoadFailure {
    fn from(problem: Problem) -> Self {
        LoadFailure::Unread(problem)
    }
}

fn unavailable(reason: String) -> Problem {
    Problem::new(ProblemKind::Unavailable, reason)
}

#[derive(Default)]
struct Slot {
    runner: Arc<OnceCell<Arc<Runner>>>,
    /// The sequence number of the last use, for LRU eviction.
    used: u64,
    /// The size of the file, while it is loading or loaded.
    bytes: u64,
}

#[derive(Default)]
struct State {
    served: BTreeMap<String, Arc<Served>>,
    slots: BTreeMap<(String, u64), Slot>,
    uses: u64,
    tallies: BTreeMap<(String, u64), Arc<Tally>>,
    /// The revisions that are not served yet, each with the error from the last attempt.
    pending: BTreeMap<String, (u64, Option<String>)>,
    has_read: bool,
    /// Whether the models that existed at startup have been loaded.
    has_started: bool,
}

pub(crate) struct ModelCache {
    pub store: Store,
    pub runtimes: Runtimes,
    load_time: Duration,
    max_bytes: u64,
    state: Mutex<State>,
}

impl ModelCache {
    pub fn new(store: Store, runtimes: Runtimes, section: &ModelsConfig) -> ModelCache {
        ModelCache {
            store,
            runtimes,
            load_time: section.load_time,
            max_bytes: section.loaded_bytes,
            state: Mutex::default(),
        }
    }

    /// Returns the size of the loaded versions' files.
    pub fn loaded_bytes(&self) -> u64 {
        lock(&self.state)
            .slots
            .values()
            .map(|slot| slot.bytes)
            .sum()
    }

    /// Returns the revision of a model that this node serves.
    pub fn served(&self, name: &str) -> Option<Arc<Served>> {
        lock(&self.state).served.get(name).cloned()
    }

    /// Returns the cached model if it satisfies `is_sufficient`. Otherwise reads it from the cluster, since the client may
    /// have seen a newer revision.
    pub async fn find(
        &self,
        name: &str,
        is_sufficient: impl Fn(&Model) -> bool,
    ) -> Result<Arc<Served>, Problem> {
        let known = self
            .served(name)
            .filter(|served| !served.model.is_deleted() && is_sufficient(&served.model));
        if let Some(served) = known
            && !planted!("routes-read-each-time")
        {
            return Ok(served);
        }
        let served = Box::pin(async { self.adopt(self.store.model(name).await?).await }).await?;
        if served.model.is_deleted() {
            Err(no_model(name))
        } else {
            Ok(served)
        }
    }

    /// Returns a version of a served model. A version with no role or alias is loaded on demand.
    pub async fn runner(&self, served: &Served, number: u64) -> Result<Arc<Runner>, Problem> {
        if let Some(runner) = served.runners.get(&number) {
            return Ok(runner.clone());
        }
        let name = &served.model.name;
        let reason = match served.faults.get(&number) {
            Some(reason) => reason.clone(),
            None => {
                let loaded = Box::pin(self.load(name, number)).await;
                lock(&self.state).evict(SPARE_VERSIONS);
                match loaded {
                    Ok(runner) => return Ok(runner),
                    Err(LoadFailure::Unread(problem)) => return Err(problem),
                    Err(LoadFailure::Unloadable(reason)) => reason,
                }
            }
        };
        self.tally(name, number)
            .record_rejection(ProblemKind::Unavailable);
        Err(unavailable(reason))
    }

    /// Loads a version, regardless of its role. Returns `None` if this node lacks its runtime or has a corrupt copy.
    pub async fn try_load(&self, name: &str, number: u64) -> Result<Option<Arc<Runner>>, Problem> {
        let loaded = Box::pin(self.load(name, number)).await;
        lock(&self.state).evict(SPARE_VERSIONS);
        match loaded {
            Ok(runner) => Ok(Some(runner)),
            Err(LoadFailure::Unloadable(_)) => Ok(None),
            Err(LoadFailure::Unread(problem)) => Err(problem),
        }
    }

    fn tally(&self, name: &str, number: u64) -> Arc<Tally> {
        let tallies = &mut lock(&self.state).tallies;
        tallies
            .entry((name.to_owned(), number))
            .or_default()
            .clone()
    }

    fn slot(&self, name: &str, number: u64) -> Arc<OnceCell<Arc<Runner>>> {
        let state = &mut *lock(&self.state);
        let slot = state.slots.entry((name.to_owned(), number)).or_default();
        state.uses += 1;
        slot.used = state.uses;
        slot.runner.clone()
    }

    fn ready(
        &self,
        name: &str,
        version: Version,
        model: Box<dyn holdfast_tensor::Model>,
        encoder: Encoder,
    ) -> Arc<Runner> {
        let tally = self.tally(name, version.number);
        Arc::new(Runner::new(
            &self.store.backend.host,
            version,
            model,
            encoder,
            tally,
        ))
    }

    /// Caches a version that this node has just validated, to avoid loading it again.
    pub fn keep(
        &self,
        name: &str,
        version: Version,
        model: Box<dyn holdfast_tensor::Model>,
        encoder: Encoder,
    ) {
        let slot = self.slot(name, version.number);
        if self.reserve(name, &version) {
            // The `follow` task may already have loaded it.
            let _ = slot.set(self.ready(name, version, model, encoder));
        }
    }

    /// Counts a version against `models.loaded_bytes`, after evicting unrouted ones if needed. Returns whether it fits.
    fn reserve(&self, name: &str, version: &Version) -> bool {
        let key = (name.to_owned(), version.number);
        let state = &mut *lock(&self.state);
        let fits = |state: &State| {
            let others = state.slots.iter().filter(|(other, _)| **other != key);
            let bytes: u64 = others.map(|(_, slot)| slot.bytes).sum();
            bytes + version.file.bytes <= self.max_bytes
        };
        if !fits(state) {
            let excluded = state.slots.remove(&key);
            state.evict(0);
            state.slots.extend(excluded.map(|slot| (key.clone(), slot)));
        }

        let fits = fits(state);
        if let Some(slot) = state.slots.get_mut(&key).filter(|_| fits) {
            slot.bytes = version.file.bytes;
        }
        fits
    }

    async fn load(&self, name: &str, number: u64) -> Result<Arc<Runner>, LoadFailure> {
        let slot = self.slot(name, number);
        let host = &self.store.backend.host;
        let unloadable = |reason: &str| {
            LoadFailure::Unloadable(format!(
                "version {number} of `{name}` cannot be loaded: {reason}"
            ))
        };
        let loaded = slot.get_or_try_init(async || {
            let began = host.now();
let mut version = self.store.version(name, number).await?;
            self.runtimes.named(&version.runtime).map_err(|reason| unloadable(&reason.to_string()))?;
            if !self.reserve(name, &version) {
                return Err(unloadable("the loaded models would exceed models.loaded_bytes; unload one, or raise the limit"));
            }
            let file = self.store.get(&version.file).await?;
            let file = file.ok_or_else(|| unloadable("this node's copy of the file is corrupt; add the same file again with --no-traffic"))?;
            if !self.load_time.is_zero() {
                host.sleep(self.load_time).await;
            }
            let runtimes = self.runtimes.clone();
            let (model, version) = host.blocking(move |_| (runtimes.warm(&mut version, &file), version)).await;
            let (model, encoder) = model.map_err(|reason| unloadable(&reason.to_string()))?;
            tracing::info!(model = name, version = number, took = ?host.now().since(began), "model version loaded");
            Ok(self.ready(name, version, model, encoder))
        });
        let loaded = loaded.await.cloned();
        if loaded.is_err()
            && let Some(slot) = lock(&self.state).slots.get_mut(&(name.to_owned(), number))
        {
            slot.bytes = 0;
        }
        loaded
    }

    /// Loads and warms up a revision's routed versions, then switches to it atomically. Returns that revision or a
    /// newer one.
    ///
    /// Versions that this node cannot load are skipped, unless switching would stop serving a working live version that
    /// still exists.
    pub async fn adopt(&self, model: Model) -> Result<Arc<Served>, Problem> {
        let old = self.served(&model.name);
        let is_done = |old: &&Arc<Served>| {
            old.model.revision > model.revision
                || (old.model.revision == model.revision && old.faults.is_empty())
        };
        if let Some(old) = old.as_ref().filter(is_done) {
            return Ok(old.clone());
        }
        let mut runners = BTreeMap::new();
        let mut faults = BTreeMap::new();
        for number in model.routed().into_iter().filter(|_| !model.is_unloaded) {
            match self.load(&model.name, number).await {
                Ok(runner) => drop(runners.insert(number, runner)),
                Err(LoadFailure::Unloadable(reason)) => drop(faults.insert(number, reason)),
                Err(LoadFailure::Unread(problem)) => return Err(problem),
            }
        }
        let working =
            old.and_then(|old| old.model.live.filter(|live| old.runners.contains_key(live)));
        if let (Some(working), Some(reason)) =
            (working, model.live.and_then(|live| faults.get(&live)))
            && model.versions.contains(&working)
        {
            return Err(unavailable(format!(
                "{reason}. This node continues to serve version {working}"
            )));
        }
        let salts = [model.canary, model.shadow].map(|share| {
            let mut salt = format!("{}/{}", model.name, share.map_or(0, |share| share.version));
            if planted!("canary-redrawn") {
                salt += &model.revision.to_string();
            }
            Salted::new(Algorithm::Murmur3, &salt)
        });
        let name = model.name.clone();
        let new = Arc::new(Served {
            model,
            runners,
            faults,
            salts,
        });
        let mut state = lock(&self.state);
        let is_newer = state.served.get(&name).is_none_or(|old| {
            (old.model.revision, old.runners.len()) < (new.model.revision, new.runners.len())
                || planted!("older-routes-installed")
        });
        if is_newer {
            tracing::info!(
                model = name,
                revision = new.model.revision,
                live = new.model.live,
                "switched to a new model revision"
            );
            state.served.insert(name.clone(), new);
        }
        let served = state.served[&name].clone();
        if served.faults.is_empty()
            && state
                .pending
                .get(&name)
                .is_some_and(|(revision, _)| *revision <= served.model.revision)
        {
            state.pending.remove(&name);
        }
        state.evict(SPARE_VERSIONS);
        Ok(served)
    }

    /// Applies each table change to the cache. Completes when the replica stops.
    pub async fn follow(self: &Arc<Self>, mut changed: watch::Receiver<u64>) {
        let host = &self.store.backend.host;
        let mut seen = 0;
        let mut consistency = Consistency::Stale;
        loop {
            changed.mark_unchanged();
            let read = self.store.read(consistency, move |reader| {
                Model::changed_after(reader, seen)
            });
            let Ok(models) = read.await else {
                host.sleep(RETRY.0).await;
                continue;
            };
            // A replica with no models may have started from an empty disk, so confirm with a linearizable read.
            if seen == 0
                && models.is_empty()
                && consistency == Consistency::Stale
                && !lock(&self.state).has_read
            {
                consistency = Consistency::Linearizable;
                continue;
            }
            consistency = Consistency::Stale;
            if models.is_empty() {
                lock(&self.state).has_read = true;
                if changed.changed().await.is_err() {
                    return;
                }
                if planted!("revisions-polled-rarely") {
                    host.sleep(Duration::from_secs(10)).await;
                }
            }
            for model in models {
                seen = model.revision;
                if planted!("switched-on-demand") && self.served(&model.name).is_some() {
                    continue;
                }
                lock(&self.state)
                    .pending
                    .insert(model.name.clone(), (seen, None));
                // Loading one model's large file must not delay the rollback of another.
                host.spawn(
                    "model-loading",
                    self.clone().adopt_with_retries(model, changed.clone()),
                );
            }
        }
    }

    /// Retries adopting a revision until it is served, a newer one supersedes it, or the replica stops.
    async fn adopt_with_retries(self: Arc<Self>, model: Model, replica: watch::Receiver<u64>) {
        let mut pause = RETRY.0;
        while replica.has_changed().is_ok() {
            let adopted = self.adopt(model.clone()).await;
            {
                let pending = &mut lock(&self.state).pending;
                let entry = pending
                    .get_mut(&model.name)
                    .filter(|(revision, _)| *revision == model.revision);
                let failure = adopted.map_or_else(
                    |problem| Some(problem.detail),
                    |served| served.faults.values().next().cloned(),
                );
                match (entry, failure) {
                    (Some((_, fault)), Some(failure)) => *fault = Some(failure),
                    (Some(_), None) => return drop(pending.remove(&model.name)),
                    (None, _) => return,
                }
            }
            self.store.backend.host.sleep(pause).await;
            pause = RETRY.1.min(pause * 2);
        }
    }

    /// Returns the errors that keep this node from serving the cluster's current model revisions.
    pub fn warnings(&self) -> Vec<String> {
        let pending = &lock(&self.state).pending;
        pending
            .values()
            .filter_map(|(_, fault)| fault.clone())
            .collect()
    }

    /// Returns whether this node can serve every model, or `None` until it has read the model list.
    pub fn is_ready(&self) -> Option<bool> {
        let mut state = lock(&self.state);
        let has_live = |served: &Arc<Served>| {
            served
                .model
                .live
                .is_none_or(|live| !served.faults.contains_key(&live))
        };
        // A new model that all nodes load at once must not make them all unready.
        state.has_started |= state.has_read
            && state
                .pending
                .keys()
                .all(|name| state.served.contains_key(name));
        state
            .has_read
            .then(|| state.has_started && state.served.values().all(has_live))
    }

    pub fn live_versions(&self) -> Vec<(String, u64)> {
        let served = &lock(&self.state).served;
        served
            .iter()
            .filter_map(|(name, served)| Some((name.clone(), served.model.live?)))
            .collect()
    }

    /// Returns the counters of the versions that this node has loaded since it started.
    pub fn stats(&self) -> Vec<(VersionStats, Arc<Tally>)> {
        let state = lock(&self.state);
        let all = state.tallies.iter().map(|(key, tally)| {
            let runner = state.slots.get(key).and_then(|slot| slot.runner.get());
            let waiting = runner.map_or(0, |runner| runner.waiting() as u64);
            let counts = lock(&tally.counts).clone();
            (
                VersionStats {
                    name: key.0.clone(),
                    version: key.1,
                    waiting,
                    ..counts
                },
                tally.clone(),
            )
        });
        all.collect()
    }
}

impl State {
    /// Drops deleted versions, and evicts the least recently used unrouted ones beyond `max_spare`.
    fn evict(&mut self, max_spare: usize) {
        let model = |name: &String| self.served.get(name).map(|served| &served.model);
        let is_deleted = |(name, number): &(String, u64)| {
            model(name).is_some_and(|model| {
                *number <= model.last_number && !model.versions.contains(number)
            })
        };
        self.tallies.retain(|key, _| !is_deleted(key));
        self.slots.retain(|key, _| {
            !is_deleted(key) && !model(&key.0).is_some_and(|model| model.is_unloaded)
        });
        let is_spare = |(name, number): &(String, u64)| {
            let is_loading = self
                .pending
                .get(name)
                .is_some_and(|(_, fault)| fault.is_none());
            let served = self.served.get(name).filter(|_| !is_loading);
            served.is_some_and(|served| !served.runners.contains_key(number))
        };
        let spare = self.slots.iter().filter(|(key, _)| is_spare(key));
        let mut spare = Vec::from_iter(spare.map(|(key, slot)| (slot.used, key.clone())));
        spare.sort();
        for (_, key) in spare.iter().rev().skip(max_spare) {
            self.slots.remove(key);
        }
    }
}
