//! The `[blobs]` section of a node's configuration.

use crate::StoreLimits;
use holdfast_api::ConfigError;
use serde::Deserialize;
use std::num::NonZeroU16;

/// Maximum number of blobs on a node. Each needs a periodic DHT announcement, and the limit of 10,000
/// ([`holdfast_peers::MAX_REPUBLISHED`]) is shared with other announcements.
const MAX_BLOBS: usize = 9_000;

/// `[blobs]`: content-addressed blobs. The node stores them, announces them in the DHT, and serves them to any client
/// that knows their IDs.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BlobsSection {
    /// Whether the blob store is enabled. Off by default, because blobs are served without authentication. They are
    /// also served without TLS, so this cannot be combined with `[tls]`.
    pub enabled: bool,
    /// The maximum size of a blob.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub blob_bytes: u64,
    /// The maximum total size of all blobs.
    #[serde(deserialize_with = "holdfast_units::bytes")]
    pub store_bytes: u64,
    /// The maximum number of blobs.
    pub blobs: usize,
    /// The port to announce. Defaults to the port of `node.listen`.
    pub announce_port: Option<NonZeroU16>,
}

impl Default for BlobsSection {
    fn default() -> Self {
        let limits = StoreLimits::default();
        BlobsSection {
            enabled: false,
            blob_bytes: limits.blob_bytes,
            store_bytes: limits.store_bytes,
            blobs: limits.blobs,
            announce_port: None,
        }
    }
}

impl BlobsSection {
    /// Validates the section. An error names its key.
    pub fn validate(&self, has_tls: bool) -> Result<(), ConfigError> {
        if !self.enabled {
            return Ok(());
        }
        if has_tls {
            return Err(ConfigError::new(
                "blobs.enabled requires a client port without TLS: the DHT gives clients only a provider's address, so \
                 they cannot verify a certificate. Fetched blobs are verified against their ID",
            ));
        }
        let ranges = [
            ("blobs.blob_bytes", self.blob_bytes, 1, 4 << 30),
            (
                "blobs.store_bytes",
                self.store_bytes,
                self.blob_bytes,
                u64::MAX,
            ),
            ("blobs.blobs", self.blobs as u64, 1, MAX_BLOBS as u64),
        ];
        for (key, value, min, max) in ranges {
            if !(min..=max).contains(&value) {
                return Err(ConfigError::new(format!(
                    "{key} is {value}; it must be between {min} and {max}"
                )));
            }
        }
        Ok(())
    }

    /// Returns the limits for the store.
    pub fn limits(&self) -> StoreLimits {
        StoreLimits {
            blob_bytes: self.blob_bytes,
            store_bytes: self.store_bytes,
            blobs: self.blobs,
        }
    }
}
