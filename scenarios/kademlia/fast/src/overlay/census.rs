//! A global view of an overlay that no node has: all ids, and the closest ones to any target.

use holdfast_kademlia::Id;

/// Sorted ids, each with its node.
#[derive(Clone, Debug, Default)]
pub struct Census {
    entries: Vec<(Id, u32)>,
}

impl Census {
    /// Creates a census from these entries. Ids must be unique.
    pub fn of(entries: impl Iterator<Item = (Id, u32)>) -> Self {
        let mut entries: Vec<_> = entries.collect();
        entries.sort_unstable();
        Census { entries }
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns all entries, in id order.
    pub fn entries(&self) -> &[(Id, u32)] {
        &self.entries
    }

    /// Adds an entry.
    pub fn add(&mut self, id: Id, node: u32) {
        let index = self.entries.partition_point(|entry| *entry < (id, node));
        self.entries.insert(index, (id, node));
    }

    /// Removes an entry. Returns whether it was present.
    pub fn remove(&mut self, id: Id, node: u32) -> bool {
        match self.entries.binary_search(&(id, node)) {
            Ok(index) => {
                self.entries.remove(index);
                true
            }
            Err(_) => false,
        }
    }

    /// Returns the `count` entries closest to `target`, closest first, excluding the node `besides`.
    pub fn closest(&self, target: Id, count: usize, besides: Option<u32>) -> Vec<(Id, u32)> {
        let mut found = Vec::with_capacity(count);
        gather(&self.entries, target, 0, count, besides, &mut found);
        found
    }
}

/// Appends the closest of `entries`, which share a prefix of `depth` bits. Those that share the next bit with the
/// target come first.
fn gather(
    entries: &[(Id, u32)],
    target: Id,
    depth: u32,
    count: usize,
    besides: Option<u32>,
    found: &mut Vec<(Id, u32)>,
) {
    if found.len() >= count || entries.is_empty() {
        return;
    }
    if let [entry] = entries {
        if Some(entry.1) != besides {
            found.push(*entry);
        }
        return;
    }
    if depth == Id::BITS {
        let candidates = entries.iter().filter(|entry| Some(entry.1) != besides);
        found.extend(candidates.take(count - found.len()));
        return;
    }
    let middle = entries.partition_point(|(id, _)| !id.bit(depth));
    let (zeros, ones) = entries.split_at(middle);
    let (near, far) = if target.bit(depth) {
        (ones, zeros)
    } else {
        (zeros, ones)
    };
    gather(near, target, depth + 1, count, besides, found);
    gather(far, target, depth + 1, count, besides, found);
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

    #[test]
    fn closest_nodes_match_a_brute_force_search() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut all: Vec<(Id, u32)> = (0..500).map(|n| (Id::random(&mut rng), n)).collect();
        let mut census = Census::of(all.iter().copied());
        let (id, node) = all.swap_remove(17);
        assert!(census.remove(id, node) && !census.remove(id, node));
        let late = (Id::random(&mut rng), 500);
        census.add(late.0, late.1);
        all.push(late);
        assert!(census.entries().is_sorted() && census.len() == 500);
        for n in 0..200 {
            let target = match n % 2 {
                0 => Id::random(&mut rng),
                _ => all[n].0.random_with_prefix(150, &mut rng),
            };
            let besides = all[n].1;
            let mut expected = all.clone();
            expected.retain(|entry| entry.1 != besides);
            expected.sort_unstable_by_key(|entry| target.distance(entry.0));
            expected.truncate(8);
            assert_eq!(census.closest(target, 8, Some(besides)), expected);
        }
        assert_eq!(census.closest(late.0, 1_000, None).len(), 500);
    }
}
