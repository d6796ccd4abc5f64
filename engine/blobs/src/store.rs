//! On-disk blob storage.
//!
//! ```text
//! <directory>/<id>        a blob: its bytes and nothing else
//! <directory>/draft-<n>   one that is being written; removed at the next start
//! ```
//! A draft is synced before it is renamed, and the directory is synced afterwards, so a blob is either complete or
//! absent, even after a power failure. Because disks can corrupt data silently, each blob is also verified against its
//! ID after startup, before it is first served. From then on, each read is verified against block checksums in memory.

use crate::{BlobId, checksums::Checksums};
use holdfast_host::{Disk, FileId, OpenMode, read_exact_at, write_all_at};
use holdfast_planted::planted;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    io,
    ops::Bound,
    path::{Path, PathBuf},
    sync::Arc,
};

/// Maximum number of concurrent uploads.
pub const MAX_DRAFTS: usize = 16;
/// Chunk size for reading a blob to verify it.
const CHUNK_BYTES: usize = 256 << 10;
const DRAFT: &str = "draft-";

/// Size limits of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreLimits {
    /// Maximum blob size, in bytes.
    pub blob_bytes: u64,
    /// Maximum total size in bytes, including drafts.
    pub store_bytes: u64,
    /// Maximum number of blobs.
    pub blobs: usize,
}

impl Default for StoreLimits {
    fn default() -> Self {
        StoreLimits {
            blob_bytes: 64 << 20,
            store_bytes: 4 << 30,
            blobs: 1_000,
        }
    }
}

/// Metadata of a stored blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlobInfo {
    /// The blob ID.
    pub id: BlobId,
    /// The size in bytes.
    pub bytes: u64,
}

/// An error from storing or reading a blob.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The blob exceeds the size limit.
    #[error("the blob exceeds the size limit of {0} bytes")]
    TooLarge(u64),
    /// The total size would exceed the limit.
    #[error("the blob store is full ({0} bytes used); delete some blobs")]
    Full(u64),
    /// The store holds the maximum number of blobs.
    #[error("the blob store is full ({0} blobs); delete some blobs")]
    TooMany(usize),
    /// Too many uploads are in progress.
    #[error("{MAX_DRAFTS} blob uploads are already in progress")]
    Busy,
    /// The blob does not exist.
    #[error("blob {0} not found")]
    NotFound(BlobId),
    /// The stored data did not match its ID and was removed.
    #[error("blob {0} was corrupt on disk and has been removed")]
    Corrupt(BlobId),
    /// A disk operation failed.
    #[error("{}: {error}", path.display())]
    Disk {
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
}

/// The blobs in one directory. The caller passes in the disk for each operation.
#[derive(Clone, Debug)]
pub struct BlobStore {
    directory: PathBuf,
    limits: StoreLimits,
    blobs: BTreeMap<BlobId, Entry>,
    /// Total size of the blobs.
    bytes: u64,
    /// The bytes reserved for each draft.
    drafts: BTreeMap<u64, u64>,
    next_draft: u64,
    orphans: Vec<Orphan>,
    /// Blobs whose removal is not durable yet, with their sizes. They still count toward the limits, since a power
    /// failure may bring them back.
    revenants: BTreeMap<BlobId, u64>,
}

/// An abandoned draft. It counts toward the limits until it is closed and removed.
#[derive(Clone, Copy, Debug)]
struct Orphan {
    number: u64,
    file: Option<FileId>,
    bytes: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    bytes: u64,
    /// Whether the blob has been verified against its ID since startup, and no read has failed since.
    is_checked: bool,
    /// The checksums of the correct contents, once they are known.
    checksums: Option<Arc<Checksums>>,
}

/// A blob that is being written.
#[derive(Clone, Debug)]
pub struct Draft {
    number: u64,
    path: PathBuf,
    file: FileId,
    bytes: u64,
    hasher: Sha256,
    checksums: Checksums,
}

/// A blob that has been written and synced, but not yet renamed.
#[derive(Clone, Debug)]
pub struct Sealed {
    number: u64,
    path: PathBuf,
    info: BlobInfo,
    checksums: Checksums,
}

impl Sealed {
    /// Returns the blob's ID and size.
    pub fn info(&self) -> BlobInfo {
        self.info
    }
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |error| StoreError::Disk { path, error }
}

