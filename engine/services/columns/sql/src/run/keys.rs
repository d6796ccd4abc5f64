//! Assigns dense ids to the distinct keys of groups and joins in order of first appearance, so that results never
//! depend on hash values.

use crate::{Array, array::ViewCache, hash::hash, scale::untagged};
use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

/// The id returned for a key that is not present.
pub(super) const ABSENT: u32 = u32::MAX;
/// The maximum length of a string that is stored inline in a word.
const SHORT: u32 = 7;

/// The number of slots from which a table exceeds the cache, and the number of keys that are then loaded together.
const LARGE: usize = 1 << 16;
const PRELOADED: usize = 64;
/// The maximum number of slots per key for which a table is indexed directly. A hash table has two to four.
const MAX_DIRECT_SLOTS: u64 = 4;

/// A set of keys, each encoded as a fixed number of 64-bit words. Long strings are interned. After the first null,
/// extra words hold a null mask.
#[derive(Default)]
pub(super) struct Keys {
    /// The words of all keys.
    words: Vec<u64>,
    count: usize,
    marks_nulls: bool,
    /// A hash table of key ids, with linear probing. It stays empty while single-word keys arrive in ascending order.
    slots: Vec<u32>,
    /// If this is set, `slots` is no hash table, but is indexed by a key's distance from this word.
    first_word: Option<u64>,
    texts: Texts,
}

#[derive(Default)]
struct Texts {
    /// The offset in `bytes`, the length and the hash of each string.
    entries: HashTable<(usize, u32, u32)>,
    bytes: Vec<u8>,
}

/// Extends a stored hash, because the table also uses the highest bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Texts {
    /// Returns the word for a long string, if it is known. Its low byte is 0xff, which never occurs for a short string.
    fn find(&self, text: &[u8], hash: u32) -> Option<u64> {
        let is_same = |(start, length, own): &(usize, u32, u32)| {
            *own == hash && self.bytes[*start..][..*length as usize] == *text
        };
        self.entries
            .find(spread(hash), is_same)
            .map(|(start, ..)| (*start as u64) << 8 | 0xff)
    }

    fn insert(&mut self, text: &[u8]) -> u64 {
        let hash = xxh3_64(text) as u32;
        self.find(text, hash).unwrap_or_else(|| {
            let start = self.bytes.len();
            self.bytes.extend_from_slice(text);
            self.entries.insert_unique(
                spread(hash),
                (start, text.len() as u32, hash),
                |(.., hash)| spread(*hash),
            );
            (start as u64) << 8 | 0xff
        })
    }
}

fn words_of(column: &Array) -> usize {
    1 + usize::from(matches!(column, Array::Wide(_)))
}

impl Keys {
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns the memory used, including what is needed for growth.
    pub fn size(&self) -> usize {
        self.words.len() * 8 + self.slots.len().max(2 * self.count) * 4 + self.text_size()
    }

    /// Returns the memory used by long strings.
    pub fn text_size(&self) -> usize {
        self.texts.bytes.len() + self.texts.entries.capacity() * 17
    }

    /// Inserts keys. Returns the key id of each row, and the rows whose keys are new. Nulls compare equal.
    pub fn insert(&mut self, columns: &[Array], rows: usize) -> (Vec<u32>, Vec<u32>) {
        if columns.is_empty() {
            let is_new = rows > 0 && std::mem::replace(&mut self.count, 1) == 0;
            return (vec![0; rows], if is_new { vec![0] } else { Vec::new() });
        }
        assert!(self.first_word.is_none(), "the keys are finished");
        self.prepare_for_nulls(columns);
        let (words, width) = encode(columns, rows, self.marks_nulls, |text| {
            self.texts.insert(text)
        });
        if width == 1
            && self.slots.is_empty()
            && self.words.last().into_iter().chain(&words).is_sorted()
        {
            return self.insert_ascending(&words);
        }
        if self.slots.len() < 2 * (self.count + rows.min(1024))
            || self.slots.len() <= self.count + rows
        {
            self.rehash(
                (2 * self.count + rows + 1)
                    .max(2 * self.slots.len())
                    .next_power_of_two(),
                width,
            );
        }
        // A constant width lets the compiler unroll the loops over a key's words.
        match width {
            1 => self.insert_words(&words, 1),
            2 => self.insert_words(&words, 2),
            3 => self.insert_words(&words, 3),
            _ => self.insert_words(&words, width),
        }
    }

