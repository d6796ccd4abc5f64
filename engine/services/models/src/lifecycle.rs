//! Alarms, metrics and shutdown of model serving.

use crate::Server;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;
use std::time::Duration;

/// The timeout for the final flush of predictions at shutdown.
const LAST_FLUSH: Duration = Duration::from_secs(2);

impl Lifecycle for Server {
    fn name(&self) -> &'static str {
        "models"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            check.raise(self.warnings());
            if let Some(page) = check.metrics() {
                self.write_metrics(page);
            }
        })
    }

    fn memory_bytes(&self) -> u64 {
        self.cache.loaded_bytes()
    }

    fn shutdown(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(self.flush(timeout.min(LAST_FLUSH)))
    }
}
