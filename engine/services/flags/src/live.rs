use crate::{
    Mutant,
    audience::Audience,
    holds::{self, Hold},
    service::{changes, definition_of, sets},
};
use holdfast_api::{Backend, Consistency, Problem, ProblemKind as P};
use holdfast_flags::{Answer, FlagSet, Given, LeftOut, Library, Step};
use holdfast_host::Moment;
use holdfast_planted::planted;
use serde_json::Value;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, OnceLock, atomic::AtomicU64},
    time::Duration,
};
use tokio::sync::watch;

/// A change that was acknowledged so long ago is in every answer.
pub const FRESH: Duration = Duration::from_secs(2);
/// The follower of the tables ends when nobody has asked for so long.
const QUIET: Duration = Duration::from_secs(60);
/// Least time between two looks of the follower.
const LOOK: Duration = Duration::from_millis(5);

/// Hears of each evaluation that gives a variant of a held flag: the holder, its terms, and the context.
pub type Witness = Box<dyn Fn(&str, &str, &Value) + Send + Sync>;

/// The flag sets of a node, in memory. Clones are the same.
#[derive(Clone)]
pub struct LiveFlags(Arc<Inner>);

struct Inner {
    backend: Arc<Backend>,
    audience: Audience,
    sets: watch::Sender<Arc<Sets>>,
    /// Held while somebody asks the cluster, so that others wait for the same answer.
    asking: tokio::sync::Mutex<()>,
    state: Mutex<State>,
    witness: OnceLock<Witness>,
}

#[derive(Default)]
struct State {
    /// Changes before this moment are known.
    confirmed: Option<Moment>,
    /// The last question to the cluster that had no answer began at this moment.
    failed: Option<Moment>,
    is_confirming: bool,
    /// The last time that somebody asked, while a follower runs.
    followed: Option<Moment>,
    mutant: Option<Mutant>,
}

/// The outcome of waiting for a change.
pub(crate) enum Waited {
    Change,
    Nothing,
    /// This node may not hear of changes.
    Unsure,
}

/// All sets as of one change.
#[derive(Debug, Default)]
pub struct Sets {
    /// The number of the change.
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
    pub(crate) holds: Vec<Hold>,
    /// Files for client libraries, once somebody has asked for them.
    written: [OnceLock<Written>; Library::ALL.len()],
    /// The counter for the random draws of Unleash's rollouts.
    draws: AtomicU64,
    /// A planted bug: the version is part of the salt.
    is_salted: bool,
}

/// A flag file for a client library.
#[derive(Debug)]
pub struct Written {
    /// The file.
    pub text: String,
    /// The flags that it does not have.
    pub left_out: Vec<LeftOut>,
}

impl LiveSet {
    /// The set as a client library has it, which evaluates it itself.
    pub fn written(&self, library: Library) -> &Written {
        self.written[library as usize].get_or_init(|| {
            let Given { mut file, left_out } = self.flags.give(&self.definition, library);
            if matches!(library, Library::Unleash | Library::GrowthBook) {
                file["flagSetVersion"] = self.version.into();
            }
            Written {
                text: file.to_string(),
                left_out,
            }
        })
    }

    /// Says what a flag is in a context. `time` is in seconds since the epoch.
    pub fn evaluate(&self, key: &str, context: &Value, time: u64) -> Answer<'_> {
        if self.is_salted {
            let mut salted = context.clone();
            salted["targetingKey"] = format!("{}{}", context["targetingKey"], self.version).into();
            return self.flags.evaluate(key, &salted, time);
        }
        self.flags
            .evaluate_with_draws(key, context, time, &self.draws)
    }

    /// Says the same, and how it came about.
    pub fn explain(&self, key: &str, context: &Value, time: u64) -> (Answer<'_>, Vec<Step>) {
        self.flags.explain(key, context, time)
    }
}

impl Sets {
    /// The set of this name.
    pub fn get(&self, name: &str) -> Option<&Arc<LiveSet>> {
        self.sets.get(name)
    }

    /// All sets, by name.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Arc<LiveSet>)> {
        self.sets.iter().map(|(name, set)| (name.as_str(), set))
    }
}

