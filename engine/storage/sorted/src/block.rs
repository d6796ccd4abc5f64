//! The blocks of a file.

use bytes::Bytes;
use holdfast_varint as varint;

/// The size of a block's trailer: the number of entries and the block's kind.
const TAIL_BYTES: usize = 5;

/// One entry of a file. Entries are sorted by key, then by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The key.
    pub key: &'a [u8],
    /// A number that distinguishes entries with the same key.
    pub number: u64,
    /// The value.
    pub value: &'a [u8],
}

impl<'a> Entry<'a> {
    pub(crate) fn sort_key(&self) -> (&'a [u8], u64) {
        (self.key, self.number)
    }
}

/// A block whose checksum has been verified.
#[derive(Clone, Debug)]
pub(crate) struct Block {
    pub bytes: Bytes,
    pub count: usize,
    pub is_leaf: bool,
    /// The offset of the table of entry end offsets.
    ends: usize,
}

impl Block {
    pub fn decode(bytes: Bytes) -> Option<Block> {
        let (rest, [a, b, c, d, kind]) = bytes.split_last_chunk::<TAIL_BYTES>()?;
        let count = u32::from_le_bytes([*a, *b, *c, *d]) as usize;
        Some(Block {
            ends: rest.len().checked_sub(count.checked_mul(4)?)?,
            count,
            is_leaf: *kind == 0,
            bytes,
        })
    }

    fn end(&self, index: usize) -> Option<usize> {
        let end = self.bytes.get(self.ends + 4 * index..)?.first_chunk()?;
        Some(u32::from_le_bytes(*end) as usize)
    }

    /// Returns the entry at `index`, or `None` if the block is malformed.
    pub fn entry(&self, index: usize) -> Option<Entry<'_>> {
        let start = index.checked_sub(1).map_or(Some(0), |at| self.end(at))?;
        let mut rest = self.bytes.get(start..self.end(index)?)?;
        let key_bytes = varint::read(&mut rest)?;
        let number = varint::read(&mut rest)?;
        let (key, value) = rest.split_at_checked(usize::try_from(key_bytes).ok()?)?;
        Some(Entry { key, number, value })
    }

    /// Returns the index of the first entry at or after `sort_key`, or `count` if there is none.
    pub fn search(&self, sort_key: (&[u8], u64)) -> Option<usize> {
        let mut low = 0;
        let mut high = self.count;
        while low < high {
            let middle = low.midpoint(high);
            if self.entry(middle)?.sort_key() < sort_key {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Some(low)
    }
}

/// A block under construction.
#[derive(Debug, Default)]
pub(crate) struct BlockBuilder {
    entries: Vec<u8>,
    ends: Vec<u32>,
    last_key: Vec<u8>,
    last_number: u64,
}

impl BlockBuilder {
    pub fn add(&mut self, (key, number): (&[u8], u64), value: &[&[u8]]) {
        varint::write(&mut self.entries, key.len() as u64);
        varint::write(&mut self.entries, number);
        self.entries.extend_from_slice(key);
        for part in value {
            self.entries.extend_from_slice(part);
        }
        let end = u32::try_from(self.entries.len()).expect("an entry is far below 4 GiB");
        self.ends.push(end);
        key.clone_into(&mut self.last_key);
        self.last_number = number;
    }

    /// Returns the sort key of the last entry added, even after the block is written.
    pub fn last(&self) -> (&[u8], u64) {
        (&self.last_key, self.last_number)
    }

    pub fn count(&self) -> usize {
        self.ends.len()
    }

    pub fn bytes(&self) -> usize {
        self.entries.len() + 4 * self.ends.len()
    }

    /// Moves the block to the end of `out`, without its checksum. Leaves are at level 0.
    pub fn move_to(&mut self, out: &mut Vec<u8>, level: usize) {
        let count = self.ends.len() as u32;
        out.append(&mut self.entries);
        for end in self.ends.drain(..).chain([count]) {
            out.extend_from_slice(&end.to_le_bytes());
        }
        out.push(u8::from(level > 0));
    }
}
