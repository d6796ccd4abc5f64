//! JSON types of the blob API.

use holdfast_blobs::BlobInfo;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A blob stored on the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlobReply {
    /// The blob ID: the SHA-256 of its contents, as 64 hexadecimal digits.
    pub id: String,
    /// The size in bytes.
    pub bytes: u64,
}

/// A page of the node's blobs, ordered by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlobsReply {
    /// The blobs on this page.
    pub blobs: Vec<BlobReply>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl From<BlobInfo> for BlobReply {
    fn from(info: BlobInfo) -> Self {
        BlobReply {
            id: info.id.to_string(),
            bytes: info.bytes,
        }
    }
}
