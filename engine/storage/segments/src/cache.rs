use crate::Segment;
use fnv::FnvBuildHasher;
use lru::LruCache;
use std::{num::NonZeroUsize, sync::Arc};

/// The number of cached blocks, 8 MiB in total.
const BLOCKS: NonZeroUsize = NonZeroUsize::new(256).expect("256 is nonzero");

/// An LRU cache of verified blocks, keyed by segment and block number.
#[derive(Clone, Debug)]
pub(crate) struct Cache(LruCache<([u8; 32], u64), Arc<[u8]>, FnvBuildHasher>);

impl Default for Cache {
    fn default() -> Self {
        Cache(LruCache::with_hasher(BLOCKS, FnvBuildHasher::default()))
    }
}

impl Cache {
    pub fn get(&mut self, segment: Segment, number: u64) -> Option<Arc<[u8]>> {
        self.0.get(&(segment.hash, number)).cloned()
    }

    pub fn put(&mut self, segment: Segment, number: u64, block: Arc<[u8]>) {
        self.0.put((segment.hash, number), block);
    }
}
