//! The order of rows in memory: stable sorting and selection on normalised keys.
//!
//! The keys of a row are packed into one integer, above the row's index, and the integers are sorted. Each key takes only the
//! bits of its range among the rows. If they do not all fit, rows with equal integers are sorted again in the same way. Their
//! leading keys are then constant and take no bits, which leaves room for the rest.

use crate::{Array, Batch, Result, Subtype, plan::SortKey, scale::untagged, value::ordered_bits};
use polars_arrow::array::BinaryViewArray;
use std::{cmp::Ordering, ops::Range};

/// The number of rows up to which comparing them is faster than packing their keys.
const MAX_COMPARED_ROWS: usize = 16;
/// How often the keys of a row are packed, at most. Strings that differ only in trailing NUL bytes never separate.
const MAX_PASSES: usize = 12;

/// One sort key of a set of rows.
pub struct Key {
    /// The value of each row.
    pub array: Array,
    /// Whether larger values come first.
    pub descending: bool,
    /// Whether nulls precede all values.
    pub nulls_first: bool,
}

/// The sort keys of a set of rows.
pub struct Order(pub Vec<Key>);

impl Order {
    /// The memory overhead of sorting, per row.
    pub(crate) const BYTES_PER_ROW: usize = 16;

    pub(crate) fn key(mut array: Array, key: &SortKey) -> Result<Key> {
        if let Some(element) = key.expr.sql_type().element() {
            let keys = array
                .values()
                .map(|value| crate::list::sort_key(element.ty, &value));
            array = Array::of(crate::Type::Bytes, &keys.collect::<Result<Vec<_>>>()?);
        }
        if key.expr.subtype == Subtype::Jsonb {
            let keys = array.values().map(|value| crate::json::sort_key(&value));
            array = Array::of(crate::Type::Bytes, &keys.collect::<Result<Vec<_>>>()?);
        }
        Ok(Key {
            array,
            descending: key.descending,
            nulls_first: key.nulls_first,
        })
    }

    pub(crate) fn ascending(array: Array) -> Key {
        Key {
            array,
            descending: false,
            nulls_first: false,
        }
    }

    pub(crate) fn of(keys: &[SortKey], batch: &Batch) -> Result<Order> {
        Ok(Order(
            keys.iter()
                .map(|key| Order::key(key.expr.eval(batch)?, key))
                .collect::<Result<_>>()?,
        ))
    }

    /// Compares two rows by their keys.
    pub fn compare(&self, left: u32, right: u32) -> Ordering {
        self.0
            .iter()
            .map(|key| key.compare(left as usize, right as usize))
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }

    /// Returns the indexes of all rows in sort order.
    pub fn sort(&self, rows: usize) -> Vec<u32> {
        self.first(rows, rows)
    }

    /// Returns the indexes of the first `limit` rows in sort order.
    pub(crate) fn first(&self, rows: usize, limit: usize) -> Vec<u32> {
        let mut order: Vec<u32> = (0..rows as u32).collect();
        self.select(&mut order, 0..limit.min(rows));
        order.truncate(limit);
        order
    }

    /// Puts into `rows[needed]` the rows that a stable sort would put there. The other elements are unspecified afterwards.
    pub fn select(&self, rows: &mut [u32], needed: Range<usize>) {
        let mut unsorted = Vec::new();
        self.sort_or_defer(rows, 0..rows.len(), 0, &mut unsorted);

        while let Some((range, passes)) = unsorted.pop() {
            let start = needed.start.max(range.start);
            let end = needed.end.min(range.end);
            if start >= end {
                continue;
            }
            let mut packed = PackedKeys::new(&self.0, &rows[range.clone()]);
            let offset = range.start + packed.sort(start - range.start..end - range.start);

            let sorted: Vec<u32> = packed
                .indexes()
                .map(|index| rows[range.start + index])
                .collect();
            rows[offset..offset + sorted.len()].copy_from_slice(&sorted);
            for tie in packed.ties() {
                let tie = offset + tie.start..offset + tie.end;
                self.sort_or_defer(rows, tie, passes + 1, &mut unsorted);
            }
        }
    }

