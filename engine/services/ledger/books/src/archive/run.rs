//! An index over a contiguous range of records. Maps each queryable value to the positions of the records that have it.

use super::{
    filter::IdFilter,
    pairs::{self, BLOCK, Packer, Pair},
};
use holdfast_host::Disk;
use holdfast_ledger::Order;
use holdfast_segments::{Segment, SegmentReader, Segments, SegmentsError, Writer};
use serde::{Deserialize, Serialize};
use std::{ops::RangeInclusive, path::Path, sync::Arc};
use xxhash_rust::xxh3::xxh3_64;

/// The number of hash bits in a key.
const HASH_BITS: u32 = 44;
/// The size of a pair in the block directory, in bytes.
const FIRST: usize = 12;
/// The number of blocks that are read at once.
pub(super) const BLOCKS_PER_READ: usize = 32;

/// The indexed fields. The kind forms the high bits of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u64)]
pub(super) enum Kind {
    /// A transfer id or a burnt id.
    Id,
    /// The reservation that a transfer or an expiry has ended.
    Ended,
    /// The number of the debit account.
    Debit,
    /// The number of the credit account.
    Credit,
    /// The first of the [`Keys`](holdfast_ledger::Keys). The others follow.
    Field,
}

/// Builds the index key for a value. Different values can collide.
pub(super) fn key(kind: Kind, field: usize, value: u128) -> u64 {
    let hash = match kind {
        Kind::Debit | Kind::Credit => value as u64,
        _ => xxh3_64(&value.to_le_bytes()) >> (u64::BITS - HASH_BITS),
    };
    (kind as u64 + field as u64) << HASH_BITS | hash
}

/// Shifts the hash bits of an id's key to the top of the 64-bit hash that the Bloom filter expects.
pub(super) fn spread(key: u64) -> u64 {
    key << (u64::BITS - HASH_BITS)
}

/// The persisted metadata of an index.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct RunInfo {
    /// The global position of its first record.
    pub base: u64,
    /// The number of parts of the history that it covers.
    pub parts: u32,
    blocks: u32,
    ids: u32,
    smallest_id: u128,
    largest_id: u128,
}

/// An index.
#[derive(Debug)]
pub(super) struct Run {
    pub info: RunInfo,
    pub segment: Segment,
    /// The first pair of each block.
    firsts: Vec<Pair>,
    ids: IdFilter,
}

/// A search cursor for one key. Caches its pairs in the most recently read block.
pub(super) struct Cursor {
    key: u64,
    block: Option<(usize, Vec<Pair>)>,
}

impl Cursor {
    pub fn new(key: u64) -> Self {
        Cursor { key, block: None }
    }

    /// Clears the cached block. Must be called before searching another index.
    pub fn forget(&mut self) {
        self.block = None;
    }
}

impl Run {
    /// Opens an existing index.
    pub fn open(
        disk: &mut dyn Disk,
        segments: &Segments,
        segment: Segment,
        info: RunInfo,
    ) -> Result<Run, SegmentsError> {
        let reader = segments.read(disk, segment)?;
        let blocks = info.blocks as usize;
        let firsts = reader.read(disk, (blocks * BLOCK) as u64, blocks * FIRST);
        reader.close(disk);
        let firsts = firsts?;
        let firsts = firsts.as_chunks::<FIRST>().0.iter().map(|pair| {
            let (key, position) = pair.split_at(8);
            (
                u64::from_le_bytes(key.try_into().expect("eight bytes")),
                u32::from_le_bytes(position.try_into().expect("four bytes")),
            )
        });
        let mut run = Run {
            info,
            segment,
            firsts: firsts.collect(),
            ids: IdFilter::new(info.ids as usize),
        };
        let is_id = |(key, _): &Pair| key >> HASH_BITS == Kind::Id as u64;
        let mut from = 0;
        // Id keys sort first.
        while run.firsts.get(from).is_some_and(is_id) {
            for pair in run
                .pairs(disk, segments.directory(), from)?
                .iter()
                .take_while(|pair| is_id(pair))
            {
                run.ids.insert(spread(pair.0));
            }
            from += BLOCKS_PER_READ;
        }
        Ok(run)
    }

    /// Returns false if the id is definitely absent.
    pub fn may_have(&self, id: u128, key: u64) -> bool {
        let known = self.info.smallest_id..=self.info.largest_id;
        known.contains(&id) && self.ids.may_contain(spread(key))
    }

