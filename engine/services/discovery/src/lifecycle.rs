//! Metrics of discovery.

use crate::DiscoveryHandle;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_host::BoxFuture;

impl Lifecycle for DiscoveryHandle {
    fn name(&self) -> &'static str {
        "discovery"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(page) = check.metrics() else {
                return;
            };

            let state = self.state();
            page.gauge(
                "holdfast_discovery_failed",
                "1 when the cluster's list of members could not be read or stored last time.",
                f64::from(u8::from(state.error.is_some())),
            );
            let sequence = state.known.map_or(0, |known| known.sequence());
            page.gauge(
                "holdfast_discovery_sequence",
                "The number of the newest list of members that was seen.",
                sequence as f64,
            );
        })
    }
}