    /// Sorts `rows[range]` by comparison if packing their keys would not pay, and otherwise adds them to `unsorted`.
    fn sort_or_defer(
        &self,
        rows: &mut [u32],
        range: Range<usize>,
        passes: usize,
        unsorted: &mut Vec<(Range<usize>, usize)>,
    ) {
        if range.len() <= MAX_COMPARED_ROWS || passes == MAX_PASSES {
            rows[range].sort_by(|left, right| self.compare(*left, *right));
        } else {
            unsorted.push((range, passes));
        }
    }
}

/// Returns the row indexes in ascending order of these columns, with nulls last.
pub fn sorted_order(keys: Vec<Array>, rows: usize) -> Vec<u32> {
    Order(keys.into_iter().map(Order::ascending).collect()).sort(rows)
}

impl Key {
    fn compare(&self, left: usize, right: usize) -> Ordering {
        let (order, is_reversed) = match (self.array.is_null(left), self.array.is_null(right)) {
            (false, false) => (self.array.compare(left, right), self.descending),
            (left, right) => (left.cmp(&right), self.nulls_first),
        };
        if is_reversed { order.reverse() } else { order }
    }

    /// Sets `changes[i]` where the value of `rows[i]` differs from that of the row before.
    pub(crate) fn mark_changes(&self, rows: &[u32], changes: &mut [bool]) {
        // A gather has many cache misses in flight at once, unlike comparisons of scattered rows.
        let gathered = Order::ascending(self.array.take(rows));
        for (index, is_change) in changes.iter_mut().enumerate().skip(1) {
            *is_change = *is_change || gathered.compare(index - 1, index).is_ne();
        }
    }

    /// Appends the key to `packed`. Returns whether that distinguishes all its values.
    fn pack(&self, rows: &[u32], packed: &mut PackedKeys) -> bool {
        let valid = self.array.validity();
        let is_valid = |row: usize| valid.is_none_or(|valid| valid.get_bit(row));
        let null_rank = |row| Some(u64::from(is_valid(row) == self.nulls_first));
        if valid.is_some() && !packed.push(rows, null_rank) {
            return false;
        }

        let direction = if self.descending { u64::MAX } else { 0 };
        let code = |row, code: u64| is_valid(row).then_some(code ^ direction);
        let values = || {
            rows.iter()
                .map(|row| *row as usize)
                .filter(|row| is_valid(*row))
        };
        match &self.array {
            Array::Bool(array) => packed.push(rows, |row| code(row, array.value(row).into())),
            Array::Int(array) => {
                packed.push(rows, |row| code(row, array.value(row) as u64 ^ 1 << 63))
            }
            Array::Float(array) => {
                packed.push(rows, |row| code(row, ordered_bits(array.value(row))))
            }
            Array::Wide(array) => {
                let number = |row| untagged(array.value(row));
                let min = values().map(number).min().unwrap_or(0);
                let max = values().map(number).max().unwrap_or(0);
                let shift = 64u32.saturating_sub(max.abs_diff(min).leading_zeros());
                let leading_bits = |row| (number(row).abs_diff(min) >> shift) as u64;
                packed.push(rows, |row| code(row, leading_bits(row))) && shift == 0
            }
            Array::Text(array) => {
                let Some(offset) = common_prefix(array, values()) else {
                    return true;
                };
                packed.push(rows, |row| code(row, word_at(array.value(row), offset)));
                false
            }
        }
    }
}

