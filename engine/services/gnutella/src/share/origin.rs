//! The file or blob that backs a shared file.

use crate::service::Shared;
use bytes::Bytes;
use holdfast_gnutella::Sha1;
use holdfast_host::{BoxFuture, Disk, Entry, OpenMode, UnixTime, read_exact_at};
use holdfast_planted::planted;
use serde::{Deserialize, Serialize};
use sha1::Digest;
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The bytes that one blocking job hashes.
const SLICE_BYTES: u64 = 1 << 20;

/// Content other than files that the service can share. The bytes under an id never change.
pub trait BlobStore: Send + Sync + 'static {
    /// Returns the length of a blob.
    fn size<'a>(&'a self, id: &'a str) -> BoxFuture<'a, io::Result<u64>>;

    /// Reads exactly `length` bytes of a blob.
    fn read<'a>(&'a self, id: &'a str, at: u64, length: usize) -> BoxFuture<'a, io::Result<Bytes>>;
}

/// One version of a file, or a blob.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Origin {
    File {
        path: PathBuf,
        bytes: u64,
        modified: Option<UnixTime>,
    },
    Blob {
        id: String,
        bytes: u64,
    },
}

impl Origin {
    pub fn bytes(&self) -> u64 {
        match self {
            Origin::File { bytes, .. } | Origin::Blob { bytes, .. } => *bytes,
        }
    }

    /// Returns whether a change to the contents is detectable. Only then may the hash be cached.
    pub fn shows_changes(&self) -> bool {
        !matches!(self, Origin::File { modified: None, .. })
    }

    /// Reads a range. Fails if the file is no longer at this version.
    pub async fn read(&self, shared: &Shared, at: u64, length: usize) -> io::Result<Bytes> {
        match self.clone() {
            Origin::Blob { id, .. } => blobs(shared)?.read(&id, at, length).await,
            Origin::File {
                path,
                bytes,
                modified,
            } => {
                let expected = Some(Entry::File { bytes, modified });
                let expected = expected.filter(|_| !planted!("changed-file-served"));
                shared
                    .host
                    .blocking(move |disk| read_version(disk, &path, expected, at, length))
                    .await
            }
        }
    }
}

/// A hash computation in progress. It can be suspended between slices.
pub(super) struct Hashing {
    pub origin: Arc<Origin>,
    hasher: sha1::Sha1,
    pub done_bytes: u64,
}

impl Hashing {
    pub fn new(origin: Arc<Origin>) -> Hashing {
        Hashing {
            origin,
            hasher: sha1::Sha1::new(),
            done_bytes: 0,
        }
    }

    /// Hashes one more slice. Returns the hash after the last one.
    pub async fn advance(&mut self, shared: &Shared) -> io::Result<Option<Sha1>> {
        let length = (self.origin.bytes() - self.done_bytes).min(SLICE_BYTES);
        let slice = self
            .origin
            .read(shared, self.done_bytes, length as usize)
            .await?;
        let hasher = self.hasher.clone();
        self.hasher = shared
            .host
            .blocking(move |_| hasher.chain_update(&slice))
            .await;
        self.done_bytes += length;
        Ok((self.done_bytes == self.origin.bytes())
            .then(|| Sha1(self.hasher.clone().finalize().into())))
    }
}

pub(super) fn blobs(shared: &Shared) -> io::Result<&Arc<dyn BlobStore>> {
    let off = "the blob store is not enabled on this node: set `blobs.enabled = true`";
    shared.blobs.as_ref().ok_or_else(|| io::Error::other(off))
}

fn read_version(
    disk: &mut dyn Disk,
    path: &Path,
    expected: Option<Entry>,
    at: u64,
    length: usize,
) -> io::Result<Bytes> {
    let check = |disk: &mut dyn Disk| {
        let found = disk.describe(path)?;
        if expected.is_none_or(|expected| expected == found) {
            Ok(())
        } else {
            Err(io::Error::other("the file has changed"))
        }
    };
    // The first check avoids opening symbolic links and pipes. The second detects a write during the read.
    check(disk)?;
    let file = disk.open(path, OpenMode::Read)?;
    let mut bytes = vec![0; length];
    let read = read_exact_at(disk, file, at, &mut bytes);
    disk.close(file);
    check(disk).and(read).map(|()| bytes.into())
}
