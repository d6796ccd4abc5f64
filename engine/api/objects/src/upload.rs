//! Writes an object in parts, with memory for one part.

use crate::{Backend, CHUNK_BYTES, Existing, Store, directory::partial_name, s3::Multipart};
use bytes::Bytes;
use holdfast_host::BoxFuture;
use std::io;

/// The part size doubles after this many parts, because S3 allows only 10,000.
const PARTS_PER_SIZE: usize = 1000;

/// An object that is being written. It is invisible until [`finish`](Upload::finish) succeeds.
///
/// An error aborts the upload. Dropping it instead leaves its parts behind, as a crash does.
pub struct Upload {
    store: Store,
    key: String,
    id: String,
    buffer: Vec<u8>,
    parts: usize,
    written_bytes: u64,
    multipart: Option<Multipart>,
    is_aborted: bool,
}

impl Upload {
    pub(crate) fn new(store: Store, key: String) -> Upload {
        Upload {
            id: store.unique_id(),
            store,
            key,
            buffer: Vec::new(),
            parts: 0,
            written_bytes: 0,
            multipart: None,
            is_aborted: false,
        }
    }

    /// Appends bytes.
    pub fn write<'a>(&'a mut self, mut bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            while !bytes.is_empty() {
                let part_bytes = CHUNK_BYTES << (self.parts / PARTS_PER_SIZE);
                if self.buffer.len() == part_bytes {
                    let written = self.write_part().await;
                    self.abort_on_error(written).await?;
                    continue;
                }
                let (head, rest) = bytes.split_at(bytes.len().min(part_bytes - self.buffer.len()));
                self.buffer.extend_from_slice(head);
                bytes = rest;
            }
            Ok(())
        })
    }

    /// Makes the object visible, and replaces any existing one.
    pub fn finish(mut self) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let completed = self.complete().await;
            self.abort_on_error(completed).await
        })
    }

    /// Removes the parts that have been written, if the store can be reached.
    pub fn abort(&mut self) -> BoxFuture<'_, ()> {
        self.is_aborted = true;
        Box::pin(async move {
            let removed = match (&self.store.backend, self.multipart.take()) {
                (Backend::S3(bucket), Some(multipart)) => bucket.abort(&multipart).await,
                (Backend::S3(_), None) => Ok(()),
                (Backend::Directory(directory), _) => {
                    directory.delete(&partial_name(&self.key, &self.id)).await
                }
            };
            if let Err(error) = removed {
                tracing::warn!(key = self.key, %error, "cannot remove an incomplete upload");
            }
        })
    }

    async fn abort_on_error(&mut self, result: io::Result<()>) -> io::Result<()> {
        if result.is_err() {
            self.abort().await;
        }
        result
    }

    fn take_buffer(&mut self) -> io::Result<Bytes> {
        if self.is_aborted {
            return Err(io::Error::other("the upload was aborted"));
        }
        Ok(std::mem::take(&mut self.buffer).into())
    }

    async fn write_part(&mut self) -> io::Result<()> {
        let part = self.take_buffer()?;
        let length = part.len() as u64;
        match &self.store.backend {
            Backend::Directory(directory) => {
                let partial = partial_name(&self.key, &self.id);
                directory.write(&partial, self.written_bytes, part).await?;
            }
            Backend::S3(bucket) => {
                let multipart = match &mut self.multipart {
                    Some(multipart) => multipart,
                    none => none.insert(bucket.begin(&self.key, &self.id).await?),
                };
                bucket.put_part(multipart, part).await?;
            }
        }
        self.parts += 1;
        self.written_bytes += length;
        Ok(())
    }

    async fn complete(&mut self) -> io::Result<()> {
        if self.parts == 0 {
            let bytes = self.take_buffer()?;
            return self.store.put(&self.key, bytes, Existing::Replace).await;
        }

        self.write_part().await?;
        match &self.store.backend {
            Backend::Directory(directory) => {
                let partial = partial_name(&self.key, &self.id);
                directory
                    .commit(&partial, &self.key, Existing::Replace)
                    .await
            }
            Backend::S3(bucket) => {
                let multipart = self.multipart.as_ref().expect("a part was written");
                bucket.complete(multipart).await
            }
        }
    }
}
