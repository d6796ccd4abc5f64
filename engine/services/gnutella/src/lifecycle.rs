//! Alarms, metrics and shutdown of Gnutella.

use crate::Gnutella;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;
use std::time::Duration;

impl Lifecycle for Gnutella {
    fn name(&self) -> &'static str {
        "gnutella"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            check.raise(self.warnings().into_iter().take(1));
            if let Some(page) = check.metrics() {
                self.write_metrics(page);
            }
        })
    }

    fn shutdown(&self, _timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(Gnutella::shutdown(self))
    }
}
