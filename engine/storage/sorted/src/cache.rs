//! The cache of recently read blocks.
//!
//! Blocks are stored in a single ring buffer, and readers get copies. If each block were allocated separately by
//! whichever thread read it, the allocator could retain the cache's full size for every thread.

use bytes::Bytes;
use fnv::FnvHashMap;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

/// The location of a block on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BlockId {
    pub file: u64,
    pub offset: u64,
}

/// The location of a block in the ring.
#[derive(Clone, Copy, Debug)]
struct Slot {
    at: u64,
    length: usize,
}

/// A block cache for many files, with a size limit in bytes. Clones share the cache.
#[derive(Clone, Debug)]
pub struct Cache(Arc<Mutex<Ring>>);

/// The ring buffer. Positions count all bytes ever written. A block never wraps around the end.
#[derive(Default)]
struct Ring {
    /// The buffer, which grows up to the limit as blocks are added.
    bytes: Vec<u8>,
    bound: u64,
    next: u64,
    blocks: FnvHashMap<BlockId, Slot>,
    /// The blocks in position order, including stale copies of blocks that were rewritten.
    order: VecDeque<(u64, BlockId)>,
    files: u64,
    /// The first corruption found in any of the files.
    corruption: Option<String>,
}

impl std::fmt::Debug for Ring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Ring").field(&self.bound).finish()
    }
}

impl Ring {
    fn put(&mut self, block_id: BlockId, block: &[u8]) {
        let length = block.len() as u64;
        // One large value must not evict many small ones.
        if length == 0 || length > self.bound / 8 {
            return;
        }
        if self.next % self.bound + length > self.bound {
            self.next = self.next.next_multiple_of(self.bound);
        }
        let at = self.next;
        self.next += length;
        while let Some(&(oldest, evicted)) = self.order.front()
            && oldest + self.bound < self.next
        {
            self.order.pop_front();
            if self
                .blocks
                .get(&evicted)
                .is_some_and(|slot| slot.at == oldest)
            {
                self.blocks.remove(&evicted);
            }
        }
        let start = (at % self.bound) as usize;
        let end = start + block.len();
        self.bytes.resize(end.max(self.bytes.len()), 0);
        self.bytes[start..end].copy_from_slice(block);
        self.blocks.insert(
            block_id,
            Slot {
                at,
                length: block.len(),
            },
        );
        self.order.push_back((at, block_id));
    }
}

impl Cache {
    /// Creates an empty cache that holds up to `bound` bytes of blocks.
    pub fn new(bound: u64) -> Cache {
        Cache(Arc::new(Mutex::new(Ring {
            bound,
            ..Ring::default()
        })))
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.0.lock().expect("no panic under this lock")
    }

    /// Returns the size of the buffer, which never shrinks.
    pub fn bytes(&self) -> u64 {
        self.ring().bytes.len() as u64
    }

    /// Returns the first corruption that a read of any file with this cache has found.
    pub fn corruption(&self) -> Option<String> {
        self.ring().corruption.clone()
    }

    pub(crate) fn note_corruption(&self, description: &str) {
        self.ring()
            .corruption
            .get_or_insert_with(|| description.to_owned());
    }

    /// Allocates a unique file ID.
    pub(crate) fn allocate_file_id(&self) -> u64 {
        let mut ring = self.ring();
        ring.files += 1;
        ring.files
    }

    /// Returns a cached block. A block in the oldest quarter of the ring is rewritten at the head, so that blocks in
    /// use stay cached.
    pub(crate) fn get(&self, block_id: BlockId) -> Option<Bytes> {
        let mut ring = self.ring();
        let Slot { at, length } = *ring.blocks.get(&block_id)?;
        let block = Bytes::copy_from_slice(&ring.bytes[(at % ring.bound) as usize..][..length]);
        if ring.next - at > ring.bound / 4 * 3 {
            ring.put(block_id, &block);
        }
        Some(block)
    }

    pub(crate) fn put(&self, block_id: BlockId, block: &[u8]) {
        self.ring().put(block_id, block);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_retains_hot_blocks_and_never_returns_wrong_data() {
        let cache = Cache::new(1_000);
        let id = |file, offset| BlockId { file, offset };
        let block = |n: u64| vec![n as u8; 1 + n as usize * 37 % 120];
        cache.put(id(1, 0), b"in use");
        for number in 0..500 {
            cache.put(id(2, number), &block(number));
            assert_eq!(cache.get(id(1, 0)).as_deref(), Some(&b"in use"[..]));
            assert_eq!(cache.get(id(2, number)), Some(block(number).into()));
            let older = number.saturating_sub(number % 23);
            assert!(
                cache
                    .get(id(2, older))
                    .is_none_or(|found| found == block(older))
            );
        }
        assert_eq!(cache.get(id(2, 100)), None);
        assert!(cache.ring().order.len() < 60);
    }
}
