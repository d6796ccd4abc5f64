//! Content-addressed blobs.
//!
//! A blob is a byte string identified by its SHA-256 ([`BlobId`]). A client can verify the data against the ID, so it
//! need not trust the source. Providers announce themselves in the DHT as peers of the ID's first 20 bytes, as
//! BitTorrent clients do with a torrent's SHA-256 (BEP 52, "infohash"). The blobs themselves are transferred with HTTP
//! range requests.
//!
//! - [`BlobStore`] stores blobs on a [`Disk`](holdfast_host::Disk), without tasks or a clock. After a power failure a
//!   blob is either complete or absent.
//! - [`Blobs`] is its async interface, for any number of concurrent callers.
//! - [`fetch()`] downloads a blob from untrusted providers.

mod blobs;
mod checksums;
mod config;
mod fetch;
mod id;
mod store;

pub use blobs::{Blobs, Upload};
pub use config::BlobsSection;
pub use fetch::{FetchError, FetchSettings, Fetched, ProviderError, fetch};
pub use id::{BlobId, MalformedBlobId};
pub use store::{
    BlobInfo, BlobStore, Draft, MAX_DRAFTS, Sealed, StoreError, StoreLimits, measure, verify,
};
