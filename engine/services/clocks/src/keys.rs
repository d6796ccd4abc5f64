//! Reads and writes of keys with a given quorum, for both the native and the Riak API.

use crate::{
    Stored, Values,
    api::to_problem,
    journal::{self, JournalWrites},
    merge::Write,
    service::{check_limits, check_name, check_value},
};
use holdfast_api::{
    Backend, Begin, Consistency, Parts, Problem,
    launch::{Launcher, StartContext, Step},
};
use holdfast_causality::Clock;
use holdfast_journal::{Journal, Pending, Quorum};
use holdfast_tables::{CallError, Reader, SqlError};
use std::sync::Arc;

/// This node's access to the keys.
#[derive(Clone)]
pub(crate) struct Keys {
    backend: Arc<Backend>,
    pub journal: Journal,
}

/// Starts the journal of the service.
#[doc(hidden)]
pub struct ClocksLauncher;

impl Launcher for ClocksLauncher {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let journal = Keys::of(&context.dispatcher.parts).journal.clone();
            journal.start::<JournalWrites>(context).await;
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
        });
    }

    pub fn of(parts: &Parts) -> &Keys {
        parts.get().expect("the service has begun")
    }

    /// Runs `read` on the tables and the key's pending writes. They include every write that as many nodes have stored as, added to
    /// this quorum, exceed the number of members. A read of exactly a majority sees only committed writes, and is linearizable.
    pub async fn read<T: Send + 'static>(
        &self,
        key: &str,
        quorum: Quorum,
        read: fn(Reader<'_>, &str, &[Pending]) -> Result<T, SqlError>,
    ) -> Result<T, Problem> {
        let (nodes, majority) = (
            self.journal.count(quorum),
            self.journal.count(Quorum::Majority),
        );
        let mut pending = Vec::new();
        if nodes != majority || quorum == Quorum::Nodes(1) {
            // Members that do not support journals do not respond, and have no pending writes.
            let is_legacy = nodes > 1 && !self.journal.serves(quorum).await;
            self.journal
                .synchronize(if is_legacy { 1 } else { nodes })
                .await?;
            pending = self.journal.pending(key, 0);
        }

        let consistency = if nodes >= majority && quorum != Quorum::Nodes(1) {
            Consistency::Linearizable
        } else {
            Consistency::Stale
        };
        let key = key.to_owned();
        self.backend
            .read_tables(consistency, move |reader| read(reader, &key, &pending))
            .await
    }

    pub async fn values(&self, key: &str, quorum: Quorum) -> Result<Values, Problem> {
        self.read(key, quorum, journal::values).await
    }

    /// Fails unless the log can take a write with this context. Replacing a pending write needs a tombstone, which older versions lack.
    pub async fn check_context(&self, context: &Clock<u64>) -> Result<(), Problem> {
        if context.iter().all(|(actor, _)| *actor == 0) || self.journal.is_active().await {
            return Ok(());
        }
        Err(self.backend.not_carried_out(CallError::NotUpgraded))
    }

    /// Returns the quorum of the read that precedes a write. One that needs a majority fails there, without an effect, if there is none.
    pub fn read_before(&self, write: Quorum) -> Quorum {
        if self.journal.count(write) >= self.journal.count(Quorum::Majority) {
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
        let payload = postcard::to_stdvec(write).expect("plain data encodes");
        let ticket = self.journal.append(key, payload.into())?;
        self.journal.acknowledge(ticket, quorum).await?;
        Ok((ticket.actor, ticket.sequence))
    }
}
