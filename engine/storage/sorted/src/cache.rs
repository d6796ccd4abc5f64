//! The blocks that were read last.

use crate::block::Block;
use fnv::FnvBuildHasher;
use lru::LruCache;
use std::sync::{Arc, Mutex, MutexGuard};

/// The memory that a cached block takes beside its bytes, about.
const OVERHEAD_BYTES: u64 = 160;

/// A cache of blocks for many files, with a bound in bytes. Clones share it.
#[derive(Clone, Debug)]
pub struct Cache(Arc<Mutex<Blocks>>);

#[derive(Debug)]
struct Blocks {
    /// By the number of the file, and the place in it.
    all: LruCache<(u64, u64), Block, FnvBuildHasher>,
    bytes: u64,
    bound: u64,
    files: u64,
}

impl Cache {
    /// An empty cache that takes at most `bound` bytes.
    pub fn new(bound: u64) -> Cache {
        Cache(Arc::new(Mutex::new(Blocks {
            all: LruCache::unbounded_with_hasher(FnvBuildHasher::default()),
            bytes: 0,
            bound,
            files: 0,
        })))
    }

    /// The bytes that it takes now.
    pub fn bytes(&self) -> u64 {
        self.blocks().bytes
    }

    fn blocks(&self) -> MutexGuard<'_, Blocks> {
        self.0.lock().expect("no panic under this lock")
    }

    /// A number for a file that no other has.
    pub(crate) fn enrol(&self) -> u64 {
        let mut blocks = self.blocks();
        blocks.files += 1;
        blocks.files
    }

    pub(crate) fn get(&self, place: (u64, u64)) -> Option<Block> {
        self.blocks().all.get(&place).cloned()
    }

    pub(crate) fn put(&self, place: (u64, u64), block: Block) {
        let weight = |block: &Block| block.bytes.len() as u64 + OVERHEAD_BYTES;
        let mut blocks = self.blocks();
        // One large value must not push out many small ones.
        if weight(&block) > blocks.bound / 8 {
            return;
        }
        blocks.bytes += weight(&block);
        blocks.bytes -= blocks.all.put(place, block).as_ref().map_or(0, weight);
        while blocks.bytes > blocks.bound
            && let Some((_, oldest)) = blocks.all.pop_lru()
        {
            blocks.bytes -= weight(&oldest);
        }
    }
}
