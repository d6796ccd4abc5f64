//! Exposures from the evaluation of flags. They wait in memory for a moment, so that no evaluation waits for a disk.

use crate::{ExperimentsHandle, Table, intake::Rows};
use holdfast_experiment::{Assigner, Assignment, Design, Mutant};
use holdfast_planted::planted;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
    time::Duration,
};
use xxhash_rust::xxh3::xxh3_64;

/// The time that exposures wait for others.
const GATHERING: Duration = Duration::from_secs(1);
/// The most exposures that wait. Further ones are not noted, until their units are evaluated again.
const MAX_WAITING: usize = 200_000;
/// The most units of which a node remembers that it has noted them.
const MAX_SEEN: usize = 1 << 20;
const MAX_COMPILED: usize = 1_000;
const MAX_NAME_BYTES: usize = 512;
/// The failures in a row after which they are told.
const TOLD_AT: u32 = 3;
const WORK: &str = "storing exposures from flags";

/// The rules of a running experiment, compiled from the terms of its hold: its start, its first slot and its plan.
struct Compiled {
    started: i64,
    design: Design,
    assigner: Assigner,
}

#[derive(Default)]
pub(crate) struct Pending {
    compiled: BTreeMap<String, Option<Arc<Compiled>>>,
    seen: BTreeSet<u64>,
    rows: Rows,
    waiting: usize,
    /// The exposures that had no room since all were last stored.
    dropped: u64,
    has_flusher: bool,
    /// True once the node stops.
    is_over: bool,
}

/// Returns an attribute of a context as the flags' rules read it.
fn named(context: &Value, attribute: &str) -> Option<String> {
    let name = match attribute
        .split('.')
        .try_fold(context, |within, name| within.get(name))?
    {
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => number.as_f64()?.to_string(),
        Value::Number(number) => number.to_string(),
        _ => return None,
    };
    (name.len() <= MAX_NAME_BYTES && !name.contains(char::is_control)).then_some(name)
}

impl ExperimentsHandle {
    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().expect("no panic under this lock")
    }

    fn compiled(&self, id: &str, terms: &str) -> Option<Arc<Compiled>> {
        if let Some(known) = self.pending().compiled.get(id) {
            return known.clone();
        }
        let compile = || {
            let mut parts = terms.splitn(3, ' ');
            let (started, first_slot) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            let mut design = Design::read(parts.next()?).ok()?;
            design.mutant = self.mutant;
            let assigner = Assignment {
                design: &design,
                first_slot,
            }
            .assigner()
            .ok()?;
            Some(Arc::new(Compiled {
                started,
                design,
                assigner,
            }))
        };
        let (compiled, mut pending) = (compile(), self.pending());
        if compiled.is_none() {
            tracing::error!(
                experiment = id,
                "cannot parse the plan on this node; exposures from its flags are not recorded"
            );
        }
        if pending.compiled.len() >= MAX_COMPILED {
            pending.compiled.clear();
        }
        pending.compiled.insert(id.to_owned(), compiled.clone());
        compiled
    }

    /// Notes that a flag of an experiment was evaluated for a context. That is an exposure if the unit takes part.
    pub fn witness(&self, id: &str, terms: &str, context: &Value) {
        let Some(own) = self.compiled(id, terms) else {
            return;
        };
        let (Ok(variant), Some(unit)) = (
            own.assigner.assign(context),
            named(context, own.design.unit()),
        ) else {
            return;
        };
        let cluster = own
            .design
            .plan
            .cluster
            .as_ref()
            .map(|attribute| named(context, attribute));
        if cluster == Some(None) {
            return;
        }
        let (hash, mut pending) = (
            xxh3_64(format!("{id}\n{unit}\n{cluster:?}").as_bytes()),
            self.pending(),
        );
        if pending.seen.contains(&hash) {
            return;
        }
        if pending.waiting >= MAX_WAITING {
            pending.dropped += 1;
            return;
        }
        if pending.seen.len() >= MAX_SEEN {
            pending.seen.clear();
        }
        pending.seen.insert(hash);
        pending.waiting += 1;
        // A whole second, so that an event of the same second without a fraction is not before it. This clock may be behind the leader's.
        let time = (self.now() / 1_000_000 * 1_000_000).max(own.started);
        pending.rows.push(
            id,
            time,
            [Some(&unit), Some(&variant), cluster.flatten().as_deref()],
        );
        if !std::mem::replace(&mut pending.has_flusher, true) {
            self.backend
                .host
                .spawn("experiments-exposures", self.clone().keep_flushing());
        }
    }

    async fn keep_flushing(self) {
        let mut failures = 0;
        loop {
            self.backend.host.sleep(GATHERING).await;
            let failure = self.flush().await.err();
            failures = if failure.is_some() { failures + 1 } else { 0 };
            let mut pending = self.pending();
            let told = |why| {
                format!(
                    "{why}; {} pending, {} dropped because the buffer was full",
                    pending.waiting, pending.dropped
                )
            };
            self.note(WORK, failure.filter(|_| failures >= TOLD_AT).map(told));
            if pending.waiting == 0 || pending.is_over {
                pending.has_flusher = false;
                return;
            }
        }
    }

    /// Stores the exposures that wait. They are kept until the cluster has confirmed them; storing them twice does no harm.
    ///
    /// # Errors
    /// The reason why the cluster has not confirmed them.
    pub async fn flush(&self) -> Result<(), String> {
        let _alone = self.flushing.lock().await;
        let (pieces, count) = {
            let mut pending = self.pending();
            if pending.waiting == 0 {
                return Ok(());
            }
            let pieces = pending.rows.0.clone();
            pending.rows.0.push(Vec::new());
            (pieces, pending.waiting)
        };
        let stored = async {
            self.store()?
                .append(Table::EXPOSURES, &pieces.concat())
                .await
        }
        .await;
        let mut pending = self.pending();
        if stored.is_ok() || planted!(self.mutant, ExposuresDropped) {
            pending.rows.0.drain(..pieces.len());
            pending.waiting -= count;
            let dropped = std::mem::take(&mut pending.dropped);
            if dropped > 0 {
                tracing::warn!(
                    dropped,
                    "dropped exposures from flags: the buffer filled up while the cluster was not accepting writes"
                );
            }
        }
        pending.rows.0.retain(|piece| !piece.is_empty());
        stored.map_err(|problem| problem.detail)
    }

    /// Stores the exposures that wait, before the node stops.
    pub async fn finish(&self, timeout: Duration) {
        let waiting = self.pending().waiting;
        if waiting > 0
            && !matches!(
                self.backend.host.timeout(timeout, self.flush()).await,
                Ok(Ok(()))
            )
        {
            tracing::warn!(
                waiting,
                "lost exposures from flags: the cluster did not accept them before the timeout"
            );
        }
        self.pending().is_over = true;
    }
}