    /// Ends the insertions, and builds the table for lookups.
    pub fn finish(&mut self) {
        if self.words.len() == self.count && self.index_directly() {
            return;
        }
        if self.slots.is_empty() && !self.words.is_empty() {
            self.rehash(
                (2 * self.count).next_power_of_two(),
                self.words.len() / self.count,
            );
        }
    }

    /// Replaces the hash table of single-word keys by an array, if they are dense, as generated ids are. Returns whether it did.
    fn index_directly(&mut self) -> bool {
        let numbers = || self.words.iter().map(|word| word.cast_signed());
        let Some((min, max)) = numbers().min().zip(numbers().max()) else {
            return false;
        };
        if max.abs_diff(min) >= MAX_DIRECT_SLOTS * self.count as u64 {
            return false;
        }

        self.slots.clear();
        self.slots.resize(max.abs_diff(min) as usize + 1, ABSENT);
        for (number, id) in numbers().zip(0..) {
            self.slots[number.abs_diff(min) as usize] = id;
        }
        self.first_word = Some(min.cast_unsigned());
        true
    }

    /// Looks up the key id of each row. A key that contains a null never matches.
    pub fn find(&self, columns: &[Array], rows: usize) -> Vec<u32> {
        without_nulls(self.lookup(columns, rows), columns)
    }

    /// Looks up the key id of each row. Nulls compare equal.
    pub fn find_with_nulls(&self, columns: &[Array], rows: usize) -> Vec<u32> {
        without_nulls(
            self.lookup(columns, rows),
            if self.marks_nulls { &[] } else { columns },
        )
    }

    fn lookup(&self, columns: &[Array], rows: usize) -> Vec<u32> {
        if columns.is_empty() || self.count == 0 {
            return vec![if self.count == 0 { ABSENT } else { 0 }; rows];
        }
        let (words, width) = encode(columns, rows, self.marks_nulls, |text| {
            self.texts
                .find(text, xxh3_64(text) as u32)
                .unwrap_or(u64::MAX)
        });
        match width {
            1 if let Some(first) = self.first_word => {
                let find = |word: &u64| self.slots.get(word.wrapping_sub(first) as usize);
                words
                    .iter()
                    .map(|word| find(word).map_or(ABSENT, |id| *id))
                    .collect()
            }
            1 => self.find_words(&words, 1),
            2 => self.find_words(&words, 2),
            _ => self.find_words(&words, width),
        }
    }

    /// Returns the slot that holds a key, or the empty slot where it would be inserted.
    #[inline(always)]
    fn slot(&self, key: &[u64], width: usize) -> usize {
        let mut slot = hash(&key[..width]) as usize;
        loop {
            slot &= self.slots.len() - 1;
            let number = self.slots[slot];
            if number == ABSENT
                || self.words[number as usize * width..][..width]
                    .iter()
                    .zip(key)
                    .all(|(left, other)| left == other)
            {
                return slot;
            }
            slot += 1;
        }
    }

    /// Loads the slots of the keys from `row` onwards. Without branches in between, their cache misses overlap.
    #[inline(always)]
    fn preload(&self, words: &[u64], row: usize, width: usize) {
        if self.slots.len() >= LARGE && row.is_multiple_of(PRELOADED) {
            let mut numbers = [ABSENT; PRELOADED];
            for (number, key) in numbers
                .iter_mut()
                .zip(words[row * width..].chunks_exact(width))
            {
                *number = self.slots[hash(key) as usize & (self.slots.len() - 1)];
            }
            let last = self.words.len().saturating_sub(1);
            std::hint::black_box(numbers.iter().fold(0, |all, number| {
                all ^ self
                    .words
                    .get(last.min(*number as usize * width))
                    .unwrap_or(&0)
            }));
        }
    }

    #[inline(always)]
    fn find_words(&self, words: &[u64], width: usize) -> Vec<u32> {
        let find = |(row, key)| {
            self.preload(words, row, width);
            self.slots[self.slot(key, width)]
        };
        words.chunks_exact(width).enumerate().map(find).collect()
    }

    #[inline(always)]
    fn insert_words(&mut self, words: &[u64], width: usize) -> (Vec<u32>, Vec<u32>) {
        let mut numbers = vec![0; words.len() / width];
        let mut new = Vec::new();
        for (row, (key, number)) in words.chunks_exact(width).zip(&mut numbers).enumerate() {
            self.preload(words, row, width);
            let slot = self.slot(key, width);
            if self.slots[slot] == ABSENT {
                self.slots[slot] = self.count as u32;
                self.words.extend_from_slice(key);
                self.count += 1;
                new.push(row as u32);
            }
            *number = self.slots[slot];
        }
        (numbers, new)
    }

