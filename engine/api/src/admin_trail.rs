//! Adds administrative changes to the replicated audit table, if their services do not keep their state there.
//!
//! A change is recorded after it has succeeded, because the operator must be able to remove a member while the tables
//! accept no commands. Entries wait in memory until the cluster accepts them.

use crate::auth::Actor;
use holdfast_host::Host;
use holdfast_tables::{Caller, Change, Fault, Idempotency, Schema, Service, TablesHandle};
use rand_chacha::rand_core::RngCore;
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::Notify;

/// The maximum number of entries that wait. Further ones are only logged.
const MAX_PENDING: usize = 1024;
/// The length at which a resource is truncated.
const MAX_RESOURCE_CHARS: usize = 512;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The table service whose commands do nothing but create an audit entry.
pub(crate) struct AdminEntries;

impl Service for AdminEntries {
    /// The resource.
    type Command = String;
    type Outcome = ();
    type Refusal = ();

    const SCHEMA: Schema = Schema {
        name: "admin",
        migrations: &[],
    };
    const SINCE: u32 = 25;

    fn apply(&self, change: &mut Change<'_>, resource: String) -> Result<(), Fault<()>> {
        change.concerns(resource);
        Ok(())
    }
}

#[derive(Clone, Debug)]
struct Entry {
    actor: Actor,
    operation: &'static str,
    resource: String,
}

/// The administrative changes that this node has made and not yet recorded.
#[derive(Debug, Default)]
pub struct AdminTrail {
    /// The operations that are recorded by their path.
    operations: Vec<&'static str>,
    pending: Mutex<VecDeque<Entry>>,
    added: Notify,
}

impl AdminTrail {
    /// Creates a trail to which the audit log passes the successful requests of these operations.
    pub fn new(operations: Vec<&'static str>) -> AdminTrail {
        AdminTrail {
            operations,
            ..AdminTrail::default()
        }
    }

    pub(crate) fn covers(&self, operation: &str) -> bool {
        self.operations.contains(&operation)
    }

    fn pending(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        self.pending.lock().expect("no panic under this lock")
    }

    /// Queues an entry.
    pub fn add(&self, actor: Actor, operation: &'static str, resource: &str) {
        let mut pending = self.pending();
        if pending.len() >= MAX_PENDING {
            tracing::warn!(%actor, operation, resource, "cannot add a change to the audit table: too many are waiting");
            return;
        }
        pending.push_back(Entry {
            actor,
            operation,
            resource: resource.chars().take(MAX_RESOURCE_CHARS).collect(),
        });
        self.added.notify_one();
    }

    /// Records the entries in order, for as long as the future is polled.
    pub async fn run(&self, host: &Host, tables: &TablesHandle) {
        let mut keys = host.rng("admin-trail");
        loop {
            let next = self.pending().front().cloned();
            let Some(entry) = next else {
                self.added.notified().await;
                continue;
            };

            let caller = Caller {
                actor: entry.actor.to_string(),
                operation: entry.operation.to_owned(),
                // An attempt with an unknown outcome must not be recorded twice.
                idempotency: Some(Idempotency {
                    key: format!("admin-{:016x}", keys.next_u64()),
                    fingerprint: 0,
                }),
            };
            while let Err(error) = tables
                .propose::<AdminEntries>(Some(caller.clone()), &entry.resource)
                .await
            {
                tracing::debug!(%error, "cannot add a change to the audit table yet");
                host.sleep(RETRY_INTERVAL).await;
            }
            self.pending().pop_front();
        }
    }
}
