//! The blocks that were read last.
//!
//! They lie in one ring of bytes, and readers get copies. As allocations of their own, they would be made by one thread after
//! another, and the allocator would keep the cache's size for each of these threads.

use bytes::Bytes;
use fnv::FnvHashMap;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

/// The number of a file, and a place in it.
type Place = (u64, u64);

/// A cache of blocks for many files, with a bound in bytes. Clones share it.
#[derive(Clone, Debug)]
pub struct Cache(Arc<Mutex<Ring>>);

/// Positions count all bytes that were ever written. A block never goes round the end.
#[derive(Default)]
struct Ring {
    /// It grows to the bound as blocks come.
    bytes: Vec<u8>,
    bound: u64,
    next: u64,
    /// The position and the length of each block.
    blocks: FnvHashMap<Place, (u64, usize)>,
    /// The blocks by their positions, also the earlier copies of those that were written again.
    order: VecDeque<(u64, Place)>,
    files: u64,
}

impl std::fmt::Debug for Ring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Ring").field(&self.bound).finish()
    }
}

impl Ring {
    fn put(&mut self, place: Place, block: &[u8]) {
        let length = block.len() as u64;
        // One large value must not push out many small ones.
        if length == 0 || length > self.bound / 8 {
            return;
        }
        if self.next % self.bound + length > self.bound {
            self.next = self.next.next_multiple_of(self.bound);
        }
        let at = self.next;
        self.next += length;
        while let Some(&(oldest, gone)) = self.order.front()
            && oldest + self.bound < self.next
        {
            self.order.pop_front();
            if self.blocks.get(&gone).is_some_and(|(at, _)| *at == oldest) {
                self.blocks.remove(&gone);
            }
        }
        let begin = (at % self.bound) as usize;
        let end = begin + block.len();
        self.bytes.resize(end.max(self.bytes.len()), 0);
        self.bytes[begin..end].copy_from_slice(block);
        self.blocks.insert(place, (at, block.len()));
        self.order.push_back((at, place));
    }
}

impl Cache {
    /// An empty cache for `bound` bytes of blocks.
    pub fn new(bound: u64) -> Cache {
        Cache(Arc::new(Mutex::new(Ring {
            bound,
            ..Ring::default()
        })))
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.0.lock().expect("no panic under this lock")
    }

    /// A number for a file that no other has.
    pub(crate) fn enrol(&self) -> u64 {
        let mut ring = self.ring();
        ring.files += 1;
        ring.files
    }

    /// A block in the oldest quarter of the ring is written again, so that those in use stay.
    pub(crate) fn get(&self, place: Place) -> Option<Bytes> {
        let mut ring = self.ring();
        let (at, length) = *ring.blocks.get(&place)?;
        let block = Bytes::copy_from_slice(&ring.bytes[(at % ring.bound) as usize..][..length]);
        if ring.next - at > ring.bound / 4 * 3 {
            ring.put(place, &block);
        }
        Some(block)
    }

    pub(crate) fn put(&self, place: Place, block: &[u8]) {
        self.ring().put(place, block);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_in_use_stays_and_no_block_is_ever_wrong() {
        let (cache, block) = (Cache::new(1_000), |n: u64| {
            vec![n as u8; 1 + n as usize * 37 % 120]
        });
        cache.put((1, 0), b"in use");
        for number in 0..500 {
            cache.put((2, number), &block(number));
            assert_eq!(cache.get((1, 0)).as_deref(), Some(&b"in use"[..]));
            assert_eq!(cache.get((2, number)), Some(block(number).into()));
            let older = number.saturating_sub(number % 23);
            assert!(
                cache
                    .get((2, older))
                    .is_none_or(|found| found == block(older))
            );
        }
        assert_eq!(cache.get((2, 100)), None);
        assert!(cache.ring().order.len() < 60);
    }
}
