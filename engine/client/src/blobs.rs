//! Blob operations on a node.

use super::{Call, Client, ClientError, Content, Effect, FileContent, decode};
use crate::wire::blobs::{BlobReply, BlobsReply};
use bytes::Bytes;
use holdfast_api::percent_encode;
use holdfast_blobs::BlobId;
use http::{Method, header};

const BLOBS: &str = "/v1/blobs";

impl Client {
    /// Stores a blob. The operation is idempotent, so it is retried after an unknown outcome.
    pub async fn put_blob(&self, bytes: Bytes) -> Result<BlobReply, ClientError> {
        self.put_content(bytes.into()).await
    }

    /// Streams a file into a blob; see [`put_blob`](Client::put_blob).
    pub async fn put_blob_file(&self, file: FileContent) -> Result<BlobReply, ClientError> {
        self.put_content(Content::File(file)).await
    }

    async fn put_content(&self, content: Content) -> Result<BlobReply, ClientError> {
        let mut call = Call::new(Method::PUT, BLOBS, Effect::Read);
        call.body = content;
        decode(&self.send(&call).await?)
    }

    /// Returns whether the node has this blob, or `false` if it does not respond.
    pub async fn has_blob(&self, id: BlobId) -> bool {
        let mut call = Call::new(Method::GET, format!("{BLOBS}/{id}"), Effect::Read);
        call.headers.push((header::RANGE, "bytes=0-0".to_owned()));
        self.send(&call).await.is_ok()
    }

    /// Returns one page of the node's blobs, starting at a cursor.
    pub async fn blobs(&self, cursor: Option<&str>) -> Result<BlobsReply, ClientError> {
        let query = cursor.map(|cursor| format!("?cursor={}", percent_encode(cursor.as_bytes())));
        let target = format!("{BLOBS}{}", query.unwrap_or_default());
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    /// Deletes a blob.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the blob does not exist.
    pub async fn delete_blob(&self, id: BlobId) -> Result<(), ClientError> {
        let call = Call::new(Method::DELETE, format!("{BLOBS}/{id}"), Effect::Command);
        self.send(&call).await.map(|_| ())
    }
}
