//! Serves a node's blobs over HTTP, and announces them in the DHT.

mod announce;
mod handlers;
mod launch;
mod lifecycle;
mod table;
pub mod wire;

pub use announce::{BlobsParts, NodeBlobs};
pub use launch::{BlobsLauncher, MANIFEST};
pub use table::SERVICE;
