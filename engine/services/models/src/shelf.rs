//! The models that a node has in memory, and how it follows the tables.

use crate::{
    Model, Mutant, Version, VersionStats, admit::Runtimes, lock, record::no_model, runner::Runner,
    store::Store, tally::Tally,
};
use holdfast_api::{Consistency, Problem, ProblemKind};
use holdfast_flags::bucket::{Algorithm, Salted};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::{OnceCell, watch};

/// The most versions without a role or an alias that stay in memory.
const SPARE_VERSIONS: usize = 4;
/// The pause after a failure to read the tables or to load a version. It doubles up to the second value.
const RETRY: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(60));

/// One revision of a model, with its routed versions loaded. A request uses one from its beginning to its end.
pub(crate) struct Served {
    pub model: Model,
    pub runners: BTreeMap<u64, Arc<Runner>>,
    /// Place units for the canary and for the shadow. Each version draws anew, so the same units do not try them all.
    pub salts: [Salted; 2],
}

#[derive(Default)]
struct Slot {
    runner: Arc<OnceCell<Arc<Runner>>>,
    /// Orders the slots by their last use.
    used: u64,
}

#[derive(Default)]
struct State {
    served: BTreeMap<String, Arc<Served>>,
    slots: BTreeMap<(String, u64), Slot>,
    uses: u64,
    tallies: BTreeMap<(String, u64), Arc<Tally>>,
    /// The revisions that are yet to be served, and why the last try has failed.
    pending: BTreeMap<String, (u64, Option<String>)>,
    has_read: bool,
}

pub(crate) struct Shelf {
    pub store: Store,
    pub runtimes: Runtimes,
    pub mutant: Option<Mutant>,
    state: Mutex<State>,
}

impl Shelf {
    pub fn new(store: Store, runtimes: Runtimes, mutant: Option<Mutant>) -> Shelf {
        Shelf {
            store,
            runtimes,
            mutant,
            state: Mutex::default(),
        }
    }

    /// The revision of a model that this node serves.
    pub fn served(&self, name: &str) -> Option<Arc<Served>> {
        lock(&self.state).served.get(name).cloned()
    }

    /// Finds a model in memory if `suffices` takes it. Otherwise it asks the cluster, since the client may know more than this node.
    pub async fn find(
        &self,
        name: &str,
        suffices: impl Fn(&Model) -> bool,
    ) -> Result<Arc<Served>, Problem> {
        let known = self
            .served(name)
            .filter(|served| !served.model.is_deleted() && suffices(&served.model));
        if let Some(served) = known {
            return Ok(served);
        }
        let served = Box::pin(async { self.adopt(self.store.model(name).await?).await }).await?;
        match served.model.is_deleted() {
            true => Err(no_model(name)),
            false => Ok(served),
        }
    }

    /// Returns a version of a served model. One without a role or an alias may have to be loaded.
    pub async fn runner(&self, served: &Served, number: u64) -> Result<Arc<Runner>, Problem> {
        if let Some(runner) = served.runners.get(&number) {
            return Ok(runner.clone());
        }
        let runner = Box::pin(self.load(&served.model.name, number)).await;
        lock(&self.state).evict();
        runner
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
    ) -> Arc<Runner> {
        let key = (name.to_owned(), version.number);
        let tally = lock(&self.state).tallies.entry(key).or_default().clone();
        Arc::new(Runner::new(
            &self.store.backend.host,
            version,
            model,
            tally,
            self.mutant,
        ))
    }

    /// Keeps a version that this node has just checked, so that it need not load it again.
    pub fn keep(&self, name: &str, version: Version, model: Box<dyn holdfast_tensor::Model>) {
        // The follower may have been faster.
        let _ = self
            .slot(name, version.number)
            .set(self.ready(name, version, model));
    }

    async fn load(&self, name: &str, number: u64) -> Result<Arc<Runner>, Problem> {
        let slot = self.slot(name, number);
        let loaded = slot.get_or_try_init(async || {
            let version = self.store.version(name, number).await?;
            let (file, runtimes) = (self.store.get(&version.file).await?, self.runtimes.clone());
            let warmed = self
                .store
                .backend
                .host
                .blocking(move |_| (runtimes.warm(&version, &file), version));
            match warmed.await {
                (Ok(model), version) => Ok(self.ready(name, version, model)),
                (Err(why), _) => Err(Problem::new(
                    ProblemKind::Unavailable,
                    format!("version {number} of `{name}` cannot be loaded: {why}"),
                )),
            }
        });
        loaded.await.cloned()
    }