impl BlobStore {
    /// Creates the directory if needed, removes drafts and indexes the blobs. Existing blobs are kept even if they
    /// exceed the limits, but then no more can be added.
    pub fn open(
        disk: &mut dyn Disk,
        directory: &Path,
        limits: StoreLimits,
    ) -> Result<BlobStore, StoreError> {
        disk.create_dir(directory).map_err(failed(directory))?;
        let mut store = BlobStore {
            directory: directory.to_owned(),
            limits,
            blobs: BTreeMap::new(),
            bytes: 0,
            drafts: BTreeMap::new(),
            next_draft: 0,
            orphans: Vec::new(),
            revenants: BTreeMap::new(),
        };
        for name in disk.list(directory).map_err(failed(directory))? {
            let path = directory.join(&name);
            if name.starts_with(DRAFT) {
                if planted!("blob-drafts-left") {
                    continue;
                }
                disk.remove(&path).map_err(failed(&path))?;
            } else if let Ok(id) = name.parse() {
                let bytes = length(disk, &path).map_err(failed(&path))?;
                let entry = Entry {
                    bytes,
                    is_checked: false,
                    checksums: None,
                };
                store.blobs.insert(id, entry);
                store.bytes += bytes;
            } else {
                tracing::warn!(file = %path.display(), "ignoring unexpected file in the blob directory");
            }
        }
        Ok(store)
    }

    /// Returns the limits.
    pub fn limits(&self) -> StoreLimits {
        self.limits
    }

    /// Returns the total size of the blobs, excluding drafts.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of blobs.
    pub fn len(&self) -> usize {
        self.blobs.len()
    }

    /// Returns whether the store has no blobs.
    pub fn is_empty(&self) -> bool {
        self.blobs.is_empty()
    }

