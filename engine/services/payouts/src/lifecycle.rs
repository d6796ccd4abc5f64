//! Alarms and metrics of payouts.

use crate::{WorkerFailures, backlog};
use holdfast_api::{
    Backend,
    lifecycle::{HealthCheck, Lifecycle},
    metrics::Kind,
};
use holdfast_host::BoxFuture;
use std::sync::Arc;

/// Returns the hooks that report a node's payout backlog and its worker's errors.
pub(crate) fn lifecycle(backend: Arc<Backend>, errors: WorkerFailures) -> Arc<dyn Lifecycle> {
    Arc::new(Monitor { backend, errors })
}

struct Monitor {
    backend: Arc<Backend>,
    errors: WorkerFailures,
}

impl Lifecycle for Monitor {
    fn name(&self) -> &'static str {
        "payouts"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let read = backlog(&self.backend.host, &self.backend.tables, &self.errors);
            let backlog = check.read_disk(read).await.flatten().unwrap_or_default();
            check.raise(match &backlog.warnings[..] {
                [] => None,
                [only] => Some(only.clone()),
                [first, ..] => Some(format!("{first}. Run `engine payouts check` for more")),
            });

            let Some(page) = check.metrics() else {
                return;
            };
            page.family("holdfast_payouts_waiting", Kind::Gauge,
"Unbooked ledger entries, unsent files, open findings and unmatched lines; capped at 10,000.");
            for (kind, count) in backlog.waiting {
                page.sample(&[("kind", kind)], count as f64);
            }
        })
    }
}