impl LiveFlags {
    /// The flags of a node.
    pub fn new(backend: Arc<Backend>) -> LiveFlags {
        LiveFlags(Arc::new(Inner {
            backend,
            audience: Audience::default(),
            sets: watch::Sender::default(),
            asking: tokio::sync::Mutex::default(),
            state: Mutex::default(),
            witness: OnceLock::new(),
        }))
    }

    /// Sets the witness. Only the first one counts.
    pub fn tell(&self, witness: Witness) {
        let _ = self.0.witness.set(witness);
    }

    /// Evaluates one flag for a program that is about to use it, so that an experiment counts the exposure.
    pub(crate) fn expose<'s>(&self, set: &'s LiveSet, key: &str, context: &Value) -> Answer<'s> {
        let answer = set.evaluate(key, context, self.time());
        let hold = set
            .holds
            .iter()
            .find(|hold| hold.flag == key && answer.variant.is_some());
        if let Some((hold, witness)) = hold.zip(self.0.witness.get()) {
            witness(&hold.holder, &hold.terms, context);
        }
        answer
    }

    /// Plants a bug.
    pub fn plant(&self, mutant: Option<Mutant>) {
        self.state().mutant = mutant;
    }

    /// The sets, with every change that was acknowledged [`FRESH`] ago or earlier.
    ///
    /// # Errors
    /// When the cluster does not answer, and this node may have missed a change.
    pub async fn sets(&self) -> Result<Arc<Sets>, Problem> {
        let now = self.0.backend.host.now();
        let (is_fresh, confirm, is_followed) = {
            let mut state = self.state();
            let age = state.confirmed.map(|at| now.since(at));
            let is_forgotten = planted!(state.mutant, NeverConfirmed);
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
            let own = self.clone();
            self.0.backend.host.spawn("flags-confirm", async move {
                // The next one to ask tries again.
                let _ = own.confirm(now).await;
                own.state().is_confirming = false;
            });
        }
        Ok(self.0.sets.borrow().clone())
    }

    /// A set in this version or a newer one.
    ///
    /// # Errors
    /// When there is no such set or version.
    pub async fn set(&self, name: &str, at_least: Option<u64>) -> Result<Arc<LiveSet>, Problem> {
        let at_least = at_least.filter(|_| !planted!(self.mutant(), OlderVersionTold));
        let is_enough = |set: &Arc<LiveSet>| at_least.is_none_or(|wanted| set.version >= wanted);
        let known = self.sets().await?.get(name).cloned();
        if let Some(set) = known.filter(is_enough) {
            return Ok(set);
        }
        // Perhaps it is this node that does not know it yet.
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

    /// The version of a set that this node knows, 0 if there is none.
    pub(crate) fn version(&self, name: &str) -> u64 {
        self.0.sets.borrow().get(name).map_or(0, |set| set.version)
    }

    pub(crate) fn audience(&self) -> &Audience {
        &self.0.audience
    }

    /// Asks the cluster for changes now.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn ask(&self) -> Result<(), Problem> {
        self.confirm(self.0.backend.host.now()).await
    }

    /// The time by which rules go: seconds since the epoch.
    pub fn time(&self) -> u64 {
        self.0.backend.host.unix_time().as_nanos() / 1_000_000_000
    }

    /// Waits for a change. Returns false if this node is not sure any more that it hears of them.
    pub async fn next_change(&self, changed: &mut watch::Receiver<Arc<Sets>>) -> bool {
        let mut failures = 0;
        loop {
            match self.wait(changed, &mut failures).await {
                Waited::Change => return true,
                Waited::Nothing => {}
                Waited::Unsure => return false,
            }
        }
    }

    /// Waits for a change, for [`FRESH`] at most. `failures` counts how often in a row the cluster did not answer.
    pub(crate) async fn wait(
        &self,
        changed: &mut watch::Receiver<Arc<Sets>>,
        failures: &mut u32,
    ) -> Waited {
        match self.0.backend.host.timeout(FRESH, changed.changed()).await {
            Ok(Ok(())) => {
                *failures = 0;
                return Waited::Change;
            }
            Ok(Err(_)) => return Waited::Unsure,
            Err(_) if self.sets().await.is_ok() => *failures = 0,
            Err(_) => *failures += 1,
        }
        // Once may be an election.
        match *failures < 2 {
            true => Waited::Nothing,
            false => Waited::Unsure,
        }
    }

    /// Tells of changes, to whoever waits with [`next_change`](LiveFlags::next_change).
    pub fn changed(&self) -> watch::Receiver<Arc<Sets>> {
        self.0.sets.subscribe()
    }

    pub(crate) fn mutant(&self) -> Option<Mutant> {
        self.state().mutant
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no panic under this lock")
    }

    /// Asks the cluster for changes, unless somebody has asked after `since`.
    async fn confirm(&self, since: Moment) -> Result<(), Problem> {
        let _asking = self.0.asking.lock().await;
        let (confirmed, failed) = {
            let state = self.state();
            (state.confirmed, state.failed)
        };
        if confirmed.is_some_and(|at| at >= since) {
            return Ok(());
        }
        let host = &self.0.backend.host;
        let silent = || {
            let detail = "the cluster is not responding, so this node's flags may be stale";
            Problem::new(P::Unavailable, detail)
        };
        if failed.is_some_and(|at| at >= since) {
            return Err(silent());
        }
        let now = host.now();
        let consistency = if planted!(self.mutant(), AskedItself) {
            Consistency::Stale
        } else {
            Consistency::Linearizable
        };
        let look = host.timeout(FRESH, self.look(consistency));
        let mut looked = look.await.unwrap_or_else(|_| Err(silent()));
        if confirmed.is_some() && planted!(self.mutant(), SilenceForgiven) {
            looked = Ok(());
        }
        let mut state = self.state();
        match looked {
            Ok(()) => state.confirmed = Some(now),
            Err(_) => state.failed = Some(now),
        }
        looked
    }

    /// Takes over what is new in the tables.
    async fn look(&self, consistency: Consistency) -> Result<(), Problem> {
        let known = self.0.sets.borrow().clone();
        let versions: BTreeMap<String, u64> = known
            .sets
            .iter()
            .map(|(name, set)| (name.clone(), set.version))
            .collect();
        let change = known.change;
        let read = self.0.backend.read_tables(consistency, move |reader| {
            let now = changes(reader)?;
            if now == change {
                return Ok(None);
            }
            let mut new = Vec::new();
            for (name, version) in sets(reader)? {
                if versions.get(&name) != Some(&version) {
                    let holds = holds::of_set(reader, &name)?;
                    new.extend(definition_of(reader, &name, None)?.map(|set| (name, set, holds)));
                }
            }
            Ok(Some((now, new)))
        });
        let Some((change, new)) = read.await? else {
            return Ok(());
        };
        let mut all = known.sets.clone();
        for (name, set, holds) in new {
            let flags = match FlagSet::read(&set.definition) {
                Ok((flags, _)) => flags,
                Err(fault) => {
                    // It was checked by a program that knew more.
                    tracing::error!(set = name, %fault, "cannot parse flag set");
                    FlagSet::default()
                }
            };
            let before = all
                .get(&name)
                .filter(|_| planted!(self.mutant(), RulesKept));
            let live = LiveSet {
                version: set.version,
                flags: before.map_or_else(|| Arc::new(flags), |before| before.flags.clone()),
                definition: set.definition,
                holds,
                written: Default::default(),
                draws: self.0.backend.host.unix_time().as_nanos().into(),
                is_salted: planted!(self.mutant(), SaltedByVersion),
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

    /// Follows the tables for as long as somebody asks.
    fn follow(&self) {
        let own = self.clone();
        self.0.backend.host.spawn("flags-follow", async move {
            let backend = &own.0.backend;
            let mut changed = backend.tables.changed();
            loop {
                changed.mark_unchanged();
                // Without an answer now, there is one after the next change, or when somebody asks the cluster.
                let _ = own.look(Consistency::Stale).await;
                backend.host.sleep(LOOK).await;
                let news = backend.host.timeout(QUIET, changed.changed()).await;
                let mut state = own.state();
                let is_quiet = state
                    .followed
                    .is_none_or(|at| backend.host.now().since(at) > QUIET);
                if is_quiet || matches!(news, Ok(Err(_))) {
                    state.followed = None;
                    return;
                }
            }
        });
    }
}

/// The problem for a set that does not exist.
pub(crate) fn no_set(name: &str) -> Problem {
    Problem::new(
        P::NotFound,
        format!(
            "flag set `{name}` not found: select another with `--set`, or create it with `engine flags apply FILE`"
        ),
    )
}
