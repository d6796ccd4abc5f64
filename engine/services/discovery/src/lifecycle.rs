//! Discovery metrics.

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
                "1 if the last attempt to read or store the cluster's member list failed.",
                f64::from(u8::from(state.error.is_some())),
            );
            let sequence = state.known.map_or(0, |known| known.sequence());
            page.gauge(
                "holdfast_discovery_sequence",
                "The highest sequence number seen for the member list.",
                sequence as f64,
            );
        })
    }
}
