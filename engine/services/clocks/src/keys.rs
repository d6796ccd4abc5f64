//! Reads and writes of keys with a given quorum, for both the native and the Riak API.

use crate::{
    Stored, Values,
    command::check_name,
    fold::{Fold, FoldCache, KeyState},
    journal::JournalWrites,
    merge::Write,
    problem::to_problem,
    service::{check_limits, check_value},
};
use holdfast_api::{
    Backend, Begin, Consistency, Parts, Problem,
    launch::{Launcher, StartContext, Step},
};
use holdfast_causality::{Clock, token};
use holdfast_journal::{Journal, Quorum};
use holdfast_planted::planted;
use holdfast_tables::Reader;
use std::sync::{Arc, Mutex, MutexGuard};

/// This node's access to the keys.
#[derive(Clone)]
pub(crate) struct Keys {
    backend: Arc<Backend>,
    pub journal: Journal,
    cache: Arc<Mutex<FoldCache>>,
}

/// Starts the journal of the service.
pub struct ClocksLauncher;

impl Launcher for ClocksLauncher {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let keys = Keys::of(&context.dispatcher.parts).clone();
            keys.journal.start::<JournalWrites>(context).await;
            context.spawn("clocks-cache", async move {
                let mut progress = keys.journal.progress();
                while progress.changed().await.is_ok() {
                    keys.trim_cache();
                }
            });
            Ok(())
        })
    }
}

impl Keys {
    pub fn begin(node: Begin<'_>) {
        let journal = Journal::new::<JournalWrites>(node.backend.clone(), node.gossip);
        node.parts.insert(Keys {
            backend: node.backend.clone(),
            journal,
            cache: Arc::default(),
        });
    }

    pub fn of(parts: &Parts) -> &Keys {
        parts.get().expect("the service has begun")
    }

    fn cache(&self) -> MutexGuard<'_, FoldCache> {
        self.cache.lock().expect("no panic under this lock")
    }

    /// Drops the cached keys whose writes are committed.
    fn trim_cache(&self) {
        let committed = self.journal.progress().borrow().committed;
        self.cache().drop_committed(committed);
    }

    /// Reads a key from the tables and its pending writes. They include every write that as many nodes have stored as, added to
    /// this quorum, exceed the number of members. A read of exactly a majority sees only committed writes, and is linearizable.
    pub async fn read(&self, key: &str, quorum: Quorum) -> Result<KeyState, Problem> {
        let nodes = self.journal.count(quorum);
        let majority = self.journal.count(Quorum::Majority);
        let consistency =
            if nodes >= majority && quorum != Quorum::Nodes(1) && !planted!("stale-siblings") {
                Consistency::Linearizable
            } else {
                Consistency::Stale
            };
        if nodes == majority && quorum != Quorum::Nodes(1) {
            let key = key.to_owned();
            let read = move |reader: Reader<'_>| KeyState::read(&reader, &key);
            return self.backend.read_tables(consistency, read).await;
        }

        // Members that do not support journals do not respond, and have no pending writes.
        let is_legacy = nodes > 1 && !self.journal.serves(quorum).await;
        self.journal
            .synchronize(if is_legacy { 1 } else { nodes })
            .await?;
        let fold = self.fold(key, consistency).await?;
        let state = self.cache().update(key, fold);
        // Its writes may have been committed during the read.
        self.trim_cache();
        Ok(state)
    }

    /// Applies the key's pending writes to its committed state, starting from the cached result if that is still valid.
    async fn fold(&self, key: &str, consistency: Consistency) -> Result<Fold, Problem> {
        let cached = self.cache().get(key);
        if let Some(cached) = cached {
            let pending = self.journal.pending(key, cached.position());
            let key = key.to_owned();
            let resume = move |reader: Reader<'_>| cached.resume(&reader, &key, &pending);
            if let Some(fold) = self.backend.read_tables(consistency, resume).await? {
                return Ok(fold);
            }
        }

        let pending = self.journal.pending(key, 0);
        let key = key.to_owned();
        let read = move |reader: Reader<'_>| Fold::new(&reader, &key, &pending);
        self.backend.read_tables(consistency, read).await
    }

    pub async fn values(&self, key: &str, quorum: Quorum) -> Result<Values, Problem> {
        Ok(self.read(key, quorum).await?.values)
    }

    pub async fn counter(&self, key: &str, quorum: Quorum) -> Result<Option<i64>, Problem> {
        Ok(self.read(key, quorum).await?.counter)
    }

    /// Fails unless the log can take a write with this context. Replacing a pending write needs a tombstone, and so an active journal.
    pub async fn check_context(&self, context: &Clock<u64>) -> Result<(), Problem> {
        if context.iter().all(|(actor, _)| *actor == 0) {
            return Ok(());
        }
        self.journal.require_active().await
    }

    /// Returns the quorum of the read that precedes a write. One that needs a majority fails there, without an effect, if there is none.
    pub fn read_before(&self, write: Quorum) -> Quorum {
        if self.journal.count(write) >= self.journal.count(Quorum::Majority)
            || planted!("local-write-reads-majority")
        {
            Quorum::Majority
        } else {
            Quorum::Nodes(1)
        }
    }

    /// Writes or deletes through the journal. Returns the write's dot.
    pub async fn replace(
        &self,
        key: &str,
        context: Clock<u64>,
        mut value: Option<Stored>,
        quorum: Quorum,
    ) -> Result<(u64, u64), Problem> {
        check_name("key", key).map_err(to_problem)?;
        let mut values = self.values(key, self.read_before(quorum)).await?;
        if let Some(value) = &mut value {
            check_value(value).map_err(to_problem)?;
            value.written_at = self.backend.host.unix_time().as_nanos();
            values.put((0, 0), &context, value.clone());
            check_limits(&values).map_err(to_problem)?;
        }

        self.append(key, &Write::Replace { context, value }, quorum)
            .await
    }

    /// Appends a write to the journal, and waits for its quorum. Returns its dot.
    pub async fn append(
        &self,
        key: &str,
        write: &Write,
        quorum: Quorum,
    ) -> Result<(u64, u64), Problem> {
        let payload = postcard::to_vec(write).expect("plain data encodes");
        let ticket = self.journal.append(key, payload.into())?;
        self.journal.acknowledge(ticket, quorum).await?;
        Ok((ticket.actor, ticket.sequence))
    }
}

/// Decodes the causal context that a client sends back.
pub(crate) fn context(key: &str, token: Option<&str>) -> Result<Clock<u64>, Problem> {
    let Some(token) = token else {
        return Ok(Clock::default());
    };
    let context = token::decode(key.as_bytes(), token);
    context.map_err(|error| Problem::bad_request(error.to_string()).with("field", "context"))
}
