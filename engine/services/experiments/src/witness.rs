//! Records exposures from flag evaluations. They are briefly buffered in memory, so that no evaluation waits for disk
//! I/O.

use crate::{
    ExperimentsHandle, Table,
    intake::{Rows, to_json},
};
use holdfast_experiment::{Assigner, Assignment, Design};
use holdfast_planted::planted;
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, MutexGuard},
    time::Duration,
};
use xxhash_rust::xxh3::xxh3_64;

/// The interval over which exposures are batched.
const GATHERING: Duration = Duration::from_secs(1);
/// The maximum number of buffered exposures. Further ones are dropped until their units are evaluated again.
const MAX_WAITING: usize = 200_000;
/// The maximum number of already recorded units that a node remembers.
const MAX_SEEN: usize = 1 << 20;
const MAX_COMPILED: usize = 1_000;
const MAX_NAME_BYTES: usize = 512;
/// The number of consecutive failures after which a warning is raised.
const FAILURES_BEFORE_WARNING: u32 = 3;
const TABLES: [Table; 2] = [Table::EXPOSURES, Table::WIDE_EXPOSURES];
const WORK: &str = "storing exposures from flags";

/// The rules of a running experiment, compiled from the `terms` stored with its flags: its start time, first slot and
/// plan.
struct Compiled {
    started: i64,
    design: Design,
    assigner: Assigner,
}

#[derive(Default)]
pub(crate) struct Pending {
    /// The latest terms of each experiment, and their rules.
    compiled: BTreeMap<String, (String, Option<Arc<Compiled>>)>,
    seen: BTreeSet<u64>,
    /// The rows for each of [`TABLES`].
    rows: [Rows; 2],
    waiting: usize,
    /// The number of exposures dropped since the last successful flush because the buffer was full.
    dropped: u64,
    has_flusher: bool,
    /// Whether the node is shutting down.
    is_over: bool,
}

/// Returns a context attribute as the flag rules read it.
fn named(context: &Value, attribute: &str) -> Option<String> {
    let name = match attribute
        .split('.')
        .try_fold(context, |within, name| within.get(name))?
    {
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => number.as_f64()?.to_string(),
        Value::Number(number) => number.to_string(),
        Value::Bool(value) => value.to_string(),
        _ => return None,
    };
    (name.len() <= MAX_NAME_BYTES && !name.contains(char::is_control)).then_some(name)
}

impl ExperimentsHandle {
    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().expect("no panic under this lock")
    }

    fn compiled(&self, id: &str, terms: &str) -> Option<Arc<Compiled>> {
        if let Some((_, known)) = self
            .pending()
            .compiled
            .get(id)
            .filter(|(cached, _)| cached == terms)
        {
            return known.clone();
        }
        let compile = || {
            let mut parts = terms.splitn(3, ' ');
            let started = parts.next()?.parse().ok()?;
            let first_slot = parts.next()?.parse().ok()?;
            let design = Design::read(parts.next()?).ok()?;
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
        let compiled = compile();
        let mut pending = self.pending();
        if compiled.is_none() {
            tracing::error!(
                experiment = id,
                "cannot parse the plan on this node; exposures from its flags are not recorded"
            );
        }
        if pending.compiled.len() >= MAX_COMPILED {
            pending.compiled.clear();
        }
        pending
            .compiled
            .insert(id.to_owned(), (terms.to_owned(), compiled.clone()));
        compiled
    }

    /// Records that a flag of an experiment was evaluated for a context. This is an exposure if the unit is enrolled.
    pub fn witness(&self, id: &str, terms: &str, context: &Value) {
        let Some(compiled) = self.compiled(id, terms) else {
            return;
        };
        let (Ok(variant), Some(unit)) = (
            compiled.assigner.assign(context),
            named(context, compiled.design.unit()),
        ) else {
            return;
        };
        let cluster = compiled
            .design
            .plan
            .cluster
            .as_ref()
            .map(|attribute| named(context, attribute));
        if cluster == Some(None) {
            return;
        }
        let hash = xxh3_64(format!("{id}\n{unit}\n{cluster:?}").as_bytes());
        let mut pending = self.pending();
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
        // Truncate to a whole second, so that an event in the same second without a fraction does not precede the
        // exposure. This node's clock may lag the leader's.
        let time = (self.now() / 1_000_000 * 1_000_000).max(compiled.started);
        let segments = compiled
            .design
            .segments()
            .iter()
            .filter_map(|name| Some((name.as_str(), named(context, name)?)));
        let cluster = cluster.flatten();
        let attributes = to_json(segments);
        let cells = [
            Some(&*unit),
            Some(&variant),
            cluster.as_deref(),
            attributes.as_deref(),
        ];
        let table = usize::from(attributes.is_some());
        pending.rows[table].push(id, time, &cells[..3 + table]);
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
            let describe = |reason| {
                format!(
                    "{reason}; {} pending, {} dropped because the buffer was full",
                    pending.waiting, pending.dropped
                )
            };
            self.note(
                WORK,
                failure
                    .filter(|_| failures >= FAILURES_BEFORE_WARNING)
                    .map(describe),
            );
            if pending.waiting == 0 || pending.is_over {
                pending.has_flusher = false;
                return;
            }
        }
    }

    /// Stores the buffered exposures. They are kept until the cluster acknowledges them; storing them twice is
    /// harmless.
    ///
    /// # Errors
    /// Returns the reason why the cluster did not acknowledge them.
    pub async fn flush(&self) -> Result<(), String> {
        let _guard = self.flushing.lock().await;
        let (chunks, count) = {
            let mut pending = self.pending();
            if pending.waiting == 0 {
                return Ok(());
            }
            let chunks = pending.rows.each_mut().map(|rows| {
                let chunks = rows.0.clone();
                rows.0.push(Vec::new());
                chunks
            });
            (chunks, pending.waiting)
        };
        let mut stored = Ok(());
        for (table, chunks) in TABLES
            .into_iter()
            .zip(&chunks)
            .filter(|(_, chunks)| !chunks.is_empty())
        {
            if stored.is_ok() {
                stored = self.append(table, &chunks.concat()).await;
            }
        }
        let mut pending = self.pending();
        if stored.is_ok() || planted!("exposures-dropped") {
            for (rows, chunks) in pending.rows.iter_mut().zip(&chunks) {
                rows.0.drain(..chunks.len());
            }
            pending.waiting -= count;
            let dropped = std::mem::take(&mut pending.dropped);
            if dropped > 0 {
                tracing::warn!(
                    dropped,
                    "dropped exposures from flags: the buffer filled up while the cluster was not accepting writes"
                );
            }
        }
        for rows in &mut pending.rows {
            rows.0.retain(|chunk| !chunk.is_empty());
        }
        stored.map_err(|problem| problem.detail)
    }

    /// Stores the buffered exposures before the node stops.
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
