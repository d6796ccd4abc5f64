//! The generic hooks through which a node monitors and stops a running service.

use crate::observability::metrics::Page;
use holdfast_host::{BoxFuture, Host};
use std::{future::ready, time::Duration};

/// A service that has started on a node.
pub trait Lifecycle: Send + Sync {
    /// The service's name. Its alarms are named `<name>-stuck`.
    fn name(&self) -> &'static str;

    /// Reports alarms and metrics. Called every few seconds, and for each request of `/metrics` or `/v1/status`.
    fn check<'a>(&'a self, _check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(ready(()))
    }

    /// Estimates the service's memory, apart from its Raft group's state machine and its requests' reservations.
    fn memory_bytes(&self) -> u64 {
        0
    }

    /// Returns the encoded writes that this node has accepted and the cluster has not committed yet, for a backup.
    fn pending_writes(&self) -> Option<Vec<u8>> {
        None
    }

    /// Closes the service's own listeners and waits for in-flight requests, while the node drains its own.
    fn drain(&self, _timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Flushes and stops, after all requests have ended and before replication stops. Services stop in reverse order of their start.
    fn shutdown(&self, _timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }
}

/// Collects one service's alarms and metrics.
pub struct HealthCheck<'a> {
    host: &'a Host,
    disk_timeout: Option<Duration>,
    page: Option<&'a mut Page>,
    alarms: Vec<String>,
}

impl<'a> HealthCheck<'a> {
    /// `disk_timeout` is `None` while the disk is stalled. `page` is `None` if only alarms are needed.
    pub fn new(host: &'a Host, disk_timeout: Option<Duration>, page: Option<&'a mut Page>) -> Self {
        HealthCheck {
            host,
            disk_timeout,
            page,
            alarms: Vec::new(),
        }
    }

    /// Raises one alarm per message. Each message states the problem and its remedy.
    pub fn raise(&mut self, details: impl IntoIterator<Item = String>) {
        self.alarms.extend(details);
    }

    /// Returns the page of metrics, if they were requested.
    pub fn metrics(&mut self) -> Option<&mut Page> {
        self.page.as_deref_mut()
    }

    /// Runs a read that needs the disk. Returns `None` if the disk is stalled or the read times out, so that the disk
    /// alarm can still be reported.
    pub async fn read_disk<T>(&self, read: BoxFuture<'_, T>) -> Option<T> {
        self.host.timeout(self.disk_timeout?, read).await.ok()
    }

    /// Returns the messages of the raised alarms.
    pub fn into_alarms(self) -> Vec<String> {
        self.alarms
    }
}
