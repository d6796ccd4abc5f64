//! The expiry of idempotency keys.

use crate::Catalog;
use holdfast_planted::planted;
use holdfast_sql::time::DAY;

/// A planted bug in the expiry of idempotency keys.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyMutant {
    /// All keys expire at midnight.
    ExpiresAtMidnight,
    /// A full window evicts the first key in alphabetical order.
    EvictsByName,
}

/// The idempotency keys that a store retains. Replicas of all versions must evict the same keys, so only the simulator
/// changes it.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct KeyWindow {
    /// The number of newest keys that are certain to be found for a day.
    pub keys: usize,
    pub mutant: Option<KeyMutant>,
}

impl Default for KeyWindow {
    fn default() -> KeyWindow {
        KeyWindow {
            keys: 99_999,
            mutant: None,
        }
    }
}

impl KeyWindow {
    /// Removes the keys that are outside the window. It runs before each commit.
    pub(crate) fn evict(self, catalog: &mut Catalog, now: i64) {
        let has_expired = |time: i64| {
            time + DAY <= now
                || planted!(self.mutant, KeyMutant::ExpiresAtMidnight) && time / DAY < now / DAY
        };
        while let Some((time, mut name)) = catalog.key_times.front().cloned()
            && (has_expired(time) || catalog.keys.len() > self.keys)
        {
            if planted!(self.mutant, KeyMutant::EvictsByName) && !has_expired(time) {
                name = catalog.keys.keys().next().cloned().unwrap_or(name);
            }
            catalog.key_times.pop_front();
            catalog.keys.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Key, Transaction};

    #[test]
    fn idempotency_keys_expire_by_age_and_by_count() {
        let key = |number: u32| Key {
            name: number.to_string(),
            fingerprint: 0,
        };
        let is_replayed = |catalog: &mut Catalog, number, now| {
            let transaction = Transaction {
                key: Some(key(number)),
                ..Transaction::default()
            };
            KeyWindow::default().evict(catalog, now);
            let done = catalog.commit(&transaction, now, &|_| None, None);
            done.unwrap().is_replayed
        };
        let mut catalog = Catalog::default();
        assert!(!is_replayed(&mut catalog, 0, 0));
        assert!(is_replayed(&mut catalog, 0, DAY - 1));
        for number in 0..100_000 {
            assert!(!is_replayed(&mut catalog, number, DAY));
        }
        assert!(is_replayed(&mut catalog, 1, DAY), "the 99,999th newest");
        assert!(!is_replayed(&mut catalog, 0, DAY), "the 100,000th newest");
    }
}
