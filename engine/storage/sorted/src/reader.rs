//! Lookup and iteration in a file.

use crate::{Cache, Entry, FOOTER_BYTES, KeyHash, MAGIC, block::Block, cache::BlockId, checksum};
use bytes::Bytes;
use holdfast_host::FrozenFile;
use std::{fmt, io, ops::Range, sync::Arc};

/// Maximum tree depth, given that an inner block has at least eight children.
const MAX_DEPTH: usize = 24;

/// An open file. Every error includes the file name. Corruption is reported as [`io::ErrorKind::InvalidData`].
pub struct SortedFile {
    source: Source,
    /// The file's ID in the cache.
    id: u64,
    root: Block,
    filter: Bytes,
    entries: u64,
    note: u64,
}

struct Source {
    name: String,
    file: Arc<dyn FrozenFile>,
    cache: Cache,
}

impl Source {
    fn corruption_error(&self, reason: impl fmt::Display) -> io::Error {
        let message = format!("{} is corrupt: {reason}", self.name);
        self.cache.note_corruption(&message);
        io::Error::new(io::ErrorKind::InvalidData, message)
    }

    fn or_malformed<T>(&self, part: Option<T>) -> io::Result<T> {
        part.ok_or_else(|| self.corruption_error("a block is malformed"))
    }

    /// Reads a range that ends with a checksum, verifies it, and returns the bytes without the checksum.
    fn read(&self, range: Range<u64>) -> io::Result<Bytes> {
        if range.end > self.file.bytes() || range.start.saturating_add(4) > range.end {
            return Err(self.corruption_error("it is truncated"));
        }
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let read = self.file.read_exact_at(range.start, &mut bytes);
        read.map_err(|error| {
            if holdfast_host::is_corruption(&error) {
                self.corruption_error(error)
            } else {
                io::Error::new(error.kind(), format!("{}: {error}", self.name))
            }
        })?;
        let end = bytes.len() - 4;
        if checksum(range.start, &bytes[..end]) != bytes[end..] {
            let at = range.start;
            return Err(
                self.corruption_error(format_args!("the checksum at byte {at} does not match"))
            );
        }
        bytes.truncate(end);
        Ok(bytes.into())
    }

    fn block(&self, range: Range<u64>) -> io::Result<Block> {
        self.or_malformed(Block::decode(self.read(range)?))
    }
}

impl fmt::Debug for SortedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source.name)
    }
}

impl SortedFile {
    /// Opens a file and reads its root block and filter. `name` is used in error messages.
    pub fn open(name: String, file: Arc<dyn FrozenFile>, cache: &Cache) -> io::Result<SortedFile> {
        let bytes = file.bytes();
        let source = Source {
            name,
            file,
            cache: cache.clone(),
        };
        let footer_at = bytes.saturating_sub(FOOTER_BYTES);
        let footer = source.read(footer_at..bytes)?;
        let (&[root, filter, entries, note, MAGIC], []) = footer.as_chunks::<8>() else {
            return Err(source.corruption_error("it is not a sorted file"));
        };
        let [root, filter, entries, note] = [root, filter, entries, note].map(u64::from_le_bytes);
        Ok(SortedFile {
            root: source.block(root..filter)?,
            filter: source.read(filter..footer_at)?,
            source,
            id: cache.allocate_file_id(),
            entries,
            note,
        })
    }

    /// Returns the number of entries.
    pub fn entries(&self) -> u64 {
        self.entries
    }

    /// Returns the file's length in bytes.
    pub fn bytes(&self) -> u64 {
        self.source.file.bytes()
    }

    /// Returns the number with which the owner [finished](crate::Writer::finish) the file.
    pub fn note(&self) -> u64 {
        self.note
    }

    /// Builds a corruption error for content that the owner cannot use.
    pub fn corruption_error(&self, reason: impl fmt::Display) -> io::Error {
        self.source.corruption_error(reason)
    }

    /// Returns false if the file definitely has no entry with this key. Does no I/O.
    pub fn may_have(&self, key: KeyHash) -> bool {
        key.may_be_in(&self.filter)
    }

    /// Returns a cursor at the first entry at or after this key and number.
    pub fn seek(&self, key: &[u8], number: u64) -> io::Result<Cursor<'_>> {
        let mut cursor = Cursor {
            file: self,
            path: Vec::with_capacity(4),
        };
        cursor.seek(key, number)?;
        Ok(cursor)
    }
}

/// A position in a file. Leaves reached by a seek are cached; leaves reached by iteration are not.
#[derive(Debug)]
pub struct Cursor<'a> {
    file: &'a SortedFile,
    /// The blocks from the root to the leaf, with the entry index in each. Empty at the end of the file.
    path: Vec<(Block, usize)>,
}

impl Cursor<'_> {
    /// Returns the current entry, or `None` at the end.
    pub fn entry(&self) -> Option<Entry<'_>> {
        let (leaf, index) = self.path.last()?;
        leaf.entry(*index)
    }

    /// Returns a slice of the current entry as owned bytes. A small slice is copied, so that it does not keep its block
    /// in memory.
    ///
    /// # Panics
    /// Panics if `part` is not a slice of the current entry.
    pub fn keep(&self, part: &[u8]) -> Bytes {
        let (leaf, _) = self.path.last().expect("the cursor is at an entry");
        if 2 * part.len() >= leaf.bytes.len() {
            leaf.bytes.slice_ref(part)
        } else {
            Bytes::copy_from_slice(part)
        }
    }

    /// Moves to the first entry at or after this key and number.
    pub fn seek(&mut self, key: &[u8], number: u64) -> io::Result<()> {
        self.path.clear();
        let mut block = self.file.root.clone();
        loop {
            let index = self.file.source.or_malformed(block.search((key, number)))?;
            if index == block.count {
                self.path.clear();
                return Ok(());
            }
            let is_leaf = block.is_leaf;
            self.path.push((block, index));
            if is_leaf {
                return self.check();
            }
            block = self.child(|_| true)?;
        }
    }

    /// Advances to the next entry.
    pub fn advance(&mut self) -> io::Result<()> {
        while let Some((block, index)) = self.path.last_mut() {
            *index += 1;
            if *index < block.count {
                break;
            }
            self.path.pop();
        }
        while self.path.last().is_some_and(|(block, _)| !block.is_leaf) {
            let child = self.child(|block| !block.is_leaf)?;
            self.path.push((child, 0));
        }
        self.check()
    }

    /// Checks the current entry, so that a malformed one is not mistaken for the end of the file.
    fn check(&self) -> io::Result<()> {
        if self.path.is_empty() {
            Ok(())
        } else {
            self.file.source.or_malformed(self.entry()).map(drop)
        }
    }

    /// Reads the block that the last entry of the path points to.
    fn child(&self, is_cached: impl Fn(&Block) -> bool) -> io::Result<Block> {
        let file = self.file;
        let range = self.entry().and_then(|entry| {
            let (at, bytes) = entry.value.split_first_chunk()?;
            let at = u64::from_le_bytes(*at);
            Some(at..at.checked_add(u32::from_le_bytes(bytes.try_into().ok()?).into())?)
        });
        let range = range.filter(|_| self.path.len() < MAX_DEPTH);
        let range = file.source.or_malformed(range)?;
        let block_id = BlockId {
            file: file.id,
            offset: range.start,
        };
        if let Some(bytes) = file.source.cache.get(block_id) {
            return file.source.or_malformed(Block::decode(bytes));
        }
        let block = file.source.block(range)?;
        if is_cached(&block) {
            file.source.cache.put(block_id, &block.bytes);
        }
        Ok(block)
    }
}
