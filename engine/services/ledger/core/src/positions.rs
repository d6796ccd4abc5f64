//! An index from keys to positions in a list of records.

use crate::digest::hash;

/// The number of shards. Each resizes independently, so no insertion has to rehash a large table.
const PARTS: usize = 256;

/// A hash index of record positions. The keys are stored only in the records.
///
/// An entry holds a position and 32 bits of the key's hash, so a miss usually costs one memory access. The shards are
/// allocated by the first insertion.
#[derive(Clone, Debug, Default)]
pub(crate) struct Positions(Vec<Part>);

/// A hash table with open addressing and linear probing.
#[derive(Clone, Debug, Default)]
struct Part {
    /// The length is zero or a power of two. A free slot is 0; otherwise the upper half is the hash and the lower half
    /// is the position plus 1.
    slots: Vec<u64>,
    occupied: usize,
}

impl Positions {
    pub(crate) fn heap_bytes(&self) -> usize {
        self.0.iter().map(|part| size_of_val(&*part.slots)).sum()
    }

    /// Returns the position of a key. `holds` checks whether the record at a position has that key.
    #[inline]
    pub(crate) fn find(&self, key: u128, holds: impl Fn(u32) -> bool) -> Option<u32> {
        let (part, short) = locate(key);
        let part = self.0.get(part)?;
        let slot = part.find(short, holds)?;
        Some(position(part.slots[slot]))
    }

    /// Inserts a key, which must not be present.
    #[inline]
    pub(crate) fn insert(&mut self, key: u128, position: u32) {
        if self.0.is_empty() {
            self.0.resize_with(PARTS, Part::default);
        }
        let (part, short) = locate(key);
        let part = &mut self.0[part];
        // The load stays at most 5/8, so every probe sequence ends at a free slot.
        if (part.occupied + 1) * 8 > part.slots.len() * 5 {
            part.grow();
        }
        let entry = u64::from(short) << 32 | (u64::from(position) + 1);
        part.put(entry);
        part.occupied += 1;
    }

    /// Removes the entry for `key` at `position`.
    pub(crate) fn remove(&mut self, key: u128, position: u32) {
        let (part, short) = locate(key);
        let part = &mut self.0[part];
        let slot = part.find(short, |found| found == position);
        part.free(slot.expect("the key is there"));
        part.occupied -= 1;
    }

    /// Returns the likely position of a key, comparing only hashes. May return a false positive.
    #[inline]
    pub(crate) fn guess(&self, key: u128) -> Option<u32> {
        self.find(key, |_| true)
    }

    /// Prefetches a key's home slot into the CPU cache.
    #[inline]
    pub(crate) fn touch(&self, key: u128) -> u64 {
        let (part, short) = locate(key);
        let slots = self.0.get(part).map_or(&[][..], |part| &part.slots);
        let home = short as usize & slots.len().wrapping_sub(1);
        slots.get(home).copied().unwrap_or_default()
    }
}

impl Part {
    #[inline]
    fn find(&self, short: u32, holds: impl Fn(u32) -> bool) -> Option<usize> {
        let mask = self.slots.len().checked_sub(1)?;
        let mut slot = short as usize & mask;
        loop {
            let entry = self.slots[slot];
            if entry == 0 {
                return None;
            }
            if (entry >> 32) as u32 == short && holds(position(entry)) {
                return Some(slot);
            }
            slot = (slot + 1) & mask;
        }
    }

    #[inline]
    fn put(&mut self, entry: u64) {
        let mask = self.slots.len() - 1;
        let mut slot = (entry >> 32) as usize & mask;
        while self.slots[slot] != 0 {
            slot = (slot + 1) & mask;
        }
        self.slots[slot] = entry;
    }

    #[cold]
    fn grow(&mut self) {
        let slots = vec![0; (self.slots.len() * 2).max(8)];
        for entry in std::mem::replace(&mut self.slots, slots) {
            if entry != 0 {
                self.put(entry);
            }
        }
    }

    /// Frees a slot, and shifts back later entries that would otherwise become unreachable.
    fn free(&mut self, mut free: usize) {
        let mask = self.slots.len() - 1;
        let mut slot = free;
        loop {
            slot = (slot + 1) & mask;
            let entry = self.slots[slot];
            if entry == 0 {
                break;
            }
            let home = (entry >> 32) as usize & mask;
            let from_home = slot.wrapping_sub(home);
            let from_free = slot.wrapping_sub(free);
            // An entry may move only if the free slot lies between its home and itself. Before its home, no lookup
            // would find it.
            if from_home & mask >= from_free & mask {
                self.slots[free] = entry;
                free = slot;
            }
        }
        self.slots[free] = 0;
    }
}

/// Returns a key's shard and the hash bits stored in its entry.
#[inline(always)]
fn locate(key: u128) -> (usize, u32) {
    let hash = hash(key);
    ((hash >> 56) as usize, hash as u32)
}

#[inline(always)]
fn position(entry: u64) -> u32 {
    entry as u32 - 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Inserts and removes many keys, and compares with a map each time.
    #[test]
    fn lookups_match_a_btreemap() {
        let mut positions = Positions::default();
        let mut keys: Vec<u128> = Vec::new();
        let mut map = BTreeMap::new();
        for step in 0..40_000_u32 {
            let key = u128::from(hash(u128::from(step)) % 20_000);
            match map.get(&key) {
                Some(&position) if step % 3 > 0 => {
                    positions.remove(key, position);
                    map.remove(&key);
                }
                Some(_) => {}
                None => {
                    positions.insert(key, keys.len() as u32);
                    map.insert(key, keys.len() as u32);
                    keys.push(key);
                }
            }
        }
        for key in 0..20_000 {
            let found = positions.find(key, |position| keys[position as usize] == key);
            assert_eq!(found, map.get(&key).copied());
        }
    }
}
