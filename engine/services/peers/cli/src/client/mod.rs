//! The REST calls behind the commands.

mod blobs;
mod dht;

pub use blobs::BlobsClient;
pub use dht::DhtClient;