    /// Lists the blobs after `after`, ordered by ID.
    pub fn list(&self, after: Option<BlobId>, limit: usize) -> Vec<BlobInfo> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let range = self.blobs.range((start, Bound::Unbounded)).take(limit);
        let info = |(id, entry): (&BlobId, &Entry)| BlobInfo {
            id: *id,
            bytes: entry.bytes,
        };
        range.map(info).collect()
    }

    /// Returns a blob's metadata and whether it has been verified since startup. If not, the caller must [`verify`] it
    /// before serving it.
    pub fn find(&self, id: BlobId) -> Option<(BlobInfo, bool)> {
        let entry = self.blobs.get(&id)?;
        let bytes = entry.bytes;
        Some((BlobInfo { id, bytes }, entry.is_checked))
    }

    /// Returns the path of a blob's file.
    pub fn path(&self, id: BlobId) -> PathBuf {
        self.directory.join(id.to_string())
    }

    /// Records that a blob was successfully verified against its ID.
    pub fn note_checked(&mut self, id: BlobId) {
        if let Some(entry) = self.blobs.get_mut(&id) {
            entry.is_checked = true;
        }
    }

    /// Records the checksums of a blob that has been verified against its ID.
    pub(crate) fn note_checksums(&mut self, id: BlobId, checksums: Checksums) {
        if let Some(entry) = self.blobs.get_mut(&id) {
            entry.is_checked = true;
            entry.checksums = Some(Arc::new(checksums));
        }
    }

    /// Records that a read has failed, so the blob must be verified again.
    pub(crate) fn note_read_error(&mut self, id: BlobId) {
        if let Some(entry) = self.blobs.get_mut(&id) {
            entry.is_checked = false;
        }
    }

    pub(crate) fn checksums(&self, id: BlobId) -> Option<Arc<Checksums>> {
        self.blobs.get(&id)?.checksums.clone()
    }

    /// Closes and removes abandoned drafts, and repeats removals that were not durable. Failed removals are retried
    /// with the next draft and at the next startup.
    fn sweep(&mut self, disk: &mut dyn Disk) {
        for mut orphan in std::mem::take(&mut self.orphans) {
            if let Some(file) = orphan.file.take() {
                disk.close(file);
            }
            match disk.remove(&self.draft_path(orphan.number)) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(_) => self.orphans.push(orphan),
            }
        }
        for (id, bytes) in std::mem::take(&mut self.revenants) {
            // Retrying a failed fsync is not enough: the directory entry must be removed again.
            let path = self.path(id);
            let again = disk.open(&path, OpenMode::Create);
            let again = again.map(|file| disk.close(file));
            let gone = again.and_then(|()| disk.remove(&path));
            if gone.and_then(|()| disk.sync_dir(&self.directory)).is_err() {
                self.revenants.insert(id, bytes);
            }
        }
    }

    /// Starts a new draft.
    pub fn begin(&mut self, disk: &mut dyn Disk) -> Result<Draft, StoreError> {
        self.sweep(disk);
        if self.drafts.len() + self.orphans.len() >= MAX_DRAFTS {
            return Err(StoreError::Busy);
        }
        let named = self.blobs.len() + self.revenants.len();
        if named + self.drafts.len() >= self.limits.blobs {
            return Err(StoreError::TooMany(named));
        }
        let number = self.next_draft;
        self.next_draft += 1;
        let path = self.draft_path(number);
        let opened = disk.open(&path, OpenMode::Create).and_then(|file| {
            // A draft that could not be removed may still exist at this path.
            match disk.set_len(file, 0) {
                Ok(()) => Ok(file),
                Err(error) => {
                    disk.close(file);
                    Err(error)
                }
            }
        });
        let file = opened.map_err(failed(&path))?;
        self.drafts.insert(number, 0);
        Ok(Draft {
            number,
            path,
            file,
            bytes: 0,
            hasher: Sha256::new(),
            checksums: Checksums::default(),
        })
    }

    /// Reserves space for `more` bytes of a draft before they are written. Removes abandoned drafts first.
    pub fn reserve(
        &mut self,
        disk: &mut dyn Disk,
        draft: &Draft,
        more: u64,
    ) -> Result<(), StoreError> {
        self.sweep(disk);
        let length = draft.bytes.saturating_add(more);
        if length > self.limits.blob_bytes {
            return Err(StoreError::TooLarge(self.limits.blob_bytes));
        }
        let used = self.bytes + self.unfinished_beside(draft);
        if used.saturating_add(length) > self.limits.store_bytes {
            return Err(StoreError::Full(used));
        }
        self.drafts.insert(draft.number, length);
        Ok(())
    }

    /// Returns the bytes used by other drafts, abandoned drafts and removals that are not durable yet.
    fn unfinished_beside(&self, draft: &Draft) -> u64 {
        if planted!("blob-drafts-uncounted") {
            return 0;
        }
        let others = self.drafts.iter().filter(|(n, _)| **n != draft.number);
        let others: u64 = others.map(|(_, bytes)| bytes).sum();
        let orphans: u64 = self.orphans.iter().map(|orphan| orphan.bytes).sum();
        others + orphans + self.revenants.values().sum::<u64>()
    }

    /// Durably renames a sealed blob to its ID. Returns its metadata and whether it is new; an existing copy is
    /// replaced by identical bytes.
    ///
    /// # Errors
    /// [`StoreError::Disk`]. If only the directory sync failed, the blob is complete and counts as stored, but may be
    /// lost in a power failure.
    pub fn commit(
        &mut self,
        disk: &mut dyn Disk,
        sealed: Sealed,
    ) -> Result<(BlobInfo, bool), StoreError> {
        let info = sealed.info;
        let target = self.path(info.id);
        let renamed = disk.rename(&sealed.path, &target);
        self.drafts.remove(&sealed.number);
        if let Err(error) = renamed {
            self.orphans.push(Orphan {
                number: sealed.number,
                file: None,
                bytes: info.bytes,
            });
            return Err(failed(&target)(error));
        }
        let entry = Entry {
            bytes: info.bytes,
            is_checked: true,
            checksums: Some(Arc::new(sealed.checksums)),
        };
        let before = self.blobs.insert(info.id, entry);
        self.revenants.remove(&info.id);
        self.bytes += info.bytes;
        self.bytes -= before.as_ref().map_or(0, |before| before.bytes);
        disk.sync_dir(&self.directory)
            .map_err(failed(&self.directory))?;
        Ok((info, before.is_none()))
    }

    /// Abandons a draft. Its file is removed when a draft is next started or extended.
    pub fn abandon(&mut self, draft: &Draft) {
        if let Some(bytes) = self.drafts.remove(&draft.number) {
            self.orphans.push(Orphan {
                number: draft.number,
                file: Some(draft.file),
                bytes,
            });
        }
    }

    /// Durably removes a blob and returns whether it existed. Concurrent reads end early.
    ///
    /// # Errors
    /// [`StoreError::Disk`]. If the removal could not be made durable, the blob may reappear after a power failure.
    pub fn remove(&mut self, disk: &mut dyn Disk, id: BlobId) -> Result<bool, StoreError> {
        if !self.blobs.contains_key(&id) {
            return Ok(false);
        }
        let path = self.path(id);
        match disk.remove(&path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(failed(&path)(error)),
        }
        let entry = self.blobs.remove(&id);
        let bytes = entry.map_or(0, |entry| entry.bytes);
        self.bytes -= bytes;
        if let Err(error) = disk.sync_dir(&self.directory) {
            self.revenants.insert(id, bytes);
            return Err(failed(&self.directory)(error));
        }
        Ok(true)
    }

    fn draft_path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("{DRAFT}{number}"))
    }
}

