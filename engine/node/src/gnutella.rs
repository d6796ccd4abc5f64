//! Gnutella at a node.

use crate::{NodeError, blobs::NodeBlobs, config::NodeConfig};
use bytes::Bytes;
use holdfast_api::Planted;
use holdfast_blobs::BlobId;
use holdfast_cluster::folder::DataFolder;
use holdfast_gnutella_service::{BlobStore, Gnutella, Settings, check_folders};
use holdfast_host::{BoxFuture, Host};
use std::{io, sync::Arc};

/// Every data folder has these names.
const DATA_FOLDER_SIGNS: [&str; 2] = ["identity", "lock"];

/// The node's blobs, as Gnutella reads them.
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

/// Returns a warning for each configured folder that cannot be shared.
pub(crate) async fn check(host: &Host, config: &NodeConfig) -> Vec<String> {
    let folders = config
        .gnutella
        .listen
        .map_or_else(Vec::new, |_| config.gnutella.folders.clone());
    host.blocking(move |disk| check_folders(disk, &folders, &DATA_FOLDER_SIGNS.map(str::to_owned)))
        .await
}

/// Starts the service, if `gnutella.listen` is set.
pub(crate) async fn start(
    host: &Host,
    config: &NodeConfig,
    folder: &DataFolder,
    blobs: Option<NodeBlobs>,
    planted: &Planted,
) -> Result<Option<Gnutella>, NodeError> {
    if config.gnutella.listen.is_none() {
        return Ok(None);
    }
    let settings = Settings {
        section: config.gnutella.clone(),
        folder: folder.gnutella(),
        private_signs: DATA_FOLDER_SIGNS.map(str::to_owned).into(),
        blobs: blobs.map(|blobs| Arc::new(Blobs(blobs)) as Arc<dyn BlobStore>),
        mutant: planted.get(),
    };
    Ok(Some(Box::pin(Gnutella::start(host, settings)).await?))
}