/// Returns the length of the prefix that the strings in `rows` share, or `None` if they are all equal.
fn common_prefix(array: &BinaryViewArray, mut rows: impl Iterator<Item = usize>) -> Option<usize> {
    let first = array.value(rows.next()?);
    let mut len = None;
    for text in rows.map(|row| array.value(row)) {
        let is_covered = match len {
            None => text == first,
            Some(0) => break,
            Some(len) => text.starts_with(&first[..len]),
        };
        if !is_covered {
            let equal = first
                .iter()
                .zip(text)
                .take_while(|(left, right)| left == right);
            len = Some(equal.count());
        }
    }
    len
}

/// Returns the eight bytes at `offset`, padded with zeros, as an integer in the same order.
fn word_at(text: &[u8], offset: usize) -> u64 {
    let rest = text.get(offset..).unwrap_or_default();
    let word = rest.first_chunk().copied().unwrap_or_else(|| {
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        word
    });
    u64::from_be_bytes(word)
}

/// One integer for each row: the leading bits of its keys, and then its index.
struct PackedKeys {
    entries: Vec<u64>,
    /// The bits that hold the index.
    index_mask: u64,
    free_bits: u32,
    /// Whether rows with equal packed keys have equal keys.
    is_exact: bool,
}

impl PackedKeys {
    fn new(keys: &[Key], rows: &[u32]) -> PackedKeys {
        let index_bits = rows.len().next_power_of_two().ilog2();
        let mut packed = PackedKeys {
            entries: vec![0; rows.len()],
            index_mask: (1 << index_bits) - 1,
            free_bits: u64::BITS - index_bits,
            is_exact: true,
        };
        packed.is_exact = keys.iter().all(|key| key.pack(rows, &mut packed));
        for (entry, index) in packed.entries.iter_mut().zip(0..) {
            *entry = *entry << index_bits | index;
        }
        packed
    }

    /// Appends the leading bits of a code to each entry, and returns whether all its bits fit. A null has no code.
    fn push(&mut self, rows: &[u32], code: impl Fn(usize) -> Option<u64>) -> bool {
        let codes = || rows.iter().map(|row| code(*row as usize));
        let (min, max) = codes().flatten().fold((u64::MAX, 0), |(min, max), code| {
            (min.min(code), max.max(code))
        });
        let bits = u64::BITS - max.saturating_sub(min).leading_zeros();
        let used = bits.min(self.free_bits);
        if used > 0 {
            for (entry, code) in self.entries.iter_mut().zip(codes()) {
                *entry = *entry << used | code.map_or(0, |code| (code - min) >> (bits - used));
            }
        }
        self.free_bits -= used;
        used == bits
    }

    /// Sorts the entries of the ranks `needed` and those that may tie with them, and drops the others. Returns the rank of
    /// the first that remains.
    fn sort(&mut self, needed: Range<usize>) -> usize {
        let mut first_rank = 0;
        if needed.len() < self.entries.len() {
            let (below, high, _) = self.entries.select_nth_unstable(needed.end - 1);
            let low = match needed.len() {
                1 => *high,
                _ => *below.select_nth_unstable(needed.start).1,
            };
            let tie_mask = if self.is_exact { 0 } else { self.index_mask };
            let retained = low & !tie_mask..=*high | tie_mask;
            first_rank = self
                .entries
                .iter()
                .filter(|entry| *entry < retained.start())
                .count();
            self.entries.retain(|entry| retained.contains(entry));
        }
        self.entries.sort_unstable();
        first_rank
    }

    fn indexes(&self) -> impl Iterator<Item = usize> {
        self.entries
            .iter()
            .map(|entry| (entry & self.index_mask) as usize)
    }

    /// Returns the ranges of entries whose order the packed keys do not decide.
    fn ties(&self) -> impl Iterator<Item = Range<usize>> {
        let entries = if self.is_exact {
            &[]
        } else {
            &self.entries[..]
        };
        let mut end = 0;
        entries
            .chunk_by(|left, right| left ^ right <= self.index_mask)
            .map(move |tie| {
                end += tie.len();
                end - tie.len()..end
            })
            .filter(|tie| tie.len() > 1)
    }
}
