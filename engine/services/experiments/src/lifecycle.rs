//! Alarms and shutdown of experiments.

use crate::ExperimentsHandle;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;
use std::time::Duration;

impl Lifecycle for ExperimentsHandle {
    fn name(&self) -> &'static str {
        "experiments"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            check.raise(self.warnings().into_iter().take(1));
        })
    }

    fn shutdown(&self, timeout: Duration) -> BoxFuture<'_, ()> {
        Box::pin(self.finish(timeout))
    }
}
