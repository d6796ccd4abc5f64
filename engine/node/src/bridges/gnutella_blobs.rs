//! Lets Gnutella share the node's blobs.

use bytes::Bytes;
use holdfast_api::launch::StartContext;
use holdfast_blobs::BlobId;
use holdfast_blobs_server::NodeBlobs;
use holdfast_gnutella_service::BlobStore;
use holdfast_host::BoxFuture;
use std::{io, sync::Arc};

pub(crate) fn connect(context: &mut StartContext) {
    if let Some(blobs) = context.part().cloned() {
        let store: Arc<dyn BlobStore> = Arc::new(Blobs(blobs));
        context.setup.resources.insert(store);
    }
}

/// An adapter that lets Gnutella read the node's blobs.
struct Blobs(NodeBlobs);

fn blob_id(id: &str) -> io::Result<BlobId> {
    id.parse().map_err(io::Error::other)
}

impl BlobStore for Blobs {
    fn size<'a>(&'a self, id: &'a str) -> BoxFuture<'a, io::Result<u64>> {
        Box::pin(async move {
            Ok(self
                .0
                .find(blob_id(id)?)
                .await
                .map_err(io::Error::other)?
                .bytes)
        })
    }

    fn read<'a>(&'a self, id: &'a str, at: u64, length: usize) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            self.0
                .blobs()
                .read(blob_id(id)?, at, length)
                .await
                .map_err(io::Error::other)
        })
    }
}
