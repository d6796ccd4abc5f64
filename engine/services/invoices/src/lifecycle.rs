//! Alarms and metrics for invoices.

use crate::backlog;
use holdfast_api::{
    Backend,
    lifecycle::{HealthCheck, Lifecycle},
    metrics::Kind,
};
use holdfast_host::BoxFuture;
use std::sync::Arc;

/// Returns the hooks that report the backlog on a node that runs the invoices worker.
pub(crate) fn lifecycle(backend: Arc<Backend>) -> Arc<dyn Lifecycle> {
    Arc::new(Monitor(backend))
}

struct Monitor(Arc<Backend>);

impl Lifecycle for Monitor {
    fn name(&self) -> &'static str {
        "invoices"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let read = backlog(&self.0.host, &self.0.tables);
            let backlog = check.read_disk(read).await.flatten().unwrap_or_default();
            check.raise(backlog.warning);

            let Some(page) = check.metrics() else {
                return;
            };
            page.family("holdfast_invoice_tasks", Kind::Gauge,
"Unfinished ledger entries, emails, charges and webhook calls, by state; capped at 10,000.");
            for (state, count) in backlog.tasks {
                page.sample(&[("state", state)], count as f64);
            }
        })
    }
}
