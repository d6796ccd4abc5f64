//! Blob metrics and backup support.

use crate::NodeBlobs;
use holdfast_api::lifecycle::{HealthCheck, Lifecycle};
use holdfast_blobs::{BlobId, BlobInfo, Blobs, StoreError};
use holdfast_cluster::backup::BlobSource;
use holdfast_host::BoxFuture;

impl Lifecycle for NodeBlobs {
    fn name(&self) -> &'static str {
        "blobs"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(page) = check.metrics() {
                let (blobs, bytes) = self.blobs().size();
                page.gauge("holdfast_blobs", "Number of stored blobs.", blobs as f64);
                page.gauge(
                    "holdfast_blob_bytes",
                    "Total size of the stored blobs, in bytes.",
                    bytes as f64,
                );
            }
        })
    }
}

impl BlobSource for NodeBlobs {
    fn blobs(&self) -> &Blobs {
        NodeBlobs::blobs(self)
    }

    fn find(&self, id: BlobId) -> BoxFuture<'_, Result<BlobInfo, StoreError>> {
        Box::pin(NodeBlobs::find(self, id))
    }
}
