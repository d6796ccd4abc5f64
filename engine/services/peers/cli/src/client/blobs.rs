//! Blob operations on a node.

use bytes::Bytes;
use holdfast_api::{
    client::{Content, FileContent, decode},
    percent_encode,
};
use holdfast_blobs::BlobId;
use holdfast_blobs_server::wire::{BlobReply, BlobsReply};
use holdfast_client::{Call, Client, ClientError, Effect};
use http::{Method, header};

const BLOBS: &str = "/v1/blobs";

/// The blob calls of a [`Client`].
pub trait BlobsClient {
    /// Stores a blob. The operation is idempotent, so it is retried after an unknown outcome.
    fn put_blob(&self, bytes: Bytes) -> impl Future<Output = Result<BlobReply, ClientError>>;

    /// Streams a file into a blob; see [`put_blob`](BlobsClient::put_blob).
    fn put_blob_file(
        &self,
        file: FileContent,
    ) -> impl Future<Output = Result<BlobReply, ClientError>>;

    /// Returns whether the node has this blob, or `false` if it does not respond.
    fn has_blob(&self, id: BlobId) -> impl Future<Output = bool>;

    /// Returns one page of the node's blobs, starting at a cursor.
    fn blobs(&self, cursor: Option<&str>) -> impl Future<Output = Result<BlobsReply, ClientError>>;

    /// Deletes a blob.
    ///
    /// # Errors
    /// [`ProblemKind::NotFound`](holdfast_api::ProblemKind::NotFound) if the blob does not exist.
    fn delete_blob(&self, id: BlobId) -> impl Future<Output = Result<(), ClientError>>;
}

impl BlobsClient for Client {
    async fn put_blob(&self, bytes: Bytes) -> Result<BlobReply, ClientError> {
        put_content(self, bytes.into()).await
    }

    async fn put_blob_file(&self, file: FileContent) -> Result<BlobReply, ClientError> {
        put_content(self, Content::File(file)).await
    }

    async fn has_blob(&self, id: BlobId) -> bool {
        let mut call = Call::new(Method::GET, format!("{BLOBS}/{id}"), Effect::Read);
        call.headers.push((header::RANGE, "bytes=0-0".to_owned()));
        self.send(&call).await.is_ok()
    }

    async fn blobs(&self, cursor: Option<&str>) -> Result<BlobsReply, ClientError> {
        let query = cursor.map(|cursor| format!("?cursor={}", percent_encode(cursor.as_bytes())));
        let target = format!("{BLOBS}{}", query.unwrap_or_default());
        self.call(Call::new(Method::GET, target, Effect::Read))
            .await
    }

    async fn delete_blob(&self, id: BlobId) -> Result<(), ClientError> {
        let call = Call::new(Method::DELETE, format!("{BLOBS}/{id}"), Effect::Command);
        self.send(&call).await.map(|_| ())
    }
}

async fn put_content(client: &Client, content: Content) -> Result<BlobReply, ClientError> {
    let mut call = Call::new(Method::PUT, BLOBS, Effect::Read);
    call.body = content;
    decode(&client.send(&call).await?)
}