    /// Loads and warms up the versions that a revision routes to, and then switches to it in one step. Returns that revision or a newer one.
    pub async fn adopt(&self, model: Model) -> Result<Arc<Served>, Problem> {
        if let Some(served) = self
            .served(&model.name)
            .filter(|served| served.model.revision >= model.revision)
        {
            return Ok(served);
        }
        let mut runners = BTreeMap::new();
        for number in model.routed().into_iter().filter(|_| !model.is_unloaded) {
            runners.insert(number, self.load(&model.name, number).await?);
        }
        let salts = [model.canary, model.shadow].map(|share| {
            let salt = format!("{}/{}", model.name, share.map_or(0, |share| share.version));
            Salted::new(Algorithm::Murmur3, &salt)
        });
        let (name, new) = (
            model.name.clone(),
            Arc::new(Served {
                model,
                runners,
                salts,
            }),
        );
        let mut state = lock(&self.state);
        let served = state
            .served
            .entry(name.clone())
            .or_insert_with(|| new.clone());
        if served.model.revision < new.model.revision
            || Mutant::OlderRoutesInstalled.is_in(self.mutant)
        {
            *served = new;
        }
        let served = served.clone();
        if state
            .pending
            .get(&name)
            .is_some_and(|(wanted, _)| *wanted <= served.model.revision)
        {
            state.pending.remove(&name);
        }
        state.evict();
        Ok(served)
    }

    /// Serves each change of the tables. The future completes when the replica stops.
    pub async fn follow(self: &Arc<Self>, mut changed: watch::Receiver<u64>) {
        let (host, mut seen) = (&self.store.backend.host, 0);
        loop {
            changed.mark_unchanged();
            let read = self.store.read(Consistency::Stale, move |reader| {
                Model::changed_after(reader, seen)
            });
            let Ok(models) = read.await else {
                host.sleep(RETRY.0).await;
                continue;
            };
            if models.is_empty() {
                lock(&self.state).has_read = true;
                if changed.changed().await.is_err() {
                    return;
                }
            }
            for model in models {
                seen = model.revision;
                lock(&self.state)
                    .pending
                    .insert(model.name.clone(), (seen, None));
                // A large file of one model must not hold up the rollback of another.
                host.spawn("model-loading", self.clone().pursue(model, changed.clone()));
            }
        }
    }

    /// Tries to serve a revision until it is served, a newer one has come, or the replica has stopped.
    async fn pursue(self: Arc<Self>, model: Model, replica: watch::Receiver<u64>) {
        let mut pause = RETRY.0;
        while replica.has_changed().is_ok() {
            let adopted = self.adopt(model.clone()).await;
            {
                let pending = &mut lock(&self.state).pending;
                let own = pending
                    .get_mut(&model.name)
                    .filter(|(wanted, _)| *wanted == model.revision);
                match (own, adopted) {
                    (Some((_, fault)), Err(problem)) => *fault = Some(problem.detail),
                    (Some(_), Ok(_)) => return drop(pending.remove(&model.name)),
                    (None, _) => return,
                }
            }
            self.store.backend.host.sleep(pause).await;
            pause = RETRY.1.min(pause * 2);
        }
    }

    /// Says why models are not served here as the cluster wants.
    pub fn troubles(&self) -> Vec<String> {
        let state = lock(&self.state);
        let told = state.pending.iter().filter_map(|(name, (_, fault))| {
            let then = match state.served.get(name).and_then(|served| served.model.live) {
                Some(live) => format!("this node goes on with version {live} of `{name}`"),
                None => format!("this node cannot serve `{name}`"),
            };
            Some(format!("{then}: {}", fault.as_ref()?))
        });
        told.collect()
    }

    /// True once each model of this replica has been loaded or has failed to.
    pub fn is_ready(&self) -> bool {
        let state = lock(&self.state);
        let mut pending = state.pending.iter();
        state.has_read
            && pending.all(|(name, (_, fault))| fault.is_some() || state.served.contains_key(name))
    }

    /// The counters of the versions that this node has loaded since its start.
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
    /// Forgets deleted versions, and unloads the spare ones that have not been used for longest.
    fn evict(&mut self) {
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
            let served = self
                .served
                .get(name)
                .filter(|_| !self.pending.contains_key(name));
            served.is_some_and(|served| !served.runners.contains_key(number))
        };
        let spare = self.slots.iter().filter(|(key, _)| is_spare(key));
        let mut spare = Vec::from_iter(spare.map(|(key, slot)| (slot.used, key.clone())));
        spare.sort();
        for (_, key) in spare.iter().rev().skip(SPARE_VERSIONS) {
            self.slots.remove(key);
        }
    }
}
