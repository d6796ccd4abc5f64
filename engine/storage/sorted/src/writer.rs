//! Encodes a file.

use crate::{KeyHash, MAGIC, block::BlockBuilder, checksum, filter};

const BLOCK_BYTES: usize = 4 << 10;
/// Minimum number of children of an inner block, so that long keys do not produce a deep tree.
const MIN_CHILDREN: usize = 8;

/// An encoder that accepts entries in sorted order and produces the file in chunks. It holds only the filter and one
/// block per level in memory.
#[derive(Debug)]
pub struct Writer {
    /// The current block of each level, starting with the leaf.
    levels: Vec<BlockBuilder>,
    filter: Vec<u8>,
    entries: u64,
    /// The number of bytes already taken. `ready` holds the bytes not yet taken.
    bytes_taken: u64,
    ready: Vec<u8>,
}

impl Writer {
    /// Starts a file with a filter sized for about `keys` keys. With 0, the file has no filter.
    pub fn new(keys: u64) -> Writer {
        Writer {
            levels: vec![BlockBuilder::default()],
            filter: filter::with_capacity(keys),
            entries: 0,
            bytes_taken: 0,
            ready: Vec::new(),
        }
    }

    /// Adds an entry whose value is the concatenation of the parts.
    ///
    /// # Panics
    /// Panics if the entry does not sort after the previous one.
    pub fn add(&mut self, key: &[u8], number: u64, value: &[&[u8]]) {
        assert!(
            self.entries == 0 || self.levels[0].last() < (key, number),
            "entries must be added in order"
        );
        if !self.filter.is_empty() {
            KeyHash::of(key).add_to(&mut self.filter);
        }
        self.entries += 1;
        self.levels[0].add((key, number), value);
        let mut level = 0;
        while self.levels[level].bytes() >= BLOCK_BYTES
            && (level == 0 || self.levels[level].count() >= MIN_CHILDREN)
        {
            self.flush_level(level);
            level += 1;
        }
    }

    /// Returns the number of bytes that [`take`](Writer::take) would produce.
    pub fn ready(&self) -> usize {
        self.ready.len()
    }

    /// Passes the next bytes of the file, and their offset, to `write`.
    pub fn take<T>(&mut self, write: impl FnOnce(u64, &[u8]) -> T) -> T {
        let written = write(self.bytes_taken, &self.ready);
        self.bytes_taken += self.ready.len() as u64;
        self.ready.clear();
        written
    }

    /// Finishes the file and passes the remaining bytes to `write`. Readers can retrieve the
    /// [`note`](crate::SortedFile::note).
    pub fn finish<T>(mut self, note: u64, write: impl FnOnce(u64, &[u8]) -> T) -> T {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            if self.levels[level].count() > 0 {
                self.flush_level(level);
            }
            level += 1;
        }
        let (root, _) = self.checked(|this| this.levels[level].move_to(&mut this.ready, level));
        let (filter, _) = self.checked(|this| this.ready.append(&mut this.filter));
        self.checked(|this| {
            let numbers = [root, filter, this.entries, note].map(u64::to_le_bytes);
            this.ready.extend_from_slice(numbers.as_flattened());
            this.ready.extend_from_slice(&MAGIC);
        });
        self.take(write)
    }

    /// Writes the current block of a level, and adds an entry for it to the level above.
    fn flush_level(&mut self, level: usize) {
        let (at, bytes) = self.checked(|this| this.levels[level].move_to(&mut this.ready, level));
        if level + 1 == self.levels.len() {
            self.levels.push(BlockBuilder::default());
        }
        let (below, above) = self.levels.split_at_mut(level + 1);
        let child = [&at.to_le_bytes()[..], &(bytes as u32).to_le_bytes()];
        above[0].add(below[level].last(), &child);
    }

    /// Appends a checksum to the bytes that `write` produces. Returns their offset, and their length including the
    /// checksum.
    fn checked(&mut self, write: impl FnOnce(&mut Writer)) -> (u64, usize) {
        let start = self.ready.len();
        let at = self.bytes_taken + start as u64;
        write(self);
        let checksum = checksum(at, &self.ready[start..]);
        self.ready.extend_from_slice(&checksum);
        (at, self.ready.len() - start)
    }
}
