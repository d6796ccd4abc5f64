//! Lets tantivy read segments through a bounded cache.
//!
//! tantivy's file handles take no context argument, so the caller stores its disk in a scoped thread-local while they
//! are in use.

use fnv::FnvBuildHasher;
use holdfast_host::Disk;
use holdfast_segments::{BLOCK_BYTES, SegmentReader, SegmentsError};
use lru::LruCache;
use std::{
    io,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
};
use tantivy::{
    HasLen,
    directory::{FileHandle, FileSlice, OwnedBytes},
};

scoped_tls_hkt::scoped_thread_local!(static mut DISK: for<'a> &'a mut (dyn Disk + 'a));

/// Runs `work` with the disk available for reading [views](crate::View).
pub fn reading<T>(disk: &mut dyn Disk, work: impl FnOnce() -> T) -> T {
    DISK.set(disk, work)
}

/// The open files of a store.
#[derive(Clone, Debug)]
pub(crate) struct Files(Arc<Mutex<Shared>>);

#[derive(Debug)]
struct Shared {
    /// Cached block ranges, by file. A range is stored contiguously, so that a cache hit needs no copy.
    cache: LruCache<(u64, Range<usize>), OwnedBytes, FnvBuildHasher>,
    bytes: usize,
    max_bytes: usize,
    opened: u64,
    /// Files that no longer have readers.
    unused: Vec<(u64, SegmentReader)>,
    corruption: Option<(String, &'static str)>,
}

#[derive(Debug)]
struct File {
    number: u64,
    /// `None` only during drop.
    reader: Option<SegmentReader>,
    length: usize,
    files: Files,
}

impl Files {
    pub fn new(max_bytes: usize) -> Files {
        let cache = LruCache::unbounded_with_hasher(FnvBuildHasher::default());
        Files(Arc::new(Mutex::new(Shared {
            cache,
            bytes: 0,
            max_bytes,
            opened: 0,
            unused: Vec::new(),
            corruption: None,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().expect("no panic under this lock")
    }

    pub fn cached_bytes(&self) -> usize {
        self.lock().bytes
    }

    /// Takes ownership of an open segment. It stays readable after its file is removed.
    pub fn adopt(&self, reader: SegmentReader, length: usize) -> FileSlice {
        let mut shared = self.lock();
        shared.opened += 1;
        FileSlice::new(Arc::new(File {
            number: shared.opened,
            reader: Some(reader),
            length,
            files: self.clone(),
        }))
    }

    /// Closes the files that no longer have readers, and evicts their blocks.
    pub fn close_unused(&self, disk: &mut dyn Disk) {
        let unused = std::mem::take(&mut self.lock().unused);
        for (number, reader) in unused {
            reader.close(disk);
            let mut shared = self.lock();
            let runs: Vec<_> = shared
                .cache
                .iter()
                .map(|(run, _)| run.clone())
                .filter(|(file, _)| *file == number)
                .collect();
            for run in runs {
                shared.bytes -= shared.cache.pop(&run).map_or(0, |bytes| bytes.len());
            }
        }
    }

    /// Returns the most recent corruption that a read detected.
    pub fn corruption(&self) -> Option<SegmentsError> {
        self.lock()
            .corruption
            .clone()
            .map(|(file, reason)| SegmentsError::Corrupt { file, reason })
    }

    pub fn clear_corruption(&self) {
        self.lock().corruption = None;
    }
}

impl File {
    fn load(&self, blocks: Range<usize>) -> io::Result<OwnedBytes> {
        let reader = self.reader.as_ref().expect("it is open");
        let read = DISK.with(|disk| {
            reader.read(
                disk,
                (blocks.start * BLOCK_BYTES) as u64,
                blocks.len() * BLOCK_BYTES,
            )
        });
        let mut shared = self.files.lock();
        if let Err(SegmentsError::Corrupt { file, reason }) = &read {
            shared.corruption = Some((file.clone(), reason));
        }
        let bytes = OwnedBytes::new(read.map_err(io::Error::other)?);
        if bytes.len() <= shared.max_bytes / 8
            && shared
                .cache
                .put((self.number, blocks), bytes.clone())
                .is_none()
        {
            shared.bytes += bytes.len();
        }
        while shared.bytes > shared.max_bytes
            && let Some((_, oldest)) = shared.cache.pop_lru()
        {
            shared.bytes -= oldest.len();
        }
        Ok(bytes)
    }
}

impl FileHandle for File {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        if range.is_empty() {
            return Ok(OwnedBytes::empty());
        }
        let blocks = range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES);
        let within = range.start % BLOCK_BYTES..range.start % BLOCK_BYTES + range.len();
        if let Some(bytes) = self.files.lock().cache.get(&(self.number, blocks.clone())) {
            return Ok(bytes.slice(within));
        }
        Ok(self.load(blocks)?.slice(within))
    }
}

impl HasLen for File {
    fn len(&self) -> usize {
        self.length
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.files
            .lock()
            .unused
            .extend(self.reader.take().map(|reader| (self.number, reader)));
    }
}
