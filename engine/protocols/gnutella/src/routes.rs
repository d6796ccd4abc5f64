//! The reverse-path routing table, which records the link that each message arrived on.

use crate::{Guid, Nanos};
use hashbrown::HashTable;

/// The maximum number of entries per generation.
const MAX_ENTRIES: usize = 100_000;

/// A two-generation map keyed by GUID. An entry lives for one to two periods, or less if a generation fills up.
#[derive(Debug)]
pub(crate) struct Routes<T> {
    young: HashTable<(Guid, T)>,
    old: HashTable<(Guid, T)>,
    /// The hash key. It is secret because untrusted peers choose the ids.
    secret: [u64; 2],
    period: Nanos,
    rotates_at: Nanos,
}

fn hash(secret: [u64; 2], id: Guid) -> u64 {
    let id = u128::from_le_bytes(id.0);
    let product = u128::from(id as u64 ^ secret[0]) * u128::from((id >> 64) as u64 ^ secret[1]);
    product as u64 ^ (product >> 64) as u64
}

impl<T> Routes<T> {
    pub fn new(secret: [u64; 2], period: Nanos) -> Self {
        Routes {
            young: HashTable::new(),
            old: HashTable::new(),
            secret,
            period,
            rotates_at: 0,
        }
    }

    #[inline]
    pub fn get(&mut self, id: Guid) -> Option<&mut T> {
        let hash = hash(self.secret, id);
        let is_match = |entry: &(Guid, T)| entry.0 == id;
        let found = self.young.find_mut(hash, is_match);
        found
            .or_else(|| self.old.find_mut(hash, is_match))
            .map(|entry| &mut entry.1)
    }

    /// Inserts or replaces an entry. Either way, the entry is placed in the young generation.
    pub fn put(&mut self, now: Nanos, id: Guid, value: T) {
        if now >= self.rotates_at || self.young.len() >= MAX_ENTRIES {
            self.old = std::mem::take(&mut self.young);
            self.rotates_at = now + self.period;
        }
        let secret = self.secret;
        let entry = self.young.entry(
            hash(secret, id),
            |entry| entry.0 == id,
            |entry| hash(secret, entry.0),
        );
        entry.insert((id, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_last_one_to_two_periods_and_stay_bounded_under_a_flood() {
        let id = |number: u128| Guid(number.to_le_bytes());
        let mut routes = Routes::new([0x9e37_79b9_7f4a_7c15, 0xbf58_476d_1ce4_e5b9], 100);
        for now in 0..1_000 {
            routes.put(now, id(now.into()), now);
            assert!(routes.get(id(now.saturating_sub(100).into())).is_some());
            assert!(now < 200 || routes.get(id((now - 200).into())).is_none());
        }
        (0..3 * MAX_ENTRIES).for_each(|number| routes.put(1_000, id(number as u128), 0));
        assert!(routes.young.len() + routes.old.len() <= 2 * MAX_ENTRIES);
    }
}