impl Draft {
    /// Returns the number of bytes written.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends bytes, for which space must be [reserved](BlobStore::reserve). After an error the draft must be
    /// abandoned.
    pub fn write(&mut self, disk: &mut dyn Disk, bytes: &[u8]) -> Result<(), StoreError> {
        write_all_at(disk, self.file, self.bytes, bytes).map_err(failed(&self.path))?;
        self.hasher.update(bytes);
        self.checksums.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(())
    }

    /// Syncs and closes the draft, which must not be used afterwards. On error it must be abandoned, because the
    /// contents are unknown after a failed fsync.
    pub fn seal(&self, disk: &mut dyn Disk) -> Result<Sealed, StoreError> {
        if !planted!("blob-acknowledged-unsynced") {
            disk.sync(self.file).map_err(failed(&self.path))?;
        }
        disk.close(self.file);
        Ok(Sealed {
            number: self.number,
            path: self.path.clone(),
            info: BlobInfo {
                id: BlobId(self.hasher.clone().finalize().into()),
                bytes: self.bytes,
            },
            checksums: self.checksums.clone(),
        })
    }
}

fn length(disk: &mut dyn Disk, path: &Path) -> io::Result<u64> {
    let file = disk.open(path, OpenMode::Read)?;
    let length = disk.len(file);
    disk.close(file);
    length
}

/// Reads a file and returns its blob ID and size.
pub fn measure(disk: &mut dyn Disk, path: &Path) -> io::Result<BlobInfo> {
    let file = disk.open(path, OpenMode::Read)?;
    let measured = disk.len(file).and_then(|bytes| {
        let hasher = hash(disk, file, bytes)?;
        let id = BlobId(hasher.finalize().into());
        Ok(BlobInfo { id, bytes })
    });
    disk.close(file);
    measured
}

/// Reads a file and returns whether it matches the blob's ID.
pub fn verify(disk: &mut dyn Disk, path: &Path, info: BlobInfo) -> io::Result<bool> {
    Ok(verified_checksums(disk, path, info)?.is_some())
}

/// Reads a file, and returns its checksums if it matches the blob's ID.
pub(crate) fn verified_checksums(
    disk: &mut dyn Disk,
    path: &Path,
    info: BlobInfo,
) -> io::Result<Option<Checksums>> {
    let mut hasher = Sha256::new();
    let mut checksums = Checksums::default();
    let file = disk.open(path, OpenMode::Read)?;
    let scanned = scan(disk, file, info.bytes, &mut |chunk| {
        hasher.update(chunk);
        checksums.update(chunk);
    });
    disk.close(file);
    match scanned {
        Ok(()) => Ok((<[u8; 32]>::from(hasher.finalize()) == info.id.0).then_some(checksums)),
        // The file has been truncated.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

/// Hashes the first `bytes` bytes of a file, and returns the unfinalized hasher.
pub(crate) fn hash(disk: &mut dyn Disk, file: FileId, bytes: u64) -> io::Result<Sha256> {
    let mut hasher = Sha256::new();
    scan(disk, file, bytes, &mut |chunk| hasher.update(chunk))?;
    Ok(hasher)
}

/// Passes the first `bytes` bytes of a file to `consume`, in chunks.
fn scan(
    disk: &mut dyn Disk,
    file: FileId,
    bytes: u64,
    consume: &mut dyn FnMut(&[u8]),
) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut at = 0;
    while at < bytes {
        let chunk_len = (bytes - at).min(CHUNK_BYTES as u64) as usize;
        read_exact_at(disk, file, at, &mut buffer[..chunk_len])?;
        consume(&buffer[..chunk_len]);
        at += chunk_len as u64;
    }
    Ok(())
}
