//! The node's blobs: a store on disk, and DHT announcements of its contents.

use holdfast_blobs::{BlobId, BlobInfo, Blobs, StoreError, StoreLimits};
use holdfast_host::Host;
use holdfast_kademlia::Request;
use holdfast_peers::{DhtError, DhtHandle, RepublishKind, Via};
use holdfast_planted::planted;
use std::{num::NonZeroU16, path::PathBuf, time::Duration};

/// Delay before retrying an announcement that the DHT rejected as overloaded.
const AGAIN: Duration = Duration::from_secs(10);

/// The dependencies and settings of a node's blob service.
pub struct BlobsParts {
    /// The directory of the store.
    pub directory: PathBuf,
    /// The store's size limits.
    pub limits: StoreLimits,
    /// The DHT to announce blobs in; `None` disables announcements.
    pub dht: Option<DhtHandle>,
    /// The port on which blobs are served.
    pub port: u16,
}

/// A blob store whose contents are announced in the DHT. Clones share the store.
///
/// Invariant: exactly the stored blobs are announced. After updating the DHT, a task checks the store again, because
/// another task may have reverted the change in the meantime.
#[derive(Clone)]
pub struct NodeBlobs {
    host: Host,
    blobs: Blobs,
    dht: Option<DhtHandle>,
    /// The port on which blobs are served.
    port: Option<NonZeroU16>,
}

impl NodeBlobs {
    /// Opens the store and announces its blobs, if there is a DHT.
    pub async fn start(host: &Host, parts: BlobsParts) -> Result<NodeBlobs, StoreError> {
        let BlobsParts {
            directory,
            limits,
            dht,
            port,
        } = parts;
        let this = NodeBlobs {
            host: host.clone(),
            blobs: Blobs::open(host, directory, limits).await?,
            dht,
            port: NonZeroU16::new(port),
        };
        let mut all = this.blobs.list(None, usize::MAX);
        if planted!("stored-blobs-not-announced") {
            all.clear();
        }
        let announcer = this.clone();
        // Announce sequentially, to avoid flooding the DHT at startup.
        drop(host.spawn("blobs-announce", async move {
            for info in all {
                announcer.keep(info.id).await;
            }
        }));
        Ok(this)
    }

    /// Returns the store.
    pub fn blobs(&self) -> &Blobs {
        &self.blobs
    }

    /// Looks up a blob to serve; see [`Blobs::find`]. Stops announcing the blob if it is corrupt.
    pub async fn find(&self, id: BlobId) -> Result<BlobInfo, StoreError> {
        let found = self.blobs.find(id).await;
        if matches!(found, Err(StoreError::Corrupt(_))) && !planted!("damaged-blob-announced") {
            self.withdraw(id).await;
        }
        found
    }

    /// Removes a blob and stops announcing it. Returns whether it existed.
    pub async fn remove(&self, id: BlobId) -> Result<bool, StoreError> {
        let removed = self.blobs.remove(id).await;
        if !self.blobs.contains(id) {
            self.withdraw(id).await;
        }
        removed
    }

    /// Announces a blob in the background, and repeats the announcement as long as the node runs.
    pub fn announce(&self, id: BlobId) {
        let this = self.clone();
        drop(self.host.spawn("blob-announce", async move {
            this.keep(id).await;
        }));
    }

    async fn keep(&self, id: BlobId) {
        let Some(dht) = &self.dht else {
            return;
        };
        let request = || Request::Announce {
            info_hash: id.key(),
            port: self.port,
            is_seed: true,
        };
        while self.blobs.contains(id) {
            let result = if planted!("blob-announced-once") {
                dht.run_via(Via::Each, request()).await
            } else {
                dht.keep_via(Via::Each, request()).await
            };
            match result {
                // An announcement that timed out stays registered and is retried when it is next due.
                Ok(_) | Err(DhtError::Stopped | DhtError::TimedOut) => break,
                Err(DhtError::Overloaded) => self.host.sleep(AGAIN).await,
                Err(error) => {
                    tracing::warn!(blob = %id, %error, "failed to announce blob");
                    break;
                }
            }
        }
        // The blob may have been removed in the meantime.
        if !self.blobs.contains(id) {
            self.withdraw(id).await;
        }
    }

    /// Stops announcing a blob. Other DHT nodes keep the announcement until it expires.
    async fn withdraw(&self, id: BlobId) {
        let Some(dht) = &self.dht else {
            return;
        };
        // It is not an error if the announcement is not registered.
        let _ = dht
            .forget_via(Via::Each, RepublishKind::Peer, id.key())
            .await;
        // The blob may have been stored and announced again just before the withdrawal.
        if self.blobs.contains(id) {
            self.announce(id);
        }
    }
}