    /// Inserts sorted keys, where a key is new if it differs from the previous one.
    fn insert_ascending(&mut self, words: &[u64]) -> (Vec<u32>, Vec<u32>) {
        let mut numbers = vec![0; words.len()];
        let mut new = vec![0; words.len()];
        let mut last = self.words.last().copied();
        let mut added = 0;
        for (row, (word, number)) in words.iter().zip(&mut numbers).enumerate() {
            new[added] = row as u32;
            added += usize::from(last.replace(*word) != Some(*word));
            *number = (self.count + added - 1) as u32;
        }
        new.truncate(added);
        self.words
            .extend(new.iter().map(|row| words[*row as usize]));
        self.count += added;
        (numbers, new)
    }

    fn rehash(&mut self, slots: usize, width: usize) {
        self.slots = Vec::new();
        self.slots.resize(slots, ABSENT);
        for (number, key) in self.words.chunks_exact(width).enumerate() {
            let mut slot = hash(key) as usize & (slots - 1);
            while self.slots[slot] != ABSENT {
                slot = (slot + 1) & (slots - 1);
            }
            self.slots[slot] = number as u32;
        }
    }

    /// Extends all keys by a null mask, once a null arrives.
    fn prepare_for_nulls(&mut self, columns: &[Array]) {
        let (values, marks) = widths(columns);
        if !self.marks_nulls && columns.iter().any(|column| column.validity().is_some()) {
            self.marks_nulls = true;
            self.words = self
                .words
                .chunks_exact(values)
                .flat_map(|key| key.iter().copied().chain(std::iter::repeat_n(0, marks)))
                .collect();
            self.rehash((2 * self.count + 1).next_power_of_two(), values + marks);
        }
    }
}

fn without_nulls(mut numbers: Vec<u32>, columns: &[Array]) -> Vec<u32> {
    for valid in columns.iter().filter_map(Array::validity) {
        (!valid)
            .true_idx_iter()
            .for_each(|row| numbers[row] = ABSENT);
    }
    numbers
}

/// Returns the number of words for the values of a key, and for its null mask.
fn widths(columns: &[Array]) -> (usize, usize) {
    (
        columns.iter().map(words_of).sum(),
        columns.len().div_ceil(64),
    )
}

/// Returns the encoded keys of all rows, and the number of words per row.
fn encode(
    columns: &[Array],
    rows: usize,
    marks_nulls: bool,
    mut word_of: impl FnMut(&[u8]) -> u64,
) -> (Vec<u64>, usize) {
    let (values, marks) = widths(columns);
    let width = values + if marks_nulls { marks } else { 0 };
    let mut words = vec![0u64; rows * width];
    let mut at = 0;
    for (number, column) in columns.iter().enumerate() {
        let keys = words.chunks_exact_mut(width);
        match column {
            Array::Bool(array) => keys
                .zip(array.values())
                .for_each(|(key, value)| key[at] = value.into()),
            Array::Int(array) => keys
                .zip(array.values().iter())
                .for_each(|(key, value)| key[at] = *value as u64),
            Array::Wide(array) => keys.zip(array.values().iter()).for_each(|(key, value)| {
                let value = untagged(*value);
                (key[at], key[at + 1]) = (value as u64, (value >> 64) as u64)
            }),
            Array::Float(array) => keys.zip(array.values().iter()).for_each(|(key, value)| {
                key[at] = if value.is_nan() {
                    u64::MAX
                } else {
                    (value + 0.0).to_bits()
                }
            }),
            Array::Text(array) => {
                let mut known = ViewCache::default();
                for (row, (key, view)) in keys.zip(array.views().iter()).enumerate() {
                    key[at] = match view.length {
                        // A view stores a short string inline, padded with zeros.
                        length @ ..=SHORT => {
                            ((view.as_u128() >> 32) as u64) << 8 | u64::from(length)
                        }
                        _ => *known.get(view, || word_of(array.value(row))),
                    };
                }
            }
        }
        if let Some(valid) = column.validity().filter(|_| marks_nulls) {
            for row in (!valid).true_idx_iter() {
                words[row * width + at..][..words_of(column)].fill(0);
                words[row * width + values + number / 64] |= 1 << (number % 64);
            }
        }
        at += words_of(column);
    }
    (words, width)
}