    /// Reads the pairs of several blocks, starting at `block`.
    pub fn pairs(
        &self,
        disk: &mut dyn Disk,
        directory: &Path,
        block: usize,
    ) -> Result<Vec<Pair>, SegmentsError> {
        let firsts = self.firsts.iter().skip(block).take(BLOCKS_PER_READ);
        let length = firsts.len() * BLOCK;
        let reader = SegmentReader::open(disk, directory, self.segment)?;
        let blocks = reader.read(disk, (block * BLOCK) as u64, length);
        reader.close(disk);
        let blocks = blocks?;
        let blocks = blocks.as_chunks::<BLOCK>().0.iter().zip(firsts);
        // A pair takes one byte if it repeats a key, and several otherwise.
        let mut pairs = Vec::with_capacity(length / 2);
        blocks.for_each(|(block, first)| pairs::unpack(&mut pairs, block, *first));
        Ok(pairs)
    }

    /// Returns the next position of a key in the given order, starting at `from`, inclusive.
    pub fn seek(
        &self,
        disk: &mut dyn Disk,
        segments: &Segments,
        cursor: &mut Cursor,
        from: u32,
        order: Order,
    ) -> Result<Option<u32>, SegmentsError> {
        let target = (cursor.key, from);
        let after = self.firsts.partition_point(|first| *first <= target);
        if after == 0 {
            // All pairs sort after the target.
            let first = self.firsts.first().filter(|_| order == Order::OldestFirst);
            return Ok(first
                .filter(|first| first.0 == cursor.key)
                .map(|first| first.1));
        }
        let number = after - 1;
        let block = match cursor.block.take() {
            Some(block) if block.0 == number => block,
            _ => {
                let at = (number * BLOCK) as u64;
                let bytes = segments.read_range(disk, self.segment, at, BLOCK)?;
                (
                    number,
                    pairs::unpack_key(&bytes, self.firsts[number], cursor.key),
                )
            }
        };
        let pairs = &cursor.block.insert(block).1;
        let found = match order {
            Order::OldestFirst => {
                let at = pairs.partition_point(|pair| *pair < target);
                pairs.get(at).or_else(|| self.firsts.get(after))
            }
            Order::NewestFirst => {
                let after = pairs.partition_point(|pair| *pair <= target);
                after.checked_sub(1).map(|last| &pairs[last])
            }
        };
        Ok(found.filter(|pair| pair.0 == cursor.key).map(|pair| pair.1))
    }
}

/// An index that is being written.
pub(super) struct Builder<'a> {
    writer: &'a mut Writer,
    packer: Packer,
    ids: IdFilter,
    info: RunInfo,
}

impl<'a> Builder<'a> {
    /// Starts an index over `parts` parts from record `base`, with `ids` ids, all within `range`.
    pub fn begin(
        writer: &'a mut Writer,
        (base, parts): (u64, u32),
        ids: usize,
        range: RangeInclusive<u128>,
    ) -> Self {
        Builder {
            writer,
            packer: Packer::default(),
            ids: IdFilter::new(ids),
            info: RunInfo {
                base,
                parts,
                blocks: 0,
                ids: ids as u32,
                smallest_id: *range.start(),
                largest_id: *range.end(),
            },
        }
    }

    /// Starts an index that replaces `runs`.
    pub fn joining(writer: &'a mut Writer, runs: &[Arc<Run>]) -> Self {
        let infos = || runs.iter().map(|run| &run.info);
        let parts = infos().map(|info| info.parts).sum();
        let ids = infos().map(|info| info.ids as usize).sum();
        let smallest = infos().map(|info| info.smallest_id).min();
        let largest = infos().map(|info| info.largest_id).max();
        let range = smallest.unwrap_or(u128::MAX)..=largest.unwrap_or(0);
        Builder::begin(writer, (runs[0].info.base, parts), ids, range)
    }

    /// Adds the next pair.
    #[inline(always)]
    pub fn add(&mut self, disk: &mut dyn Disk, pair: Pair) -> Result<(), SegmentsError> {
        if pair.0 >> HASH_BITS == Kind::Id as u64 {
            self.ids.insert(spread(pair.0));
        }
        if let Some(block) = self.packer.add(pair) {
            self.writer.write(disk, &block)?;
        }
        Ok(())
    }

    /// Finishes and syncs the index.
    pub fn finish(mut self, disk: &mut dyn Disk) -> Result<Run, SegmentsError> {
        if let Some(block) = self.packer.end() {
            self.writer.write(disk, &block)?;
        }
        let firsts = self.packer.firsts;
        let mut list = Vec::with_capacity(firsts.len() * FIRST);
        for (key, position) in &firsts {
            list.extend(key.to_le_bytes());
            list.extend(position.to_le_bytes());
        }
        self.writer.write(disk, &list)?;
        let segment = self.writer.seal(disk)?;
        let info = RunInfo {
            blocks: firsts.len() as u32,
            ..self.info
        };
        Ok(Run {
            info,
            segment,
            firsts,
            ids: self.ids,
        })
    }
}
