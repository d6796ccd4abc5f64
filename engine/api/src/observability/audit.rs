//! Audit logging: records every requested change, whether it was applied or rejected.
//!
//! There are two records. The `audit` table explains the current state: each change to a table-backed service is
//! written to it, with its actor, by the transaction that applies the change. Administrative changes to other services
//! follow shortly after they succeed. It is replicated, identical on every
//! node, stored with the state, and served at `/v1/audit`. The audit log shows the requests that one node received: the
//! node logs every mutating request to any service, including leadership transfers and rejected requests, to the
//! tracing target [`LogAudit::TARGET`]. Retention of that log is up to the operator.
//!
//! Changes to the key-value store appear only in the audit log. They arrive at ten thousand per second and are applied
//! in memory; each would cost a row on every node's disk and evict other entries from the bounded table. Their durable
//! record is the store's own history: the revisions of each key since the last compaction.

use crate::{
    auth::Actor,
    observability::admin_trail::{AdminTrail, Outcome},
    protocol::time::rfc3339,
};
use holdfast_host::UnixTime;
use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// An audit record of one requested change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// The time of the request, by the node's wall clock.
    pub time: UnixTime,
    /// The request id, which is also returned to the client.
    pub request: &'a str,
    /// The authenticated client; [`Actor::Anonymous`] also if the API key was rejected.
    pub actor: Actor,
    /// The client's address.
    pub remote: SocketAddr,
    /// The operation id from the OpenAPI document.
    pub operation: &'static str,
    /// The request path.
    pub resource: &'a str,
    /// The response status. `None` if the client disconnected first, in which case the outcome is unknown.
    pub status: Option<u16>,
    /// The duration of the request.
    pub took: Duration,
}

/// A sink for audit records.
pub trait Audit: Send + Sync + 'static {
    /// Records a request when it ends, whatever the outcome. Must not block: a sink that does I/O needs its own bounded
    /// queue.
    fn record(&self, record: &Record<'_>);
}

/// Counts records and logs them to the tracing target `audit`.
#[derive(Debug, Default)]
pub struct LogAudit {
    is_silent: bool,
    records: AtomicU64,
    admin_trail: Option<AdminTrail>,
}

impl LogAudit {
    /// The tracing target of audit events.
    pub const TARGET: &'static str = "audit";

    /// Creates a sink that counts and logs records.
    pub fn logging() -> LogAudit {
        LogAudit::default()
    }

    /// Creates a sink that only counts records.
    pub fn counting() -> LogAudit {
        LogAudit {
            is_silent: true,
            ..LogAudit::default()
        }
    }

    /// Also records administrative changes in `admin_trail`.
    #[must_use]
    pub fn with_admin_trail(self, admin_trail: AdminTrail) -> LogAudit {
        LogAudit {
            admin_trail: Some(admin_trail),
            ..self
        }
    }

    /// Returns the trail of administrative changes, if there is one.
    pub fn admin_trail(&self) -> Option<&AdminTrail> {
        self.admin_trail.as_ref()
    }

    /// Whether a service's manifest lists this operation as administrative.
    pub fn is_administrative(&self, operation: &str) -> bool {
        self.admin_trail()
            .is_some_and(|trail| trail.covers(operation))
    }

    /// Makes an administrative change, and adds it to the audit table unless it is rejected.
    pub async fn administer<T>(
        &self,
        actor: Actor,
        (operation, resource): (&str, &str),
        change: impl Future<Output = T>,
        outcome_of: impl FnOnce(&T) -> Outcome,
    ) -> T {
        let intent = match self.admin_trail() {
            Some(trail) => Box::pin(trail.begin(actor, operation, resource)).await,
            None => None,
        };
        let result = change.await;
        if let Some(intent) = intent {
            Box::pin(intent.end(outcome_of(&result))).await;
        }
        result
    }

    /// Returns the number of records so far.
    pub fn records(&self) -> u64 {
        self.records.load(Ordering::Relaxed)
    }
}

impl Audit for LogAudit {
    fn record(&self, record: &Record<'_>) {
        self.records.fetch_add(1, Ordering::Relaxed);
        if self.is_silent {
            return;
        }
        tracing::info!(
            target: LogAudit::TARGET,
            at = rfc3339(record.time),
            request = record.request,
            actor = %record.actor,
            remote = %record.remote,
            operation = record.operation,
            resource = record.resource,
            // 0 if there was no response: a field with a single type is easier to query.
            status = record.status.unwrap_or(0),
            took_us = record.took.as_micros() as u64,
            "change"
        );
    }
}
