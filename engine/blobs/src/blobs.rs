//! The async interface to the store.

use crate::{
    BlobId, BlobInfo, BlobStore, Draft, StoreError, StoreLimits, checksums::corrupt,
    store::verified_checksums,
};
use bytes::Bytes;
use holdfast_host::{Disk, Host};
use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The blobs in one directory. Clones share the store.
#[derive(Clone)]
pub struct Blobs {
    host: Host,
    store: Arc<Mutex<BlobStore>>,
}

impl Blobs {
    /// Opens a directory; see [`BlobStore::open`].
    pub async fn open(
        host: &Host,
        directory: PathBuf,
        limits: StoreLimits,
    ) -> Result<Blobs, StoreError> {
        let opened = host.blocking(move |disk| BlobStore::open(disk, &directory, limits));
        Ok(Blobs {
            store: Arc::new(Mutex::new(opened.await?)),
            host: host.clone(),
        })
    }

    /// Locks the store. The lock is held while a blob is renamed or removed, but never while one is read or written.
    fn lock(&self) -> MutexGuard<'_, BlobStore> {
        // A destructor locks too, and a second panic during unwinding would abort the process.
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lists the blobs after `after`, ordered by ID.
    pub fn list(&self, after: Option<BlobId>, limit: usize) -> Vec<BlobInfo> {
        self.lock().list(after, limit)
    }

    /// Returns the number of blobs and their total size in bytes.
    pub fn size(&self) -> (usize, u64) {
        let store = self.lock();
        (store.len(), store.bytes())
    }

    /// Returns whether the blob is in the index, without verifying its contents.
    pub fn contains(&self, id: BlobId) -> bool {
        self.lock().find(id).is_some()
    }

    /// Returns the limits.
    pub fn limits(&self) -> StoreLimits {
        self.lock().limits()
    }

    /// Looks up a blob. The first lookup after startup, or after a failed read, waits until the blob has been read and
    /// verified against its ID.
    ///
    /// # Errors
    /// [`StoreError::NotFound`]; [`StoreError::Corrupt`], only once, if the contents do not match the ID.
    pub async fn find(&self, id: BlobId) -> Result<BlobInfo, StoreError> {
        let (info, is_checked) = self.lock().find(id).ok_or(StoreError::NotFound(id))?;
        if is_checked {
            return Ok(info);
        }
        let this = self.clone();
        let checked = self.host.blocking(move |disk| this.check(disk, info));
        checked.await
    }

    fn check(&self, disk: &mut dyn Disk, info: BlobInfo) -> Result<BlobInfo, StoreError> {
        let id = info.id;
        let path = self.lock().path(id);
        match verified_checksums(disk, &path, info) {
            Ok(Some(checksums)) => {
                self.lock().note_checksums(id, checksums);
                Ok(info)
            }
            Ok(None) => {
                let mut store = self.lock();
                // An upload has replaced the file meanwhile.
                if let Some((info, true)) = store.find(id) {
                    return Ok(info);
                }
                tracing::error!(%id, "blob is corrupt on disk");
                if let Err(error) = store.remove(disk, id) {
                    tracing::error!(%id, %error, "failed to remove corrupt blob");
                }
                Err(StoreError::Corrupt(id))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(StoreError::NotFound(id)),
            Err(error) => Err(StoreError::Disk { path, error }),
        }
    }

    /// Reads bytes `at` to `at + length` of a blob that was [found](Blobs::find).
    ///
    /// # Errors
    /// [`StoreError::Disk`], including when the blob has been removed or the range is corrupt.
    pub async fn read(&self, id: BlobId, at: u64, length: usize) -> Result<Bytes, StoreError> {
        let this = self.clone();
        let read = self.host.blocking(move |disk| {
            let path = this.lock().path(id);
            this.read_verified(disk, id, &path, at, length)
                .map_err(|error| {
                    this.lock().note_read_error(id);
                    StoreError::Disk { path, error }
                })
        });
        read.await
    }

    fn read_verified(
        &self,
        disk: &mut dyn Disk,
        id: BlobId,
        path: &Path,
        at: u64,
        length: usize,
    ) -> io::Result<Bytes> {
        let checksums = self.lock().checksums(id);
        if let Some(checksums) = checksums {
            return checksums.read(disk, path, at, length);
        }
        let (info, _) = self.lock().find(id).ok_or(io::ErrorKind::NotFound)?;
        let checksums = verified_checksums(disk, path, info)?.ok_or_else(corrupt)?;
        let read = checksums.read(disk, path, at, length);
        self.lock().note_checksums(id, checksums);
        read
    }

    /// Removes a blob. Returns whether it existed.
    pub async fn remove(&self, id: BlobId) -> Result<bool, StoreError> {
        let this = self.clone();
        let removed = self.host.blocking(move |disk| this.lock().remove(disk, id));
        removed.await
    }

    /// Starts an upload.
    pub async fn begin(&self) -> Result<Upload, StoreError> {
        let this = self.clone();
        let begun = self.host.blocking(move |disk| {
            let draft = this.lock().begin(disk)?;
            let lease = Lease {
                blobs: this,
                draft: Some(draft),
            };
            Ok(Upload { lease })
        });
        begun.await
    }
}

/// An upload in progress. Dropping it before it finishes aborts it.
pub struct Upload {
    lease: Lease,
}

/// A guard that abandons a draft on drop, including when the caller is cancelled during a disk operation.
struct Lease {
    blobs: Blobs,
    draft: Option<Draft>,
}

impl Drop for Lease {
    fn drop(&mut self) {
        let Some(draft) = self.draft.take() else {
            return;
        };
        self.blobs.lock().abandon(&draft);
    }
}

impl Lease {
    fn write(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> Result<(), StoreError> {
        let Some(draft) = &mut self.draft else {
            unreachable!("the draft is only sealed when it is finished");
        };
        self.blobs.lock().reserve(disk, draft, bytes.len() as u64)?;
        draft.write(disk, bytes)
    }

    fn finish(mut self, disk: &mut dyn Disk) -> Result<(BlobInfo, bool), StoreError> {
        let Some(draft) = &self.draft else {
            unreachable!("the draft is only sealed when it is finished");
        };
        // On error, the draft stays in the lease and is abandoned on drop.
        let sealed = draft.seal(disk)?;
        self.draft = None;
        self.blobs.lock().commit(disk, sealed)
    }
}

impl Upload {
    /// Appends bytes. An error aborts the upload.
    pub async fn write(self, bytes: Bytes) -> Result<Upload, StoreError> {
        let host = self.lease.blobs.host.clone();
        let mut lease = self.lease;
        let written = host.blocking(move |disk| {
            lease.write(disk, &bytes)?;
            Ok(lease)
        });
        written.await.map(|lease| Upload { lease })
    }

    /// Stores the blob durably. Returns its metadata and whether it is new.
    pub async fn finish(self) -> Result<(BlobInfo, bool), StoreError> {
        let host = self.lease.blobs.host.clone();
        let lease = self.lease;
        host.blocking(move |disk| lease.finish(disk)).await
    }
}
